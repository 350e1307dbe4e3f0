//! The signing log's interface for official nodes. It works on any full replica, and relays writes to the leader.

use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::{Address, B256};
use ollin_guard::{Duty, DutyKind, Refusal, SetupPhase, Usage};
use ollin_protocol::official::Family;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{SigningRoot, Slot};

use super::{CreateError, SigningLog, SlotDoubt, create};
use crate::log::grant::Grant;
use crate::log::non_duty_grant::{NonDutyGrant, NonDutyMessage};
use crate::log::signature::UnrecordedSignature;
use crate::log_error::{CommandError, LogError};
use crate::recovery::RecoveryStatus;
use crate::runtime;
use crate::state::drain::DrainRefusal;
use crate::state::holder::{DropInRefusal, HoldRefusal, HoldRequest, Holder, HolderProgress, HolderToken, NodeId};
use crate::state::one_builder::BuilderRefusal;
use crate::state::relayed::{RelayedRequest, RollupRequest};
use crate::state::rollup_state::{RollupKey, RollupState, RollupView};
use crate::state::slot_quota::QuotaRefusal;
use crate::state::submission;
use crate::view::MemberView;

/// The delay before an official node's claim is retried when it could not be granted yet, for example because a closing of slots
/// is pending.
const RETRY_BACKOFF: Duration = Duration::from_millis(20);

/// An error from a request that was made on behalf of an official node.
pub type HoldError = LogError<HoldRefusal>;

/// The handle through which a replica claims duties for the official nodes of one rollup. [`SigningLog::drop_in`] returns the
/// first rollup's handle. Its queries read this replica's applied state, which may lag behind the leader's.
#[derive(Clone)]
pub struct DropIn {
    pub(super) log: SigningLog,
    pub(super) key: RollupKey,
}

/// The signing log's record of a bound duty: its root, its holder and its signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DutyRecord {
    /// The only root that may be signed.
    pub root: SigningRoot,
    /// The message hash with which an official node claimed the duty, or `None` if no official node has claimed it at this
    /// cluster.
    pub hash: Option<B256>,
    /// The official node that most recently held the duty.
    pub holder: Option<Holder>,
    /// True if the holder could not sign and has given the duty back.
    pub given_back: bool,
    /// The first signature recorded for the duty. `None` until an official node has reported a signature.
    pub signature: Option<Signature>,
}

/// The reason why a replica cannot serve official nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotReadyReason {
    /// The replica has halted permanently.
    #[error("this replica is halted")]
    Halted,
    /// The replica is still in its roll call, and does not know yet whether it has lost log entries (safety rule R6).
    #[error("this replica is recovering")]
    Recovering,
    /// Slots that are open may have to be closed.
    #[error(transparent)]
    Slots(SlotDoubt),
    /// The cluster has not been created yet.
    #[error("the cluster is not created")]
    Sealed,
}

impl DropIn {
    /// Returns the handle for a rollup, or `None` if this replica's applied state does not have that rollup.
    pub fn on_rollup(&self, address: Address) -> Option<Self> {
        self.log.on_rollup(address).map(|rollup| rollup.drop_in())
    }

    /// Returns a summary of this handle's rollup, or `None` before the cluster is bound.
    pub fn rollup(&self) -> Option<RollupView> {
        self.log.inner.state.read().rollup(self.key).view()
    }

    /// Returns the family of official nodes that the cluster signs for, or `None` if the log has not recorded one yet.
    pub fn family(&self) -> Option<Family> {
        self.log.inner.state.read().family()
    }

    /// Returns the family of official nodes that the cluster signs for.
    ///
    /// # Errors
    /// [`DropInRefusal`], which describes what the operator must do first.
    pub fn require_family(&self) -> Result<Family, DropInRefusal> {
        self.log.inner.state.read().require_family()
    }

