//! Runs the safety oracles over all that the clusters on an L1 and their nodes have signed, and over the checkpoints on that L1.

use std::collections::BTreeMap;

use anyhow::Result;
use ollin_chaos::invariant::{NodeSignature, gossip_in_window, one_builder, one_root};
use ollin_chaos::{ChainFact, Emitted, OutletHistory, SignerKind};
use ollin_dev_l1::DevL1Info;
use ollin_protocol::schedule::Schedule;

use crate::cluster::ClusterMode;
use crate::drop_in::RecordedSignature;
use crate::report::ScenarioOutcome;
use crate::test_chain::{TestChain, read_outlets};
use crate::world::World;

/// The findings of the oracles in one run.
#[derive(Debug, Default)]
pub struct Verdict {
    pub violations: Vec<String>,
    /// The amount of evidence that was checked, in words.
    pub evidence: String,
    /// True if there was anything to check. Otherwise the absence of violations proves nothing.
    pub has_evidence: bool,
}

impl Verdict {
    /// Judges a world in its cluster's mode.
    ///
    /// # Errors
    /// When a record or L1 cannot be read.
    pub async fn of_world(world: &World) -> Result<Self> {
        if world.mode == ClusterMode::DropIn {
            return Self::of_drop_in_clusters(&world.site);
        }
        // Skip checkpoints at or below the cluster's initial floor, because this cluster did not sign them.
        let first = world.created()["floor"].as_u64().map_or(0, |floor| floor + 1);
        let landed = world.site.landed().await?.split_off(&first).into_values();
        let facts: Vec<ChainFact> =
            landed.filter(|one| !world.other_publishers.contains(&one.publisher)).map(|one| one.fact).collect();
        let history = world.outlets()?;
        let mut judgement = ollin_chaos::judge(&history, &facts, world.wakes(), SignerKind::Deterministic);
        judgement.violations.extend(gossip_in_window(&history, &schedule_of(world.l1_info())));
        Ok(Self {
            violations: judgement.violations.iter().map(ToString::to_string).collect(),
            evidence: judgement.counts.to_string(),
            has_evidence: judgement.counts.signatures > 0 && judgement.counts.checkpoints > 0,
        })
    }

    /// Judges each cluster on `site` by itself, because the clusters of one scenario may use the same keys for different families.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn of_drop_in_clusters(site: &TestChain) -> Result<Self> {
        let (mut violations, mut of_replicas, mut of_nodes) = (Vec::new(), 0, 0);
        for directory in site.clusters() {
            let (outlets, nodes) = (read_outlets([&directory])?, RecordedSignature::read_all(&directory)?);
            violations.extend(drop_in_violations(&outlets, &nodes)?);
            (of_replicas, of_nodes) = (of_replicas + outlets.emissions.len(), of_nodes + nodes.len());
        }
        let evidence = format!("{of_replicas} signatures of replicas and {of_nodes} of nodes");
        Ok(Self { violations, evidence, has_evidence: of_replicas + of_nodes > 0 })
    }

    /// Records a failed check for each violation, and one overall check, which also fails if there was nothing to check.
    pub fn record(&self, outcome: &mut ScenarioOutcome) {
        self.record_violations(outcome);
        if self.has_evidence {
            outcome.check(format!("oracles: no violation in {}", self.evidence), self.violations.is_empty());
        } else {
            let remedy = "the test must wait for a signature, and in native mode for a checkpoint";
            outcome.check(format!("oracles: too little to check ({}): {remedy}", self.evidence), false);
        }
    }

    /// Records a failed check for each violation, and accepts a run in which nothing was signed.
    pub fn record_violations(&self, outcome: &mut ScenarioOutcome) {
        self.violations.iter().for_each(|violation| outcome.check(violation, false));
    }
}

/// Checks that each duty has one signature, whoever holds the key, and that one node of version 5 or 6 has built each slot. All test
/// signers are deterministic, so two signatures mean two roots.
fn drop_in_violations(outlets: &OutletHistory, nodes: &[RecordedSignature]) -> Result<Vec<String>> {
    let mut violations: Vec<String> = one_root(outlets, SignerKind::Deterministic).iter().map(ToString::to_string).collect();
    let (mut signatures, mut builders) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
    for emission in &outlets.emissions {
        if let Emitted::Signature(signature) = emission.emitted {
            signatures.insert((signature.key.rollup, signature.key.duty), signature.bytes);
        }
    }
    for recorded in nodes {
        let (RecordedSignature { node, rollup, signature, .. }, duty) = (recorded, recorded.duty()?);
        if signatures.entry((*rollup, duty)).or_insert(*signature) != signature {
            violations.push(format!("S1: {node} has obtained a second signature for {duty} on rollup {rollup}"));
        }
        if recorded.is_later_version {
            builders.entry(rollup).or_default().push(NodeSignature { node: node.clone(), duty });
        }
    }
    violations.extend(builders.values().flat_map(|signatures| one_builder(signatures)).map(|violation| violation.to_string()));
    Ok(violations)
}

const fn schedule_of(l1: &DevL1Info) -> Schedule {
    let DevL1Info { genesis_time, slot_duration, epoch_duration, ethereum_slot_duration, .. } = *l1;
    Schedule { genesis_time, slot_duration, epoch_duration, ethereum_slot_duration }
}

#[cfg(test)]
mod tests {
    use alloy::primitives::{Address, FixedBytes};

    use super::*;

    fn block(node: &str, block_index: i32, signature: u8) -> RecordedSignature {
        RecordedSignature {
            node: node.to_owned(),
            is_later_version: true,
            rollup: Address::ZERO,
            attester: Address::ZERO,
            slot: 7,
            duty_type: "BLOCK_PROPOSAL".to_owned(),
            block_index,
            signature: FixedBytes::repeat_byte(signature),
        }
    }

    #[test]
    fn a_second_signature_and_a_second_builder_are_found_in_the_nodes_own_records() {
        let count = |second| drop_in_violations(&OutletHistory::default(), &[block("a", 0, 1), second]).unwrap().len();
        assert_eq!([block("a", 1, 2), block("a", 0, 2), block("b", 1, 2)].map(count), [0, 1, 1]);
    }

    #[test]
    fn a_violation_fails_every_scenario_and_a_lack_of_signatures_fails_only_one_with_duties() {
        let passes = |verdict: Verdict| {
            [Verdict::record, Verdict::record_violations].map(|record| {
                let mut outcome = ScenarioOutcome::new("scenario", &[]);
                outcome.check("its own check", true);
                record(&verdict, &mut outcome);
                outcome.passed()
            })
        };
        let clean = || Verdict { has_evidence: true, ..Verdict::default() };
        assert_eq!(passes(clean()), [true, true]);
        assert_eq!(passes(Verdict::default()), [false, true]);
        assert_eq!(passes(Verdict { violations: vec!["S1".to_owned()], ..clean() }), [false, false]);
    }
}
