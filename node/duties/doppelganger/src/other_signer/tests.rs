//! Tests with checkpoints that a rollup of version 5 has accepted, against a real signing log of one replica.

use alloy_primitives::{B256, Bytes};
use ollin_consensus::{Binding, ConsensusConfig, DutyKind, HoldRequest, Holder, certificates};
use ollin_l1::find_attestations;
use ollin_protocol::official::Family;
use ollin_protocol::units::{ReplicaId, Slot};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde::Deserialize;
use tempfile::TempDir;

use super::*;
use crate::Checkpoint;
use crate::record::tests::proposal;
use crate::search::mock_chain::{self, BLOCKS_PER_SLOT, MockChain, MockEvent};

const SCHEDULE: Schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };

#[derive(Deserialize)]
struct Recording {
    rollup: Address,
    checkpoints: Vec<RecordedCheckpoint>,
}

#[derive(Deserialize)]
struct RecordedCheckpoint {
    slot: u64,
    input: Bytes,
    payload_digest: B256,
    attestations_hash: B256,
    committee: [Address; 1],
}

/// A cluster that signs for the only attester of the recorded checkpoints, which are in the slots 16 to 18.
struct WatchedCluster {
    recording: Recording,
    attester: Address,
    log: SigningLog,
    _directory: TempDir,
}

fn recording() -> Recording {
    serde_json::from_str(include_str!("../../fixtures/checkpoints-v5.json")).unwrap()
}

fn deadline() -> Instant {
    Instant::now() + Duration::from_secs(30)
}

impl WatchedCluster {
    async fn with_floor(floor: u64) -> Self {
        Self::of(recording(), floor).await
    }

    async fn of(recording: Recording, floor: u64) -> Self {
        let (directory, listen, replica) =
            (tempfile::tempdir().unwrap(), ollin_ports::free_address().unwrap(), ReplicaId::new(1));
        let path = |name: &str| directory.path().join(name);
        certificates::create(&path("certificates"), &[certificates::NewReplica::full(replica, listen.to_string())]).unwrap();
        let config = ConsensusConfig::new(path("store"), path("certificates/replica-1"), replica, listen);
        let (log, [attester]) = (SigningLog::open(config).await.unwrap(), recording.checkpoints[0].committee);
        log.create_cluster(Binding::native(1, recording.rollup, [Address::repeat_byte(1)]), Slot::new(2)).await.unwrap();
        log.set_slot_horizon(Slot::new(100));
        let mut role = log.role();
        tokio::time::timeout_at(deadline().into(), role.wait_for(|role| role.active_term().is_some())).await.unwrap().unwrap();
        while !log.upgrade().await.unwrap().already {}
        log.drop_in().declare_family(Family::V5).await.unwrap();
        log.add_attesters(&[attester].into(), ollin_consensus::Usage::DropIn, Slot::new(floor), deadline()).await.unwrap();
        Self { recording, attester, log, _directory: directory }
    }

    async fn claim(&self, checkpoint: usize) {
        let RecordedCheckpoint { slot, payload_digest: hash, .. } = self.recording.checkpoints[checkpoint];
        let duty = Duty { slot: Slot::new(slot), kind: DutyKind::Attestation, attester: self.attester };
        let (node, token) = ("node".to_owned().try_into().unwrap(), "token".to_owned().try_into().unwrap());
        let holder = Some(Holder { node, token, since_ms: 0, login: None });
        drop(self.log.drop_in().hold(HoldRequest { duty, hash, holder, replaces: None }, deadline()).await.unwrap());
    }

    /// Returns a new check to which an endpoint has shown a recorded checkpoint in `slot`.
    async fn show(&self, checkpoint: usize, slot: u64, is_only_signer: bool) -> OtherSignerCheck {
        let RecordedCheckpoint { ref input, payload_digest, attestations_hash, .. } = self.recording.checkpoints[checkpoint];
        let attestations = find_attestations(input, 1, attestations_hash);
        let shown = Checkpoint { slot: Slot::new(slot), payer: None, coinbase: None, payload_digest, attestations };
        let results = OtherSigners::new(self.log.clone(), is_only_signer);
        let mut check = OtherSignerCheck::new(self.recording.rollup, SCHEDULE, results);
        check.queue_all(shown.recover_signers(&proposal(1, 1)).await.unwrap()).await;
        check
    }
}

async fn warnings(check: &mut OtherSignerCheck) -> Vec<StatusWarning> {
    check.report().await;
    check.results.warnings(0)
}

#[tokio::test]
async fn an_unclaimed_attestation_warns_for_a_while_and_one_whose_claim_arrives_late_does_not() {
    let cluster = WatchedCluster::with_floor(10).await;
    let mut unclaimed = cluster.show(0, 16, false).await;
    assert!(warnings(&mut unclaimed).await[0].message.contains(&format!("{} attested in slot 16", cluster.attester)));
    assert_eq!([144, 145].map(|slot| unclaimed.results.warnings(slot * 72).len()), [1, 0]);

    let mut behind = cluster.show(1, 17, false).await;
    cluster.claim(1).await;
    assert_eq!(warnings(&mut behind).await, []);
    cluster.log.shutdown().await;
}

