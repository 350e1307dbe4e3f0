//! A client for remote signers. It uses Web3Signer's JSON-RPC API in the same way as the official node.
//!
//! Source: npm @aztec/node-keystore 4.1.2, `src/signer.ts`; npm @aztec/validator-client 4.1.2,
//! `src/key_store/web3signer_key_store.ts`.

use std::collections::BTreeSet;
use std::error::Error;
use std::fmt;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use alloy_primitives::{Address, B256};
use ollin_consensus::SignerError;
use ollin_http::{Verification, redact_message, server_message};
use ollin_protocol::signature::{Signature, SignatureError, eip191, recover};
use ollin_protocol::units::SigningRoot;
use reqwest::redirect::Policy;
use reqwest::{Client, ClientBuilder, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::signer_trust::{Distrust, trusting};

/// The maximum size of a response to a signing request. A valid response is much smaller.
const SIGN_RESPONSE_BYTES_MAX: usize = 4096;
/// The maximum size of an `eth_accounts` response, enough for 20,000 accounts.
const ACCOUNTS_BYTES_MAX: usize = 1 << 20;
/// The timeout of each request that checks a remote signer's health.
const HEALTH_CHECK_TIMEOUT: Duration = Duration::from_secs(2);
/// The JSON-RPC error code for a method that the server does not have.
const METHOD_NOT_FOUND: i64 = -32601;

/// An account whose key is held by a remote signer. The URL may contain credentials, so it is never printed.
#[derive(Clone)]
pub(crate) struct RemoteSigner {
    pub(crate) address: Address,
    pub(crate) url: Url,
    pub(crate) certified: Option<CertifiedClient>,
}

/// An HTTP client that presents a client certificate.
#[derive(Clone)]
pub(crate) struct CertifiedClient {
    /// The certificate's file.
    pub(crate) path: PathBuf,
    pub(crate) client: Client,
    /// The certificate's dates, or `None` if they cannot be parsed.
    pub(crate) validity: Option<crate::CertificateValidity>,
}

/// The message hash or the EIP-712 typed data from which a remote signer computes a signing root.
pub(crate) struct RemoteMessage {
    pub(crate) hash: B256,
    pub(crate) typed_data: Option<String>,
}

/// An error from a request to a remote signer, or from verifying the signature that it returned.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RemoteError {
    #[error("no answer in time")]
    Timeout,
    #[error("{reason}")]
    Transport { reason: String },
    #[error("its certificate is not trusted, because {0}")]
    Untrusted(Distrust),
    #[error("HTTP {status} without a JSON-RPC answer{}{said}", if said.is_empty() { "" } else { ": " })]
    NoJsonRpc { status: u16, said: String },
    #[error("an answer of more than {longest} bytes")]
    TooLarge { longest: usize },
    #[error("JSON-RPC error {code} with HTTP {status}: {message}")]
    Refused { status: u16, code: i64, message: String },
    #[error("a remote signer needs the typed data of an EIP-712 message, and only its digest is known")]
    Vote,
    #[error("the signature is not in the form that L1 takes")]
    Form(#[from] SignatureError),
    #[error(transparent)]
    Signer(#[from] SignerError),
}

#[derive(Deserialize)]
struct RemoteSignerResponse<T> {
    result: Option<T>,
    error: Option<RemoteSignerRpcError>,
}

#[derive(Deserialize)]
struct RemoteSignerRpcError {
    code: i64,
    message: String,
}

/// Starts building an HTTP client for remote signers. Proxies and redirects are disabled so that requests go only to the
/// configured URL.
pub(crate) fn client_builder() -> ClientBuilder {
    // The signer's addresses share the time to connect, so it must be short enough for a second address to get its turn.
    ollin_http::direct_client().connect_timeout(HEALTH_CHECK_TIMEOUT).redirect(Policy::none())
}

impl RemoteSigner {
    /// Returns the client with this signer's certificate, or else the `shared` client, which is created on first use.
    pub(crate) fn client<'a>(&'a self, shared: &'a OnceLock<Client>) -> &'a Client {
        match &self.certified {
            Some(certified) => &certified.client,
            None => shared.get_or_init(|| {
                let mut tls = trusting(Vec::new(), Verification::Full).with_no_client_auth();
                tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
                client_builder().tls_backend_preconfigured(tls).build().expect("the TLS settings are those of rustls")
            }),
        }
    }

    /// Requests a signature of `message`, and checks that it is this account's signature of `root`.
    pub(crate) async fn sign(
        &self,
        client: &Client,
        root: SigningRoot,
        message: RemoteMessage,
        timeout: Duration,
    ) -> Result<Signature, RemoteError> {
        let (method, params) = if eip191(message.hash) == root {
            ("eth_sign", json!([self.address, message.hash]))
        } else {
            ("eth_signTypedData", json!([self.address, message.typed_data.ok_or(RemoteError::Vote)?]))
        };
        let asked = tokio::time::timeout(timeout, call::<String>(client, &self.url, method, params, SIGN_RESPONSE_BYTES_MAX));
        let signature = asked.await.unwrap_or(Err(RemoteError::Timeout))?.parse()?;
        let recovered = recover(&root, &signature)?;
        if recovered == self.address {
            Ok(signature)
        } else {
            Err(SignerError::Other { expected: self.address, recovered }.into())
        }
    }
}

/// Requests the list of accounts that a remote signer holds. Returns `None` if the list is too large, or if the signer withholds
/// it but takes requests to sign.
pub(crate) async fn accounts(client: &Client, url: &Url) -> Result<Option<BTreeSet<Address>>, RemoteError> {
    match call_without_parameters(client, url, "eth_accounts").await {
        Ok(accounts) => Ok(Some(accounts)),
        Err(RemoteError::TooLarge { .. }) => Ok(None),
        // A proxy in front of the signer may allow only the signing methods.
        Err(refusal @ (RemoteError::Refused { .. } | RemoteError::NoJsonRpc { status: 400..=499, .. })) => {
            check_signing_is_allowed(client, url, &refusal).await.map(|()| None)
        }
        Err(error) => Err(error),
    }
}

/// Checks that requests to sign reach the signer, by sending `eth_sign` without an account or a message. Nothing can be signed
/// for it. A signer that is reached complains about the parameters, in other words than its `refusal` to list the accounts.
async fn check_signing_is_allowed(client: &Client, url: &Url, refusal: &RemoteError) -> Result<(), RemoteError> {
    let Err(error) = call_without_parameters::<Value>(client, url, "eth_sign").await else { return Ok(()) };
    let is_about_parameters = matches!(error, RemoteError::NoJsonRpc { status: 400 | 422 | 500, .. })
        || matches!(error, RemoteError::Refused { status: 200 | 400 | 422 | 500, code, .. } if code != METHOD_NOT_FOUND);
    if is_about_parameters && error.to_string() != refusal.to_string() { Ok(()) } else { Err(error) }
}

async fn call_without_parameters<T: DeserializeOwned>(client: &Client, url: &Url, method: &str) -> Result<T, RemoteError> {
    let asked = call(client, url, method, json!([]), ACCOUNTS_BYTES_MAX);
    tokio::time::timeout(HEALTH_CHECK_TIMEOUT, asked).await.unwrap_or(Err(RemoteError::Timeout))
}

pub(crate) async fn call<T: DeserializeOwned>(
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
        body.extend_from_slice(&chunk);
        if body.len() > longest {
            // A proxy's error page may be long, and its beginning names the cause.
            let is_refusal = !response.status().is_success();
            return if is_refusal { read(url, status, &body[..longest]) } else { Err(RemoteError::TooLarge { longest }) };
        }
    }
    read(url, status, &body)
}

/// Parses the body of a JSON-RPC response and returns its result. An error quotes the HTTP `status` and the signer's
/// words, without the secrets in `url`.
pub(crate) fn read<T: DeserializeOwned>(url: &Url, status: u16, body: &[u8]) -> Result<T, RemoteError> {
    match serde_json::from_slice(body) {
        Ok(RemoteSignerResponse { error: Some(RemoteSignerRpcError { code, message }), .. }) => {
            Err(RemoteError::Refused { status, code, message: redact_message(&message, url, []) })
        }
        Ok(RemoteSignerResponse { result: Some(result), error: None }) => Ok(result),
        Ok(RemoteSignerResponse { result: None, error: None }) | Err(_) => {
            Err(RemoteError::NoJsonRpc { status, said: redact_message(&server_message(body), url, []) })
        }
    }
}

impl From<reqwest::Error> for RemoteError {
    /// Converts an HTTP error, keeping only its innermost cause. That cause describes the failure without the URL, which may
    /// contain credentials.
    fn from(error: reqwest::Error) -> Self {
        if let Some(distrust) = Distrust::causing(&error) {
            return Self::Untrusted(distrust);
        }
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
