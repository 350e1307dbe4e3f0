//! Checks rule R4: a signature is gossiped only while peers accept messages for its slot.

use ollin_protocol::schedule::Schedule;

use crate::{GossipLine, OutletHistory, Violation};

/// The minimum time from the start of building for a slot until a replica may gossip a message for that slot.
///
/// The production code has the same delay in `Schedule::window`. The oracle keeps its own copy, so that it notices a mistake
/// there.
const SEND_DELAY_MS: u64 = 500;

/// Checks that every signature was gossiped at least half a second after building for its slot started, and before the slot's
/// end.
///
/// The times come from the outlet records, so the result is valid only for replicas whose clocks the test did not shift.
pub fn gossip_in_window(history: &OutletHistory, schedule: &Schedule) -> Vec<Violation> {
    let judge_line = |GossipLine { origin, signature }: &GossipLine| {
        let key = signature.key;
        let from_ms = schedule.build_start(key.duty.slot).saturating_mul(1000).saturating_add(SEND_DELAY_MS);
        let until_ms = schedule.slot_end(key.duty.slot).saturating_mul(1000);
        let is_inside = (from_ms..until_ms).contains(&origin.time_ms);
        (!is_inside).then(|| Violation::GossipOutsideWindow { key, from_ms, until_ms, origin: origin.clone() })
    };
    history.gossip.iter().filter_map(judge_line).collect()
}
