//! Made-up statuses for tests.

use alloy_primitives::Address;
use ollin_protocol::units::ReplicaId;

use ollin_schema::view::{
    ClusterPhase, ClusterStatus, DutyState, FitnessClass, L1Endpoint, MemberStatus, ReplicaFitness, RoleName, SigningAbility,
};

use crate::Judgement;

/// Returns a voter that answers the leader.
pub fn member(id: u64) -> MemberStatus {
    MemberStatus {
        id: ReplicaId::new(id),
        raft_id: id,
        voter: true,
        reachable: Some(true),
        lag: Some(0),
        ..MemberStatus::default()
    }
}

/// Returns the status of replica 1, which leads a healthy cluster of three.
pub fn well() -> ClusterStatus {
    let mut status = ClusterStatus {
        phase: ClusterPhase::Open,
        leader: Some(ReplicaId::new(1)),
        members: (1..=3).map(member).collect(),
        signing: SigningAbility { can_sign: true, reason: None },
        attesters: vec![Address::ZERO],
        ..ClusterStatus::default()
    };
    (status.replica.id, status.replica.raft_id) = (ReplicaId::new(1), 1);
    (status.replica.role, status.replica.duty_state) = (RoleName::Leader, DutyState::Active);
    status.l1.endpoints.push(L1Endpoint { url: None, healthy: true, head: None, error: None });
    let fit = |id| ReplicaFitness { class: Some(FitnessClass::Fit), reasons: Vec::new(), ..with_full_disk(id) };
    status.leadership.replicas = (1..=3).map(fit).collect();
    judged(status)
}

/// Returns `status` with the judgement that a replica would give it.
pub fn judged(mut status: ClusterStatus) -> ClusterStatus {
    Judgement::of(&status).write_to(&mut status);
    status
}

/// Returns the fitness of a replica whose disk is full.
pub fn with_full_disk(id: u64) -> ReplicaFitness {
    let reasons = vec!["its disk has 0 MiB left".to_owned()];
    ReplicaFitness { id: ReplicaId::new(id), class: Some(FitnessClass::Unable), reasons, age_ms: Some(0), round_trip_us: None }
}
