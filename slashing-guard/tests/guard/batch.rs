//! Tests of the limits on attesters that are added in batches.

use std::collections::BTreeSet;
use std::ops::Range;

use alloy_primitives::Address;
use ollin_guard::limit::{MAX_ATTESTERS, MAX_KNOWN_ATTESTERS};
use ollin_guard::{CommandRejection, Guard, GuardCommand, GuardReply, Usage};

use crate::fixture::{done, open_guard, slot};

fn numbered(numbers: Range<usize>) -> BTreeSet<Address> {
    numbers.map(|number| Address::left_padding_from(&number.to_be_bytes())).collect()
}

fn add(numbers: Range<usize>) -> GuardCommand {
    GuardCommand::AddAttesters { attesters: numbered(numbers), usage: Usage::DropIn, floor: slot(20) }
}

#[test]
fn released_attesters_make_room_for_a_batch_until_the_total_limit_is_reached() {
    let mut guard = open_guard();
    let initial = guard.attesters().count();
    let too_many = CommandRejection::TooManyAttesters { count: MAX_ATTESTERS + 1, limit: MAX_ATTESTERS };
    assert_eq!(guard.apply(&add(initial..MAX_ATTESTERS + 1)), GuardReply::Rejected(too_many));
    let room = MAX_ATTESTERS - initial;
    for first in (initial..MAX_KNOWN_ATTESTERS).step_by(room) {
        let numbers = first..MAX_KNOWN_ATTESTERS.min(first + room);
        done(&mut guard, &add(numbers.clone()));
        done(&mut guard, &GuardCommand::ReleaseAttesters { attesters: numbered(numbers), last_slot: slot(30) });
    }
    let too_many = CommandRejection::TooManyKnownAttesters { count: MAX_KNOWN_ATTESTERS + 1, limit: MAX_KNOWN_ATTESTERS };
    assert_eq!(guard.apply(&add(0..1)), GuardReply::Rejected(too_many));
    assert!(Guard::decode(&guard.encode()).is_ok_and(|decoded| decoded == guard));
}
