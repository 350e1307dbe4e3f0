//! Finds the signatures that our attesters made in governance and slashing votes counted on L1, with the duty and signing root of
//! each.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_consensus::{Duty, DutyKind, ForeignSignature, SeenSignature, Sighting};
use ollin_l1::L1Transaction;
use ollin_planted::{Fault, planted};
use ollin_protocol::multicall::{BundledCall, MULTICALL3, decode_aggregate3};
use ollin_protocol::signature::RawSignature;
use ollin_protocol::units::{SigningRoot, Slot};
use ollin_protocol::vote::{GovernanceSignal, SlashingVote, decode_signal_call, decode_vote_call};

use super::signature::signer;

/// The chain, contracts and slot in which a vote was counted. The signature covers these values, but the calldata does not
/// contain them.
///
/// A vote signed for another slot, contract or rollup recovers to an unrelated address, so replaying an old vote creates no
/// evidence.
#[derive(Clone, Copy, Debug)]
pub(super) struct VoteContext {
    pub(super) chain_id: u64,
    pub(super) rollup: Address,
    pub(super) contract: Address,
    /// The L2 slot in which the vote was counted, computed from the timestamp of its L1 block.
    pub(super) slot: Slot,
}

impl VoteContext {
    /// Returns every vote in `transaction` that was signed by an attester in `ours`.
    pub(super) fn of_attesters(
        &self,
        transaction: &L1Transaction,
        seen: Sighting,
        ours: &BTreeSet<Address>,
    ) -> Vec<SeenSignature> {
        let mut found = Vec::new();
        for call in calls(transaction).into_iter().filter(|call| call.target == self.contract) {
            let Some((kind, root, raw)) = self.vote(&call.calldata) else { continue };
            let Some((attester, signature)) = signer(&root, &raw) else { continue };
            if ours.contains(&attester) && !planted(Fault::VotesOverlooked) {
                let duty = Duty { slot: self.slot, kind, attester };
                found.extend(SeenSignature::verified(ForeignSignature { duty, root, seen }, signature));
            }
        }
        found
    }

    fn vote(&self, calldata: &[u8]) -> Option<(DutyKind, SigningRoot, RawSignature)> {
        let Self { chain_id, rollup: instance, contract: verifying_contract, slot } = *self;
        if let Ok((payload, signature)) = decode_signal_call(calldata) {
            let signal = GovernanceSignal { chain_id, verifying_contract, payload, slot, instance };
            return Some((DutyKind::GovernanceVote, signal.signing_root(), signature));
        }
        let (votes, signature) = decode_vote_call(calldata).ok()?;
        let vote = SlashingVote { chain_id, verifying_contract, votes, slot };
        Some((DutyKind::SlashingVote, vote.signing_root(), signature))
    }
}

fn calls(transaction: &L1Transaction) -> Vec<BundledCall> {
    match transaction.to {
        Some(to) if to == MULTICALL3 => decode_aggregate3(&transaction.input).unwrap_or_default(),
        Some(target) => vec![BundledCall { target, allow_failure: false, calldata: transaction.input.to_vec() }],
        None => Vec::new(),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use alloy_primitives::{B256, Bytes};
    use ollin_protocol::multicall::encode_aggregate3;
    use ollin_protocol::units::L1BlockNumber;
    use serde::Deserialize;

    use super::*;

    const SEEN: Sighting = Sighting::L1 { block: L1BlockNumber::new(1), transaction: B256::ZERO };

    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Fixture {
        governance_signal: Vec<Vote>,
        slash_votes: Vec<Vote>,
    }

    /// A sample governance or slashing vote, as the official node signs and encodes it.
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    pub(crate) struct Vote {
        chain_id: u64,
        verifying_contract: Address,
        slot: String,
        instance: Option<Address>,
        pub(crate) digest: B256,
        pub(crate) signer: Address,
        calldata: Bytes,
    }

    impl Vote {
        pub(crate) fn ballot(&self) -> VoteContext {
            VoteContext {
                chain_id: self.chain_id,
                rollup: self.instance.unwrap_or_default(),
                contract: self.verifying_contract,
                slot: Slot::new(self.slot.parse().unwrap()),
            }
        }

        pub(crate) fn alone(&self) -> L1Transaction {
            L1Transaction { to: Some(self.verifying_contract), input: self.calldata.clone() }
        }

        /// Returns the vote as the second call of a Multicall3 transaction, the way a proposer sends it.
        pub(crate) fn bundled(&self) -> L1Transaction {
            let call = |target, calldata: &[u8]| BundledCall { target, allow_failure: true, calldata: calldata.to_vec() };
            let calls = [call(Address::ZERO, &[1; 40]), call(self.verifying_contract, &self.calldata)];
            L1Transaction { to: Some(MULTICALL3), input: encode_aggregate3(&calls).into() }
        }
    }

    pub(crate) fn votes() -> Vec<(DutyKind, Vote)> {
        let fixture: Fixture =
            serde_json::from_str(include_str!("../../../../consensus/aztec-protocol/fixtures/l1.json")).unwrap();
        let signals = fixture.governance_signal.into_iter().map(|vote| (DutyKind::GovernanceVote, vote));
        signals.chain(fixture.slash_votes.into_iter().map(|vote| (DutyKind::SlashingVote, vote))).collect()
    }

    fn found(ballot: VoteContext, transaction: &L1Transaction, ours: Address) -> Vec<(Duty, B256)> {
        let found = ballot.of_attesters(transaction, SEEN, &BTreeSet::from([ours]));
        found.iter().map(|one| (one.evidence().duty, *one.evidence().root.get())).collect()
    }

    #[test]
    fn only_our_attesters_votes_are_detected_in_direct_and_multicall_transactions() {
        for (kind, vote) in votes() {
            let duty = Duty { slot: vote.ballot().slot, kind, attester: vote.signer };
            for transaction in [vote.alone(), vote.bundled()] {
                assert_eq!(found(vote.ballot(), &transaction, vote.signer), [(duty, vote.digest)], "a vote is overlooked");
                assert_eq!(found(vote.ballot(), &transaction, Address::ZERO), []);
            }
        }
    }

    #[test]
    fn a_vote_for_another_slot_contract_or_chain_is_not_doppelganger_evidence() {
        for (_, vote) in votes() {
            let ballot = vote.ballot();
            let elsewhere = Address::repeat_byte(7);
            let moved = L1Transaction { to: Some(elsewhere), ..vote.alone() };
            assert_eq!(found(VoteContext { slot: ballot.slot.saturating_add(1), ..ballot }, &vote.alone(), vote.signer), []);
            assert_eq!(found(VoteContext { chain_id: 1, ..ballot }, &vote.alone(), vote.signer), []);
            assert_eq!(found(VoteContext { contract: elsewhere, ..ballot }, &moved, vote.signer), []);
            assert_eq!(found(ballot, &moved, vote.signer), [], "a call of another contract");
        }
    }
}