    /// Records the family of official nodes in the log, permanently. This must happen before any attester is bound as drop-in.
    /// Once the cluster is created, only the leader accepts this call.
    ///
    /// # Errors
    /// [`CreateError`]. Retrying is safe.
    pub async fn declare_family(&self, family: Family) -> Result<(), CreateError> {
        let (inner, deadline) = (&self.log.inner, self.log.creation_deadline());
        let is_sealed = || inner.state.read().guard().phase() != SetupPhase::Open;
        loop {
            if is_sealed() && inner.shared.chain.read().last_position().is_some() {
                self.log.initialize_members(deadline).await?;
            }
            inner.state.read().admits_family(family)?;
            if self.family().is_some() {
                return Ok(());
            }
            let declared: Result<_, CommandError> = inner.writer.submit(submission::family(family), deadline).await;
            match declared {
                // The leader policy may move the leadership in the middle of a cluster's creation.
                Err(LogError::NotLeader { .. } | LogError::Unknown { .. }) if is_sealed() && runtime::now() < deadline => {
                    runtime::sleep(create::RETRY_INTERVAL).await;
                }
                declared => return Ok(declared??),
            }
        }
    }

    /// Checks that this replica may answer official nodes from its own state.
    ///
    /// # Errors
    /// [`NotReadyReason`].
    pub fn ready(&self) -> Result<(), NotReadyReason> {
        let inner = &self.log.inner;
        if inner.shared.halt.is_halted() {
            return Err(NotReadyReason::Halted);
        }
        if inner.shared.recovery.status() == RecoveryStatus::Recovering {
            return Err(NotReadyReason::Recovering);
        }
        if let Some(doubt) = *inner.slot_doubt.lock() {
            return Err(NotReadyReason::Slots(doubt));
        }
        if inner.state.read().guard().phase() == SetupPhase::Open { Ok(()) } else { Err(NotReadyReason::Sealed) }
    }

    /// Tests whether a claim made at this replica can reach the leader and be applied here. Returns the time of the last contact
    /// from the leader, or `None` if the test fails.
    ///
    /// A connection may be broken in one direction only. The leader must therefore both answer this replica's request and have
    /// sent it entries or heartbeats recently.
    pub async fn probe(&self, deadline: Instant) -> Option<Instant> {
        // Without a family, official nodes connect only to get the error about the missing setup.
        // The active leader needs no request either, because it is active only while a quorum acknowledges its heartbeats.
        if self.family().is_some() && self.log.inner.role.borrow().active_term().is_none() {
            self.catch_up(deadline).await.ok()?;
        }
        runtime::now().checked_sub(self.time_since_leader_contact()?)
    }

    /// Returns how slowly the cluster works at present.
    pub fn pace(&self) -> crate::Pace {
        self.log.pace()
    }

    /// Returns the time since this replica last accepted entries or a heartbeat from the leader, or zero if it is the active
    /// leader itself. Returns `None` if there was no recent contact or if its disk is stalled.
    pub fn time_since_leader_contact(&self) -> Option<Duration> {
        let inner = &self.log.inner;
        if inner.role.borrow().active_term().is_some() {
            return Some(Duration::ZERO);
        }
        let silent = inner.shared.contacts.last_append(inner.writer.leader()?)?;
        (silent < self.log.pace().extend(MemberView::SILENCE_TIMEOUT) && !*inner.writer.stalled.borrow()).then_some(silent)
    }

    /// Claims a duty for an official node by relaying it to the leader, and retries across leader changes until `deadline`. As
    /// for a native claim, the grant is made from this replica's own state after it has applied the entry (safety rule R3).
    ///
    /// # Errors
    /// [`HoldError`]. After [`LogError::Unknown`] the claim may still commit, and a retry with the same token is granted again.
    pub async fn hold(&self, hold: HoldRequest, deadline: Instant) -> Result<Grant, HoldError> {
        let (started, writer) = (runtime::now(), &self.log.inner.writer);
        let (duty, payload) = (hold.duty, hold.payload(self.require_family().map_err(HoldRefusal::from)?));
        let relayed = RollupRequest::hold(hold).on(self.key);
        while runtime::now() < deadline {
            if let Some(refusal) = writer.relay(&relayed, deadline).await? {
                return Err(refusal.into());
            }
            if let Some(answer) = self.log.grant_drop_in(self.key, duty, payload.clone()).filter(|_| self.ready().is_ok()) {
                metrics::histogram!("ollin_claim_seconds").record(runtime::elapsed(started));
                return Ok(answer.map_err(HoldRefusal::from)?);
            }
            runtime::sleep(RETRY_BACKOFF).await;
        }
        Err(LogError::unknown(started))
    }

