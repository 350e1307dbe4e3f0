//! Tries a node's way to each remote signer that its future keystore names. A node that misses one does not start.

use std::path::Path;

use alloy_primitives::B256;
use anyhow::Result;
use ollin_folder::source::{Files, NODE_KEYS};
use ollin_keystore::document::KeystoreFolder;
use serde_json::json;

use crate::finding::{CheckTopic, Finding};
use crate::fleet::Fleet;
use crate::probe::{NodeState, ProbeRequest, SignerView};
use crate::record::is_keystore;

const REMEDY: &str = "let the node reach that signer without a client certificate, or correct the signer's URL in the keystore. \
    See docs/move.md#keep-or-leave-web3signer";

impl Fleet {
    /// Makes the check that a node would make at its start with `files`, except at its `companion`. No key reaches the host.
    pub async fn try_remote_signers(&self, name: &str, files: &Files, companion: Option<&str>) -> Vec<Finding> {
        let views = async {
            let Some(files) = with_only_remote_accounts(files, companion)? else { return Ok(Vec::new()) };
            let request = ProbeRequest::RemoteSigners { signer_url: companion.map(str::to_owned) };
            self.probe(name, NodeState::Staged(&files), &request).await?.into_result()
        };
        judge(CheckTopic { host: name, subject: "signer" }, views.await)
    }
}

/// Returns `files` with a keystore that has only the accounts at other signers than the `companion`, or `None` if there is no such
/// account. Files without a keystore stay as they are, because the node then reads one that the operator has written.
fn with_only_remote_accounts(files: &Files, companion: Option<&str>) -> Result<Option<Files>> {
    let prefix = format!("{NODE_KEYS}/");
    let keys = Files::from_iter(files.iter().filter_map(|(path, file)| Some((path.strip_prefix(&prefix)?.into(), file.clone()))));
    if keys.is_empty() {
        return Ok(Some(files.clone()));
    }
    let table = KeystoreFolder::parse(Path::new(NODE_KEYS), &keys)?.table()?;
    let signers = table.remote_accounts().into_iter().filter(|(url, _)| Some(*url) != companion);
    let accounts = Vec::from_iter(signers.flat_map(|(url, accounts)| {
        accounts.into_iter().map(move |address| json!({ "address": address, "remoteSignerUrl": url }))
    }));
    let keystore = json!({ "schemaVersion": 1, "validators": [{ "attester": accounts, "feeRecipient": B256::ZERO }] });
    let mut files = files.clone();
    files.retain(|path, _| !is_keystore(path));
    files.insert(format!("{prefix}keystore.json"), keystore.to_string().into_bytes());
    Ok((!accounts.is_empty()).then_some(files))
}

fn judge(topic: CheckTopic<'_>, views: Result<Vec<SignerView>>) -> Vec<Finding> {
    let finding = |SignerView { origin, fault }| match fault {
        Some(fault) => {
            topic.fail(format!("it would not start, because it cannot use the remote signer at {origin} ({fault})"), REMEDY)
        }
        None => topic.ok(format!("it reaches the remote signer at {origin}")),
    };
    match views {
        Ok(views) => views.into_iter().map(finding).collect(),
        Err(error) => {
            let remedy = "give its host this release with `ollin cluster apply`, or correct that on its host";
            vec![topic.unknown(format!("its remote signers could not be tried ({error:#})"), remedy)]
        }
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;
    use anyhow::anyhow;
    use serde_json::Value;

    use super::*;
    use crate::finding::FindingVerdict;

    const COMPANION: &str = "http://companion:9000/token";

    #[test]
    fn the_probe_gets_the_accounts_at_other_signers_than_the_companion_and_no_key() {
        let (path, key) = (format!("{NODE_KEYS}/keystore.json"), B256::repeat_byte(7));
        let probed = |mut keystore: Value| {
            keystore["schemaVersion"] = json!(2);
            keystore["remoteSigner"] = json!(COMPANION);
            keystore["validators"] = json!([{ "attester": [Address::repeat_byte(1), key], "feeRecipient": B256::ZERO }]);
            with_only_remote_accounts(&[(path.clone(), keystore.to_string().into())].into(), Some(COMPANION)).unwrap()
        };
        let remote = json!({ "address": Address::repeat_byte(2), "remoteSignerUrl": "http://signer:9000" });
        assert_eq!(probed(json!({ "publisher": Address::repeat_byte(2) })), None);
        for field in ["publisher", "slasher", "fundingAccount"] {
            let files = probed(json!({ field: remote })).unwrap();
            assert_eq!(serde_json::from_slice::<Value>(&files[&path]).unwrap()["validators"][0]["attester"], json!([remote]));
            assert_eq!(with_only_remote_accounts(&files, None).unwrap(), Some(files), "the probe cannot read its keystore");
        }
        assert!(with_only_remote_accounts(&Files::new(), Some(COMPANION)).unwrap().is_some(), "the operator writes the keystore");
    }

    #[test]
    fn a_signer_that_the_node_misses_is_a_failure_and_an_untried_one_is_unknown() {
        let topic = CheckTopic { host: "node-1", subject: "signer" };
        let missed = SignerView { origin: "http://signer:9000".to_owned(), fault: Some("no answer in time".to_owned()) };
        let finding = judge(topic, Ok(vec![missed])).remove(0);
        assert_eq!(finding.verdict, FindingVerdict::Fail);
        assert!(finding.to_string().contains("node-1") && finding.message.contains("http://signer:9000"), "{finding}");
        assert_eq!(judge(topic, Err(anyhow!("an earlier release")))[0].verdict, FindingVerdict::Unknown);
    }
}
