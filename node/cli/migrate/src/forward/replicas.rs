//! Asks the replicas' doctors whether each key that a node will need can sign at a quorum.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use futures::future::{join, join_all};
use ollin_doctor::CheckCode;
use ollin_folder::source::{NodeKeys, RenderedNode};
use ollin_hosts::finding::{CheckTopic, Finding, FindingVerdict};
use ollin_hosts::list::first_few;
use ollin_hosts::probe::{NodeState, ProbeReply, ProbeRequest};
use serde::Deserialize;
use serde_json::json;

use crate::doctor::examine_replica;
use crate::node_check::NodeChecks;

/// Returns a failure if the created cluster could not sign, and otherwise a warning for each replica that could not.
pub(super) async fn examine(checks: NodeChecks<'_>) -> Vec<Finding> {
    let reports = join_all(checks.rendered.replicas.keys().map(async |id| (*id, examine_replica(checks.session, *id).await)));
    let keys = join_all(checks.rendered.nodes.iter().map(|(name, node)| keys_at_replicas(checks, name, node)));
    let (reports, keys) = join(reports, keys).await;
    judge(&reports.into_iter().collect(), &keys.into_iter().flatten().collect())
}

/// Returns the keys for which a node will ask the replicas.
async fn keys_at_replicas(checks: NodeChecks<'_>, name: &str, node: &RenderedNode) -> BTreeSet<Address> {
    if node.has_generated_keystore() {
        return &node.attesters | &(&node.publishers & &checks.rendered.senders);
    }
    let reply =
        checks.session.fleet.probe::<NodeKeys>(name, NodeState::Staged(&node.signing_files), &ProbeRequest::keys_of(node)).await;
    // A node that cannot be examined may ask for any key.
    reply.and_then(ProbeReply::into_result).map_or_else(|_| checks.rendered.attesters.clone(), |keys| keys.at_companion)
}

fn judge(reports: &BTreeMap<u64, Vec<Finding>>, needed: &BTreeSet<Address>) -> Vec<Finding> {
    let quorum = reports.len() / 2 + 1;
    // `None` stands for the claims, which need a quorum even if the nodes hold all keys.
    let works = Vec::from_iter(needed.iter().copied().map(Some).chain([None]));
    let lacks_quorum = |work: &&Option<Address>| {
        reports.values().filter(|findings| !findings.iter().any(|finding| stops(finding, **work))).count() < quorum
    };
    let stopped = Vec::from_iter(works.iter().filter(lacks_quorum).copied());
    let shown = if stopped.is_empty() { &works } else { &stopped };
    // One cause often concerns hundreds of keys, so each replica names only its first.
    let causes =
        reports.values().filter_map(|findings| findings.iter().find(|finding| shown.iter().any(|work| stops(finding, *work))));
    if stopped.is_empty() {
        return causes.map(|cause| Finding { verdict: FindingVerdict::Warn, ..cause.clone() }).collect();
    }
    let keys = BTreeSet::from_iter(stopped.iter().flatten());
    let message = if stopped.contains(&None) {
        "too few replicas could sign".to_owned()
    } else {
        format!("too few replicas could sign for {}", first_few(&keys))
    };
    let summary = CheckTopic { host: "the cluster", subject: "signing" }.fail(message, "`ollin doctor` lists all faults");
    causes.map(|cause| Finding { verdict: FindingVerdict::Fail, ..cause.clone() }).chain([summary]).collect()
}

/// Checks whether a finding keeps its replica from signing with `key`, or without a key from granting claims.
fn stops(finding: &Finding, key: Option<Address>) -> bool {
    // A doctor that has given no report has no code either.
    let Some(code) = &finding.code else { return finding.verdict == FindingVerdict::Fail };
    let Ok(diagnosis) = CheckCode::deserialize(json!(code)) else { return false };
    // A finding that names no accounts concerns all.
    let concerns = |key: Address| finding.accounts.is_empty() || finding.accounts.contains(&key);
    diagnosis.stops_replica() || (diagnosis.stops_keys() && key.is_some_and(concerns))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: Address = Address::repeat_byte(1);
    const SECOND: Address = Address::repeat_byte(2);

    fn finding(code: &str, accounts: &[Address]) -> Finding {
        let failure = CheckTopic { host: "replica", subject: "keystore" }.fail("why", "remedy");
        Finding { code: Some(code.to_owned()), accounts: accounts.iter().copied().collect(), ..failure }
    }

    /// Returns the worst verdict for three replicas with these findings.
    fn verdict(findings: [&[Finding]; 3], needed: &[Address]) -> Option<FindingVerdict> {
        let reports = (1..).zip(findings.map(<[_]>::to_vec)).collect();
        judge(&reports, &needed.iter().copied().collect()).iter().map(|finding| finding.verdict).max()
    }

    #[test]
    fn only_a_needed_key_that_lacks_a_quorum_refuses_the_move() {
        let [first, second] = [FIRST, SECOND].map(|key| [finding("signer_silent", &[key])]);
        let both = [FIRST, SECOND];
        assert_eq!(verdict([&first, &first, &[]], &both), Some(FindingVerdict::Fail));
        assert_eq!(verdict([&first, &[], &[]], &both), Some(FindingVerdict::Warn), "one replica");
        assert_eq!(verdict([&first, &second, &[]], &both), Some(FindingVerdict::Warn), "each key has another quorum");
        assert_eq!(verdict([&first, &first, &first], &[SECOND]), None, "no node asks for that key");
    }

    #[test]
    fn a_fault_of_all_keys_or_of_a_whole_replica_counts_too() {
        let [keystore, module, disk] = ["keystore_invalid", "module_faulty", "disk_unwritable"].map(|code| [finding(code, &[])]);
        let no_report = [Finding { code: None, ..finding("", &[]) }];
        assert_eq!(verdict([&keystore, &module, &[]], &[FIRST]), Some(FindingVerdict::Fail));
        assert_eq!(verdict([&module, &module, &[]], &[]), None, "the nodes hold their keys");
        assert_eq!(verdict([&disk, &no_report, &[]], &[]), Some(FindingVerdict::Fail));
    }

    #[test]
    fn a_failure_with_which_the_cluster_would_sign_refuses_nothing() {
        let harmless =
            ["disk_slow", "disk_full", "not_created", "clock_behind", "of_a_later_release"].map(|code| finding(code, &[]));
        assert_eq!(verdict([&harmless, &harmless, &harmless], &[FIRST]), None);
    }
}
