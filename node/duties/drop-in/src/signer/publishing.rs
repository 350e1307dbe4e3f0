//! Serves the signer calls that concern an official node's publishers and its funding account (safety rule R35).

use alloy_primitives::{Address, Bytes};
use ollin_keystore::{NodeTransaction, NodeTransactionError};

use super::body::CallScope;
use super::call::SignerCallError;
use super::http::Caller;
use crate::signing_service::{SignRequestError, SigningService};

/// Returns the accounts for which this replica signs transactions.
pub(super) fn senders(service: &SigningService) -> impl Iterator<Item = Address> {
    service.parts.keystore.iter().flat_map(|keystore| keystore.node_senders(&service.parts.log))
}

/// Signs a transaction, and returns it encoded and without blobs.
pub(super) fn sign(service: &SigningService, caller: &Caller, transaction: &NodeTransaction) -> Result<Bytes, SignerCallError> {
    if caller.scope != CallScope::MessagesAndTransactions {
        return Err(SignerCallError::TransactionWithToken);
    }
    // A replica without a leader may not know that the sender has become an attester.
    service.can_finish().map_err(SignRequestError::from)?;
    let (from, nonce) = (transaction.from, transaction.nonce);
    let keystore = service.parts.keystore.as_ref().ok_or(NodeTransactionError::UnknownSender(from))?;
    let signed = keystore.sign_for_node(transaction, &service.parts.log, &service.parts.spending)?;
    metrics::counter!("ollin_official_transactions_total").increment(1);
    tracing::info!(node = caller.name, %from, nonce, "signed an L1 transaction for an official node");
    Ok(signed)
}
