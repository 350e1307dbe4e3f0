//! Helpers that build artificial event traces for the oracles' tests.

use std::time::Duration;

use alloy_primitives::{Address, B256};
use ollin_consensus::simulation::StateDigest;
use ollin_consensus::{AttemptContent, AttemptRequest, Fees, RecordedAttempt, RecoveryStatus, Role, Term};
use ollin_guard::{Duty, DutyKind};
use ollin_leader_policy::fitness::FitnessClass;
use ollin_protocol::units::{ReplicaId, SigningRoot, Slot};

use crate::simulation::payload::ROLLUP;
use crate::simulation::trace::{
    DurabilityEvidence, HostId, SimulationEvent, SimulationTrace, SlotLimits, StateSample, TimedEvent,
};

pub(super) fn story(events: impl IntoIterator<Item = (u64, SimulationEvent)>) -> SimulationTrace {
    let events = events.into_iter().map(|(ms, event)| TimedEvent { at: Duration::from_millis(ms), event });
    SimulationTrace { events: events.collect(), ..SimulationTrace::default() }
}

pub(super) fn duty(slot: u64) -> Duty {
    Duty { attester: Address::repeat_byte(1), slot: Slot::new(slot), kind: DutyKind::AttestationsAndSigners }
}

pub(super) fn root(byte: u8) -> SigningRoot {
    SigningRoot::new(B256::repeat_byte(byte))
}

pub(super) fn signed_with(host: u64, slot: u64, root_byte: u8, evidence: DurabilityEvidence) -> SimulationEvent {
    let (host, replica) = (HostId(host), ReplicaId::new(host));
    SimulationEvent::Signed {
        host,
        replica,
        rollup: ROLLUP,
        duty: duty(slot),
        root: root(root_byte),
        took: Duration::ZERO,
        evidence,
    }
}

pub(super) fn signed(host: u64, slot: u64, root_byte: u8) -> SimulationEvent {
    signed_with(host, slot, root_byte, DurabilityEvidence { durable: 2, quorum: 2, applied: true })
}

/// Returns a `Signed` event for a signature that was released after its claim had been pending for the duration `waited`.
pub(super) fn signed_after(host: u64, slot: u64, root_byte: u8, waited: Duration) -> SimulationEvent {
    let mut event = signed(host, slot, root_byte);
    if let SimulationEvent::Signed { took, .. } = &mut event {
        *took = waited;
    }
    event
}

pub(super) fn acts(host: u64) -> SimulationEvent {
    acts_in(host, 1)
}

pub(super) fn acts_in(host: u64, term: u64) -> SimulationEvent {
    SimulationEvent::Role { host: HostId(host), replica: ReplicaId::new(host), role: Role::Active { term: Term::new(term) } }
}

pub(super) fn opened(host: u64, raft_id: u64, memory: RecoveryStatus) -> SimulationEvent {
    SimulationEvent::Opened { host: HostId(host), raft_id, memory }
}

pub(super) fn memory(host: u64, memory: RecoveryStatus) -> SimulationEvent {
    SimulationEvent::Memory { host: HostId(host), memory }
}

pub(super) fn taken(host: u64, replica: u64) -> SimulationEvent {
    SimulationEvent::DiskLostData { host: HostId(host), replica: ReplicaId::new(replica) }
}

pub(super) fn killed(host: u64) -> SimulationEvent {
    SimulationEvent::Killed { host: HostId(host), lost_batches: 0 }
}

pub(super) fn started(host: u64) -> SimulationEvent {
    SimulationEvent::Started { host: HostId(host), replica: ReplicaId::new(host) }
}

/// Returns a `Sampled` event at log index `index`. The byte `state` determines both the state hash and the hash chain.
pub(super) fn sampled(host: u64, index: u64, state: u8, floor: u64) -> SimulationEvent {
    sample(host, StateDigest { index, chain: [state; 32], state: [state; 32] }, floor)
}

pub(super) fn sampled_of(host: u64, index: u64, chain: u8, state: u8) -> SimulationEvent {
    sample(host, StateDigest { index, chain: [chain; 32], state: [state; 32] }, 3)
}

fn sample(host: u64, digest: StateDigest, floor: u64) -> SimulationEvent {
    let lines = SlotLimits { floor: Some(Slot::new(floor)), ..SlotLimits::default() };
    SimulationEvent::Sampled { host: HostId(host), state: StateSample { digest, lines } }
}

/// Returns an attempt that carries the slot's bundle, with a signing root of `0xaa` bytes. All three of its fees equal `fee`.
pub(super) fn attempt(nonce: u64, number: u32, slot: u64, fee: u128) -> RecordedAttempt {
    let fees = Fees { max_priority_fee_per_gas: fee, max_fee_per_gas: fee, max_fee_per_blob_gas: fee };
    let (content, publisher) = (AttemptContent::Bundle { duty: duty(slot) }, Address::repeat_byte(2));
    let request = AttemptRequest { slot: Slot::new(slot), publisher, nonce, content, gas_limit: 1, fees };
    RecordedAttempt { number, request, holds_blobs: true, root: Some(root(0xaa)) }
}

pub(super) fn sent(host: u64, attempt: RecordedAttempt) -> SimulationEvent {
    SimulationEvent::Sent { host: HostId(host), attempt }
}

pub(super) fn included(attempt: RecordedAttempt) -> SimulationEvent {
    SimulationEvent::Included { attempt }
}

pub(super) fn class(host: u64, class: FitnessClass) -> SimulationEvent {
    SimulationEvent::Class { host: HostId(host), replica: ReplicaId::new(host), class }
}

pub(super) fn hands_over(host: u64, own: FitnessClass, to: u64, class: FitnessClass) -> SimulationEvent {
    SimulationEvent::HandsOver { host: HostId(host), own, to: ReplicaId::new(to), class }
}
