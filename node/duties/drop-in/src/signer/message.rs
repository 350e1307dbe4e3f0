//! Finds the rollup of a message that a node wants signed, and passes both to the signing service.

use std::time::Duration;

use alloy_primitives::{Address, B256};
use ollin_keystore::{Requester, RequesterKind};
use ollin_protocol::signature::Signature;

use super::call::SignerCallError;
use super::http::Caller;
use super::typed_data::{Domains, TypedDataError, TypedMessage};
use crate::claim_service::SelectedRollup;
use crate::client_kind::ClientKind;
use crate::signing_service::{MessageToSign, SignRequestError, SigningService};

/// The time for which a vote for an unknown contract waits for L1, where governance may just have replaced the contract.
const VOTE_CONTRACTS_TIMEOUT: Duration = Duration::from_secs(2);

/// Signs a bare hash on the cluster's first rollup. Such a hash is a duty only in 4.x, where a cluster has no other rollup
/// (safety rule R32).
pub(super) async fn sign_hash(
    service: &SigningService,
    caller: &Caller,
    attester: Address,
    hash: B256,
) -> Result<Signature, SignerCallError> {
    let first = select_rollup(service, service.claims.chain().map_err(SignRequestError::from)?.rollup).await?;
    Ok(service.sign(&first, attester, MessageToSign::Prefixed(hash), None, &requester(caller)).await?)
}

pub(super) async fn sign_typed_data(
    service: &SigningService,
    caller: &Caller,
    attester: Address,
    text: &str,
) -> Result<Signature, SignerCallError> {
    let TypedMessage { rollup, message } = match read(service, text) {
        Err(SignerCallError::TypedData(error @ (TypedDataError::Rollup(_) | TypedDataError::VoteContract(_)))) => {
            service.claims.catch_up_on_rollups().await.map_err(SignRequestError::from)?;
            if matches!(error, TypedDataError::VoteContract(_)) {
                // After a timeout, the contracts that are known by then decide.
                let _ = tokio::time::timeout(VOTE_CONTRACTS_TIMEOUT, service.parts.l1.refresh_vote_contracts()).await;
            }
            read(service, text)?
        }
        typed => typed?,
    };
    let rollup = select_rollup(service, rollup).await?;
    Ok(service.sign(&rollup, attester, message, Some(text), &requester(caller)).await?)
}

pub(super) fn requester(caller: &Caller) -> Requester {
    let kind = if caller.kind == ClientKind::Companion { RequesterKind::Companion } else { RequesterKind::Direct };
    Requester { name: caller.login.as_ref().map(|login| login.holder_name().to_string()).unwrap_or_default(), kind }
}

fn read(service: &SigningService, text: &str) -> Result<TypedMessage, SignerCallError> {
    let domains = Domains {
        family: service.claims.drop_in.require_family().map_err(SignRequestError::from)?,
        chain_id: service.claims.chain().map_err(SignRequestError::from)?.id,
        rollups: &service.claims.rollup_addresses(),
        vote_contracts: &|address| service.parts.l1.vote_contracts(address),
    };
    Ok(domains.read(text)?)
}

async fn select_rollup(service: &SigningService, address: Address) -> Result<SelectedRollup, SignerCallError> {
    Ok(service.claims.select_rollup(address).await.map_err(SignRequestError::from)?.map_err(TypedDataError::Rollup)?)
}
