//! Fuzzes the reading of missed-duty files that were truncated, edited or filled with junk.

use alloy_primitives::Address;
use ollin_fuzz::Fuzz;
use ollin_schema::view::{DutyName, MissReason};

use super::*;

#[test]
fn a_fuzzed_missed_duty_file_yields_a_bounded_list_with_the_newest_first() {
    let missed = |slot: u64, reason| MissedDuty {
        slot: Slot::new(slot),
        until: Slot::new(slot),
        count: 1,
        kind: DutyName::Attestation,
        attesters: vec![Address::repeat_byte(1)],
        reason,
        detail: String::new(),
    };
    let line = |since: u64, slot: u64, missed| {
        serde_json::to_string(&MissedDutyLine { since: Slot::new(since), slot: Slot::new(slot), missed }).unwrap() + "\n"
    };
    let one = line(7, 7, vec![missed(7, MissReason::NoQuorum)]);
    let stretches =
        line(8, 39, vec![missed(9, MissReason::NotRunning)]) + &line(40, 71, vec![missed(41, MissReason::NotRunning)]);
    let seeds = [one.clone(), stretches.clone(), one + &stretches + "{\"since\":72,\"slo"].map(String::into_bytes);
    let words = ["\"since\":", "\"slot\":", "\"count\":18446744073709551615", "\"attesters\":[]", "\n"];
    Fuzz::new("missed-duties").seeds(seeds).dictionary(&words).max_input_bytes(8192).run(|bytes| {
        let mut shown = RecentMisses::default();
        shown.read(bytes, "missed.jsonl".as_ref());
        let view = shown.view(ReplicaId::new(1));
        assert!(view.missed.len() <= MAX_RECENT_RECORDS && view.missed.iter().eq(shown.missed.iter().rev()));
        let text = String::from_utf8_lossy(bytes);
        let lines = text.lines().filter_map(|line| serde_json::from_str::<MissedDutyLine>(line).ok());
        assert_eq!(view.until, lines.map(|line| line.slot).max());
    });
}
