//! Handles official nodes' requests to claim a duty, to record its signature and to give it back.
//!
//! This module needs only the signing log and a clock. It takes its time and its timers from the signing log's runtime, so that the
//! deterministic simulation runs this same code. Keys, L1 and the protocols that carry the requests stay outside.

mod availability;
mod expiring_map;
mod insert;
mod preference;
mod recorder;
mod refusal;
mod request;
mod rollup;
mod timeouts;

use std::sync::OnceLock;
use std::time::Duration;

use alloy_primitives::Address;
use futures::future::join;
use ollin_consensus::{DropIn, Duty, Grant, HolderToken, NodeId, NotReadyReason, RaftTimers, SigningLog, UnrecordedSignature};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::Slot;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::activity::PortActivity;
use crate::standby::{NodeTimetable, Sightings};
pub use availability::ReplicaUnavailable;
pub(crate) use availability::is_unavailability;
use availability::{ReplicaAvailability, is_slot_over};
use expiring_map::ExpiringMap;
pub use insert::{InsertOutcome, InsertRequest};
pub use recorder::SignatureRecorder;
pub use refusal::FinalRefusal;
pub use request::{HeldDuty, InsertResponse, RequestError};
pub(crate) use rollup::SelectedRollup;
pub use rollup::UnknownRollup;
use timeouts::PortTimeouts;

/// The minimum time by which an official node's claim must be early for the operator to be warned. Smaller clock differences are
/// normal, and the `INSERT` then simply waits until its slot is open for claims.
const EARLY_CLAIM_THRESHOLD: Duration = Duration::from_secs(1);

/// The signing log, the clock and the settings by which a replica decides on claims.
pub struct ClaimContext {
    pub log: SigningLog,
    /// Raft's timers, which determine how long the ports wait for a leader.
    pub timers: RaftTimers,
    /// The schedule of the cluster's first rollup. The signing log holds those of later rollups.
    pub schedule: Schedule,
    /// The nodes' timetable, which limits how long the claim of a node on standby waits.
    pub node_timetable: NodeTimetable,
    /// A function that returns the current time since the Unix epoch, from the clock that also determines the horizon and
    /// closings (safety rule R7). It returns `None` while the local clock and L1 disagree.
    pub current_time: Box<dyn Fn() -> Option<Duration> + Send + Sync>,
    /// A function that returns true if L1 or a quorum has lately confirmed that time.
    pub is_time_confirmed: Box<dyn Fn() -> bool + Send + Sync>,
    /// A function that returns true while this replica is draining, so that nodes should move to other replicas.
    pub draining: Box<dyn Fn() -> bool + Send + Sync>,
    /// A function that tells whether a rollup has gained a checkpoint in a slot. It returns `None` until L1 has been read completely
    /// past that slot, and if the checkpoint was removed again.
    pub has_landed: Box<dyn Fn(Address, Slot) -> Option<bool> + Send + Sync>,
}

/// The service that claims duties and records signatures for official nodes. All connections share it, and each of its locks is held
/// for a single lookup or update. The address in the key of each cache is that of the rollup.
pub struct ClaimService {
    pub(crate) context: ClaimContext,
    /// The signing log, for questions about the whole cluster. Duties are read and claimed through a [`SelectedRollup`].
    pub(crate) drop_in: DropIn,
    activity: PortActivity,
    stop: CancellationToken,
    chain: OnceLock<BoundRollup>,
    availability: ReplicaAvailability,
    /// The grants obtained for recent `INSERT`s. The signer call that follows reuses the grant, so each signature needs only one
    /// quorum round trip.
    grants: ExpiringMap<(Address, Duty), Grant>,
    /// The lock tokens of `INSERT`s that were rejected because this replica is draining. A retry with the same token is accepted,
    /// so that the official node does not run out of attempts.
    rejected_while_draining: ExpiringMap<(Address, HolderToken), ()>,
    /// The lock tokens of duty holders that other official nodes are waiting for. The age of an entry shows for how long its
    /// holder has kept them waiting, by this replica's clock.
    holders_seen: ExpiringMap<(Address, HolderToken), ()>,
    /// The lock tokens of claims from nodes on standby. The age of an entry shows for how long its claim has waited.
    delayed_claims: ExpiringMap<(Address, HolderToken), ()>,
    /// The node that has claimed an attestation with each lock token. The `UPDATE` states only the token.
    attesting_nodes: ExpiringMap<(Address, HolderToken), NodeId>,
    sightings: Mutex<Sightings>,
    unrecorded: mpsc::Sender<UnrecordedSignature>,
}

/// The L1 chain id to which the signing log is bound, and the address of its first rollup.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BoundRollup {
    pub(crate) id: u64,
    pub(crate) rollup: Address,
}

