//! Divides the maximum size of a snapshot among the parts of the replicated state.
//!
//! The guard's limits are part of the rules and cannot change, so the parts that they bound get their share first. The rest
//! determines how many duties official nodes may store on all rollups together, which the leader checks before it proposes a
//! claim. Each size assumes the longest encoding of every number and text.

use ollin_guard::limit::{MAX_KNOWN_ATTESTERS, MAX_LIVE_DUTIES};
use ollin_link::MAX_SNAPSHOT_BYTES;

use super::add_rollup::MAX_ROLLUPS;

/// The maximum size of an attester's state on one rollup.
const ATTESTER_BYTES: usize = 175;
/// The maximum size of a native duty with its root and signature, and without its payload.
const NATIVE_DUTY_BYTES: usize = 184;
/// The maximum size of an official node's duty with its root, payload, signature, holder and login.
const DROP_IN_DUTY_BYTES: usize = 810;
/// The allowance for everything else: the payloads of native duties, the attempts, the audit trail, the members and the frame's
/// header. No client can enlarge these parts. The first two shrink when L1 finalizes blocks, and the others have about 1 MiB.
const OTHER_BYTES: usize = 256 << 20;

/// The part of a snapshot that is not available for the duties of official nodes. Only the first rollup has native duties.
const RESERVED_BYTES: usize =
    MAX_ROLLUPS * MAX_KNOWN_ATTESTERS * ATTESTER_BYTES + MAX_LIVE_DUTIES * NATIVE_DUTY_BYTES + OTHER_BYTES;

/// The number of official nodes' duties, on all rollups together, that fit into a snapshot.
pub(super) const MAX_STORED_DUTIES: usize = (MAX_SNAPSHOT_BYTES - RESERVED_BYTES) / DROP_IN_DUTY_BYTES;

#[cfg(test)]
mod tests {
    use alloy_primitives::{B256, U256};
    use ollin_guard::{AttesterState, Claim, Duty, DutyKind, ForeignSignature, GuardCommand, Sighting, Usage};
    use ollin_protocol::signature::Signature;
    use ollin_protocol::units::{BlockIndex, L1BlockNumber, SigningRoot, Slot};

    use super::*;
    use crate::log::signature::tests::ATTESTER;
    use crate::primitives::checksummed;
    use crate::state::ReplicatedState;
    use crate::state::all_rollups::tests::{LATER, two_rollups};
    use crate::state::audit::AuditTrail;
    use crate::state::drop_in::tests::{binding, root, word};
    use crate::state::holder::{HoldRequest, Holder};
    use crate::state::rollup_state::RollupKey;

    const LAST_SLOT: Slot = Slot::new(u64::MAX);

    fn longest_duty(number: u64) -> Duty {
        Duty { slot: LAST_SLOT, kind: DutyKind::BlockProposal { index: BlockIndex::new(u64::MAX - number) }, attester: ATTESTER }
    }

    fn sign(state: &mut ReplicatedState, key: RollupKey, duty: &Duty, root: &SigningRoot) {
        let signature = Signature::new(B256::repeat_byte(1), B256::repeat_byte(1), 27).unwrap();
        state.change_rollup(key, |rollup| rollup.update(duty, root, &signature));
    }

    /// Returns the bytes that one call of `add` adds to a snapshot, apart from the audit trail. It takes the mean of many calls,
    /// so that the lengths of the lists do not count.
    fn bytes_added_by(add: impl Fn(&mut ReplicatedState, u64)) -> usize {
        const CALLS: usize = 100;
        let size = |state: ReplicatedState| ReplicatedState { audit: AuditTrail::default(), ..state }.encode().len();
        let mut state = two_rollups();
        (0..).take(CALLS).for_each(|number| add(&mut state, number));
        (size(state) - size(two_rollups())) / CALLS
    }

    #[test]
    fn the_largest_duty_of_an_official_node_has_its_budgeted_size() {
        for key in [RollupKey::First, LATER] {
            let bytes = bytes_added_by(|state, number| {
                let (duty, hash) = (longest_duty(number), B256::from(U256::from(number)));
                let (node, token, login) = (word(&"n".repeat(255)), word(&"t".repeat(64)), Some(word(&"l".repeat(63))));
                let holder = Some(Holder { node, token, since_ms: u64::MAX, login });
                state.hold(key, &HoldRequest { duty, hash, holder, replaces: None }, 0).unwrap();
                sign(state, key, &duty, &SigningRoot::new(hash));
            });
            assert_eq!(bytes, DROP_IN_DUTY_BYTES);
        }
    }

    #[test]
    fn the_largest_native_duty_has_its_budgeted_size_without_its_payload() {
        let (attester, _) = binding().attesters.into_iter().find(|(_, usage)| *usage == Usage::Native).unwrap();
        let bytes = bytes_added_by(|state, number| {
            // A payload belongs to a slot, and only those of the last slots cannot be dropped.
            let duty = Duty { attester, slot: Slot::new(u64::MAX - 1000 + 10 * number), ..longest_duty(0) };
            state.first.guard.apply(&GuardCommand::Claim(vec![Claim::native(vec![duty], root(1), vec![1])]));
            state.first.guard.apply(&GuardCommand::DropPayloads { slot: LAST_SLOT });
            sign(state, RollupKey::First, &duty, &root(1));
        });
        assert_eq!(bytes, NATIVE_DUTY_BYTES);
    }

    #[test]
    fn the_largest_state_of_an_attester_has_its_budgeted_size() {
        let seen = Sighting::L1 { block: L1BlockNumber::new(u64::MAX), transaction: B256::ZERO };
        let (frozen, slot) = (Some(ForeignSignature { duty: longest_duty(0), root: root(1), seen }), Some(LAST_SLOT));
        let state = AttesterState { usage: Usage::DropIn, floor: slot, released: slot, frozen, thawed: slot };
        assert_eq!(checksummed::to_bytes(&(ATTESTER, state)).len(), ATTESTER_BYTES);
    }
}
