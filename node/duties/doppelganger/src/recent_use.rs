//! The verdict on the recent use of some keys (safety rule R37). This module does no IO.

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256};
use ollin_consensus::{RecoveryStatus, SigningLog};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{L1BlockNumber, SigningRoot, Slot};

use crate::check::convert_stop_line;

/// The recent use of some keys. A key that appears in neither field is idle.
#[derive(Clone, Debug, Default)]
pub struct RecentUse {
    /// The attestations by those keys, newest first on each rollup.
    pub attestations: Vec<ObservedAttestation>,
    /// The keys that may be in use although no attestation shows it, each with a reason.
    pub uncertain: BTreeMap<Address, Uncertainty>,
}

/// An attestation in a checkpoint that was proposed on L1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ObservedAttestation {
    pub attester: Address,
    pub slot: Slot,
    pub root: SigningRoot,
    pub l1_block: L1BlockNumber,
    /// The hash of the L1 transaction that carried the attestation.
    pub transaction: B256,
}

/// The reason why L1 does not show whether a key is in use. The public status shows these messages, so they name no endpoint. None
/// of them offers to skip the search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Uncertainty {
    #[error("this replica is still reading the recent checkpoints from L1, and keeps what it has read: wait a moment")]
    NotReadYet,
    #[error("requests to L1 fail: see this replica's log, and repair an endpoint of ETHEREUM_HOSTS or add one")]
    L1Fails,
    #[error(
        "no L1 endpoint has all logs of the recent checkpoints: wait until it has caught up, or add an endpoint that keeps receipts \
         to ETHEREUM_HOSTS"
    )]
    MissingLogs,
    #[error(
        "the newest L1 block is {slots} slots old: wait until the L1 node has caught up, or add an endpoint to ETHEREUM_HOSTS"
    )]
    Lagging { slots: u64 },
    #[error("this replica has no time that L1 confirms: set the clock, or wait for L1")]
    NoVerifiedTime,
    #[error(
        "the attestations of slot {slot} are not in their L1 transaction: wait until that slot is 128 slots old. On a rollup of \
         4.1.2, an endpoint in ETHEREUM_DEBUG_HOSTS that gives traces shows them"
    )]
    HiddenAttestations { slot: Slot },
    #[error(
        "the attestation in slot {slot} is either this cluster's own, which it forgot in a restore from a backup or a power cut, or \
         another signer's"
    )]
    InClosedSlot { slot: Slot },
}

impl RecentUse {
    /// Marks `keys` as uncertain. A key keeps the first reason that it was given.
    pub(crate) fn doubt<'a>(&mut self, keys: impl IntoIterator<Item = &'a Address>, reason: Uncertainty) {
        for key in keys {
            self.uncertain.entry(*key).or_insert(reason);
        }
    }

    /// Turns the attestations up to the slot `closed` into uncertainty. The cluster may have lost its claims for those slots, so
    /// such an attestation proves neither that the key has another signer nor that it is idle.
    #[must_use]
    pub fn doubting_closed_slots(mut self, closed: Option<Slot>) -> Self {
        let (doubtful, certain): (Vec<_>, _) = self.attestations.iter().copied().partition(|one| Some(one.slot) <= closed);
        for ObservedAttestation { attester, slot, .. } in doubtful.into_iter().rev() {
            self.uncertain.insert(attester, Uncertainty::InClosedSlot { slot });
        }
        Self { attestations: certain, ..self }
    }

    /// Adds the findings from another rollup.
    pub fn extend(&mut self, other: Self) {
        self.attestations.extend(other.attestations);
        self.uncertain.extend(other.uncertain);
    }
}

/// Returns the last slot of a rollup with the schedule `rollup` for which the cluster may have lost claims. `first` is the schedule
/// of the cluster's first rollup. Every slot counts while a closing may still come.
pub fn last_closed_slot(log: &SigningLog, first: &Schedule, rollup: &Schedule) -> Option<Slot> {
    let view = log.view();
    match view.memory {
        RecoveryStatus::Whole => view.closed.map(|closed| convert_stop_line(closed, first, rollup)),
        RecoveryStatus::Recovering | RecoveryStatus::Doubtful => Some(Slot::new(u64::MAX)),
    }
}