impl ClaimService {
    /// Creates the service. The caller must keep [`Self::run`] and [`SignatureRecorder::run`] running. Once `stop` is cancelled, the
    /// replica counts as draining.
    pub fn new(context: ClaimContext, activity: PortActivity, stop: CancellationToken) -> (Self, SignatureRecorder) {
        let availability = ReplicaAvailability::new(context.log.drop_in(), context.timers);
        let (drop_in, (unrecorded, recorder)) =
            (context.log.drop_in(), SignatureRecorder::new(context.log.drop_in(), context.timers));
        let service = Self {
            context,
            drop_in,
            activity,
            stop,
            chain: OnceLock::new(),
            availability,
            grants: ExpiringMap::new(),
            rejected_while_draining: ExpiringMap::new(),
            holders_seen: ExpiringMap::new(),
            delayed_claims: ExpiringMap::new(),
            attesting_nodes: ExpiringMap::new(),
            sightings: Mutex::default(),
            unrecorded,
        };
        (service, recorder)
    }

    /// Returns the ports' timeouts at the present pace.
    pub(crate) fn waits(&self) -> PortTimeouts {
        self.availability.waits()
    }

    /// Probes the leader, and exchanges what is known of the nodes with the other replicas.
    pub async fn run(&self) -> ! {
        join(self.availability.keep_probing(), self.watch_nodes()).await.0
    }

    /// Checks that this replica can accept new claims. A companion's health probe gets this result.
    ///
    /// # Errors
    /// [`ReplicaUnavailable`].
    pub fn availability(&self) -> Result<(), ReplicaUnavailable> {
        self.availability.can_claim((self.context.current_time)())?;
        if self.stop.is_cancelled() || (self.context.draining)() { Err(ReplicaUnavailable::Draining) } else { Ok(()) }
    }

    /// Checks whether this replica belongs to a cluster that is not created yet. A replica that is about to join a running cluster
    /// has a sealed log too, but it is no voter, and the other members have entries.
    pub(crate) fn awaits_creation(&self) -> bool {
        if self.drop_in.ready() != Err(NotReadyReason::Sealed) || self.stop.is_cancelled() {
            return false;
        }
        let view = self.context.log.view();
        let is_voter = view.members.iter().any(|member| member.voter && member.raft_id == view.raft_id);
        is_voter || view.members.iter().all(|member| member.stored.is_none())
    }

    /// See [`ReplicaAvailability::can_finish`].
    pub(crate) fn can_finish(&self) -> Result<(), ReplicaUnavailable> {
        self.availability.can_finish()
    }

    /// Takes the grant that a recent `INSERT` of `duty` has obtained, if it still holds.
    pub(crate) fn take_grant(&self, rollup: &SelectedRollup, duty: Duty) -> Option<Grant> {
        self.grants.take(&(rollup.address, duty)).filter(|grant| rollup.log.may_return_signature(&duty, grant.root()))
    }

    pub(crate) fn chain(&self) -> Result<BoundRollup, ReplicaUnavailable> {
        if let Some(chain) = self.chain.get() {
            return Ok(*chain);
        }
        let first = self.drop_in.rollup().ok_or(NotReadyReason::Sealed)?;
        Ok(*self.chain.get_or_init(|| BoundRollup { id: first.chain_id, rollup: first.address }))
    }

    /// Returns the current Unix time in milliseconds, or 0 if it is unknown. It is used only to record when an official node
    /// became a duty's holder, and no safety rule depends on it.
    pub(crate) fn now_ms(&self) -> u64 {
        (self.context.current_time)().and_then(|present| present.as_millis().try_into().ok()).unwrap_or_default()
    }

    /// Records a warning for the operator if this replica, as leader, has refused a claim because its slot was still beyond the
    /// horizon. The leader does this because the official node may have sent the claim to any replica.
    pub(crate) fn report_early_claim(&self) {
        for rollup in self.rollups() {
            let Some((slot, ago)) = rollup.log.take_early_claim() else { continue };
            let (Some(family), Some(now)) = (self.drop_in.family(), (self.context.current_time)()) else { continue };
            let admitted = Duration::from_secs(rollup.schedule.build_start(slot.saturating_sub(family.slots_ahead())));
            let by = admitted.saturating_sub(now.saturating_sub(ago));
            if by >= EARLY_CLAIM_THRESHOLD {
                self.activity.record_early_claim(by);
            }
        }
    }

    /// Returns the refusal of a duty whose slot is more than one slot before the current slot (safety rule R26).
    pub(crate) fn refusal_if_late(
        &self,
        rollup: &SelectedRollup,
        duty: &Duty,
    ) -> Result<Option<FinalRefusal>, ReplicaUnavailable> {
        let current = (self.context.current_time)().and_then(|now| rollup.schedule.slot_at(now.as_secs()));
        let Some(current) = current else { return Ok(None) };
        Ok(is_slot_over(duty.slot, current, &self.context.is_time_confirmed)?
            .then(|| FinalRefusal::slot_over(duty.slot, current)))
    }

    /// Checks that this replica may give a final refusal that rests on its time. Otherwise a companion must ask another replica.
    pub(crate) fn require_confirmed_time(&self) -> Result<(), ReplicaUnavailable> {
        if (self.context.is_time_confirmed)() { Ok(()) } else { Err(ReplicaUnavailable::TimeUnconfirmed) }
    }
}
