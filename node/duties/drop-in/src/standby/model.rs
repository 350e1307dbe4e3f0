//! Checks safety rule R33 on every schedule of a small model.
//!
//! Up to two nodes race for block 0, each drained or not. Each claim is also copied to another replica, and retried at the first.
//! The reference computes the winner and the time of its grant directly, without a log and without steps.

use std::time::Duration;

use ollin_consensus::DutyKind;
use ollin_protocol::official::Family;
use ollin_protocol::schedule::Schedule;

use super::tests::{History, duty, node, token};
use super::{ClaimDelay, DelayStep, NodeTimetable, StandbyCheck};

const SLOT: u64 = 100;
const NAMES: [&str; 2] = ["one", "two"];
const TICK_MS: usize = 100;
/// The first tick in the last two of twelve sub-slots, in a slot of 20 s.
const END_OF_WAITING_MS: u64 = 16_700;

#[derive(Clone, Copy, Debug)]
struct Racer {
    asks_at_ms: u64,
    is_drained: bool,
}

/// A transmission of a node's `INSERT` that a replica has not answered yet.
struct PendingInsert {
    name: &'static str,
    arrived: Duration,
    delay: ClaimDelay,
}

/// Returns the time of the grant and the node that gets it.
fn reference(racers: &[Racer]) -> Option<(u64, &'static str)> {
    let claims_at = |&Racer { asks_at_ms, is_drained }: &Racer| {
        if is_drained { END_OF_WAITING_MS.clamp(asks_at_ms, asks_at_ms + 2000) } else { asks_at_ms }
    };
    racers.iter().map(claims_at).zip(NAMES).min()
}

/// Plays a race, and returns the time of the grant and the node that gets it.
fn play(racers: &[Racer]) -> Option<(u64, &'static str)> {
    let (mut history, block, mut pending, mut granted) =
        (History::default(), duty(SLOT, DutyKind::FIRST_BLOCK), Vec::new(), None);
    history.drained = racers.iter().zip(NAMES).filter(|(racer, _)| racer.is_drained).map(|(_, name)| node(name).id).collect();
    for ms in (0..24_000).step_by(TICK_MS) {
        history.at(SLOT, ms);
        for (racer, name) in racers.iter().zip(NAMES) {
            let since_first_try = match ms.checked_sub(racer.asks_at_ms) {
                Some(0 | 100) => Duration::ZERO,
                // The connection has broken, so the node sends the same token again.
                Some(1000) => {
                    pending.retain(|insert: &PendingInsert| insert.name != name);
                    Duration::from_secs(1)
                }
                Some(_) | None => continue,
            };
            let delay = history.reason(name).map(|_| history.check().delay(block.slot, since_first_try));
            pending.push(PendingInsert { name, arrived: history.now, delay: delay.unwrap_or_default() });
        }
        pending.sort_by_key(|insert| insert.name);
        pending.retain(|&PendingInsert { name, arrived, delay }| {
            let step = delay.step(history.records.get(&block), &token(name), history.now - arrived);
            assert_ne!(step, DelayStep::Refuse, "R33: a preference has refused a claim in {racers:?}");
            assert!(granted.is_none() || step == DelayStep::Decide, "a claim waits for a duty that is held in {racers:?}");
            if step == DelayStep::Decide {
                history.insert(name, block);
                granted.get_or_insert((ms, name));
            }
            step != DelayStep::Decide
        });
    }
    granted
}

#[test]
fn a_preference_only_delays_a_claim() {
    let times = [0, 100, 1000, 1900, 2000, 2100, 4000, 14_600, 14_700, 15_300, 16_600, 16_700, 18_000, 19_900];
    let racers = times.map(|asks_at_ms| [false, true].map(|is_drained| Racer { asks_at_ms, is_drained })).concat();
    let pairs = racers.iter().flat_map(|first| racers.iter().map(|second| vec![*first, *second]));
    for race in racers.iter().map(|alone| vec![*alone]).chain(pairs) {
        assert_eq!(play(&race), reference(&race), "{race:?}");
    }
}

#[test]
fn after_a_give_back_only_a_late_copy_with_that_token_is_refused() {
    let (mut history, block) = (History::default(), duty(SLOT, DutyKind::FIRST_BLOCK));
    history.at(SLOT, 0).insert("one", block);
    history.records.get_mut(&block).unwrap().given_back = true;
    for delay in [ClaimDelay::default(), history.check().delay(block.slot, Duration::ZERO)] {
        let steps = NAMES.map(|name| delay.step(history.records.get(&block), &token(name), Duration::ZERO));
        assert_eq!(steps, [DelayStep::Refuse, DelayStep::Decide]);
    }
}

#[test]
fn on_mainnet_a_node_without_transactions_waits_in_full_and_no_claim_waits_past_its_deadline() {
    let schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
    let timetable = NodeTimetable { sub_slot: Some(Duration::from_secs(6)), l1_publishing_time: Duration::from_secs(36) };
    let (history, block) = (History::default(), duty(SLOT, DutyKind::FIRST_BLOCK));
    // The times are the start and the deadline of a node's last sub-slot, in seconds from the start of the slot that it builds.
    for (family, last_sub_slot) in [(Family::V4, 7..13), (Family::V5, -29..-23)] {
        let step_at = |second: i64| {
            let now = Duration::from_secs(schedule.slot_start(block.slot).saturating_add_signed(second));
            let check = StandbyCheck { history: &history, schedule, family, timetable, now };
            check.delay(block.slot, Duration::ZERO).step(None, &token("one"), Duration::ZERO)
        };
        let steps = [last_sub_slot.start, last_sub_slot.start + 3, last_sub_slot.end - 2, last_sub_slot.end - 1].map(step_at);
        let [full, shortened] = [2, 1].map(|seconds| DelayStep::Wait(Duration::from_secs(seconds)));
        assert_eq!(steps, [full, full, shortened, DelayStep::Decide], "{family}");
    }
}
