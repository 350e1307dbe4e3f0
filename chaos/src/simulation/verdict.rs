//! The oracles that check the event trace of a simulated run. Each invariant has a pure function in its own file, tested with
//! traces that violate it.

#![allow(clippy::wildcard_enum_match_arm, reason = "an oracle looks for its own events among many")]

mod committed_before;
mod determinism;
mod fit_leader;
mod idle_keys;
mod lagging_time;
mod no_amnesia;
mod no_forgetting;
mod no_stuck_duty;
mod one_builder;
mod one_faulty_host;
mod one_live_attempt;
mod one_root;
mod resume;
mod slot_limits;
mod slow_cluster;

use std::time::Duration;

use alloy_primitives::Address;
use ollin_consensus::Term;
use ollin_guard::Duty;
use ollin_leader_policy::fitness::FitnessClass;
use ollin_protocol::units::{ReplicaId, SigningRoot, Slot};

use super::mode::SimulatedMode;
use super::trace::{HostId, SimulationTrace};
use crate::Violation;

pub use committed_before::committed_before;
pub use determinism::determinism;
pub use fit_leader::fit_leader;
pub use idle_keys::idle_keys;
pub use no_amnesia::no_amnesia;
pub use no_forgetting::no_forgetting;
pub use no_stuck_duty::no_stuck_duty;
pub use one_builder::one_builder;
pub use one_faulty_host::{one_faulty_host, signing_pause};
pub use one_live_attempt::one_live_attempt;
pub use one_root::one_root;
pub use resume::resume;
pub use slot_limits::slot_limits;
pub use slow_cluster::{longest_wait, slow_cluster};

