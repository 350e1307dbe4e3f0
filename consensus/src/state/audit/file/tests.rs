use std::assert_matches;

use alloy_primitives::{Address, B256};
use ollin_guard::{Binding, Claim, Duty, DutyKind, Guard, GuardCommand, Sighting, Usage};
use ollin_protocol::units::{L1BlockNumber, SigningRoot, Slot};

use super::*;
use crate::state::audit::{AuditEvent, AuditTrail, MAX_RECORDS, RollupEvent};

const ALICE: Address = Address::repeat_byte(0xa1);
const BOB: Address = Address::repeat_byte(0xb0);
const SEEN: Sighting = Sighting::L1 { block: L1BlockNumber::new(7), transaction: B256::repeat_byte(8) };

fn root(byte: u8) -> SigningRoot {
    SigningRoot::new(B256::repeat_byte(byte))
}

fn claim(slot: u64, attesters: &[Address], byte: u8) -> GuardCommand {
    let duty = |attester: &Address| Duty { slot: Slot::new(slot), kind: DutyKind::Attestation, attester: *attester };
    let duties = attesters.iter().map(duty).collect();
    GuardCommand::Claim(vec![Claim::native(duties, root(byte), vec![1])])
}

fn set_up() -> Vec<GuardCommand> {
    let binding = Binding::native(1, Address::ZERO, [ALICE, BOB]);
    vec![GuardCommand::Bind(binding), GuardCommand::Open { floor: Slot::new(5) }]
}

fn applied(commands: &[GuardCommand]) -> AuditTrail {
    let (mut guard, mut trail) = (Guard::new(), AuditTrail::default());
    for (index, command) in (0..).zip(commands) {
        trail.apply(&mut guard, command, index);
    }
    trail
}

/// Returns the text of an audit file with the trail's kept records from `number` onwards.
fn segment(trail: &AuditTrail, number: u64) -> String {
    let page = trail.page(number);
    let mut text = Header::new("c1".to_owned(), 1, page.base).to_line();
    let mut head = page.base;
    for record in &page.records {
        head = head.after(record);
        text += &record_line(record, &head);
    }
    text
}

fn checked(segments: &[&str]) -> Result<AuditSummary, AuditFault> {
    let mut check = AuditCheck::default();
    for text in segments {
        check.add_segment(text)?;
    }
    Ok(check.summary())
}

fn worked() -> AuditTrail {
    applied(&[set_up(), vec![claim(6, &[ALICE, BOB], 1), claim(7, &[ALICE], 2), claim(8, &[BOB], 3)]].concat())
}

#[test]
fn the_audit_trail_records_each_guard_change_and_skips_no_op_commands() {
    let quiet = [
        claim(6, &[ALICE], 1),
        claim(6, &[ALICE], 9),
        GuardCommand::Open { floor: Slot::new(9) },
        GuardCommand::RaiseFloor { slot: Slot::new(2) },
        GuardCommand::DropPayloads { slot: Slot::new(7) },
    ];
    let loud = vec![claim(6, &[ALICE, BOB], 1), claim(100, &[ALICE], 2)];
    let release = GuardCommand::ReleaseAttester { attester: ALICE, last_slot: Slot::new(200) };
    let foreign = Duty { slot: Slot::new(90), kind: DutyKind::Attestation, attester: BOB };
    let rest = vec![
        GuardCommand::RaiseFloor { slot: Slot::new(10) },
        GuardCommand::RaiseWatermark { slot: Slot::new(20) },
        GuardCommand::Foreign { duty: foreign, root: root(4), seen: SEEN },
        GuardCommand::Foreign { duty: foreign, root: root(5), seen: SEEN },
        GuardCommand::Unfreeze { attester: BOB, floor: Slot::new(70), last_seen: foreign.slot, reason: "gone".to_owned() },
        GuardCommand::Close { slot: Slot::new(50) },
        GuardCommand::AddAttester { attester: Address::ZERO, usage: Usage::Native, floor: Slot::new(60) },
        release.clone(),
        release,
    ];
    let trail = applied(&[set_up(), loud, quiet.to_vec(), rest].concat());
    let events: Vec<AuditEvent> = trail.page(0).records.into_iter().map(|record| record.event).collect();
    let duties = |slot, attesters: &[Address], byte| AuditEvent::Duties {
        slot: Slot::new(slot),
        kind: DutyKind::Attestation,
        attesters: attesters.to_vec(),
        root: root(byte),
    };
    let slot = Slot::new;
    assert_eq!(
        events,
        [
            AuditEvent::Bound { chain_id: 1, rollup: Address::ZERO, attesters: vec![ALICE, BOB] },
            AuditEvent::Opened { floor: slot(5) },
            duties(6, &[ALICE, BOB], 1),
            duties(100, &[ALICE], 2),
            AuditEvent::Floor { slot: slot(10) },
            AuditEvent::Floor { slot: slot(20) },
            AuditEvent::Watermark { slot: slot(20) },
            AuditEvent::Frozen { duty: foreign, root: root(4), seen: SEEN },
            AuditEvent::Unfrozen { attester: BOB, floor: slot(90), reason: "gone".to_owned() },
            AuditEvent::Floor { slot: slot(50) },
            AuditEvent::Closed { slot: slot(50) },
            AuditEvent::Added { attester: Address::ZERO, floor: slot(60) },
            AuditEvent::Released { attester: ALICE, last_slot: slot(200) },
        ]
    );
}

