//! Attestation and proposal rates over recent epochs, computed from the checkpoints on L1.
//!
//! A proposer publishes only as many attestations as it needs, and skips a slot that has too few transactions. An attester's rate
//! therefore means little on its own, and is shown next to the rate of all committee members in the same epochs.

use std::collections::BTreeMap;

use alloy::primitives::Address;
use futures::{StreamExt, TryStreamExt, stream};
use ollin_doppelganger::{AttestationValidity, Checkpoint};
use ollin_l1::{EpochCommittee, L1, L1Error, L1Head, LogCheck};
use ollin_protocol::attestations::CommitteeEntry;
use ollin_protocol::units::{Epoch, Slot};
use serde::Serialize;

/// The maximum number of checkpoint transactions that are fetched concurrently.
const CONCURRENT_FETCHES_MAX: usize = 4;

/// The number of attestations and proposals that were due and that were made, in the slots from `from_slot` up to, but not
/// including, `until_slot`.
#[derive(Debug, Serialize)]
pub(crate) struct Performance {
    pub(crate) from_slot: Slot,
    pub(crate) until_slot: Slot,
    /// The attestation and proposal rates of all committee members together, against which one attester's rates are compared.
    pub(crate) committee: DutyRates,
    /// The number of checkpoints whose attestations could not be read. They count as proposals, but are left out of all
    /// attestation rates.
    pub(crate) unread_checkpoints: u64,
    /// The number of checkpoints whose attestations could not be read, for each attester that was on the committee of such a
    /// checkpoint.
    #[serde(skip)]
    pub(crate) unread_by_member: BTreeMap<Address, u64>,
    #[serde(skip)]
    pub(crate) members: BTreeMap<Address, DutyRates>,
    /// The account that paid for each proposer's latest checkpoint, keyed by proposer.
    #[serde(skip)]
    pub(crate) payers: BTreeMap<Address, Address>,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct DutyRates {
    /// The attestations that reached L1. One is due for each valid checkpoint while the attester is on the committee, and counts
    /// as made if the checkpoint contains the attester's signature.
    pub(crate) attestations: Rate,
    /// The checkpoints that reached L1. One is due for each slot in which the attester was the proposer, and counts as made if
    /// the slot has a valid checkpoint.
    pub(crate) proposals: Rate,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct Rate {
    pub(crate) done: u64,
    pub(crate) due: u64,
}

impl Performance {
    /// Reads from L1 the duties of the last `epochs` complete epochs and of the finished slots of the current epoch.
    pub(crate) async fn read(l1: &L1, head: &L1Head, epochs: u64) -> Result<Self, L1Error> {
        let schedule = l1.schedule();
        let until_slot = schedule.slot_at(head.timestamp).unwrap_or(Slot::new(0));
        let last = schedule.epoch_of(until_slot);
        let first = last.saturating_sub(epochs);
        let from_slot = schedule.epoch_start(first);
        let checkpoints = checkpoints(l1, head, from_slot).await?;
        let (committee, unread_by_member, members, payers) = Default::default();
        let mut performance = Self { from_slot, until_slot, committee, unread_checkpoints: 0, unread_by_member, members, payers };
        for epoch in (first.get()..=last.get()).map(Epoch::new) {
            // Skip an epoch in which the rollup's escape hatch is open, because the committee has no duties then.
            if l1.escape_hatch_open(head.hash, epoch).await? {
                continue;
            }
            let (past, end) = (l1.past_epoch(epoch).await?, schedule.epoch_start(epoch.saturating_add(1)).min(until_slot));
            for slot in (schedule.epoch_start(epoch).get()..end.get()).map(Slot::new) {
                performance.count_slot(&past, slot, checkpoints.get(&slot));
            }
        }
        Ok(performance)
    }

    fn count_slot(&mut self, epoch: &EpochCommittee, slot: Slot, checkpoint: Option<&Checkpoint>) {
        let Some(proposer) = epoch.proposer(slot) else { return };
        let verified = checkpoint.map(|checkpoint| (checkpoint.payer, checkpoint.verify(&epoch.committee)));
        let accepted = verified.filter(|(_, verification)| !matches!(verification, AttestationValidity::Invalid));
        self.count(proposer, |duties| &mut duties.proposals, accepted.is_some());
        let Some((payer, verification)) = accepted else { return };
        self.payers.extend(payer.map(|payer| (proposer, payer)));
        if let AttestationValidity::Valid(entries) = verification {
            for (member, entry) in epoch.committee.iter().zip(entries) {
                self.count(*member, |duties| &mut duties.attestations, matches!(entry, CommitteeEntry::Signed(_)));
            }
        } else {
            self.unread_checkpoints += 1;
            for member in &epoch.committee {
                *self.unread_by_member.entry(*member).or_default() += 1;
            }
        }
    }

    fn count(&mut self, member: Address, kind: fn(&mut DutyRates) -> &mut Rate, is_done: bool) {
        for rate in [self.members.entry(member).or_default(), &mut self.committee].map(kind) {
            rate.due += 1;
            rate.done += u64::from(is_done);
        }
    }
}

/// Fetches the checkpoints published since slot `first`, keyed by slot. If a slot has several, the latest is kept.
async fn checkpoints(l1: &L1, head: &L1Head, first: Slot) -> Result<BTreeMap<Slot, Checkpoint>, L1Error> {
    let from = l1.first_block_from(l1.schedule().slot_start(first), head.number).await?;
    let shown = l1.checkpoints_proposed(from, head.number, LogCheck::DetectPruning).await?;
    if shown.is_partial {
        let reason = format!("no endpoint keeps the logs from block {from} on: ask for fewer --epochs");
        return Err(L1Error::Malformed { call: "eth_getLogs", reason });
    }
    let read = stream::iter(&shown.events).map(|event| Checkpoint::read(l1, event)).buffered(CONCURRENT_FETCHES_MAX);
    read.map_ok(|checkpoint| (checkpoint.slot, checkpoint)).try_collect().await
}
