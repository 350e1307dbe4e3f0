//! Simulates replicas that only sign, with the real signing log and the real verified clock (safety rules R7 and R28).
//!
//! Two official nodes with different logins state the same id, and race for every duty. Each run goes through the same faults,
//! and its seed decides all timing:
//!
//! 1. L1 is down while the replicas restart one at a time.
//! 2. One of three L1 endpoints is an hour ahead.
//! 3. All hosts are restored from a snapshot, with their clocks, their nodes and their own two L1 nodes. Only a third endpoint,
//!    which one replica reaches, shows the true time.

mod cluster;
mod lagging_limits;
mod nodes;
mod rollups;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use crate::invariant::{NodeSignature, one_builder};
use cluster::{L1Condition, SigningCluster};
use nodes::GrantedDuty;

const SEEDS: Range<u64> = 0..6;

/// The duties that one run has granted, and the periods in which its faults must not have stopped the signing.
struct DropInRun {
    granted: Vec<GrantedDuty>,
    must_sign: Vec<(&'static str, Range<Duration>)>,
}

fn run(seed: u64) -> DropInRun {
    let (mut cluster, mut must_sign) = (SigningCluster::start(seed), Vec::new());
    cluster.run_for(8);

    cluster.l1 = L1Condition::Down;
    for position in 0..3 {
        cluster.restart(position);
        cluster.run_for(2);
    }
    must_sign.push(("after a rolling restart without L1", cluster.run_for(4)));
    let snapshot = cluster.snapshot();

    cluster.l1 = L1Condition::FirstEndpointAhead;
    cluster.run_for(4);
    must_sign.push(("beside an endpoint that is ahead", cluster.run_for(4)));
    cluster.l1 = L1Condition::Sound;
    cluster.run_for(8);

    cluster.restore(snapshot);
    cluster.run_for(14);
    cluster.repair_clocks();
    cluster.run_for(10);
    must_sign.push(("once the clocks are right again", cluster.run_for(4)));
    DropInRun { granted: cluster.finish(), must_sign }
}

/// Asserts that on each rollup, every duty has one root and every slot has one builder.
fn assert_one_root_and_builder(seed: u64, granted: &[GrantedDuty]) {
    let (mut roots, mut signatures) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
    for GrantedDuty { login, rollup, duty, root, .. } in granted {
        assert_eq!(roots.entry((rollup, duty)).or_insert(root), &root, "seed {seed}: two roots for {duty} on {rollup}");
        signatures.entry(rollup).or_default().push(NodeSignature { node: (*login).to_owned(), duty: *duty });
    }
    for signatures in signatures.values() {
        assert_eq!(one_builder(signatures), [], "seed {seed}");
    }
}

#[test]
fn drop_in_signing_survives_l1_faults_without_equivocation_or_two_builders_in_a_slot() {
    for seed in SEEDS {
        let DropInRun { granted, must_sign } = run(seed);
        assert_one_root_and_builder(seed, &granted);
        for (when, period) in must_sign {
            assert!(granted.iter().any(|one| period.contains(&one.at)), "seed {seed}: nothing was granted {when}");
        }
    }
}
