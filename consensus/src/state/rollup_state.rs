//! The part of the replicated state that exists once for each rollup.

use std::sync::LazyLock;

use alloy_primitives::Address;
use ollin_guard::{CommandRejection, Duty, Guard, GuardCommand, GuardReply, SetupPhase};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{SigningRoot, Slot};

use super::ReplicatedState;
use super::audit::AuditTrail;
use super::holder_register::HolderRegister;
use super::rollup::RollupParameters;
use super::signature_register::SignatureRegister;

/// The state that queries see for a rollup that the cluster does not serve. Its guard is sealed, and so refuses every claim.
static UNSERVED: LazyLock<RollupState> = LazyLock::new(RollupState::default);

/// The duties of one rollup, with their holders and signatures. All slots in it are that rollup's own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RollupState {
    pub(crate) guard: Guard,
    pub(crate) signatures: SignatureRegister,
    pub(crate) holders: HolderRegister,
    /// The rollup's parameters. They are missing only while the cluster has one rollup and no leader has recorded them.
    pub(crate) parameters: Option<RollupParameters>,
}

/// The selector of one rollup in the replicated state. The first rollup has no address until the cluster is bound, and its
/// commands name none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RollupKey {
    First,
    Later(Address),
}

/// A summary of one rollup that the cluster serves. All slots in it are that rollup's own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RollupView {
    pub chain_id: u64,
    pub address: Address,
    /// The rollup's parameters. They are missing only while the cluster has one rollup and no leader has recorded them.
    pub parameters: Option<RollupParameters>,
    pub floor: Option<Slot>,
    pub closed: Option<Slot>,
    pub watermark: Option<Slot>,
    /// The highest slot that has a bound duty.
    pub highest_slot: Option<Slot>,
    /// The number of bound duties above the watermark.
    pub live_duties: usize,
}

impl RollupState {
    /// Returns the rollup's address, or `None` before the cluster is bound.
    pub(crate) fn address(&self) -> Option<Address> {
        self.guard.chain_and_rollup().map(|(_, address)| address)
    }

    pub(crate) fn view(&self) -> Option<RollupView> {
        let (chain_id, address) = self.guard.chain_and_rollup()?;
        Some(RollupView {
            chain_id,
            address,
            parameters: self.parameters,
            floor: self.guard.floor(),
            closed: self.guard.closed(),
            watermark: self.guard.watermark(),
            highest_slot: self.guard.highest_slot(),
            live_duties: self.guard.live_duties(),
        })
    }

    pub(super) fn record_signature(&mut self, duty: &Duty, root: &SigningRoot, signature: &Signature) {
        self.signatures.record(&self.guard, duty, root, signature);
    }

    /// Records the signature that an official node has reported, and marks the duty as done.
    pub(super) fn update(&mut self, duty: &Duty, root: &SigningRoot, signature: &Signature) {
        if self.guard.bound(duty).is_some_and(|bound| bound.root == *root) {
            self.record_signature(duty, root, signature);
            self.holders.finish(duty);
        }
    }
}

impl ReplicatedState {
    /// Returns the guard of `rollup`, or `None` if the cluster does not serve that rollup.
    pub fn guard_of(&self, rollup: Address) -> Option<&Guard> {
        self.key_of(rollup).map(|key| &self.rollup(key).guard)
    }

    /// Returns all rollups, in the order in which the cluster began to serve them.
    pub(crate) fn rollups(&self) -> impl Iterator<Item = &RollupState> {
        std::iter::once(&self.first).chain(&self.later)
    }

    /// Returns the key of `rollup`, or `None` if the cluster does not serve that rollup.
    pub(crate) fn key_of(&self, rollup: Address) -> Option<RollupKey> {
        let position = self.rollups().position(|served| served.address() == Some(rollup))?;
        Some(if position == 0 { RollupKey::First } else { RollupKey::Later(rollup) })
    }

    pub(crate) fn rollup(&self, key: RollupKey) -> &RollupState {
        match key {
            RollupKey::First => &self.first,
            RollupKey::Later(address) => self.later.iter().find(|rollup| rollup.address() == Some(address)).unwrap_or(&UNSERVED),
        }
    }

    /// Returns the number of bound duties above the watermarks of all rollups.
    pub(crate) fn live_duties(&self) -> usize {
        self.rollups().map(|rollup| rollup.guard.live_duties()).sum()
    }

    /// Changes one rollup's state. Does nothing if the cluster does not serve that rollup.
    pub(super) fn change_rollup(&mut self, key: RollupKey, change: impl FnOnce(&mut RollupState)) {
        if let Some((rollup, _)) = self.rollup_and_audit(key) {
            change(rollup);
        }
    }

    /// Applies a command to one rollup's guard, and records the changes in the audit trail.
    pub(super) fn apply_to_rollup(&mut self, key: RollupKey, command: &GuardCommand, index: u64) -> GuardReply {
        let Some((rollup, audit)) = self.rollup_and_audit(key) else {
            return GuardReply::Rejected(CommandRejection::OutOfOrder { phase: SetupPhase::Unbound });
        };
        let reply = match key {
            RollupKey::First => audit.apply(&mut rollup.guard, command, index),
            RollupKey::Later(address) => audit.apply_on_rollup(address, &mut rollup.guard, command, index),
        };
        rollup.signatures.forget(rollup.guard.watermark());
        rollup.holders.forget(rollup.guard.watermark());
        reply
    }

    fn rollup_and_audit(&mut self, key: RollupKey) -> Option<(&mut RollupState, &mut AuditTrail)> {
        let rollup = match key {
            RollupKey::First => &mut self.first,
            RollupKey::Later(address) => self.later.iter_mut().find(|rollup| rollup.address() == Some(address))?,
        };
        Some((rollup, &mut self.audit))
    }
}
