use std::assert_matches;

use alloy_primitives::{Address, B256};
use ollin_guard::{Claim, Duty, DutyKind, Guard, GuardCommand, SnapshotError};
use ollin_units::SigningRoot;

use crate::fixture::*;

const VERSION_BYTES: usize = 1;
const CHECKSUM_BYTES: usize = 4;

/// Returns a guard with bound duties, a raised watermark, and added, released and frozen attesters.
fn lived_in_guard() -> Guard {
    let mut guard = open_guard();
    claim_all(&mut guard, &[claim_of(&[attestation(ALICE, 11), attestation(BOB, 11)], R1)]);
    claim(&mut guard, block(ALICE, 100, 3), R2);
    done(&mut guard, &GuardCommand::RaiseWatermark { slot: slot(10) });
    done(&mut guard, &add(CAROL, 50));
    done(&mut guard, &release(BOB, 60));
    done(&mut guard, &foreign(block(CAROL, 70, 0), R1));
    guard
}

/// Builds a snapshot from `version` and `body`, with a valid checksum.
fn sealed(version: u8, body: &[u8]) -> Vec<u8> {
    let mut bytes = [&[version], body].concat();
    bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
    bytes
}

fn body_of(bytes: &[u8]) -> &[u8] {
    &bytes[VERSION_BYTES..bytes.len() - CHECKSUM_BYTES]
}

#[test]
fn a_snapshot_restores_the_same_guard() {
    for guard in [Guard::new(), open_guard(), lived_in_guard()] {
        assert_eq!(Guard::decode(&guard.encode()), Ok(guard));
    }
}

#[test]
fn every_truncated_guard_snapshot_is_rejected() {
    let bytes = lived_in_guard().encode();
    for end in 0..bytes.len() {
        assert!(Guard::decode(&bytes[..end]).is_err(), "{end} of {} bytes", bytes.len());
    }
    let body = body_of(&bytes);
    for end in 0..body.len() {
        assert!(Guard::decode(&sealed(bytes[0], &body[..end])).is_err(), "{end} of {} body bytes", body.len());
    }
}

#[test]
fn a_snapshot_with_trailing_bytes_is_rejected_even_with_a_correct_checksum() {
    let bytes = lived_in_guard().encode();
    assert_matches!(Guard::decode(&[&bytes[..], &[0]].concat()), Err(SnapshotError::Checksum { .. }));
    let longer = [body_of(&bytes), &[0]].concat();
    assert_eq!(Guard::decode(&sealed(bytes[0], &longer)), Err(SnapshotError::NotCanonical));
}

#[test]
fn a_snapshot_with_any_single_flipped_bit_is_rejected() {
    let bytes = lived_in_guard().encode();
    for position in 0..bytes.len() {
        for bit in 0..8 {
            let mut damaged = bytes.clone();
            damaged[position] ^= 1 << bit;
            assert!(Guard::decode(&damaged).is_err(), "bit {bit} of byte {position}");
        }
    }
}

#[test]
fn a_snapshot_of_an_unknown_version_is_rejected_with_a_version_error() {
    let bytes = lived_in_guard().encode();
    let other = bytes[0] + 1;
    assert_eq!(Guard::decode(&sealed(other, body_of(&bytes))), Err(SnapshotError::Version { found: other }));
}

#[test]
fn a_non_canonical_snapshot_encoding_is_rejected() {
    // The body's first byte is the phase, here 3. Postcard also accepts a non-canonical two-byte encoding of that number.
    let bytes = lived_in_guard().encode();
    let body = body_of(&bytes);
    assert_eq!(body[0], 3);
    let spelled_long = [&[0x83, 0x00], &body[1..]].concat();
    assert_eq!(Guard::decode(&sealed(bytes[0], &spelled_long)), Err(SnapshotError::NotCanonical));
}

#[test]
fn a_snapshot_whose_setup_phase_contradicts_its_contents_is_rejected() {
    // Overwrite the phase with an earlier phase that contradicts the rest of the state. An open guard without later commands
    // would be valid as `Imported` (2), so that case needs a guard with more history.
    for (phase, guard) in [(0, open_guard()), (1, open_guard()), (2, lived_in_guard())] {
        let bytes = guard.encode();
        let mut body = body_of(&bytes).to_vec();
        body[0] = phase;
        let outcome = Guard::decode(&sealed(bytes[0], &body));
        assert_matches!(outcome, Err(SnapshotError::Inconsistent { .. }), "phase {phase}");
    }
}

