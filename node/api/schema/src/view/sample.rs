//! Made-up statuses for tests.

use alloy_primitives::Address;
use ollin_protocol::units::ReplicaId;

use super::{
    ClusterHealth, ClusterPhase, ClusterStatus, DutyState, FitnessName, MemberStatus, ReplicaFitness, RoleName, SigningAbility,
};

/// Returns the status of the leader of a healthy cluster of three.
pub fn well() -> ClusterStatus {
    let member = |id| MemberStatus {
        id: ReplicaId::new(id),
        raft_id: id,
        address: None,
        voter: true,
        witness: false,
        reachable: Some(true),
        condition: None,
        rules: None,
        version: None,
        lag: Some(0),
    };
    let mut status = ClusterStatus {
        phase: ClusterPhase::Open,
        leader: Some(ReplicaId::new(1)),
        members: (1..=3).map(member).collect(),
        signing: SigningAbility { can_sign: true, reason: None },
        attesters: vec![Address::ZERO],
        ..ClusterStatus::default()
    };
    status.replica.role = RoleName::Leader;
    status.replica.duty_state = DutyState::Active;
    judged(status)
}

/// Returns `status` with the health that a replica would give it.
pub fn judged(status: ClusterStatus) -> ClusterStatus {
    ClusterStatus { health: ClusterHealth::from_status(&status), ..status }
}

/// Returns the fitness of a replica whose disk is full.
pub fn with_full_disk(id: u64) -> ReplicaFitness {
    let reasons = vec!["its disk has 0 MiB left".to_owned()];
    ReplicaFitness { id: ReplicaId::new(id), class: Some(FitnessName::Unable), reasons, age_ms: Some(0), round_trip_us: None }
}
