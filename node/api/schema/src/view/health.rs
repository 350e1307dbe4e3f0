//! Derives the health of a cluster from one replica's status.

use std::collections::BTreeMap;

use ollin_text::comma_separated;
use serde::{Deserialize, Serialize};

use super::{ClusterPhase, ClusterStatus, Outage, OutageCause, ReadinessEffect, SigningEffect, StatusWarning, WarningCode};

/// The reason why a cluster does not sign once all of its attesters are released.
pub const NO_ATTESTER: &str = "the cluster has no attester that may sign";

/// The health of a cluster, as one replica sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterHealth {
    pub verdict: HealthVerdict,
    /// The causes of the verdict, each as a sentence for people to read. The list is empty for a healthy cluster.
    pub reasons: Vec<String>,
}

/// The verdict on a cluster's health, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HealthVerdict {
    /// The cluster has an active leader, and nothing needs attention.
    Healthy,
    /// Something needs the operator's attention, although the quorum is not known to be lost.
    #[default]
    Degraded,
    /// The cluster cannot sign anything, as far as this replica knows.
    NoQuorum,
}

impl ClusterHealth {
    /// Derives the cluster's health from the other fields of a status. The verdict rests only on fields that are public, so it is
    /// the same for every reader. It is never `healthy` if the field `signing` says that the cluster cannot sign.
    pub fn from_status(status: &ClusterStatus) -> Self {
        Self::with_outages(status, &status.outages())
    }

    fn with_outages(status: &ClusterStatus, outages: &[Outage]) -> Self {
        // The outages name a replica's own wait after a reboot.
        let has_own_line = |code| is_consequence(code, status) || (*code == WarningCode::Recovering && !outages.is_empty());
        let warnings = status.warnings.iter().filter(|warning| !has_own_line(&warning.code)).map(reason_of);
        let and_warnings = |verdict, first| Self { verdict, reasons: [first].into_iter().chain(warnings.clone()).collect() };
        if let Some(outage) = outages.iter().find(|outage| outage.stops_signing) {
            return and_warnings(HealthVerdict::NoQuorum, outage.message.clone());
        }
        // A halted replica may have no log. It then reports the phase `sealed` even if the cluster exists, so the phase is
        // ignored.
        if status.phase == ClusterPhase::Sealed && status.halted.is_none() {
            return and_warnings(HealthVerdict::Degraded, not_created_message(status.replica.signs_only).to_owned());
        }
        // Each warning `unreachable` names a member that is cut off, with a better remedy.
        let has_warning = |outage: &&Outage| {
            outage.cause == OutageCause::CutOff && outage.replicas.iter().all(|id| status.unreachable_members.contains(id))
        };
        let absent = outages.iter().filter(|outage| !has_warning(outage)).map(|outage| outage.message.clone());
        let no_attester =
            status.lacks_attesters().then(|| format!("{NO_ATTESTER}: add one with `ollin attester add`, or retire the cluster"));
        let mut reasons: Vec<_> = absent.chain(unable_members(status)).chain(no_attester).chain(warnings).collect();
        if let Some(obstacle) = status.signing_obstacle().filter(|_| reasons.is_empty() || !is_obstacle_explained(status)) {
            reasons.insert(0, format!("the cluster cannot sign: {obstacle}. Run `ollin doctor`"));
        }
        Self { verdict: if reasons.is_empty() { HealthVerdict::Healthy } else { HealthVerdict::Degraded }, reasons }
    }
}

impl HealthVerdict {
    /// Returns the exit code of `ollin status`, which is also the value of the metric `ollin_health`.
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::Healthy => 0,
            Self::Degraded => 1,
            Self::NoQuorum => 2,
        }
    }
}

impl ClusterStatus {
    /// Sets the diagnosis, and the health that follows from it and from the other fields.
    pub fn set_diagnosis(&mut self, outages: Vec<Outage>) {
        self.health = ClusterHealth::with_outages(self, &outages);
        self.diagnosis = outages;
    }

    fn signing_obstacle(&self) -> Option<&str> {
        (!self.signing.can_sign).then(|| self.signing.reason.as_deref().unwrap_or("the replica gives no reason"))
    }

    /// Checks whether the cluster exists, but every attester is released and past its last slot. A halted replica cannot tell.
    pub fn lacks_attesters(&self) -> bool {
        self.phase == ClusterPhase::Open && self.halted.is_none() && self.attesters.is_empty() && self.pending_releases == 0
    }

    /// Adds a warning that only the reader of the status knows of, and lowers the health accordingly.
    pub fn add_readers_warning(&mut self, warning: StatusWarning) {
        self.health.verdict = self.health.verdict.max(HealthVerdict::Degraded);
        self.health.reasons.push(reason_of(&warning));
        self.warnings.push(warning);
    }
}

