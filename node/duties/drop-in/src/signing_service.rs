//! The signing service, which handles official nodes' requests to claim, sign and record duties. It is independent of the
//! protocol that carries the requests.

mod availability;
mod expiring_map;
mod insert;
mod last_known;
mod preference;
mod recorder;
mod refusal;
mod rollup;
mod sign;
mod timeouts;
mod transaction_context;

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_consensus::{
    DropIn, Duty, DutyRecord, Grant, HoldError, HolderToken, LoginName, NodeId, NotReadyReason, RaftTimers, SigningLog,
    UnrecordedSignature,
};
use ollin_keystore::{Keystore, SpendingLedger};
use ollin_l1::{RollupBasics, ServedRollups};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::signature::Signature;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;

use crate::activity::PortActivity;
use crate::drain::LastUse;
use crate::standby::{NodeTimetable, Sightings};
pub use availability::{ReplicaAvailability, ReplicaUnavailable, is_slot_over, is_unavailability};
use expiring_map::ExpiringMap;
pub(crate) use insert::{InsertError, InsertOutcome, InsertRequest};
use recorder::SignatureRecorder;
use refusal::FinalRefusal;
pub(crate) use rollup::{SelectedRollup, UnknownRollup};
pub(crate) use sign::{MessageToSign, SignRequestError};
use timeouts::PortTimeouts;
use transaction_context::L1Readings;

/// The minimum time by which an official node's claim must be early for the operator to be warned. Smaller clock differences are
/// normal, and the `INSERT` then simply waits until its slot is open for claims.
const EARLY_CLAIM_THRESHOLD: Duration = Duration::from_secs(1);

/// The components of the replica that the database and signer ports depend on.
pub struct PortsContext {
    pub log: SigningLog,
    /// Raft's timers, which determine how long the ports wait for a leader.
    pub timers: RaftTimers,
    /// The caps on the official nodes' L1 transactions, and what those have cost so far.
    pub spending: SpendingLedger,
    /// The client from which the nonces and fees for those transactions are read.
    pub l1: RollupBasics,
    /// This replica's keystore, or `None` if the keys stay on the official nodes.
    pub keystore: Option<Arc<Keystore>>,
    /// The schedule of the cluster's first rollup. The signing log holds those of later rollups.
    pub schedule: Schedule,
    /// The nodes' timetable, which limits how long the claim of a node on standby waits.
    pub node_timetable: NodeTimetable,
    /// The served rollups, each with the contracts that count its votes.
    pub rollups: ServedRollups,
    pub data_directory: PathBuf,
    /// A function that returns the current time since the Unix epoch, from the clock that also determines the horizon and
    /// closings (safety rule R7). It returns `None` while the local clock and L1 disagree.
    pub current_time: Box<dyn Fn() -> Option<Duration> + Send + Sync>,
    /// A function that returns true if L1 or a quorum has lately confirmed that time.
    pub is_time_confirmed: Box<dyn Fn() -> bool + Send + Sync>,
    /// A function that returns true while this replica is draining, so that nodes should move to other replicas.
    pub draining: Box<dyn Fn() -> bool + Send + Sync>,
}

/// The service that claims, signs and records duties for official nodes. All connections share it, and each of its locks is held
/// for a single lookup or update. The address in the key of each cache is that of the rollup.
pub(crate) struct SigningService {
    pub(crate) parts: PortsContext,
    /// The signing log, for questions about the whole cluster. Duties are read and claimed through a [`SelectedRollup`].
    pub(crate) log: DropIn,
    pub(crate) activity: PortActivity,
    /// A signal on which the signer port closes its connections. It fires repeatedly for as long as this replica cannot sign.
    pub(crate) cannot_sign: Notify,
    /// The time at which a client other than a companion last used the database port. It determines how long shutdown waits.
    pub(crate) last_use: LastUse,
    pub(crate) stop: CancellationToken,
    waits: PortTimeouts,
    chain: OnceLock<BoundRollup>,
    pub(crate) availability: ReplicaAvailability,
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
    l1_readings: L1Readings,
    unrecorded: mpsc::Sender<UnrecordedSignature>,
}

/// The L1 chain id to which the signing log is bound, and the address of its first rollup.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BoundRollup {
    pub(crate) id: u64,
    pub(crate) rollup: Address,
}

impl SigningService {
    pub(crate) fn new(parts: PortsContext, activity: PortActivity, stop: CancellationToken) -> (Self, SignatureRecorder) {
        let availability = ReplicaAvailability::new(parts.log.drop_in(), parts.timers);
        let waits = availability.waits;
        let (log, (unrecorded, recorder)) = (parts.log.drop_in(), SignatureRecorder::new(waits.leader));
        let service = Self {
            parts,
            log,
            activity,
            cannot_sign: Notify::new(),
            last_use: LastUse::default(),
            stop,
            waits,
            chain: OnceLock::new(),
            availability,
            grants: ExpiringMap::new(waits.request),
            rejected_while_draining: ExpiringMap::new(waits.request),
            holders_seen: ExpiringMap::new(waits.request),
            delayed_claims: ExpiringMap::new(waits.request),
            attesting_nodes: ExpiringMap::new(waits.request),
            sightings: Mutex::default(),
            l1_readings: L1Readings::default(),
            unrecorded,
        };
        (service, recorder)
    }

    /// Checks that this replica can accept new claims.
    pub(crate) fn availability(&self) -> Result<(), ReplicaUnavailable> {
        self.availability.can_claim((self.parts.current_time)())?;
        if self.stop.is_cancelled() || (self.parts.draining)() { Err(ReplicaUnavailable::Draining) } else { Ok(()) }
    }

