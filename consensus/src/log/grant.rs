//! Grants, which permit signing a duty or sending an L1 transaction. Only this crate creates them, from this process's own
//! applied state (safety rule R3).

use std::sync::{Arc, Weak};

use alloy_primitives::Address;
use static_assertions::assert_not_impl_any;

use ollin_guard::Duty;
use ollin_protocol::payload::{BundlePayload, DutyPayload};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::SigningRoot;
use ollin_protocol::vote::{GovernanceSignal, SlashingVote};

use crate::log::writer::CommandWriter;
use crate::state::attempt::RecordedAttempt;

/// A permission to sign one root for one duty. A process gets it only after its own claim is committed. See
/// [`crate::SigningLog::claim`].
///
/// A grant permits signing but does not require it. The caller still checks that the payload is worth sending.
///
/// Other crates pass a grant on. They cannot build one, nor change what it permits:
///
/// ```
/// # use ollin_consensus::Grant;
/// fn pass_on(grant: Grant) -> Grant { grant }
/// ```
/// ```compile_fail,E0451
/// # use ollin_consensus::Grant;
/// fn build(grant: Grant) -> Grant { Grant { ..grant } }
/// ```
/// ```compile_fail,E0624
/// # use ollin_consensus::Grant;
/// fn build() -> Grant { Grant::new(unreachable!(), unreachable!(), unreachable!(), None) }
/// ```
/// ```compile_fail,E0616
/// # use ollin_consensus::Grant;
/// fn redirect(grant: &mut Grant, other: &mut Grant) { std::mem::swap(&mut grant.duty, &mut other.duty); }
/// ```
#[derive(Debug)]
pub struct Grant {
    rollup: Address,
    duty: Duty,
    root: SigningRoot,
    payload: Arc<DutyPayload>,
    recorded: Option<Signature>,
    /// The writer that records this grant's signature in the log. The reference is weak so that a grant does not keep the log
    /// open.
    writer: Weak<CommandWriter>,
}

impl PartialEq for Grant {
    fn eq(&self, other: &Self) -> bool {
        (self.rollup, self.duty, self.root) == (other.rollup, other.duty, other.root)
    }
}

impl Grant {
    pub(crate) fn new(
        (rollup, duty): (Address, Duty),
        root: SigningRoot,
        payload: Arc<DutyPayload>,
        recorded: Option<Signature>,
    ) -> Self {
        Self { rollup, duty, root, payload, recorded, writer: Weak::new() }
    }

    pub(crate) fn record_by(&mut self, writer: &Arc<CommandWriter>) {
        self.writer = Arc::downgrade(writer);
    }

    pub(crate) fn writer(&self) -> Weak<CommandWriter> {
        Weak::clone(&self.writer)
    }

    /// Returns the signature that the log has already recorded for the duty, if any. The caller must release that signature
    /// instead of signing again (safety rule R18).
    pub fn recorded(&self) -> Option<Signature> {
        self.recorded.or_else(|| self.writer.upgrade()?.recorded(self.rollup, &self.duty, &self.root))
    }

    /// Returns the rollup on which the duty is bound.
    pub fn rollup(&self) -> Address {
        self.rollup
    }

    pub fn duty(&self) -> &Duty {
        &self.duty
    }

    /// Returns the only root that may be signed for the duty.
    pub fn root(&self) -> &SigningRoot {
        &self.root
    }

    /// Returns the payload that the root was computed from, as stored in the log.
    pub fn payload(&self) -> &Arc<DutyPayload> {
        &self.payload
    }
}

/// A permission to sign and send one recorded L1 transaction. See [`crate::SigningLog::record_attempt`].
///
/// Like a [`Grant`], it is passed on and never built elsewhere:
///
/// ```
/// # use ollin_consensus::AttemptGrant;
/// fn pass_on(grant: AttemptGrant) -> AttemptGrant { grant }
/// ```
/// ```compile_fail,E0451
/// # use ollin_consensus::AttemptGrant;
/// fn build(grant: AttemptGrant) -> AttemptGrant { AttemptGrant { ..grant } }
/// ```
/// ```compile_fail,E0624
/// # use ollin_consensus::AttemptGrant;
/// fn build() -> AttemptGrant { AttemptGrant::new(unreachable!(), None, Default::default()) }
/// ```
#[derive(Debug, PartialEq, Eq)]
pub struct AttemptGrant {
    attempt: RecordedAttempt,
    bundle: Option<Arc<BundlePayload>>,
    votes: BoundVotes,
}

/// The votes that a recorded L1 transaction carries, as the log has bound them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BoundVotes {
    pub signal: Option<GovernanceSignal>,
    pub slashing_vote: Option<SlashingVote>,
}

impl AttemptGrant {
    pub(crate) fn new(attempt: RecordedAttempt, bundle: Option<Arc<BundlePayload>>, votes: BoundVotes) -> Self {
        Self { attempt, bundle, votes }
    }

    pub fn attempt(&self) -> &RecordedAttempt {
        &self.attempt
    }

    /// Returns the claimed bundle that the transaction carries, if any.
    pub fn bundle(&self) -> Option<&Arc<BundlePayload>> {
        self.bundle.as_ref()
    }

    pub fn votes(&self) -> &BoundVotes {
        &self.votes
    }
}

// A grant is used once, by the process that claimed it. It must therefore be impossible to clone, default-construct or serialize
// a grant.
assert_not_impl_any!(Grant: Clone, Default, serde::Serialize, serde::de::DeserializeOwned);
assert_not_impl_any!(AttemptGrant: Clone, Default, serde::Serialize, serde::de::DeserializeOwned);
