//! Tests the reasons for standby on scripted and recorded histories.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::B256;
use ollin_consensus::{Holder, HolderToken};
use ollin_fuzz::Fuzz;
use ollin_protocol::units::SigningRoot;

use super::sightings::MAX_NODES;
use super::*;
use crate::exchange::SharedRecord;
use crate::node_events::NodeEvents;
use crate::{NodeLiveness, NodeProblem, PortActivity};
use ollin_link::Message;

const SCHEDULE: Schedule = Schedule { genesis_time: 0, slot_duration: 20, epoch_duration: 32, ethereum_slot_duration: 4 };
pub(super) const ROLLUP: Address = Address::repeat_byte(1);
const ATTESTER: Address = Address::repeat_byte(2);

/// The duties of one rollup, in which the first claim holds a duty, and the sightings of its nodes.
#[derive(Default)]
pub(super) struct History {
    pub(super) records: BTreeMap<Duty, DutyRecord>,
    pub(super) drained: BTreeSet<NodeId>,
    pub(super) now: Duration,
    /// The schedule of a recording, in place of [`SCHEDULE`].
    schedule: Option<Schedule>,
    sightings: Sightings,
    pub(super) events: NodeEvents,
}

impl DutyHistory for History {
    fn is_drained(&self, node: &NodeId) -> bool {
        self.drained.contains(node)
    }

    fn record(&self, duty: &Duty) -> Option<DutyRecord> {
        self.records.get(duty).cloned()
    }

    fn has_proposed_checkpoint(&self, slot: Slot) -> bool {
        self.records.keys().any(|duty| duty.slot == slot && duty.kind.shows_proposed_checkpoint())
    }

    fn first_blocks(&self, slot: Slot) -> Vec<(Duty, DutyRecord)> {
        let blocks = self.records.iter().filter(|(duty, _)| (duty.slot, duty.kind) == (slot, DutyKind::FIRST_BLOCK));
        blocks.map(|(duty, record)| (*duty, record.clone())).collect()
    }
}

impl History {
    /// Sets the time to `ms` after nodes of versions 5 and 6 start to build `slot`.
    pub(super) fn at(&mut self, slot: u64, ms: u64) -> &mut Self {
        self.now = Duration::from_millis(slot * 20_000 - 24_000 + ms);
        self
    }

    pub(super) fn insert(&mut self, name: &str, duty: Duty) {
        self.sightings.record_insert(node(name), (ROLLUP, duty), self.now);
        let NodeIdentity { id, login } = node(name);
        let holder = Some(Holder { node: id, login, token: token(name), since_ms: self.now.as_millis().try_into().unwrap() });
        let root = SigningRoot::new(B256::ZERO);
        self.records.entry(duty).or_insert(DutyRecord { root, hash: None, holder, given_back: false, signature: None });
    }

    fn update(&mut self, name: &str, duty: Duty) {
        self.records.get_mut(&duty).unwrap().signature = Some(format!("0x{}1b", "11".repeat(64)).parse().unwrap());
        if duty.kind == DutyKind::Attestation && self.has_other_proposer(duty.slot) {
            self.sightings.record_attestation(None, node(name).login.as_ref(), (ROLLUP, duty.slot));
        }
    }

    pub(super) fn sign(&mut self, name: &str, duty: Duty) {
        self.insert(name, duty);
        self.update(name, duty);
    }

    fn start(&mut self, name: &str) {
        self.sightings.record_heartbeat(node(name), self.now);
        self.events.record_start(node(name).login, self.now);
    }

    /// Signs a duty of the checkpoint with the number 45.
    fn sign_checkpoint_45(&mut self, name: &str, duty: Duty) {
        self.sign(name, duty);
        self.events.record_checkpoint(node(name).login, (ROLLUP, duty.slot), 45, self.now);
    }

    /// Checks whether the node's claim of block 0 in slot 101 waits because of its checkpoint number.
    fn is_outdated(&self, name: &str, checkpoint_number: u64) -> bool {
        let claim =
            FirstBlockClaim { node: &node(name), rollup: ROLLUP, duty: duty(101, DutyKind::FIRST_BLOCK), checkpoint_number };
        self.check().outdated_parent(&claim, self.sightings.attestations(claim.node, ROLLUP), &self.events).is_some()
    }

    pub(super) fn check(&self) -> StandbyCheck<'_, Self> {
        StandbyCheck {
            history: self,
            schedule: self.schedule.unwrap_or(SCHEDULE),
            family: Family::V5,
            timetable: NodeTimetable::default(),
            now: self.now,
        }
    }

    pub(super) fn reason(&self, name: &str) -> Option<StandbyReason> {
        self.reason_for(&node(name), ATTESTER)
    }

    fn reason_for(&self, node: &NodeIdentity, proposer: Address) -> Option<StandbyReason> {
        self.check().reason(node, proposer, self.sightings.attestations(node, ROLLUP))
    }
}

