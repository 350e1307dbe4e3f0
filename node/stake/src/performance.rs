//! Who did their duties in the last epochs, as far as L1 shows it.
//!
//! A proposer publishes only as many attestations as it needs, and leaves out a slot that has too few transactions. So a rate says
//! little by itself, and is given beside that of all members of the same epochs' committees.

use std::collections::BTreeMap;

use alloy::primitives::Address;
use futures::{StreamExt, TryStreamExt, stream};
use ollin_l1::{L1, L1Error, L1Head, PastEpoch, Scrutiny};
use ollin_protocol::attestations::CommitteeEntry;
use ollin_protocol::units::{Epoch, Slot};
use serde::Serialize;

use crate::checkpoint::{Checkpoint, Verification};

/// Transactions that are asked for at a time.
const FETCHED_AT_ONCE: usize = 4;

/// The duties of the slots from `from_slot` up to, and without, `until_slot`.
#[derive(Debug, Serialize)]
pub(crate) struct Performance {
    pub(crate) from_slot: Slot,
    pub(crate) until_slot: Slot,
    /// Of all members together.
    pub(crate) committee: Duties,
    /// Number of checkpoints whose attestations are unreadable. They count as proposals, and for nobody's attestations.
    pub(crate) unread_checkpoints: u64,
    /// Number of checkpoints with unreadable attestations in each member's committees.
    #[serde(skip)]
    pub(crate) unread_by_member: BTreeMap<Address, u64>,
    #[serde(skip)]
    pub(crate) members: BTreeMap<Address, Duties>,
    /// Who paid for each proposer's last checkpoint.
    #[serde(skip)]
    pub(crate) payers: BTreeMap<Address, Address>,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct Duties {
    /// Signatures in the valid checkpoints of its committees.
    pub(crate) attestations: Rate,
    /// Valid checkpoints in its slots.
    pub(crate) proposals: Rate,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct Rate {
    pub(crate) done: u64,
    pub(crate) due: u64,
}

impl Performance {
    /// Reads so many whole epochs, and the slots of the present one that are over.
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
            // While the hatch is open the committee has no duties.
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

    fn count_slot(&mut self, epoch: &PastEpoch, slot: Slot, checkpoint: Option<&Checkpoint>) {
        let Some(proposer) = epoch.proposer(slot) else { return };
        let verified = checkpoint.map(|checkpoint| (checkpoint.payer, checkpoint.verify(&epoch.committee)));
        let accepted = verified.filter(|(_, verification)| !matches!(verification, Verification::Invalid));
        self.count(proposer, |duties| &mut duties.proposals, accepted.is_some());
        let Some((payer, verification)) = accepted else { return };
        self.payers.insert(proposer, payer);
        if let Verification::Valid(entries) = verification {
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

    fn count(&mut self, member: Address, kind: fn(&mut Duties) -> &mut Rate, is_done: bool) {
        for rate in [self.members.entry(member).or_default(), &mut self.committee].map(kind) {
            rate.due += 1;
            rate.done += u64::from(is_done);
        }
    }
}

/// The last checkpoint of each slot from `first` on.
async fn checkpoints(l1: &L1, head: &L1Head, first: Slot) -> Result<BTreeMap<Slot, Checkpoint>, L1Error> {
    let from = l1.first_block_from(l1.schedule().slot_start(first), head.number).await?;
    let shown = l1.checkpoints_proposed(from, head.number, Scrutiny::Check).await?;
    if shown.is_partial {
        let reason = format!("no endpoint keeps the logs from block {from} on: ask for fewer --epochs");
        return Err(L1Error::Malformed { call: "eth_getLogs", reason });
    }
    let read = stream::iter(&shown.events).map(|event| Checkpoint::read(l1, event)).buffered(FETCHED_AT_ONCE);
    read.map_ok(|checkpoint| (checkpoint.slot, checkpoint)).try_collect().await
}
