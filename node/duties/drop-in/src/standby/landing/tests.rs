//! Tests who is on standby after slots that did not land.

use ollin_fuzz::Fuzz;

use super::super::tests::{History, ROLLUP, duty, node};
use super::*;
use ollin_link::Message;

const NODES: [&str; 3] = ["one", "two", "three"];

/// One replica's view of a rollup, on which only the listed slots have no checkpoint.
#[derive(Default)]
struct Chain {
    history: History,
    lost: BTreeSet<u64>,
    landings: Landings,
}

impl Chain {
    fn build(&mut self, name: &str, slot: u64) -> &mut Self {
        for kind in [DutyKind::FIRST_BLOCK, DutyKind::CheckpointProposal, DutyKind::AttestationsAndSigners] {
            self.history.at(slot, 0).sign(name, duty(slot, kind));
        }
        self
    }

    fn lose(&mut self, name: &str, slot: u64) -> &mut Self {
        self.lost.insert(slot);
        self.build(name, slot)
    }

    fn judge_by(&mut self, has_checkpoint: &dyn Fn(Slot) -> Option<bool>) {
        self.history.now += std::time::Duration::from_secs(60);
        let facts = LandingFacts { rollup: ROLLUP, has_checkpoint, events: &self.history.events };
        self.history.check().judge_landings(&facts, &mut self.landings);
    }

    /// Lets the last slot end, and returns those of the first `count` nodes that are on standby.
    fn on_standby(&mut self, count: usize) -> Vec<&'static str> {
        let lost = self.lost.clone();
        self.judge_by(&|slot| Some(!lost.contains(&slot.get())));
        let waits = |name: &&str| {
            let rivals = Vec::from_iter(NODES[..count].iter().filter(|other| *other != name).map(|other| node(other)));
            self.landings.standby_reason((ROLLUP, &node(name)), &rivals, |one| self.history.reason(&one.id.to_string())).is_some()
        };
        NODES[..count].iter().copied().filter(waits).collect()
    }
}

#[test]
fn a_node_that_lands_nothing_waits_for_days_until_it_lands_a_checkpoint() {
    let mut chain = Chain::default();
    assert_eq!(chain.build("one", 90).on_standby(2), [""; 0]);
    assert_eq!(chain.landings, Landings::default(), "a healthy cluster exchanges nothing");
    assert_eq!(chain.lose("one", 100).on_standby(2), ["one"]);
    assert_eq!(chain.build("two", 10_000).on_standby(2), ["one"]);
    assert_eq!(chain.build("one", 20_000).on_standby(2), [""; 0]);
}

#[test]
fn a_node_gets_its_turn_again_when_all_others_have_failed_too() {
    let mut chain = Chain::default();
    chain.lose("one", 100).on_standby(2);
    assert_eq!(chain.lose("two", 200).on_standby(2), ["two"]);
    assert_eq!(chain.on_standby(3), ["one", "two"]);
    chain.lost.insert(300);
    chain.history.at(300, 0).sign("three", duty(300, DutyKind::FIRST_BLOCK));
    assert_eq!(chain.on_standby(3), ["two", "three"], "an unfinished slot is a failure too");
    let is_rival_drained = |one: &NodeIdentity| (*one == node("one")).then_some(StandbyReason::Drained);
    assert_eq!(chain.landings.standby_reason((ROLLUP, &node("three")), &[node("one")], is_rival_drained), None);
}

#[test]
fn an_unfinished_slot_of_the_healthy_node_gives_the_failing_one_only_one_more_turn() {
    let mut chain = Chain::default();
    chain.lose("one", 100).on_standby(2);
    chain.lost.insert(110);
    chain.history.at(110, 0).sign("two", duty(110, DutyKind::FIRST_BLOCK));
    assert_eq!(chain.on_standby(2), ["two"]);
    assert_eq!(chain.lose("one", 113).on_standby(2), ["one"]);
}

#[test]
fn a_slot_whose_parent_never_landed_is_not_its_builders_fault() {
    let after_lost_parent = |slot: u64, is_parent_in_log, own_number| {
        let mut chain = Chain::default();
        chain.lost.insert(slot - 1);
        if is_parent_in_log {
            chain.history.at(slot - 1, 0).sign("one", duty(slot - 1, DutyKind::Attestation));
        }
        for (slot, number) in [(slot - 1, 7), (slot, own_number)] {
            chain.history.events.record_checkpoint(None, (ROLLUP, Slot::new(slot)), number, chain.history.now);
        }
        chain.lose("one", slot).on_standby(2)
    };
    assert_eq!(after_lost_parent(100, true, 8), [""; 0]);
    assert_eq!(after_lost_parent(96, false, 8), [""; 0], "another committee has attested to the parent");
    assert_eq!(after_lost_parent(100, true, 7), ["one"], "the node has built on an older checkpoint");
    assert_eq!(after_lost_parent(100, false, 8), ["one"], "nobody has proposed in the slot before");
}

#[test]
fn an_endpoint_that_lags_blames_nobody_and_one_that_has_the_checkpoint_overrules_another() {
    let [mut wrong, mut right] = [Chain::default(), Chain::default()];
    wrong.build("one", 100).judge_by(&|_| None);
    assert_eq!(wrong.landings, Landings::default());
    assert_eq!(wrong.lose("one", 100).on_standby(2), ["one"]);
    right.landings.merge(wrong.landings.clone());
    assert_eq!(right.build("one", 100).on_standby(2), [""; 0]);
    wrong.landings.merge(right.landings);
    assert_eq!(wrong.on_standby(2), [""; 0]);
}

#[test]
fn the_file_of_landings_keeps_its_format() {
    let mut chain = Chain::default();
    chain.lose("one", 100).on_standby(2);
    let stored = serde_json::json!([{"slot": 100, "has_landed": false, "rollup": ROLLUP, "node": node("one")}]);
    assert_eq!(serde_json::from_value::<Landings>(stored).unwrap(), chain.landings);
}

#[test]
fn fuzzed_landings_never_exceed_their_limit() {
    let built =
        |number: usize| BuiltSlot { slot: Slot::new(1), has_landed: false, rollup: ROLLUP, node: node(&number.to_string()) };
    let full = Landings((1..=MAX_BUILDERS).map(built).collect());
    Fuzz::new("landings").seeds([Message::to_message(&Landings([built(0)].into())).to_vec()]).run(|bytes| {
        let Some(received) = Landings::from_message(bytes) else { return };
        let mut landings = full.clone();
        landings.merge(received);
        assert_eq!(landings.0.len(), MAX_BUILDERS);
    });
}