pub(super) fn node(name: &str) -> NodeIdentity {
    NodeIdentity { id: name.to_owned().try_into().unwrap(), login: Some(name.to_owned().try_into().unwrap()) }
}

pub(super) fn token(name: &str) -> HolderToken {
    name.to_owned().try_into().unwrap()
}

pub(super) fn duty(slot: u64, kind: DutyKind) -> Duty {
    Duty { slot: Slot::new(slot), kind, attester: ATTESTER }
}

#[test]
fn recorded_healthy_nodes_are_never_on_standby() {
    let schedule = Schedule { slot_duration: 36, ethereum_slot_duration: 6, ..SCHEDULE };
    let mut history = History { schedule: Some(schedule), ..History::default() };
    for line in include_str!("../../fixtures/healthy-nodes.txt").lines().filter(|line| !line.starts_with('#')) {
        let [ms, name, statement, slot, kind, attester] = line.split(' ').collect::<Vec<_>>().try_into().unwrap();
        let kind = match kind {
            "BLOCK_PROPOSAL" => DutyKind::FIRST_BLOCK,
            "CHECKPOINT_PROPOSAL" => DutyKind::CheckpointProposal,
            "ATTESTATION" => DutyKind::Attestation,
            "ATTESTATIONS_AND_SIGNERS" => DutyKind::AttestationsAndSigners,
            "SLASHING_VOTE" => DutyKind::SlashingVote,
            _ => DutyKind::GovernanceVote,
        };
        let attester = Address::repeat_byte(u8::from_str_radix(attester, 16).unwrap());
        let duty = Duty { slot: Slot::new(slot.parse().unwrap()), kind, attester };
        history.now = Duration::from_millis(ms.parse().unwrap());
        assert_eq!(["node-1", "node-2"].map(|name| history.reason_for(&node(name), attester)), [None; 2], "before {line}");
        if statement == "insert" { history.insert(name, duty) } else { history.update(name, duty) }
    }
}

#[test]
fn a_node_that_completes_no_attestation_is_on_standby_for_four_slots_or_until_it_does() {
    let (mut history, missed) = (History::default(), Some(StandbyReason::NotAttesting(Slot::new(100))));
    history.at(99, 0).start("silent");
    history.at(100, 17_000).insert("cannot update", duty(100, DutyKind::Attestation));
    assert_eq!(history.at(102, 0).reason("silent"), None, "no node has attested");
    history.at(100, 17_100).sign("healthy", duty(100, DutyKind::Attestation));
    assert_eq!(history.at(101, 0).reason("silent"), None, "it may only be slower");
    history.start("new");
    for slot in 102..=104 {
        let reasons = ["silent", "cannot update", "healthy", "new", "unheard"].map(|name| history.at(slot, 0).reason(name));
        assert_eq!(reasons, [missed, missed, None, None, None]);
    }
    assert_eq!(history.reason_for(&node("silent"), Address::ZERO), None, "it may hold only other keys");
    history.sign("cannot update", duty(103, DutyKind::Attestation));
    assert_eq!([history.reason("cannot update"), history.at(108, 0).reason("silent")], [None; 2]);
}

#[test]
fn a_node_whose_last_slot_ended_without_a_bundle_is_on_standby_for_64_slots_or_until_it_finishes_one() {
    let (mut history, unfinished) = (History::default(), Some(StandbyReason::UnfinishedSlot(Slot::new(100))));
    history.at(100, 0).sign("one", duty(100, DutyKind::FIRST_BLOCK));
    let reasons = [(102, 3999), (102, 4000), (164, 0), (165, 0)].map(|(slot, ms)| history.at(slot, ms).reason("one"));
    assert_eq!(reasons, [None, unfinished, unfinished, None]);
    history.at(110, 0).sign("one", duty(110, DutyKind::FIRST_BLOCK));
    assert_eq!([history.reason("one"), history.reason("two")], [unfinished, None]);
    assert_eq!(history.reason_for(&NodeIdentity { id: node("one").id, ..node("two") }, ATTESTER), None, "another login");
    history.sign("one", duty(110, DutyKind::AttestationsAndSigners));
    assert_eq!(history.reason("one"), None);
}

