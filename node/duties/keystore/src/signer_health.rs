//! Periodic health checks of remote signers, which detect an unresponsive signer before a slot needs it.
//!
//! Source: npm @aztec/node-keystore 4.1.2, `src/signer.ts`, which makes the same request once, at startup.

use std::collections::BTreeMap;
use std::path::Path;

use alloy_primitives::Address;
use futures::future::join_all;
use reqwest::Url;

use crate::certificate_validity::CertificateValidity;
use crate::key_set::KeySet;
use crate::keystore::Keystore;
use crate::outlet::OutletRecord;
use crate::remote::{self, RemoteError, RemoteSigner};
use crate::signer::Signer;

/// The fault of an attester's remote signer.
#[derive(Debug)]
pub(crate) struct SignerFailure {
    /// The number of health checks that have failed in a row.
    checks: u32,
    reason: String,
    is_untrusted: bool,
}

impl Keystore {
    /// Requests the account list of every remote signer, and records the attesters whose signer is unreachable, refuses
    /// requests or lacks their key. A signer that declines only to list its accounts counts as healthy. Also retries the outlet
    /// record if its latest write failed.
    pub async fn poll_signers(&self) {
        if let Some(record) = &self.outlets.record {
            record.retry_if_failed();
        }
        let keys = self.keys();
        let remotes: Vec<&RemoteSigner> = keys.remote_signers().collect();
        let distinct: BTreeMap<_, _> = remotes.iter().map(|remote| (endpoint(remote), *remote)).collect();
        let asked = distinct.into_iter().map(|(endpoint, remote)| async move {
            (endpoint, remote::accounts(remote.client(&self.client), &remote.url).await)
        });
        let answers: BTreeMap<_, _> = join_all(asked).await.into_iter().collect();
        let fault = |remote: &RemoteSigner| match answers.get(&endpoint(remote))? {
            Ok(Some(accounts)) if !accounts.contains(&remote.address) => {
                Some("the remote signer does not hold its key".to_owned())
            }
            Ok(_) => None,
            Err(error @ (RemoteError::Refused { .. } | RemoteError::NoJsonRpc { .. })) => {
                Some(format!("the remote signer refuses requests: {error}"))
            }
            Err(error @ RemoteError::Untrusted(_)) => Some(format!("the remote signer cannot be used: {error}")),
            Err(error) => Some(format!("the remote signer does not answer: {error}")),
        };
        let mut unreachable = self.unreachable.lock();
        let failure = |remote: &RemoteSigner| {
            let reason = fault(remote)?;
            let checks = unreachable.get(&remote.address).map_or(0, |earlier| earlier.checks).saturating_add(1);
            let is_untrusted = matches!(answers.get(&endpoint(remote)), Some(Err(RemoteError::Untrusted(_))));
            Some((remote.address, SignerFailure { checks, reason, is_untrusted }))
        };
        *unreachable = remotes.into_iter().filter_map(failure).collect();
    }

    /// Checks whether the last health check of an attester's remote signer has failed at the signer's certificate.
    pub fn distrusts_signer(&self, attester: &Address) -> bool {
        self.unreachable.lock().get(attester).is_some_and(|failure| failure.is_untrusted)
    }

    /// Returns the period in which all certificates for remote signers are valid, or `None` if there is no such certificate.
    pub fn signer_certificates(&self) -> Option<CertificateValidity> {
        let keys = self.keys();
        keys.remote_signers().filter_map(|remote| remote.certified.as_ref()?.validity).reduce(|all, one| CertificateValidity {
            not_before: all.not_before.max(one.not_before),
            not_after: all.not_after.min(one.not_after),
            ..all
        })
    }

    /// Returns the reason that signing for this attester would fail now, if any. The outlet record cannot be written, or the
    /// hardware module has a fault, or the attester's remote signer failed its last two health checks. A single failed check is
    /// ignored, as it may be transient.
    pub fn signer_fault(&self, attester: &Address) -> Option<String> {
        if let Some(fault) = self.outlets.record.as_ref().and_then(OutletRecord::fault) {
            return Some(format!("the outlet record cannot be written: {fault}"));
        }
        if let Some(fault) = self.attester_module_fault(attester) {
            return Some(fault);
        }
        self.unreachable.lock().get(attester).and_then(SignerFailure::lasting_reason)
    }

    /// Returns the attesters whose remote signer failed its last two health checks, each with the reason.
    pub(crate) fn lasting_signer_faults(&self) -> Vec<(Address, String)> {
        self.unreachable.lock().iter().filter_map(|(attester, failure)| Some((*attester, failure.lasting_reason()?))).collect()
    }
}

impl SignerFailure {
    fn lasting_reason(&self) -> Option<String> {
        (self.checks > 1).then(|| self.reason.clone())
    }
}

impl KeySet {
    fn remote_signers(&self) -> impl Iterator<Item = &RemoteSigner> {
        self.attesters.values().filter_map(|(_, signer)| match signer {
            Signer::Deterministic(_) | Signer::InModule(_) => None,
            Signer::Remote(remote) => Some(remote),
        })
    }
}

/// Returns a signer's URL and the path of its certificate. Accounts that share both need only one health check.
fn endpoint(remote: &RemoteSigner) -> (&Url, Option<&Path>) {
    (&remote.url, remote.certified.as_ref().map(|certified| certified.path.as_path()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use axum::Json;
    use axum::routing::post;
    use ollin_protocol::units::ReplicaId;
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn two_polls_detect_a_remote_signer_that_is_unreachable_or_lacks_a_key() {
        let [held, missing, silent] = [1, 2, 3].map(Address::repeat_byte);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let answer = post(move || async move { Json(json!({"jsonrpc": "2.0", "id": 1, "result": [held]})) });
        tokio::spawn(async move { axum::serve(listener, axum::Router::new().route("/", answer)).await });
        // Nothing listens on port 1.
        let account = |address, url: &str| json!({"address": address, "remoteSignerUrl": url});
        let attesters = [account(held, &url), account(missing, &url), account(silent, "http://127.0.0.1:1")];
        let publisher = format!("0x{:064x}", 9);
        let validator = json!({"attester": attesters, "publisher": publisher, "feeRecipient": format!("0x{:064x}", 7)});
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("keystore.json");
        std::fs::write(&path, json!({"schemaVersion": 1, "validators": [validator]}).to_string()).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
        let keystore = Keystore::load(&path).unwrap().bind(ReplicaId::new(1), 1, Address::ZERO, None);
        keystore.poll_signers().await;
        assert_eq!(keystore.signer_fault(&silent), None, "one look proves nothing");
        keystore.poll_signers().await;
        let fault = |address| keystore.signer_fault(&address).unwrap_or_default();
        assert_eq!(fault(held), "");
        assert!(fault(missing).contains("does not hold its key"));
        assert!(fault(silent).contains("does not answer"));
    }
}