#[test]
fn a_snapshot_with_a_huge_length_prefix_is_rejected() {
    let bytes = open_guard().encode();
    let (head, tail) = body_of(&bytes).split_at(body_of(&bytes).len() - 2);
    assert_eq!(tail, [0, 0], "the lengths of records and payloads");
    let huge = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01];
    for hostile in [[head, &huge, &[0]].concat(), [head, &[0], &huge].concat()] {
        assert_matches!(Guard::decode(&sealed(bytes[0], &hostile)), Err(SnapshotError::Body(_)));
    }
}

/// Checks the snapshot size after 20 slots with 500 attesters. In each slot all of them attest, and one proposes three blocks, a
/// checkpoint and a bundle.
#[test]
fn a_snapshot_of_ten_thousand_duties_is_smaller_than_5_mib() {
    let attesters: Vec<_> = (1_u64..=500).map(|number| Address::left_padding_from(&number.to_be_bytes())).collect();
    let mut guard = Guard::new();
    done(&mut guard, &GuardCommand::Bind(binding_of(attesters.iter().copied())));
    done(&mut guard, &GuardCommand::Open { floor: slot(1_000_000) });
    for number in 1_000_001..=1_000_020 {
        let root = |salt: u8| SigningRoot::new(B256::repeat_byte(salt));
        let attestations = attesters.iter().map(|attester| attestation(*attester, number)).collect();
        let proposer = Duty { kind: DutyKind::CheckpointProposal, ..block(attesters[0], number, 0) };
        let bundle = Duty { kind: DutyKind::AttestationsAndSigners, ..proposer };
        let blocks = (0..3).map(|index| block(attesters[0], number, index));
        // The payload sizes are those of Aztec 4.1.2 with a full committee of 48. They allow for two headers, up to 250
        // transaction hashes, and signatures of 65 bytes.
        let mut claims = vec![Claim::native(attestations, root(1), vec![1; 450])];
        claims.extend(blocks.map(|duty| Claim::native(vec![duty], root(2), vec![2; 8_700])));
        claims.push(Claim::native(vec![proposer], root(3), vec![3; 9_100]));
        claims.push(Claim::native(vec![bundle], root(4), vec![4; 5_000]));
        assert!(claim_all(&mut guard, &claims).iter().all(|verdict| *verdict == GRANTED));
    }
    let bytes = guard.encode();
    assert!(guard.live_duties() >= 10_000);
    assert!(bytes.len() < 5 << 20, "{} bytes", bytes.len());
    assert_eq!(Guard::decode(&bytes), Ok(guard));
}

#[test]
fn guard_command_tags_and_the_snapshot_checksum_match_their_pinned_values() {
    let tag = |command: &GuardCommand| postcard::to_vec(command).map(|bytes| bytes[0]);
    let commands = [
        GuardCommand::Bind(binding()),
        import(vec![], 1),
        GuardCommand::Open { floor: slot(1) },
        GuardCommand::Claim(vec![]),
        GuardCommand::RaiseFloor { slot: slot(1) },
        GuardCommand::RaiseWatermark { slot: slot(1) },
        GuardCommand::DropPayloads { slot: slot(1) },
        add(ALICE, 1),
        release(ALICE, 1),
        foreign(block(ALICE, 1, 0), R1),
        GuardCommand::Close { slot: slot(1) },
        unfreeze(ALICE, 1, 1),
    ];
    for (position, command) in (0..).zip(&commands) {
        assert_eq!(tag(command), Ok(position), "{command:?}");
        let bytes = postcard::to_vec(command).unwrap();
        assert_eq!(postcard::from_bytes(&bytes).as_ref(), Ok(command));
    }
    let snapshot = crc32fast::hash(body_of(&lived_in_guard().encode()));
    assert_eq!(snapshot, 3_618_635_009, "the bytes of an unchanged state changed: raise the version");
}
