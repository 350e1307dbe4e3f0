//! What the requests of official nodes mean, whatever protocol carries them.

mod insert;
mod recent;
mod recorder;
mod refusal;
mod sign;
mod waits;

use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_consensus::{
    DropIn, Duty, DutyRecord, Grant, HoldError, HoldRefusal, LogError, NodeId, Refusal, SigningLog, Timers, Token, Unready,
    UnrecordedSignature,
};
use ollin_keystore::Keystore;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::signature::Signature;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::activity::Activity;
use crate::drain::LastUse;
pub(crate) use insert::{Insert, Inserted};
use recent::Recent;
use recorder::Recorder;
use refusal::FinalRefusal;
pub(crate) use sign::{Message, NotSigned};
use waits::Waits;

const PROBE_PAUSE: Duration = Duration::from_millis(200);
/// Clocks differ by less without anybody being at fault, and the insert waits it out.
const EARLY_TOLD: Duration = Duration::from_secs(1);

/// What the ports answer from.
pub struct Parts {
    /// This replica of the log.
    pub log: SigningLog,
    /// Raft's timers, which decide how long the ports wait for a leader.
    pub timers: Timers,
    /// The keys, if any are here.
    pub keystore: Option<Arc<Keystore>>,
    /// The rollup's slots.
    pub schedule: Schedule,
    /// The only contract for which a `Vote` is signed.
    pub slashing_proposer: Option<Address>,
    /// The only contract for which a `Signal` is signed.
    pub governance_proposer: Option<Address>,
    /// The present of safety rule R7, from 1970; `None` while clock and L1 contradict each other.
    pub present: Box<dyn Fn() -> Option<Duration> + Send + Sync>,
    /// Whether nodes are to move to other replicas.
    pub draining: Box<dyn Fn() -> bool + Send + Sync>,
}

/// Shared by all connections. Each lock is held for one look-up or update.
pub(crate) struct Desk {
    pub(crate) parts: Parts,
    pub(crate) log: DropIn,
    pub(crate) activity: Activity,
    /// Told on every tick in which a signer's call would fail here.
    pub(crate) cannot_sign: Notify,
    /// The time at which a direct client's connection to the database port last became idle.
    pub(crate) last_use: LastUse,
    /// Cancelled when this replica stops.
    pub(crate) stop: CancellationToken,
    waits: Waits,
    chain: OnceLock<Chain>,
    led: Mutex<Option<Instant>>,
    /// Of inserts, for the signer's call that follows: one quorum round a signature.
    grants: Recent<Duty, Grant>,
    /// Inserts that were sent away once while this replica drains.
    sent_away: Recent<Token, ()>,
    /// Since when a node has been waiting here for each holder.
    holders_seen: Recent<Token, ()>,
    unrecorded: mpsc::Sender<UnrecordedSignature>,
}

/// What the log is bound to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Chain {
    pub(crate) id: u64,
    pub(crate) rollup: Address,
}

/// Why nodes should ask another replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Unavailable {
    #[error(transparent)]
    Log(#[from] Unready),
    #[error("this replica hears no leader")]
    NoLeader,
    #[error("this replica does not know the present: its clock and L1 do not agree")]
    NoPresent,
    #[error("this replica is draining")]
    Draining,
}

impl Desk {
    pub(crate) fn new(parts: Parts, activity: Activity, stop: CancellationToken) -> (Self, Recorder) {
        let waits = Waits::for_election_time(parts.timers.longest_time_to_election());
        let (log, (unrecorded, recorder)) = (parts.log.drop_in(), Recorder::new(waits.leader));
        let desk = Self {
            parts,
            log,
            activity,
            cannot_sign: Notify::new(),
            last_use: LastUse::default(),
            stop,
            waits,
            chain: OnceLock::new(),
            led: Mutex::default(),
            grants: Recent::new(waits.request),
            sent_away: Recent::new(waits.request),
            holders_seen: Recent::new(waits.request),
            unrecorded,
        };
        (desk, recorder)
    }

    /// Whether this replica takes new work.
    pub(crate) fn availability(&self) -> Result<(), Unavailable> {
        self.can_finish()?;
        (self.parts.present)().ok_or(Unavailable::NoPresent)?;
        if self.stop.is_cancelled() || (self.parts.draining)() { Err(Unavailable::Draining) } else { Ok(()) }
    }

    /// Whether it serves what follows a claim. A node repeats none of that, so it is served as long as the log is.
    pub(crate) fn can_finish(&self) -> Result<(), Unavailable> {
        self.log.ready()?;
        if self.led.lock().is_some_and(|led| led.elapsed() < self.waits.leader) { Ok(()) } else { Err(Unavailable::NoLeader) }
    }