/// Checks whether the reason why the cluster cannot sign already has a line of its own among the reasons.
fn is_obstacle_explained(status: &ClusterStatus) -> bool {
    let serves_nodes = status.replica.signs_only && status.official_nodes.as_ref().is_some_and(|section| section.ports_open);
    let stops_signing = |warning: &StatusWarning| match warning.code.meaning().signing {
        SigningEffect::CanSign => false,
        SigningEffect::CannotSign(_) => true,
        SigningEffect::CannotSignUnlessDrained(_) => !status.leadership.draining,
    };
    status.halted.is_some()
        || status.lacks_attesters()
        || status.warnings.iter().any(stops_signing)
        || (!serves_nodes && status.unable_members().any(|member| Some(member.id) == status.leader))
}

fn reason_of(warning: &StatusWarning) -> String {
    format!("{}: {}", warning.code, warning.message)
}

/// Names the command that creates the cluster, for a replica that only signs for official nodes or for one that builds blocks.
pub const fn not_created_message(signs_only: bool) -> &'static str {
    if signs_only {
        "the cluster is not created yet: run `ollin cluster migrate` in its folder, which moves the official nodes to it. \
         Without a folder, add --from-postgres, or run `ollin cluster create --drop-in ADDRESS` for keys that sign nowhere else"
    } else {
        "the cluster is not created yet: run `ollin cluster create` once, on one replica"
    }
}

/// Checks whether a warning only follows from a cause that has its own line among the reasons.
pub fn is_consequence(code: &WarningCode, status: &ClusterStatus) -> bool {
    use WarningCode::{ClockSkew, Drained, L1Endpoint, NoLeader, NotCreated, PortsClosed, SignerSearch, SlashingUnreadable};
    let warns = |cause: WarningCode| status.warnings.iter().any(|warning| warning.code == cause);
    let is_out_of_service = status.phase == ClusterPhase::Sealed || status.halted.is_some() || status.quorum_loss().is_some();
    let is_l1_down = warns(L1Endpoint) && !status.l1.endpoints.iter().any(|endpoint| endpoint.healthy);
    // An old L1 head explains one warning about the clock. A second one rests on the other replicas' clocks.
    let skew_warnings = status.warnings.iter().filter(|warning| warning.code == ClockSkew).count();
    let mut differences = status.keys.iter().flat_map(|keys| &keys.differences);
    let is_own_key_fault = [WarningCode::Signer, WarningCode::KeyRemoved, WarningCode::HardwareModule].into_iter().any(warns)
        && differences.all(|key| key.missing_at == [status.replica.id]);
    matches!(code, NotCreated | NoLeader)
        || (*code == PortsClosed && (is_out_of_service || warns(Drained)))
        || (matches!(code, SignerSearch | SlashingUnreadable) && is_l1_down)
        || (*code == ClockSkew && is_l1_down && skew_warnings == 1)
        || (*code == WarningCode::KeyRemoved && warns(WarningCode::KeyLost))
        || (*code == WarningCode::KeysDiffer && is_own_key_fault)
}

/// Returns one line for each set of problems that keeps full members from working.
fn unable_members(status: &ClusterStatus) -> Vec<String> {
    // A halted replica's knowledge of the others is outdated, and the warning `no_successor` names the followers already.
    let skips_followers =
        status.halted.is_some() || status.warnings.iter().any(|warning| warning.code == WarningCode::NoSuccessor);
    let explains_own_fault =
        |code: &WarningCode| code.meaning().readiness == ReadinessEffect::Unready && !is_consequence(code, status);
    let skips_itself = status.warnings.iter().any(|warning| explains_own_fault(&warning.code));
    let unexplained = status.unable_members().filter(|member| member.id != status.replica.id || !skips_itself);
    let mut by_problems = BTreeMap::<_, Vec<_>>::new();
    for member in unexplained.filter(|member| Some(member.id) == status.leader || !skips_followers) {
        by_problems.entry(member.reasons.join("; ")).or_default().push(member.id);
    }
    let line = |(problems, ids): (String, Vec<_>)| {
        let (subject, hosts) = match ids[..] {
            [id] if Some(id) == status.leader => ("the leader".to_owned(), "its host"),
            [id] => (format!("replica {id}"), "its host"),
            _ => (format!("replicas {}", comma_separated(&ids)), "their hosts"),
        };
        format!("{subject} cannot work a slot: {problems}. Run `ollin doctor` on {hosts}")
    };
    by_problems.into_iter().map(line).collect()
}

#[cfg(test)]
mod tests;