#[test]
fn after_our_own_slot_a_low_checkpoint_number_waits_only_if_the_node_has_just_started() {
    let mut history = History::default();
    history.at(90, 0).start("running");
    history.at(99, 15_000).start("builder");
    history.at(100, 0).sign("builder", duty(100, DutyKind::FIRST_BLOCK));
    history.at(100, 12_000).sign_checkpoint_45("builder", duty(100, DutyKind::CheckpointProposal));
    history.at(100, 15_000).start("restarted");
    history.at(101, 0);
    assert_eq!([30, 45, 46].map(|number| history.is_outdated("restarted", number)), [true, true, false]);
    for (event, number) in [("a prune", 30), ("an invalidation", 45)] {
        assert_eq!(["running", "builder"].map(|name| history.is_outdated(name, number)), [false; 2], "after {event}");
    }
    history.start("builder");
    assert!(history.is_outdated("builder", 45), "the builder has restarted since");
}

#[test]
fn after_another_proposers_slot_a_low_checkpoint_number_waits_only_if_the_node_has_not_attested() {
    let mut history = History::default();
    history.at(90, 0).start("without the proposal");
    history.at(100, 0).start("attester");
    assert!(!history.at(101, 0).is_outdated("attester", 45), "no checkpoint is known in the slot before");
    history.at(100, 17_000).sign_checkpoint_45("attester", duty(100, DutyKind::Attestation));
    history.at(101, 0);
    assert_eq!([45, 46].map(|number| history.is_outdated("without the proposal", number)), [true, false]);
    assert_eq!([30, 45].map(|number| history.is_outdated("attester", number)), [false; 2]);
}

#[test]
fn an_update_at_another_replica_counts_after_the_exchange_and_only_on_its_rollup() {
    let (mut first, mut second, one) = (Sightings::default(), Sightings::default(), node("one"));
    first.record_insert(one.clone(), (ROLLUP, duty(100, DutyKind::Attestation)), Duration::from_secs(5));
    second.merge(first.clone());
    second.record_attestation(None, one.login.as_ref(), (ROLLUP, Slot::new(100)));
    second.merge(first.clone());
    first.merge(second.clone());
    assert_eq!(first, second);
    let completed = [ROLLUP, Address::ZERO].map(|rollup| first.attestations(&one, rollup).unwrap().last_completed);
    assert_eq!(completed, [Some(Slot::new(100)), None]);
    first.forget_silent_nodes(Duration::from_secs(605));
    assert_eq!(first, Sightings::default());
}

#[test]
fn a_login_that_states_many_ids_displaces_no_other_login() {
    let mut sightings = Sightings::default();
    sightings.record_heartbeat(node("one"), Duration::ZERO);
    for number in 0..2 * MAX_NODES {
        sightings.record_heartbeat(NodeIdentity { id: node(&number.to_string()).id, ..node("two") }, Duration::from_secs(1));
    }
    assert!(sightings.attestations(&node("one"), ROLLUP).is_some());
}

#[test]
fn fuzzed_sightings_never_exceed_the_limit_of_nodes() {
    let (mut full, mut seed) = (History::default(), History::default());
    (0..2 * MAX_NODES).for_each(|number| full.start(&number.to_string()));
    seed.at(100, 0).sign("one", duty(100, DutyKind::Attestation));
    Fuzz::new("sightings").seeds([Message::to_message(&seed.sightings).to_vec()]).run(|bytes| {
        let Some(received) = Sightings::from_message(bytes) else { return };
        let mut sightings = full.sightings.clone();
        sightings.merge(received);
        assert_eq!(sightings.nodes().count(), MAX_NODES);
    });
}

#[test]
fn a_report_about_one_node_ends_the_delay_of_another_only_if_the_log_confirms_it() {
    let live = |name, problem| {
        let NodeIdentity { id, login } = node(name);
        NodeLiveness { id, login, problem, ..crate::liveness::tests::live_nodes().remove(0) }
    };
    let unfinished = StandbyReason::UnfinishedSlot(Slot::new(1));
    let one_waits = |problem_of_two, reason_of_two| {
        let activity = PortActivity::default();
        activity.set_liveness(vec![live("one", None), live("two", problem_of_two)], None);
        activity.set_standby([("one".to_owned(), Some(unfinished)), ("two".to_owned(), Some(reason_of_two))].into());
        !activity.is_only_working_node(&node("one").login.unwrap(), ROLLUP)
    };
    for problem in [NodeProblem::NotAnswering, NodeProblem::LacksL1, NodeProblem::StuckState, NodeProblem::NoPeers] {
        assert!(one_waits(Some(problem), StandbyReason::CannotWork(problem)), "{problem}");
        assert!(!one_waits(Some(problem), unfinished), "{problem}");
    }
    assert!(one_waits(None, unfinished), "the log shows the same about both");
}