    /// Gives a duty back, so that another official node can claim it. Has no effect unless `token` is the holder's and no node
    /// has reported a signature. The duty stays bound to its root.
    ///
    /// # Errors
    /// [`HoldError`]. Retrying is safe.
    pub async fn give_back(&self, duty: Duty, token: HolderToken, deadline: Instant) -> Result<(), HoldError> {
        self.log.inner.writer.relay(&RollupRequest::GiveBack { duty, token }.on(self.key), deadline).await.map(drop)
    }

    /// Waits until this replica has applied every entry that the leader has applied. This is needed because an official node's
    /// previous request may have gone to another replica.
    ///
    /// # Errors
    /// [`HoldError`] if no leader has answered by `deadline`.
    pub async fn catch_up(&self, deadline: Instant) -> Result<(), HoldError> {
        self.log.inner.writer.relay(&RelayedRequest::Position, deadline).await.map(drop)
    }

    /// Returns the reason why the guard would refuse an official node's claim of `root` for `duty`, or `None` if it would grant
    /// the claim.
    pub fn refusal(&self, duty: &Duty, root: &SigningRoot) -> Option<Refusal> {
        self.log.inner.state.read().rollup(self.key).guard.refusal(duty, Usage::DropIn, root)
    }

    /// Checks whether another official node may take over a duty of this kind when its holder stops responding (safety rule R28).
    pub fn allows_take_over(&self, kind: DutyKind) -> bool {
        self.log.inner.state.read().allows_take_over(kind)
    }

    /// Returns the reason why the official node that sent `hold` may not build the slot, if there is one. Only the node that
    /// holds a slot's first block may build the rest (safety rule R28).
    ///
    /// Call this only after [`Self::hold`] has returned [`HoldRefusal::Held`]. Before that, this replica may not have applied the
    /// claim of the first block yet.
    pub fn builder_refusal(&self, hold: &HoldRequest) -> Option<BuilderRefusal> {
        self.log.inner.state.read().builder_refusal(self.key, hold)
    }

    /// Returns the reason why the slot has no room for the duty in `hold`, if there is one. The leader reports this case as
    /// [`HoldRefusal::Held`] too.
    pub fn quota_refusal(&self, hold: &HoldRequest) -> Option<QuotaRefusal> {
        self.log.inner.state.read().quota_refusal(self.key, hold)
    }

    /// Checks whether a signature of `root` may be returned to an official node now. The duty must be bound to that root, the
    /// guard must still grant it, and no closing of slots may be pending (safety rules R4 and R7).
    pub fn may_return_signature(&self, duty: &Duty, root: &SigningRoot) -> bool {
        let is_ready = self.ready().is_ok();
        let state = self.log.inner.state.read();
        let guard = &state.rollup(self.key).guard;
        let stands = guard.bound(duty).is_some() && guard.refusal(duty, Usage::DropIn, root).is_none();
        is_ready && stands && !self.log.closing_is_demanded(&state)
    }

    /// Checks whether every signature of `duty` must be withheld, whatever its root. That is the case if another root may have
    /// been signed, either under a claim that the cluster has forgotten or by another holder of the key.
    pub fn is_withdrawn(&self, duty: &Duty) -> bool {
        let state = self.log.inner.state.read();
        let refusal = state.rollup(self.key).guard.refusal(duty, Usage::DropIn, &SigningRoot::new(B256::ZERO));
        self.log.closing_is_demanded(&state)
            || matches!(refusal, Some(Refusal::Closed { .. } | Refusal::Frozen { .. } | Refusal::Thawed { .. }))
    }

    /// Validates a signature that an official node reports. Returns it, ready to be recorded, if it is the attester's signature
    /// of the bound root and [`Self::may_return_signature`] allows it.
    pub fn accept(&self, duty: Duty, signature: Signature) -> Option<UnrecordedSignature> {
        let (root, writer) = (self.record(&duty)?.root, Arc::downgrade(&self.log.inner.writer));
        let shown = UnrecordedSignature::from_official_node((self.rollup()?.address, duty), root, signature, writer);
        shown.ok().filter(|_| self.may_return_signature(&duty, &root))
    }

