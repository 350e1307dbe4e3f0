//! A key that somebody else holds: the JSON-RPC of a Web3Signer, as the official node speaks it.
//!
//! Source: npm @aztec/node-keystore 4.1.2, `src/signer.ts`; npm @aztec/validator-client 4.1.2,
//! `src/key_store/web3signer_key_store.ts`.

use std::error::Error;
use std::fmt;
use std::time::{Duration, Instant};

use alloy_primitives::{Address, B256};
use ollin_consensus::{Grant, SignerError, UnrecordedSignature};
use ollin_planted::{Fault, planted};
use ollin_protocol::signature::{Signature, SignatureError, eip191, recover};
use ollin_protocol::units::SigningRoot;
use reqwest::redirect::Policy;
use reqwest::{Client, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// A signature takes a fraction of it.
const ANSWER_BYTES_MAX: usize = 4096;
/// A list of 20,000 accounts.
const ACCOUNTS_BYTES_MAX: usize = 1 << 20;
/// How long a signer may take to say which keys it holds.
const ACCOUNTS_WAIT: Duration = Duration::from_secs(2);

/// An account of a remote signer. Its URL may carry credentials, and is not shown.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct RemoteSigner {
    pub(crate) address: Address,
    pub(crate) url: Url,
}

/// A root, and what a signer could compute it from.
#[derive(Clone, Copy)]
pub(crate) struct Asking<'a> {
    pub(crate) root: SigningRoot,
    pub(crate) hash: B256,
    pub(crate) typed_data: Option<&'a str>,
}

/// Why there is no signature that may be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RemoteError {
    #[error("no answer in time")]
    Timeout,
    #[error("{reason}")]
    Transport { reason: String },
    #[error("HTTP {status} without a JSON-RPC answer")]
    NoJsonRpc { status: u16 },
    #[error("an answer of more than {longest} bytes")]
    TooLarge { longest: usize },
    #[error("JSON-RPC error {code}: {message}")]
    Refused { code: i64, message: String },
    #[error("a remote signer is not asked for votes: their digest is none that `eth_sign` signs")]
    Vote,
    #[error("the signature is not in the form that L1 takes")]
    Form(#[from] SignatureError),
    #[error(transparent)]
    Signer(#[from] SignerError),
}

#[derive(Deserialize)]
struct Answer<T> {
    result: Option<T>,
    error: Option<Refused>,
}

#[derive(Deserialize)]
struct Refused {
    code: i64,
    message: String,
}

/// The HTTP client of all remote signers. Neither a proxy nor a redirect: a signer is what was configured.
pub(crate) fn client() -> Client {
    // Another part of the process may have installed a provider: either will do.
    let _ = rustls::crypto::ring::default_provider().install_default();
    Client::builder().redirect(Policy::none()).no_proxy().build().expect("a TLS provider is installed")
}

impl RemoteSigner {
    /// Has the granted root signed. What comes back can be recorded, and nothing else.
    pub(crate) async fn sign(
        &self,
        client: &Client,
        grant: &Grant,
        typed_data: Option<&str>,
        deadline: Instant,
    ) -> Result<UnrecordedSignature, RemoteError> {
        let asking = Asking { root: *grant.root(), hash: grant.payload().message_hash(), typed_data };
        Ok(UnrecordedSignature::verified(grant, self.ask(client, asking, deadline).await?)?)
    }

    /// Has a root signed that is no duty's.
    pub(crate) async fn sign_waived(
        &self,
        client: &Client,
        asking: Asking<'_>,
        deadline: Instant,
    ) -> Result<Signature, RemoteError> {
        let signature = self.ask(client, asking, deadline).await?;
        let (expected, recovered) = (self.address, recover(&asking.root, &signature)?);
        if recovered == expected { Ok(signature) } else { Err(SignerError::Other { expected, recovered }.into()) }
    }

    async fn ask(&self, client: &Client, asking: Asking<'_>, deadline: Instant) -> Result<Signature, RemoteError> {
        let (method, params) = if eip191(asking.hash) == asking.root {
            ("eth_sign", json!([self.address, asking.hash]))
        } else {
            ("eth_signTypedData", json!([self.address, asking.typed_data.ok_or(RemoteError::Vote)?]))
        };
        let deadline = if planted(Fault::SignerWithoutDeadline) { deadline + Duration::from_secs(3600) } else { deadline };
        let asked = tokio::time::timeout_at(deadline.into(), call::<String>(client, &self.url, method, params, ANSWER_BYTES_MAX));
        Ok(asked.await.unwrap_or(Err(RemoteError::Timeout))?.parse()?)
    }
}

/// The accounts that a signer holds; `None` if it does not say.
pub(crate) async fn accounts(client: &Client, url: &Url) -> Result<Option<Vec<Address>>, RemoteError> {
    let asked = call(client, url, "eth_accounts", json!([]), ACCOUNTS_BYTES_MAX);
    match tokio::time::timeout(ACCOUNTS_WAIT, asked).await.unwrap_or(Err(RemoteError::Timeout)) {
        Ok(accounts) => Ok(Some(accounts)),
        // A proxy may let through what signs, and nothing else.
        Err(RemoteError::Refused { .. } | RemoteError::NoJsonRpc { status: 400..=499 } | RemoteError::TooLarge { .. }) => {
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

async fn call<T: DeserializeOwned>(
    client: &Client,
    url: &Url,
    method: &str,
    params: Value,
    longest: usize,
) -> Result<T, RemoteError> {
    let call = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
    let mut response = client.post(url.clone()).json(&call).send().await?;
    let status = response.status().as_u16();
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len().saturating_add(chunk.len()) > longest {
            return Err(RemoteError::TooLarge { longest });
        }
        body.extend_from_slice(&chunk);
    }
    read(status, &body)
}

/// The result in the body of an answer.
pub(crate) fn read<T: DeserializeOwned>(status: u16, body: &[u8]) -> Result<T, RemoteError> {
    match serde_json::from_slice(body) {
        Ok(Answer { error: Some(Refused { code, message }), .. }) => Err(RemoteError::Refused { code, message }),
        Ok(Answer { result: Some(result), error: None }) => Ok(result),
        Ok(Answer { result: None, error: None }) | Err(_) => Err(RemoteError::NoJsonRpc { status }),
    }
}

impl From<reqwest::Error> for RemoteError {
    /// Keeps the innermost cause: it says what happened, and holds no URL.
    fn from(error: reqwest::Error) -> Self {
        let error = error.without_url();
        let mut cause: &dyn Error = &error;
        while let Some(inner) = cause.source() {
            cause = inner;
        }
        Self::Transport { reason: cause.to_string() }
    }
}

impl fmt::Debug for RemoteSigner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RemoteSigner({})", self.address)
    }
}
