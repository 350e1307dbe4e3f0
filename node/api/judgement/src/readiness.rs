//! Decides whether a replica is ready for requests, as a load balancer or Kubernetes asks at `/ready`.

use ollin_schema::view::{ClusterPhase, ReadinessEffect, WarningCode};

use crate::facts::Facts;

impl<'a> Facts<'a> {
    /// Returns the codes of the reasons why the replica is not ready. It is ready if it is part of a quorum and has no fault of its
    /// own. The loss of another replica does not count.
    pub fn unready_because(self) -> Vec<&'a str> {
        let is_fault = |code: &&WarningCode| match code.meaning().readiness {
            ReadinessEffect::Ready => false,
            ReadinessEffect::Unready => true,
            ReadinessEffect::UnreadyIfL1IsNeeded => !self.serves_nodes(),
        };
        let faults = self.status.warnings.iter().map(|warning| &warning.code).filter(is_fault).map(WarningCode::as_str);
        // A replica knows the leader before it has applied the cluster's creation, and `node_isReady` is false until then.
        let needs_creation = self.status.phase != ClusterPhase::Open && !self.status.replica.signs_only;
        let lack = if self.is_in_quorum() { needs_creation.then_some("not_created") } else { Some("no_quorum") };
        lack.into_iter().chain(faults).collect()
    }

    /// Checks whether the replica is not ready because its chain may be outdated. A wallet must then not rely on it either.
    pub fn has_stale_chain(self) -> bool {
        let causes = [WarningCode::ClockSkew, WarningCode::L1Missing, WarningCode::Archiver, WarningCode::CatchingUp];
        causes.iter().any(|code| self.warning(code).is_some())
    }
}

#[cfg(test)]
mod tests {
    use ollin_schema::view::{ClusterStatus, OfficialNodesSection, StatusWarning};

    use super::*;
    use crate::sample::well;

    fn unready_because(status: &ClusterStatus) -> Vec<&str> {
        Facts::of(status).unready_because()
    }

    fn warning_of(codes: &[WarningCode]) -> ClusterStatus {
        let warnings = codes.iter().map(|code| StatusWarning { code: code.clone(), message: String::new() });
        ClusterStatus { warnings: warnings.collect(), ..well() }
    }

    #[test]
    fn readiness_fails_on_lost_quorum_or_a_signer_fault_but_not_on_mere_warnings() {
        assert_eq!(unready_because(&warning_of(&[WarningCode::NoSuccessor, WarningCode::L1Endpoint])), [""; 0]);
        assert_eq!(
            unready_because(&ClusterStatus { leader: None, ..warning_of(&[WarningCode::Signer]) }),
            ["no_quorum", "signer"]
        );
    }

    #[test]
    fn the_chain_is_stale_for_each_cause_in_l1_or_the_archiver_and_for_no_other() {
        for code in [WarningCode::ClockSkew, WarningCode::L1Missing, WarningCode::Archiver, WarningCode::CatchingUp] {
            let status = warning_of(&[code]);
            assert!(Facts::of(&status).has_stale_chain() && !unready_because(&status).is_empty());
        }
        assert!(!Facts::of(&warning_of(&[WarningCode::Signer, WarningCode::L1Endpoint])).has_stale_chain());
    }

    #[test]
    fn a_native_replica_is_not_ready_before_it_has_applied_the_clusters_creation() {
        assert_eq!(unready_because(&ClusterStatus { phase: ClusterPhase::Sealed, ..well() }), ["not_created"]);
    }

    #[test]
    fn an_l1_outage_fails_readiness_except_on_a_signing_only_replica_with_open_ports() {
        let mut status = warning_of(&[WarningCode::ClockSkew, WarningCode::L1Missing]);
        status.official_nodes = Some(OfficialNodesSection { ports_open: true, ..OfficialNodesSection::default() });
        assert_eq!(unready_because(&status), ["clock_skew", "l1_missing"]);
        status.replica.signs_only = true;
        assert_eq!(unready_because(&status), [""; 0]);
    }
}
