//! Permissions to let something leave the process. Born only here, from this process's own applied state (safety rule R3).

use std::sync::{Arc, Weak};

use static_assertions::assert_not_impl_any;

use ollin_guard::Duty;
use ollin_protocol::payload::{BundlePayload, DutyPayload};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::SigningRoot;

use crate::attempt::RecordedAttempt;
use crate::writer::Writer;

/// Permission to sign one root for one duty. Only a committed claim of this process yields one: see [`crate::SigningLog::claim`].
///
/// It grants, it does not oblige: the holder still checks that the payload is worth sending.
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
    duty: Duty,
    root: SigningRoot,
    payload: Arc<DutyPayload>,
    recorded: Option<Signature>,
    /// Where a signature of it is recorded. Weak: a grant keeps no log open.
    writer: Weak<Writer>,
}

impl PartialEq for Grant {
    fn eq(&self, other: &Self) -> bool {
        (self.duty, self.root) == (other.duty, other.root)
    }
}

impl Grant {
    pub(crate) fn new(duty: Duty, root: SigningRoot, payload: Arc<DutyPayload>, recorded: Option<Signature>) -> Self {
        Self { duty, root, payload, recorded, writer: Weak::new() }
    }

    pub(crate) fn record_by(&mut self, writer: &Arc<Writer>) {
        self.writer = Arc::downgrade(writer);
    }

    pub(crate) fn writer(&self) -> Weak<Writer> {
        Weak::clone(&self.writer)
    }

    /// The signature that the log holds for the duty. Where there is one, it leaves, and nobody signs again (safety rule R18).
    pub fn recorded(&self) -> Option<Signature> {
        self.recorded.or_else(|| self.writer.upgrade()?.recorded(&self.duty, &self.root))
    }

    /// The duty that may be signed.
    pub fn duty(&self) -> &Duty {
        &self.duty
    }

    /// The only root that may be signed for it.
    pub fn root(&self) -> &SigningRoot {
        &self.root
    }

    /// The payload whose root it is, as the log holds it.
    pub fn payload(&self) -> &Arc<DutyPayload> {
        &self.payload
    }
}

/// Permission to sign and send one recorded L1 transaction: see [`crate::SigningLog::record_attempt`].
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
/// fn build() -> AttemptGrant { AttemptGrant::new(unreachable!(), None) }
/// ```
#[derive(Debug, PartialEq, Eq)]
pub struct AttemptGrant {
    attempt: RecordedAttempt,
    bundle: Option<Arc<BundlePayload>>,
}

impl AttemptGrant {
    pub(crate) fn new(attempt: RecordedAttempt, bundle: Option<Arc<BundlePayload>>) -> Self {
        Self { attempt, bundle }
    }

    /// The attempt as the log holds it.
    pub fn attempt(&self) -> &RecordedAttempt {
        &self.attempt
    }

    /// The claimed bundle that the transaction carries; `None` for a cancellation.
    pub fn bundle(&self) -> Option<&Arc<BundlePayload>> {
        self.bundle.as_ref()
    }
}

// A grant is used once, by the process whose claim it is: no copy, no empty one, no bytes.
assert_not_impl_any!(Grant: Clone, Default, serde::Serialize, serde::de::DeserializeOwned);
assert_not_impl_any!(AttemptGrant: Clone, Default, serde::Serialize, serde::de::DeserializeOwned);