#[test]
fn a_written_audit_file_verifies_and_ends_at_the_audit_trails_head() {
    let trail = worked();
    let summary = checked(&[&segment(&trail, 0)]).unwrap();
    assert_eq!((summary.head, summary.records, summary.duties), (trail.head(), 5, 4));
    assert_eq!((summary.gaps, summary.torn), (vec![], false));
}

#[test]
fn audit_verification_detects_a_changed_removed_or_duplicated_record() {
    let text = segment(&worked(), 0);
    let header = text.find('\n').unwrap();
    for (position, character) in text.char_indices().skip(header + 1).filter(|(_, character)| character.is_ascii_alphanumeric()) {
        let mut changed = text.clone();
        changed.replace_range(position..=position, if character == '7' { "8" } else { "7" });
        assert!(checked(&[&changed]).is_err(), "{character} at {position}");
    }
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    for gone in 1..lines.len() - 1 {
        let kept: String = lines.iter().enumerate().filter(|(line, _)| *line != gone).map(|(_, line)| *line).collect();
        assert_matches!(checked(&[&kept]), Err(AuditFault::Number { .. }), "line {gone} taken out");
    }
    let doubled: String = [&lines[..3], &lines[2..]].concat().concat();
    assert_matches!(checked(&[&doubled]), Err(AuditFault::Number { .. }));
}

#[test]
fn a_rewritten_audit_file_verifies_alone_but_diverges_from_another_replicas_file() {
    let other = applied(&[set_up(), vec![claim(6, &[ALICE, BOB], 1), claim(7, &[ALICE], 8), claim(8, &[BOB], 3)]].concat());
    let (mut one, mut two) = (AuditCheck::default(), AuditCheck::default());
    one.add_segment(&segment(&worked(), 0)).unwrap();
    two.add_segment(&segment(&other, 0)).unwrap();
    assert_matches!(one.compare_with_replica(&two), Err(AuditFault::Diverged { number: 3, .. }));
    assert!(one.contains(&worked().head().hash) && !one.contains(&other.head().hash));
}

#[test]
fn comparing_an_audit_file_with_the_log_detects_a_rolled_back_or_diverged_log() {
    let copied = |trail: &AuditTrail| {
        let mut check = AuditCheck::default();
        check.add_segment(&segment(trail, 0)).unwrap();
        check
    };
    let (whole, shorter) = (worked(), applied(&[set_up(), vec![claim(6, &[ALICE, BOB], 1)]].concat()));
    assert!(copied(&whole).compare_with_log(&whole.page(0)).is_ok());
    assert!(copied(&shorter).compare_with_log(&whole.page(0)).is_ok(), "the copy lags behind");
    assert_matches!(copied(&whole).compare_with_log(&shorter.page(0)), Err(AuditFault::Ahead { .. }), "it was rolled back");
    let other = applied(&[set_up(), vec![claim(6, &[ALICE, BOB], 1), claim(7, &[ALICE], 8), claim(8, &[BOB], 3)]].concat());
    assert_matches!(copied(&whole).compare_with_log(&other.page(0)), Err(AuditFault::Diverged { number: 3, .. }));
}

#[test]
fn audit_verification_joins_consecutive_segments_and_reports_gaps() {
    let trail = worked();
    let whole = segment(&trail, 0);
    let lines: Vec<&str> = whole.split_inclusive('\n').collect();
    let first: String = lines[..3].concat();
    let second = segment(&trail, 2);
    let summary = checked(&[&first, &second]).unwrap();
    assert_eq!((summary.head, summary.records, summary.gaps), (trail.head(), 5, vec![]));
    let later = segment(&trail, 4);
    let summary = checked(&[&first, &later]).unwrap();
    assert_eq!((summary.head, summary.gaps), (trail.head(), vec![AuditGap { first: 2, next: 4 }]));
    assert_matches!(checked(&[&second, &first]), Err(AuditFault::Segment { .. }));
    let foreign = second.replacen("\"c1\"", "\"c2\"", 1);
    assert_matches!(checked(&[&first, &foreign]), Err(AuditFault::OtherCluster { .. }));
}