    /// See [`ReplicaAvailability::can_finish`].
    pub(crate) fn can_finish(&self) -> Result<(), ReplicaUnavailable> {
        self.availability.can_finish()
    }

    /// Checks whether this replica accepts an `INSERT`. A draining replica rejects it once, and accepts the retry with the same
    /// lock token.
    ///
    /// The error makes the node's pool drop the connection, and the node retries. A node has only four attempts but up to ten
    /// pooled connections, so rejecting every attempt could cost the duty.
    pub(crate) fn admit_insert(&self, rollup: &SelectedRollup, token: &HolderToken) -> Result<(), ReplicaUnavailable> {
        let is_retry = || self.rejected_while_draining.put((rollup.address, token.clone()), ()).is_some();
        match self.availability() {
            Err(ReplicaUnavailable::Draining) if is_retry() => Ok(()),
            availability => availability,
        }
    }

    pub(crate) fn chain(&self) -> Result<BoundRollup, ReplicaUnavailable> {
        if let Some(chain) = self.chain.get() {
            return Ok(*chain);
        }
        let first = self.log.rollup().ok_or(NotReadyReason::Sealed)?;
        Ok(*self.chain.get_or_init(|| BoundRollup { id: first.chain_id, rollup: first.address }))
    }

    /// Returns the current Unix time in milliseconds, or 0 if it is unknown. It is used only to record when an official node
    /// became a duty's holder, and no safety rule depends on it.
    pub(crate) fn now_ms(&self) -> u64 {
        (self.parts.current_time)().and_then(|present| present.as_millis().try_into().ok()).unwrap_or_default()
    }

    /// Handles a node's `UPDATE`, and returns whether the node may use the signature that it reports. A new valid signature is
    /// queued for the log.
    ///
    /// If the node holds the key itself, this is the last check before the signature is released (safety rule R4).
    pub(crate) async fn update(
        &self,
        rollup: &SelectedRollup,
        duty: Duty,
        signature: Option<Signature>,
    ) -> Result<bool, HoldError> {
        if rollup.log.record(&duty).is_none() {
            self.log.catch_up(Instant::now() + self.waits.request).await?;
        }
        let Some(unrecorded) = signature.and_then(|signature| rollup.log.accept(duty, signature)) else {
            self.activity.record_refusal(
                "update",
                &format!("a signature for {duty}, which is not the attester's signature of a currently granted root"),
            );
            return Ok(false);
        };
        let is_news = rollup.log.record(&duty).is_some_and(|record| record.signature.is_none());
        if is_news && self.unrecorded.try_send(unrecorded).is_err() {
            tracing::warn!(%duty, "the queue of signatures for the log is full: this signature is not recorded");
        }
        Ok(true)
    }

    /// Ends the role of the official node with lock token `token` as the holder of an unsigned duty, so that another node may
    /// sign the same root. Returns true if that node was the holder and no longer is.
    pub(crate) async fn give_back(
        &self,
        rollup: &SelectedRollup,
        duty: Duty,
        token: HolderToken,
        login: Option<LoginName>,
    ) -> Result<bool, HoldError> {
        let deadline = Instant::now() + self.waits.request;
        let holds = |record: &DutyRecord| {
            record.held_by().is_some_and(|holder| holder.token == token && holder.admits_login(login.as_ref()))
        };
        self.log.catch_up(deadline).await?;
        if !rollup.log.record(&duty).is_some_and(|record| holds(&record) && record.signature.is_none()) {
            return Ok(false);
        }
        rollup.log.give_back(duty, token.clone(), deadline).await?;
        Ok(!rollup.log.record(&duty).as_ref().is_some_and(holds))
    }

    /// Records a warning for the operator if this replica, as leader, has refused a claim because its slot was still beyond the
    /// horizon. The leader does this because the official node may have sent the claim to any replica.
    pub(crate) fn report_early_claim(&self) {
        for rollup in self.rollups() {
            let Some((slot, ago)) = rollup.log.take_early_claim() else { continue };
            let (Some(family), Some(now)) = (self.log.family(), (self.parts.current_time)()) else { continue };
            let admitted = Duration::from_secs(rollup.schedule.build_start(slot.saturating_sub(family.slots_ahead())));
            let by = admitted.saturating_sub(now.saturating_sub(ago));
            if by >= EARLY_CLAIM_THRESHOLD {
                self.activity.record_early_claim(by);
            }
        }
    }

    /// Returns the refusal of a duty whose slot is more than one slot before the current slot (safety rule R26).
    fn refusal_if_late(&self, rollup: &SelectedRollup, duty: &Duty) -> Result<Option<FinalRefusal>, ReplicaUnavailable> {
        let current = (self.parts.current_time)().and_then(|now| rollup.schedule.slot_at(now.as_secs()));
        let Some(current) = current else { return Ok(None) };
        Ok(is_slot_over(duty.slot, current, &self.parts.is_time_confirmed)?.then(|| FinalRefusal::slot_over(duty.slot, current)))
    }

    /// Checks that this replica may give a final refusal that rests on its time. Otherwise a companion must ask another replica.
    pub(crate) fn require_confirmed_time(&self) -> Result<(), ReplicaUnavailable> {
        if (self.parts.is_time_confirmed)() { Ok(()) } else { Err(ReplicaUnavailable::TimeUnconfirmed) }
    }
}
