//! The log as official nodes use it, at any full replica.

use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::{Address, B256};
use ollin_guard::{Duty, DutyKind, GuardCommand, Phase, Refusal, Usage};
use ollin_protocol::official::Family;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{SigningRoot, Slot};

use super::{CreateError, SigningLog, create};
use crate::grant::Grant;
use crate::holder::{DropInRefusal, Hold, HoldRefusal, Holder, Progress, Token};
use crate::outcome::{CommandError, LogError};
use crate::recovery::Memory;
use crate::relayed::Relayed;
use crate::signature::UnrecordedSignature;
use crate::state::State;
use crate::state::one_builder::BuilderRefusal;
use crate::view::MemberView;
use crate::waiver::{NoDuty, Waiver};
use crate::{runtime, submission};

/// Pause before a claim is repeated that met a demand for a closing.
const PAUSE: Duration = Duration::from_millis(20);

/// Of what an official node asks.
pub type HoldError = LogError<HoldRefusal>;

/// Claims for official nodes: see [`SigningLog::drop_in`]. What it reads is as far as this replica has applied the log.
#[derive(Clone)]
pub struct DropIn {
    pub(super) log: SigningLog,
}

/// What the log holds of a bound duty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DutyRecord {
    /// The only root that may be signed.
    pub root: SigningRoot,
    /// The message hash; `None`, like the holder, where no official node has asked this cluster for the duty.
    pub hash: Option<B256>,
    /// The last node that held it.
    pub holder: Option<Holder>,
    /// That node could not sign, and holds it no more.
    pub given_back: bool,
    /// The first signature that was recorded, once a node has shown one.
    pub signature: Option<Signature>,
}

/// Why a replica has nothing to say to official nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unready {
    /// It has stopped for good.
    #[error("this replica is halted")]
    Halted,
    /// It does not know yet what it has forgotten (safety rule R6).
    #[error("this replica is recovering")]
    Recovering,
    /// The log is not open.
    #[error("the cluster is not created")]
    Sealed,
}

impl DropIn {
    /// The official nodes that the cluster signs for, if any.
    pub fn family(&self) -> Option<Family> {
        self.log.inner.state.read().family()
    }

    /// The same, or what an operator must do first.
    ///
    /// # Errors
    /// [`DropInRefusal`].
    pub fn require_family(&self) -> Result<Family, DropInRefusal> {
        self.log.inner.state.read().require_family()
    }

    /// Writes the family into the log, for good; before any attester is bound as drop-in. Of an open cluster the leader must be asked.
    ///
    /// # Errors
    /// [`CreateError`]; to ask again is safe.
    pub async fn declare(&self, family: Family) -> Result<(), CreateError> {
        let (inner, deadline) = (&self.log.inner, runtime::now() + create::DEADLINE);
        if inner.state.read().guard().phase() != Phase::Open && inner.writer.leader().is_some() {
            self.log.assemble(deadline).await?;
        }
        inner.state.read().admits_family(family)?;
        if self.family().is_none() {
            let declared: Result<_, CommandError> = inner.writer.submit(submission::family(family), deadline).await;
            declared??;
        }
        Ok(())
    }

    /// Adds an attester for official nodes; nothing is bound for it at or below `floor`.
    ///
    /// # Errors
    /// [`CreateError::DropIn`] without a family; else as [`SigningLog::add_attester`].
    pub async fn add_attester(&self, attester: Address, floor: Slot, deadline: Instant) -> Result<(), CreateError> {
        self.require_family()?;
        Ok(self.log.command(GuardCommand::AddAttester { attester, usage: Usage::DropIn, floor }, deadline).await?)
    }

    /// Whether this replica's state may be answered from.
    ///
    /// # Errors
    /// [`Unready`].
    pub fn ready(&self) -> Result<(), Unready> {
        let inner = &self.log.inner;
        if inner.shared.halt.is_halted() {
            return Err(Unready::Halted);
        }
        if inner.shared.recovery.memory() == Memory::Recovering {
            return Err(Unready::Recovering);
        }
        if inner.state.read().guard().phase() == Phase::Open { Ok(()) } else { Err(Unready::Sealed) }
    }

    /// When a claim made here was last known to get through: the leader answers this replica, which applies its entries and gets its
    /// heartbeats. A way may be closed in one direction, so both are looked at.
    pub async fn probe(&self, deadline: Instant) -> Option<Instant> {
        // Without a family the leader may be of a release that relays nothing; nodes then connect only to be told what lacks.
        if self.family().is_some() {
            self.catch_up(deadline).await.ok()?;
        }
        runtime::now().checked_sub(self.led()?)
    }

    /// How long ago this replica was last led, if that was a moment ago: it acts itself, or takes a leader's entries and can store them.
    pub fn led(&self) -> Option<Duration> {
        let inner = &self.log.inner;
        if inner.role.borrow().active_term().is_some() {
            return Some(Duration::ZERO);
        }
        let silent = inner.shared.contacts.last_append(inner.writer.leader()?)?;
        (silent < MemberView::SILENT && !*inner.writer.stalled.borrow()).then_some(silent)
    }

    /// Claims a duty through the leader, whoever that is or becomes until `deadline`. The grant is made as for our own engines, from this
    /// replica's state once it has applied the claim (safety rule R3).
    ///
    /// # Errors
    /// [`HoldError`]. After [`LogError::Unknown`] the claim may still commit: the same token is granted again.
    pub async fn hold(&self, hold: Hold, deadline: Instant) -> Result<Grant, HoldError> {
        let (started, writer) = (runtime::now(), &self.log.inner.writer);
        let (duty, payload) = (hold.duty, hold.payload(self.require_family().map_err(HoldRefusal::from)?));
        let relayed = Relayed::Hold(hold);
        while runtime::now() < deadline {
            if let Some(refusal) = writer.relay(&relayed, deadline).await? {
                return Err(refusal.into());
            }
            if let Some(answer) = self.log.grant_drop_in(duty, payload.clone()).filter(|_| self.ready().is_ok()) {
                metrics::histogram!("ollin_claim_seconds").record(runtime::elapsed(started));
                return Ok(answer.map_err(HoldRefusal::from)?);
            }
            runtime::sleep(PAUSE).await;
        }
        Err(LogError::unknown(started))
    }