    /// Returns a permission to sign a message that is not a duty, for an official node. Returns `None` if this replica cannot
    /// serve official nodes yet or has halted, or if the attester is not in drop-in mode. It is also `None` for the 4.x family,
    /// where such a message cannot be told apart from a duty.
    pub fn grant_non_duty(&self, attester: Address, message: NonDutyMessage) -> Option<NonDutyGrant> {
        self.ready().ok()?;
        NonDutyGrant::of(&self.log.inner.state.read(), self.key, attester, message)
    }

    /// Returns the duty for which an official node has claimed the message hash `hash`.
    pub fn duty_of(&self, attester: Address, hash: B256) -> Option<Duty> {
        self.log.inner.state.read().rollup(self.key).holders.duty_of(attester, hash)
    }

    /// Returns the log's record of a duty, or `None` if the duty is not bound.
    pub fn record(&self, duty: &Duty) -> Option<DutyRecord> {
        DutyRecord::of(self.log.inner.state.read().rollup(self.key), duty)
    }

    /// Returns up to `count` duties that official nodes have claimed, starting with the latest slot.
    pub fn latest(&self, count: usize) -> Vec<(Duty, DutyRecord)> {
        let state = self.log.inner.state.read();
        let rollup = state.rollup(self.key);
        DutyRecord::list(rollup, rollup.holders.duties().rev().take(count))
    }

    /// Returns up to `limit` duties of one slot and kind that official nodes have claimed. It reads no other duties.
    pub fn records_of(&self, slot: Slot, kind: DutyKind, limit: usize) -> Vec<(Duty, DutyRecord)> {
        let state = self.log.inner.state.read();
        let rollup = state.rollup(self.key);
        DutyRecord::list(rollup, rollup.holders.duties_of(slot, kind).take(limit))
    }

    /// Checks whether an operator has drained `node`. A drain applies to all rollups.
    pub fn is_drained(&self, node: &NodeId) -> bool {
        self.log.inner.state.read().drained().contains(node)
    }

    pub fn drained_nodes(&self) -> Vec<NodeId> {
        self.log.inner.state.read().drained().iter().cloned().collect()
    }

    /// Records whether `node` is drained. Only the leader accepts this call.
    ///
    /// # Errors
    /// [`LogError`]. Retrying is safe.
    pub async fn drain_node(&self, node: NodeId, drained: bool, deadline: Instant) -> Result<(), LogError<DrainRefusal>> {
        Ok(self.log.inner.writer.submit(submission::drain_node(node, drained), deadline).await??)
    }

    /// Returns the first claim since the last call that this replica, as leader, refused for being one slot beyond its horizon.
    /// The result is the claimed slot and the time since the refusal. Such a claim suggests that the official node's clock is
    /// ahead of this replica's.
    pub fn take_early_claim(&self) -> Option<(Slot, Duration)> {
        self.log.inner.horizon.take_early(self.key).map(|(slot, at)| (slot, runtime::elapsed(at)))
    }
}

impl DutyRecord {
    fn list<'a>(rollup: &RollupState, duties: impl Iterator<Item = &'a Duty>) -> Vec<(Duty, Self)> {
        duties.filter_map(|duty| Some((*duty, Self::of(rollup, duty)?))).collect()
    }

    fn of(rollup: &RollupState, duty: &Duty) -> Option<Self> {
        let holding = rollup.holders.of(duty);
        Some(Self {
            root: rollup.guard.bound(duty)?.root,
            hash: holding.map(|holding| holding.hash),
            holder: holding.map(|holding| holding.holder.clone()),
            given_back: rollup.holders.is(duty, HolderProgress::GivenBack),
            signature: rollup.signatures.of(duty).copied().filter(|_| rollup.holders.is(duty, HolderProgress::Signed)),
        })
    }

    /// Returns the official node that holds the duty now, or `None` if it was given back or never held.
    pub fn held_by(&self) -> Option<&Holder> {
        self.holder.as_ref().filter(|_| !self.given_back)
    }
}
