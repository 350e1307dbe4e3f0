//! The columns of the table of warnings.

use super::WarningCode;

/// The consequences of one warning. No column has a default, so the author of a new warning chooses each.
#[derive(Clone, Copy, Debug)]
pub struct WarningMeaning {
    pub readiness: ReadinessEffect,
    pub signing: SigningEffect,
    pub doctor: DoctorVerdict,
    pub restart: RestartEffect,
    pub audience: MessageAudience,
    pub modes: WarningModes,
    /// The problems of which the warning is only a consequence.
    pub explained_by: &'static [WarningCause],
    /// The rules in `deploy/monitoring/alerts.yml` that report the warning or its cause.
    pub alerts: &'static [&'static str],
}

impl WarningMeaning {
    /// The meaning of a code that only another release knows.
    pub(super) const UNKNOWN: Self = Self {
        readiness: ReadinessEffect::Ready,
        signing: SigningEffect::CanSign,
        doctor: DoctorVerdict::DoctorWarns,
        restart: RestartEffect::AllowsRestart,
        audience: MessageAudience::AdminOnly,
        modes: WarningModes::BothModes,
        explained_by: &[],
        alerts: &["OllinWarning"],
    };
}

/// A problem that explains a warning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WarningCause {
    /// Some member takes no part.
    Outage,
    /// The cluster is not created or has no quorum, or this replica has halted.
    OutOfService,
    Warning(WarningCode),
    /// No L1 endpoint works.
    L1Down,
    /// L1 is down, so its head is old and the clock seems ahead. It does not explain a difference from the other replicas' clocks.
    OldL1Head,
    /// Only this replica lacks keys, and another warning says why.
    OwnKeyFault,
    /// This replica waits for the processor, and so misses its own timeouts.
    BusyHost,
    /// This replica waits for the processor, and those waits are long enough to explain the age of L1's head.
    BusyHostAtL1,
}

/// A warning's effect on `/ready`, by which Kubernetes takes a pod out of service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadinessEffect {
    Ready,
    Unready,
    /// A drop-in replica stays ready while its ports are open. It signs without L1, and an outage of L1 would otherwise
    /// take all replicas out of service at once.
    UnreadyIfL1IsNeeded,
}

/// A warning's effect on the status field `can_sign`. The text is the reason, which is public.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SigningEffect {
    CanSign,
    CannotSign(&'static str),
    /// The warning is expected on a drained replica, and then says nothing about the other replicas.
    CannotSignUnlessDrained(&'static str),
}

/// The way in which `ollin doctor` reports a warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DoctorVerdict {
    DoctorWarns,
    /// The warning counts as a failure, because the replica does not perform its duties.
    DoctorFails,
    /// The warning is left out, because one of the doctor's own checks reports the same problem.
    DoctorHasOwnCheck,
}

/// A warning's effect on `ollin status --wait`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartEffect {
    /// A restart of the next host is harmless, and may be the remedy.
    AllowsRestart,
    /// This replica, or a quorum that needs it, may be unable to sign.
    HoldsRestart,
}

/// The readers of a warning's message. The code is always public.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageAudience {
    Public,
    /// The message needs the admin key, because it can name hosts, files or logins, or quote a client.
    AdminOnly,
}

/// The modes in which a replica can show a warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WarningModes {
    BothModes,
    NativeOnly,
}