    /// Ends a holding, if that token holds and no node has shown a signature. The root stays.
    ///
    /// # Errors
    /// [`HoldError`]; to ask again is safe.
    pub async fn give_back(&self, duty: Duty, token: Token, deadline: Instant) -> Result<(), HoldError> {
        self.log.inner.writer.relay(&Relayed::GiveBack { duty, token }, deadline).await.map(drop)
    }

    /// Returns once this replica has applied all that the leader has: a node's last request may have gone to another replica.
    ///
    /// # Errors
    /// [`HoldError`] if no leader has answered by `deadline`.
    pub async fn catch_up(&self, deadline: Instant) -> Result<(), HoldError> {
        self.log.inner.writer.relay(&Relayed::Position, deadline).await.map(drop)
    }

    /// Why the guard would not grant that root.
    pub fn refusal(&self, duty: &Duty, root: &SigningRoot) -> Option<Refusal> {
        self.log.inner.state.read().guard().refusal(duty, Usage::DropIn, root)
    }

    /// Tells whether another node may take a duty of this kind over when its holder is silent (safety rule R28).
    pub fn allows_take_over(&self, kind: DutyKind) -> bool {
        self.log.inner.state.read().allows_take_over(kind)
    }

    /// Returns the reason why the claim's node may not build the slot (safety rule R28).
    ///
    /// Call it after [`Self::hold`] has answered [`HoldRefusal::Held`]. Before that, this replica may not have applied block 0 yet.
    pub fn builder_refusal(&self, hold: &Hold) -> Option<BuilderRefusal> {
        self.log.inner.state.read().builder_refusal(hold)
    }

    /// Whether a signature may leave now: the root is bound, would be granted again, and no closing is demanded (safety rules R4, R7).
    pub fn may_leave(&self, duty: &Duty, root: &SigningRoot) -> bool {
        let is_ready = self.ready().is_ok();
        let state = self.log.inner.state.read();
        let stands = state.guard().bound(duty).is_some() && state.guard().refusal(duty, Usage::DropIn, root).is_none();
        is_ready && stands && !self.log.closing_is_demanded(&state)
    }

    /// Whether no signature of a duty may leave, whatever its root: another one may have been signed, in a gap of memory or elsewhere.
    pub fn is_withdrawn(&self, duty: &Duty) -> bool {
        let state = self.log.inner.state.read();
        let refusal = state.guard().refusal(duty, Usage::DropIn, &SigningRoot::new(B256::ZERO));
        self.log.closing_is_demanded(&state)
            || matches!(refusal, Some(Refusal::Closed { .. } | Refusal::Frozen { .. } | Refusal::Thawed { .. }))
    }

    /// Takes a signature that an official node shows, if it is the attester's under the bound root and [may leave](Self::may_leave).
    pub fn accept(&self, duty: Duty, signature: Signature) -> Option<UnrecordedSignature> {
        let root = self.record(&duty)?.root;
        let shown = UnrecordedSignature::shown(duty, root, signature, Arc::downgrade(&self.log.inner.writer));
        shown.ok().filter(|_| self.may_leave(&duty, &root))
    }

    /// Permission to sign what is no duty; `None` in 4.x, and for an attester that does not sign for official nodes.
    pub fn waive(&self, attester: Address, message: NoDuty) -> Option<Waiver> {
        self.ready().ok()?;
        Waiver::of(&self.log.inner.state.read(), attester, message)
    }

    /// The duty under which an official node has claimed that message hash.
    pub fn duty_of(&self, attester: Address, hash: B256) -> Option<Duty> {
        self.log.inner.state.read().holders().duty_of(attester, hash)
    }

    /// What the log holds of a duty; `None` if it is not bound.
    pub fn record(&self, duty: &Duty) -> Option<DutyRecord> {
        DutyRecord::of(&self.log.inner.state.read(), duty)
    }

    /// Up to `count` duties that official nodes have claimed, the latest slot first.
    pub fn latest(&self, count: usize) -> Vec<(Duty, DutyRecord)> {
        let state = self.log.inner.state.read();
        state.holders().duties().rev().take(count).filter_map(|duty| Some((*duty, DutyRecord::of(&state, duty)?))).collect()
    }

    /// The first slot that this replica has refused, as leader, for lying just beyond its horizon since the last call; and how long ago.
    pub fn take_early(&self) -> Option<(Slot, Duration)> {
        self.log.inner.horizon.take_early().map(|(slot, at)| (slot, runtime::elapsed(at)))
    }
}

impl DutyRecord {
    fn of(state: &State, duty: &Duty) -> Option<Self> {
        let holding = state.holders().of(duty);
        Some(Self {
            root: state.guard().bound(duty)?.root,
            hash: holding.map(|holding| holding.hash),
            holder: holding.map(|holding| holding.holder.clone()),
            given_back: state.holders().is(duty, Progress::GivenBack),
            signature: state.signatures().of(duty).copied().filter(|_| state.holders().is(duty, Progress::Signed)),
        })
    }

    /// Whoever holds the duty now.
    pub fn held_by(&self) -> Option<&Holder> {
        self.holder.as_ref().filter(|_| !self.given_back)
    }
}