    /// Tries the way to the leader over and over, before a node needs it.
    pub(crate) async fn keep_probing(&self) -> Infallible {
        loop {
            if let Some(led) = self.log.probe(Instant::now() + self.waits.request).await {
                *self.led.lock() = Some(led);
            }
            sleep(PROBE_PAUSE).await;
        }
    }

    /// An error makes a pool drop the connection, and the node try again. It has four tries and up to ten connections, so a replica that
    /// only drains takes the second one.
    pub(crate) fn takes_insert(&self, token: &Token) -> Result<(), Unavailable> {
        match self.availability() {
            Err(Unavailable::Draining) if self.sent_away.put(token.clone(), ()).is_some() => Ok(()),
            availability => availability,
        }
    }

    pub(crate) fn chain(&self) -> Result<Chain, Unavailable> {
        if let Some(chain) = self.chain.get() {
            return Ok(*chain);
        }
        let binding = self.parts.log.view().binding.ok_or(Unready::Sealed)?;
        Ok(*self.chain.get_or_init(|| Chain { id: binding.chain_id, rollup: binding.rollup }))
    }

    /// The present in milliseconds, for holders' times, which no rule rests on.
    pub(crate) fn now_ms(&self) -> u64 {
        (self.parts.present)().and_then(|present| present.as_millis().try_into().ok()).unwrap_or_default()
    }

    /// Notes that a node has asked.
    pub(crate) fn hear(&self, node: &NodeId) {
        self.activity.heard(node.to_string(), (self.parts.present)());
    }

    /// Whether a node may use the signature that it shows. For keys that are not here, this is the outlet (safety rule R4).
    pub(crate) async fn update(&self, duty: Duty, signature: Option<Signature>) -> Result<bool, HoldError> {
        if self.log.record(&duty).is_none() {
            self.log.catch_up(Instant::now() + self.waits.request).await?;
        }
        let Some(unrecorded) = signature.and_then(|signature| self.log.accept(duty, signature)) else {
            self.activity
                .refused("update", &format!("a signature for {duty}, which is not the attester's of a root that is granted now"));
            return Ok(false);
        };
        let is_news = self.log.record(&duty).is_some_and(|record| record.signature.is_none());
        if is_news && self.unrecorded.try_send(unrecorded).is_err() {
            tracing::warn!(%duty, "too many signatures wait for the log: this one is not recorded");
        }
        Ok(true)
    }

    /// Whether the token held the duty, and does no more.
    pub(crate) async fn give_back(&self, duty: Duty, token: Token) -> Result<bool, HoldError> {
        let deadline = Instant::now() + self.waits.request;
        let holds = |record: &DutyRecord| record.held_by().is_some_and(|holder| holder.token == token);
        self.log.catch_up(deadline).await?;
        if !self.log.record(&duty).is_some_and(|record| holds(&record) && record.signature.is_none()) {
            return Ok(false);
        }
        self.log.give_back(duty, token.clone(), deadline).await?;
        Ok(!self.log.record(&duty).as_ref().is_some_and(holds))
    }

    /// Says by how much the claims came too early that this replica has refused as leader, whichever replica they were made at.
    pub(crate) fn tell_early(&self) {
        let (Some((slot, ago)), Some(family), Some(now)) = (self.log.take_early(), self.log.family(), (self.parts.present)())
        else {
            return;
        };
        let admitted = Duration::from_secs(self.parts.schedule.build_start(slot.saturating_sub(family.slots_ahead())));
        let by = admitted.saturating_sub(now.saturating_sub(ago));
        if by >= EARLY_TOLD {
            self.activity.asked_early(by);
        }
    }

    /// Refuses a slot that has been over for more than one (safety rule R26).
    fn require_timely(&self, duty: &Duty) -> Result<(), FinalRefusal> {
        let current = (self.parts.present)().and_then(|now| self.parts.schedule.slot_at(now.as_secs()));
        current
            .filter(|current| duty.slot.saturating_add(1) < *current)
            .map_or(Ok(()), |current| Err(FinalRefusal::over(duty.slot, current)))
    }
}

/// Tells whether an error of the log means only that this replica cannot serve now, so that a companion may ask another one.
///
/// An unknown outcome counts too, because every request may be repeated. Every verdict of the log is final.
pub(crate) fn is_unavailability(error: &HoldError) -> bool {
    match error {
        LogError::NotLeader { .. } | LogError::Unknown { .. } | LogError::Halted { .. } => true,
        // Without a horizon, the leader does not know the present.
        LogError::Refused(HoldRefusal::TooEarly { horizon, .. }) => horizon.is_none(),
        LogError::Refused(HoldRefusal::Guard(refusal)) => matches!(**refusal, Refusal::Sealed),
        LogError::Refused(_) => false,
    }
}