#[test]
fn a_torn_last_line_of_an_audit_file_is_ignored_and_its_offset_is_reported() {
    let trail = worked();
    let text = segment(&trail, 0);
    let last = text.trim_end().rfind('\n').unwrap() + 1;
    for cut in last + 1..text.len() {
        let (head, whole) = find_segment_end(&text[..cut]).unwrap();
        assert_eq!((head.count, whole), (trail.head().count - 1, last));
        assert!(checked(&[&text[..cut]]).unwrap().torn);
    }
    assert_eq!(find_segment_end(&text).unwrap(), (trail.head(), text.len()));
}

#[test]
fn audit_verification_detects_a_duty_with_two_roots_despite_valid_hashes() {
    let mut head = AuditHead::default();
    let mut text = Header::new("c1".to_owned(), 1, head).to_line();
    for (number, byte) in [(0, 1), (1, 2)] {
        let event =
            AuditEvent::Duties { slot: Slot::new(6), kind: DutyKind::Attestation, attesters: vec![ALICE], root: root(byte) };
        let record = AuditRecord { number, log_index: number, event };
        head = head.after(&record);
        text += &record_line(&record, &head);
    }
    assert_matches!(checked(&[&text]), Err(AuditFault::TwoRoots { number: 1, .. }));
}

#[test]
fn an_audit_file_with_an_unknown_format_or_version_is_refused() {
    let text = segment(&worked(), 0);
    let newer = text.replacen("\"version\":1", "\"version\":2", 1);
    assert_matches!(checked(&[&newer]), Err(AuditFault::Version { found: 2 }));
    let other = text.replacen("ollin-audit", "something", 1);
    assert_matches!(checked(&[&other]), Err(AuditFault::Format { .. }));
    assert_matches!(checked(&[""]), Err(AuditFault::Header { .. }));
}

#[test]
fn the_audit_trail_keeps_only_its_newest_records_and_the_hash_before_them() {
    let slots = 6..6 + u64::try_from(MAX_RECORDS).unwrap() + 100;
    let commands: Vec<_> = set_up().into_iter().chain(slots.map(|slot| claim(slot, &[ALICE], 1))).collect();
    let trail = applied(&commands);
    let page = trail.page(0);
    assert_eq!((page.base.count, page.records.len()), (102, MAX_RECORDS));
    assert_eq!(page.records.iter().fold(page.base, |head, record| head.after(record)), trail.head());
    assert!(trail.is_consistent());
    // The chain has no gaps if the records are copied after each command, as the file writer does.
    let (mut guard, mut live, mut check) = (Guard::new(), AuditTrail::default(), AuditCheck::default());
    for (index, command) in (0..).zip(&commands) {
        let from = live.head().count;
        live.apply(&mut guard, command, index);
        check.add_segment(&segment(&live, from)).unwrap();
    }
    assert_eq!((check.summary().head, check.summary().gaps), (trail.head(), vec![]));
}

#[test]
fn audit_verification_allows_one_root_for_a_duty_on_each_rollup() {
    let mut trail = worked();
    let mut bind = |rollup, byte| {
        let event =
            RollupEvent::Duties { slot: Slot::new(6), kind: DutyKind::Attestation, attesters: vec![ALICE], root: root(byte) };
        trail.push(AuditEvent::OnRollup { rollup: Address::repeat_byte(rollup), event }, 9);
        checked(&[&segment(&trail, 0)])
    };
    assert_eq!([bind(1, 7).unwrap().duties, bind(2, 8).unwrap().duties], [5, 6]);
    assert_matches!(bind(1, 8), Err(AuditFault::TwoRoots { .. }));
}

#[test]
fn a_batch_of_attesters_takes_one_audit_record() {
    let (new, slot) = ([1, 2].map(Address::repeat_byte), Slot::new(9));
    let add = GuardCommand::AddAttesters { attesters: new.into(), usage: Usage::DropIn, floor: slot };
    let release = GuardCommand::ReleaseAttesters { attesters: new.into(), last_slot: slot };
    let trail = applied(&[set_up(), vec![add, release.clone(), release]].concat());
    let events: Vec<_> = trail.page(2).records.into_iter().map(|record| record.event).collect();
    let added = AuditEvent::AddedBatch { attesters: new.into(), floor: slot };
    assert_eq!(events, [added, AuditEvent::ReleasedBatch { attesters: new.into(), last_slot: slot }]);
    assert_eq!(checked(&[&segment(&trail, 0)]).unwrap().head, trail.head());
}
