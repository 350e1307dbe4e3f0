//! Tries a node's way to each remote signer that its future keystore names. A node that misses one does not start.

use std::path::Path;

use anyhow::Result;
use ollin_folder::source::{Files, NODE_KEYS};
use ollin_hosts::finding::{CheckTopic, Finding};
use ollin_hosts::probe::{NodeState, ProbeReply, ProbeRequest, SignerView};
use ollin_keystore::document::KeystoreFolder;

use super::{NodeChecks, REPAIR_HOST};

const REMEDY: &str = "let the node reach that signer without a client certificate, or correct the signer's URL in the keystore. \
    See docs/move.md#keep-or-leave-web3signer";

impl NodeChecks<'_> {
    /// Makes the check that a node would make at its start with `files`.
    pub(crate) async fn remote_signers(self, name: &str, files: &Files) -> Vec<Finding> {
        let signer_url = self.rendered.nodes.get(name).and_then(|node| node.signer_url.clone());
        if names_only_companion(files, signer_url.as_deref()) {
            return Vec::new();
        }
        let reply = self.session.fleet.probe(name, NodeState::Staged(files), &ProbeRequest::RemoteSigners { signer_url }).await;
        judge(CheckTopic { host: name, subject: "signer" }, reply.and_then(ProbeReply::into_result))
    }
}

/// Checks whether `files` have a keystore that needs no other signer than the companion at `signer_url`. That saves a probe.
fn names_only_companion(files: &Files, signer_url: Option<&str>) -> bool {
    let prefix = format!("{NODE_KEYS}/");
    let keys = Files::from_iter(files.iter().filter_map(|(path, file)| Some((path.strip_prefix(&prefix)?.into(), file.clone()))));
    let table = KeystoreFolder::parse(Path::new(NODE_KEYS), &keys).and_then(|keystores| keystores.table());
    !keys.is_empty() && table.is_ok_and(|table| table.remote_accounts().into_keys().all(|url| Some(url) == signer_url))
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
            let remedy = format!("give its host this release with `ollin cluster apply`, or {REPAIR_HOST}");
            vec![topic.unknown(format!("its remote signers could not be tried ({error:#})"), &remedy)]
        }
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Address, B256};
    use anyhow::anyhow;
    use serde_json::{Value, json};

    use super::*;
    use ollin_hosts::finding::FindingVerdict;

    const COMPANION: &str = "http://companion:9000/token";

    #[test]
    fn the_probe_is_left_out_only_for_a_generated_keystore_without_another_signer() {
        let is_left_out = |mut keystore: Value| {
            keystore["schemaVersion"] = json!(2);
            keystore["remoteSigner"] = json!(COMPANION);
            keystore["validators"] = json!([{ "attester": Address::repeat_byte(1), "feeRecipient": B256::ZERO }]);
            names_only_companion(&[(format!("{NODE_KEYS}/keystore.json"), keystore.to_string().into())].into(), Some(COMPANION))
        };
        let remote = json!({ "address": Address::repeat_byte(2), "remoteSignerUrl": "http://signer:9000" });
        assert!(is_left_out(json!({ "publisher": Address::repeat_byte(2) })));
        for field in ["publisher", "slasher", "fundingAccount"] {
            assert!(!is_left_out(json!({ field: remote })), "{field}");
        }
        assert!(!names_only_companion(&Files::new(), Some(COMPANION)), "the operator writes the keystore");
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