/// Shows the checkpoints in arbitrary slots, as a lying endpoint could, and compares the warnings with a model of the rule.
#[tokio::test]
async fn a_replayed_checkpoint_freezes_nobody_and_warns_as_the_model_does() {
    for seed in 0..4 {
        let mut random = StdRng::seed_from_u64(seed);
        let (floor, last_slot) = (random.random_range(8..16), random.random_range(20..28));
        let (cluster, mut is_claimed) = (WatchedCluster::with_floor(floor).await, [false; 3]);
        cluster.log.release_attester(cluster.attester, Slot::new(last_slot), deadline()).await.unwrap();
        for _ in 0..100 {
            let (checkpoint, slot, is_only_signer) = (random.random_range(0..3), random.random_range(0..32), random.random());
            if random.random_ratio(1, 30) {
                cluster.claim(checkpoint).await;
                is_claimed[checkpoint] = true;
            }
            let warned = warnings(&mut cluster.show(checkpoint, slot, is_only_signer).await).await;
            assert!(cluster.log.view().frozen.is_empty(), "seed {seed}: an unproven slot has frozen the attester");
            let first_slot = if is_only_signer { floor - 3 } else { floor + 1 };
            let expected = !is_claimed[checkpoint] && (first_slot..=last_slot).contains(&slot);
            assert_eq!(warned.len(), usize::from(expected), "seed {seed}: checkpoint {checkpoint} in slot {slot}");
        }
        cluster.log.shutdown().await;
    }
}

/// A cluster with two endpoints, of which the first shows a foreign attestation in the slot before the current one.
struct TwoEndpoints {
    log: SigningLog,
    attester: Address,
    slot: u64,
    signers: OtherSigners,
    first: watch::Sender<MockChain>,
    second: watch::Sender<MockChain>,
}

impl TwoEndpoints {
    /// Runs `steps` beside the tasks of a replica. `prepare` changes the second endpoint, which has the same blocks without events.
    async fn run(prepare: fn(&mut MockChain), steps: impl AsyncFnOnce(&Self)) {
        let cluster = WatchedCluster::of(Recording { rollup: mock_chain::ROLLUP, ..recording() }, 10).await;
        let now = ollin_clock::now();
        let slot = now.as_secs() / SCHEDULE.slot_duration - 1;
        let chain = MockChain { head: (slot + 1) * BLOCKS_PER_SLOT, ..MockChain::default() };
        let events = vec![(slot * BLOCKS_PER_SLOT, MockEvent::ProposedByKnownKey)];
        let [first, second] = [MockChain { events, ..chain.clone() }, chain].map(watch::Sender::new);
        second.send_modify(prepare);
        let rollup = mock_chain::serve([&first, &second].map(mock_chain::endpoint), B256::ZERO).await;
        let search = SignerSearch::new(move || Some(now));
        let signers = OtherSigners::new(cluster.log.clone(), false);
        let this = Self { log: cluster.log.clone(), attester: cluster.attester, slot, signers: signers.clone(), first, second };
        tokio::select! {
            never = search.clone().run() => match never {},
            never = signers.stop_proposals(&rollup) => match never {},
            () = signers.clone().watch(rollup.clone(), &search) => {}
            ended = tokio::time::timeout(Duration::from_secs(120), steps(&this)) => ended.unwrap(),
        }
        cluster.log.shutdown().await;
    }

    /// Waits until the numbers of all stops and of the provisional ones are `expected`.
    async fn wait_for_stops(&self, expected: (usize, usize)) {
        self.log
            .applied()
            .wait_for(|_| (self.log.unsettled_stops().len(), self.log.provisional_stops().len()) == expected)
            .await
            .unwrap();
    }

    fn let_second_agree(&self) {
        self.second.send_replace(self.first.borrow().clone());
    }
}

#[tokio::test]
async fn an_attestation_stops_the_proposals_once_both_endpoints_show_it_and_until_an_operator_lifts_that() {
    let steps = async |site: &TwoEndpoints| {
        let TwoEndpoints { log, attester, slot, signers, .. } = site;
        signers.findings.subscribe().wait_for(|findings| !findings.is_empty()).await.unwrap();

        // Each round makes two queries about the checkpoint, and a provisional stop would have taken three rounds.
        site.second.subscribe().wait_for(|chain| chain.single_block_queries >= 7).await.unwrap();
        assert_eq!(log.proposal_stop(attester), None, "one endpoint has stopped the key");
        assert!(signers.warnings(0)[0].message.contains("stop the other signer"));

        site.let_second_agree();
        site.wait_for_stops((1, 0)).await;
        let [warning] = &signers.warnings(u64::MAX)[..] else { panic!("a stop has one warning, which does not expire") };
        assert!(warning.message.contains(&format!("unfreeze {attester} --last-seen {slot}")), "{}", warning.message);

        log.resume_proposals(*attester, Slot::new(*slot), "gone".to_owned(), deadline()).await.unwrap();
        assert_eq!(signers.warnings(0), []);
    };
    TwoEndpoints::run(|_| {}, steps).await;
}

#[tokio::test]
async fn an_endpoint_that_is_down_is_not_awaited_and_confirms_the_stop_later() {
    let steps = async |site: &TwoEndpoints| {
        site.wait_for_stops((1, 1)).await;
        assert!(site.signers.warnings(0)[0].message.contains("if a second one refutes"));
        site.let_second_agree();
        site.wait_for_stops((1, 0)).await;
    };
    TwoEndpoints::run(|chain| chain.limits_every = Some(1), steps).await;
}

#[tokio::test]
async fn an_endpoint_that_is_stuck_is_not_awaited_and_refutes_the_stop_later() {
    let steps = async |site: &TwoEndpoints| {
        site.wait_for_stops((1, 1)).await;
        site.second.send_modify(|chain| chain.head = site.first.borrow().head);
        site.wait_for_stops((0, 0)).await;
    };
    TwoEndpoints::run(|chain| chain.head -= 4 * BLOCKS_PER_SLOT, steps).await;
}
