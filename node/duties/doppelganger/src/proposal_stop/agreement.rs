//! Decides whether enough replicas and L1 endpoints show a finding. This module does no IO.

use std::collections::{BTreeMap, BTreeSet};

use ollin_planted::{Fault, planted};
use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

use super::FindingKey;

/// The number of replicas, and of endpoints, that must show a finding if the cluster has that many.
pub(super) const SOURCES_NEEDED: usize = 2;

/// A replica's findings of other signers. An endpoint is named by its scheme, host and port, so the L1 nodes that two hosts both
/// reach at `localhost` count as one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct ReplicaFindings {
    pub(super) endpoints: BTreeSet<String>,
    /// The findings, each with the endpoints that have shown it.
    pub(super) findings: BTreeMap<FindingKey, BTreeSet<String>>,
}

/// Who shows a finding.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Sources {
    Enough,
    /// Enough replicas show it, but only through this one of the cluster's endpoints.
    OneEndpoint(String),
    TooFew,
}

/// Counts the sources of `finding`, in a cluster of `full_replicas`. While `awaits_silent` is true, a replica without a
/// response may still have a further endpoint.
pub(super) fn sources(
    finding: &FindingKey,
    responses: &BTreeMap<ReplicaId, ReplicaFindings>,
    full_replicas: usize,
    awaits_silent: bool,
) -> Sources {
    let shown = Vec::from_iter(responses.values().filter_map(|one| one.findings.get(finding)).filter(|by| !by.is_empty()));
    let showing_endpoints = BTreeSet::from_iter(shown.iter().copied().flatten());
    let known_endpoints = BTreeSet::from_iter(responses.values().flat_map(|one| &one.endpoints)).len();
    let endpoints_needed = if awaits_silent { SOURCES_NEEDED } else { known_endpoints.min(SOURCES_NEEDED) };
    match showing_endpoints.first() {
        Some(_) if planted(Fault::StoppedByOneSource) => Sources::Enough,
        None => Sources::TooFew,
        Some(_) if shown.len() < full_replicas.min(SOURCES_NEEDED) => Sources::TooFew,
        Some(_) if showing_endpoints.len() >= endpoints_needed => Sources::Enough,
        // A cluster that turns out to have only this endpoint makes the stop final after a few rounds.
        Some(only) => Sources::OneEndpoint((*only).clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Judges a finding, given each answering replica's endpoints as letters. A capital letter is an endpoint that shows it.
    fn judge(replicas: &[&str], full_replicas: usize, awaits_silent: bool) -> Sources {
        let response = |letters: &&str| {
            let name = |letter: char| letter.to_ascii_lowercase().to_string();
            let shown_by = letters.chars().filter(char::is_ascii_uppercase).map(name).collect();
            ReplicaFindings {
                endpoints: letters.chars().map(name).collect(),
                findings: [(FindingKey::default(), shown_by)].into(),
            }
        };
        let responses = (1..).map(ReplicaId::new).zip(replicas.iter().map(response)).collect();
        sources(&FindingKey::default(), &responses, full_replicas, awaits_silent)
    }

    fn stops(replicas: &[&str], full_replicas: usize, awaits_silent: bool) -> bool {
        judge(replicas, full_replicas, awaits_silent) == Sources::Enough
    }

    #[test]
    fn a_provisional_stop_needs_two_hosts_too() {
        assert_eq!(judge(&["Ab", "ab", "ab"], 3, false), Sources::TooFew);
        assert_eq!(judge(&["Ab", "Ab", "ab"], 3, false), Sources::OneEndpoint("a".to_owned()));
    }

    #[test]
    fn one_host_or_one_endpoint_stops_no_key_unless_the_cluster_has_no_other() {
        assert!(!stops(&["AB", "ab", "ab"], 3, false), "one host stops the key");
        assert!(!stops(&["AB"], 3, false), "one host stops the key while the others are silent");
        assert!(!stops(&["Ab", "Ab", "Ab"], 3, false), "a shared endpoint stops the key");
        assert!(!stops(&["A", "A", "b"], 3, false), "the endpoint of two hosts stops the key");
        assert!(!stops(&["A", "A"], 3, true), "the third host may have another endpoint");
        assert!(!stops(&["Ab"], 1, false), "one of the only host's endpoints stops the key");
    }

    #[test]
    fn two_hosts_and_two_endpoints_stop_a_key_and_so_do_fewer_if_the_cluster_has_no_more() {
        assert!(stops(&["AB", "AB"], 3, true));
        assert!(stops(&["A", "B", "c"], 3, false));
        assert!(stops(&["A", "A", "a"], 3, false));
        assert!(stops(&["A", "A"], 3, false), "the third host stays silent");
        assert!(stops(&["A"], 1, false));
    }
}