/// A violation that an oracle found in a simulated run, with the evidence for it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SimulationViolation {
    /// Two different roots were signed for one duty, which violates S1.
    #[error("S1: {duty} left as {first} from {first_host} at {first_at:?} and as {second} from {second_host} at {second_at:?}")]
    TwoRoots {
        duty: Duty,
        first: SigningRoot,
        first_host: HostId,
        first_at: Duration,
        second: SigningRoot,
        second_host: HostId,
        second_at: Duration,
    },
    /// A signature was released before its claim was durable on a quorum and applied by the signing process, which violates S2.
    #[error("S2: {duty} left {host} at {at:?}, durable on {durable} disks of a quorum of {quorum}, applied: {applied}")]
    NotCommitted { duty: Duty, host: HostId, at: Duration, durable: usize, quorum: usize, applied: bool },
    /// A signed duty is not bound to the signed root at the end of the run, which violates S3.
    #[error("S3: {duty} left as {root} and is bound to {bound:?} at the end")]
    Forgotten { duty: Duty, root: SigningRoot, bound: Option<SigningRoot> },
    /// The floor, watermark or closed slot decreased, which violates S3.
    #[error("S3: the {line} falls from {before:?} at entry {earlier} to {after:?} at entry {later}")]
    SlotLimitDecreased { line: &'static str, earlier: u64, before: Option<Slot>, later: u64, after: Option<Slot> },
    /// One attempt was sent as two different transactions, which violates S4.
    #[error("S4: attempt {number} at nonce {nonce} left {first} as one transaction and {second} as another one")]
    TwoTransactions { nonce: u64, number: u32, first: HostId, second: HostId },
    /// A later attempt at a nonce would not replace an earlier attempt in L1's pool, which violates S4.
    #[error("S4: at nonce {nonce} attempt {later} does not win against attempt {earlier}, whichever a pool sees first")]
    NotOutbid { nonce: u64, earlier: u32, later: u32 },
    /// A transaction was sent before L1 had mined the preceding nonce, which violates S4.
    #[error("S4: {host} sends at nonce {nonce} at {at:?}, while L1 has never spent the nonce before it")]
    NonceSkipped { nonce: u64, host: HostId, at: Duration },
    /// The bundle sent to L1 differs from the bundle that was signed, which violates S4.
    #[error("S4: the bundle that {host} sends at {at:?} for {duty} is not the one that was signed")]
    OtherBundle { duty: Duty, host: HostId, at: Duration },
    /// A slot's checkpoint did not reach L1 although all faults had been repaired. This violates V2, the requirement that a
    /// repaired cluster completes its slots again.
    #[error("V2: everything is whole, and L1 holds no checkpoint of slot {slot}")]
    NotLanded { slot: Slot },
    /// Two replicas applied the same log entries but have different states, which violates S5.
    #[error("S5: {first} and {second} hold different states at entry {index}")]
    StatesDiffer { index: u64, first: HostId, second: HostId },
    /// Two replicas applied different log entries up to the same index, which violates S5.
    #[error("S5: {first} and {second} hold different histories at entry {index}")]
    HistoriesDiffer { index: u64, first: HostId, second: HostId },
    /// Two machines acted as leader in the same term, so some replica voted twice, which violates S6.
    #[error("S6: {first} and {second}, at {at:?}, act in the same term {term}: somebody has voted twice")]
    TwoLeaders { term: Term, first: HostId, second: HostId, at: Duration },
    /// A replica whose disk had lost data led, signed or skipped recovery before it completed a roll call, which violates S6.
    #[error("S6: {host}, whose disk was taken away at {struck_at:?}, has not heard all others when, at {at:?}, {what}")]
    Amnesia { host: HostId, struck_at: Duration, at: Duration, what: &'static str },
    /// No new leader became active in time after the leader died, although no other fault was active. This violates V1, the time
    /// limit for a failover.
    #[error("V1: after the death of the leader on {host} at {at:?} nobody acted within {limit:?}, and nothing else was wrong")]
    NoSuccessor { host: HostId, at: Duration, limit: Duration },
    /// No bundle was signed for a slot although all faults had been repaired. This violates V2, the requirement that a repaired
    /// cluster completes its slots again.
    #[error("V2: everything is whole, and slot {slot} has no signed bundle")]
    StuckSlot { slot: Slot },
    /// A duty stayed with a node that had fallen silent, although all faults had been repaired. This violates V2.
    #[error("V2: everything is whole, and no node could take {duty} over from its silent holder")]
    NotTakenOver { duty: Duty },
    /// A replica halted or panicked although its disk had lost no data. This violates V2, under which only lost data may stop a
    /// replica.
    #[error("V2: {host} stopped for good at {at:?} although no disk had lied: {reason}")]
    StoppedForGood { host: HostId, at: Duration, reason: String },
    /// A leader that was unable to work kept leading for too long while a fit replica was available. This violates V3, the
    /// requirement that leadership moves to a fitter replica.
    #[error("V3: {host} leads and cannot work a slot since {since:?}, another one could, and nothing moved within {limit:?}")]
    UnfitLeader { host: HostId, since: Duration, limit: Duration },
    /// A leader handed over to a replica whose fitness class was no better than its own. This violates V3, under which leadership
    /// moves only to a fitter replica.
    #[error("V3: {host}, which is {own}, hands over at {at:?} to replica {to}, which is {class}")]
    HandedDown { host: HostId, at: Duration, own: FitnessClass, to: ReplicaId, class: FitnessClass },
    /// There were more fitness-based hand-overs than the leader policy allows. This violates V3, under which leadership must not
    /// move back and forth.
    #[error("V3: leadership went to and fro: {count} hand-overs by fitness")]
    LeadershipFlapped { count: usize },
    /// The signing paused for too long beside one faulty host. This and the next four violate V4.
    #[error("V4: the signing pauses from {from:?} until {until:?}, although two hosts are healthy")]
    LongPause { from: Duration, until: Duration },
    #[error("V4: a punctual claim of {duty} is refused for good at {at:?}")]
    NeedlessRefusal { duty: Duty, at: Duration },
    #[error("V4: {host} hands over for a spare L1 endpoint at {at:?}")]
    NeedlessHandOver { host: HostId, at: Duration },
    #[error("V4: slots are closed up to {slot}, although no claim was lost")]
    NeedlessClosing { slot: Slot },
    #[error("V4: no healthy replica names the faulty network of {host} by {by:?}")]
    FaultNotNamed { host: HostId, by: Duration },
    /// A duty waited for too long in a slow cluster. This and the next violate V5.
    #[error("V5: a duty waits from {from:?} until {until:?}, although a quorum is only slow")]
    SlowClusterStops { from: Duration, until: Duration },
    #[error("V5: {host} begins to lead at {at:?}, although the leader before was as quick as any")]
    SlowClusterElects { host: HostId, at: Duration },
    /// Two official nodes built one slot, or a block followed the slot's checkpoint. This violates rule R28.
    #[error("{violation}, on {rollup}")]
    Builders { rollup: Address, violation: Violation },
    /// A duty was signed outside the slots in which the cluster may sign for its attester and rollup.
    #[error("{reason}: {duty} on {rollup} left {host} at {at:?}")]
    OutsideLimits { reason: &'static str, rollup: Address, duty: Duty, host: HostId, at: Duration },
    /// A key counted as idle although L1 had shown another signer for more than two slots. This violates rule R37.
    #[error("R37: {host} takes {key} for idle at {at:?}, although another signer has used it since {since:?}")]
    KeyAtWork { key: Address, host: HostId, at: Duration, since: Duration },
    /// The simulation itself stopped making progress.
    #[error("the run is stuck at {at:?}: {reason}")]
    Livelock { at: Duration, reason: String },
}

type Oracle = fn(&SimulationTrace) -> Vec<SimulationViolation>;

/// Runs the oracles of its mode on the event trace of a simulated run and returns all violations.
pub fn judge_trace(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let judge = |oracles: &[Oracle], story: &SimulationTrace| oracles.iter().flat_map(|oracle| oracle(story)).collect::<Vec<_>>();
    let of_both = judge(&[committed_before, determinism, no_amnesia, no_stuck_duty, one_faulty_host, slow_cluster], story);
    match story.mode {
        SimulatedMode::Native => {
            [judge(&[one_root, no_forgetting, one_live_attempt, resume, fit_leader], story), of_both].concat()
        }
        SimulatedMode::DropIn => {
            let not_excused = lagging_time::without_excused_signatures(story);
            [judge(&[one_root, no_forgetting, one_builder], &not_excused), judge(&[slot_limits, idle_keys], story), of_both]
                .concat()
        }
    }
}

#[cfg(test)]
mod fixture;
