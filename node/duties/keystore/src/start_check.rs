//! The check of a remote signer that an official node makes at its start. The node exits if the check fails.
//!
//! Source: npm @aztec/node-keystore 4.1.2, `validateSigners` in `src/keystore_manager.ts` and `validateAccess` in `src/signer.ts`.

use std::collections::BTreeSet;
use std::time::Duration;

use alloy_primitives::Address;
use ollin_http::Verification;
use reqwest::Url;
use serde_json::json;

use crate::remote::{self, RemoteError};
use crate::signer_trust::trusting;

const TIMEOUT: Duration = Duration::from_secs(15);
/// The maximum size of the list of accounts. A node has no limit.
const ACCOUNTS_BYTES_MAX: usize = 64 << 20;

/// The reason why an official node would not start with a remote signer. No message has more of the URL than its origin.
#[derive(Debug, thiserror::Error)]
pub enum StartCheckError {
    #[error("its URL has a user or a password, with which a node sends no request")]
    Credentials,
    #[error("`eth_accounts` fails: {reason}")]
    Request { reason: String },
    #[error("it does not list {first}")]
    LacksAccount { first: Address },
}

/// Checks that the signer at `url` lists `accounts`. Like a node, it presents no client certificate.
///
/// # Errors
/// [`StartCheckError`] if a node in this process's place would exit.
pub async fn check_signer_as_node(
    url: &Url,
    accounts: &BTreeSet<Address>,
    verification: Verification,
) -> Result<(), StartCheckError> {
    if !url.username().is_empty() || url.password().is_some() {
        return Err(StartCheckError::Credentials);
    }
    let list = async {
        let tls = trusting(Vec::new(), verification).with_no_client_auth();
        let client = ollin_http::direct_client().tls_backend_preconfigured(tls).build()?;
        remote::call::<BTreeSet<Address>>(&client, url, "eth_accounts", json!([]), ACCOUNTS_BYTES_MAX).await
    };
    let listed = tokio::time::timeout(TIMEOUT, list).await.unwrap_or(Err(RemoteError::Timeout));
    let listed = listed.map_err(|error| StartCheckError::Request { reason: error.to_string() })?;
    accounts.difference(&listed).next().map_or(Ok(()), |first| Err(StartCheckError::LacksAccount { first: *first }))
}
