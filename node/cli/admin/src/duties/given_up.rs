//! Names the known duties that `ollin attester release` gives up.

use ollin_schema::DutiesResponse;
use ollin_schema::view::{AttesterChanged, EpochDuties, NextDuties};
use ollin_stake::display::date;

/// Returns a warning for each committee seat that outlasts the release in `response`. `next` was read before the release.
pub(super) fn warnings(next: &NextDuties, response: &DutiesResponse) -> Vec<String> {
    let released = if let DutiesResponse::Released(one) = response {
        std::slice::from_ref(one)
    } else if let DutiesResponse::AttestersReleased(several) = response {
        several.changed.as_slice()
    } else {
        &[]
    };
    let epochs = next.rollups.iter().flat_map(|rollup| [&rollup.current, &rollup.next]);
    epochs.flat_map(|epoch| released.iter().filter_map(|release| warning(epoch, release))).collect()
}

fn warning(epoch: &EpochDuties, AttesterChanged { attester, over_at, .. }: &AttesterChanged) -> Option<String> {
    let signs_until = over_at.unwrap_or_default();
    if epoch.ends_at <= signs_until || !epoch.attesters.as_ref()?.contains(attester) {
        return None;
    }
    let proposals =
        epoch.proposals.iter().flatten().filter(|duty| duty.attester == *attester && duty.slot_starts_at >= signs_until);
    let proposals: String = proposals.map(|duty| format!(", and its proposal in slot {}", duty.slot)).collect();
    Some(format!(
        "attester {attester} gives up its attestations in epoch {} until {}{proposals}. Inactivity is slashed, so start its next \
         signer when its last slot here is over",
        epoch.epoch,
        date(epoch.ends_at)
    ))
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;
    use ollin_protocol::units::Slot;
    use ollin_schema::view::ComingDuty;

    use super::*;

    #[test]
    fn a_release_names_only_the_attesters_own_duties_after_its_last_slot() {
        let member = Address::repeat_byte(1);
        let proposal = |slot| ComingDuty {
            rollup: Address::ZERO,
            slot: Slot::new(slot),
            attester: member,
            work_starts_at: 0,
            slot_starts_at: slot * 10,
        };
        let epoch = EpochDuties {
            epoch: 0,
            work_starts_at: 0,
            ends_at: 80,
            attesters: Some(vec![member]),
            proposals: Some([3, 4].map(proposal).into()),
        };
        let after =
            |attester, slot| warning(&epoch, &AttesterChanged { attester, slot: Slot::new(slot), over_at: Some(slot * 10 + 10) });
        assert!(after(member, 3).unwrap().contains("in epoch 0 until 1970-01-01T00:01:20Z, and its proposal in slot 4. "));
        assert_eq!([after(member, 7), after(Address::ZERO, 3)], [None, None]);
    }
}
