//! Handles an official node's `INSERT`, which either claims a duty or returns the state of another node's claim.

use std::time::{Duration, Instant};

use alloy_primitives::B256;
use ollin_consensus::{Duty, DutyKind, DutyRecord, Hold, HoldError, HoldRefusal, Holder, LogError, NodeId, Token};
use ollin_protocol::units::SigningRoot;
use tokio::time::sleep;

use super::Desk;
use super::refusal::FinalRefusal;

/// The maximum time that an `INSERT` waits for its slot to come within the horizon, the newest slot that may be claimed.
const EARLY: Duration = Duration::from_secs(2);
const EARLY_PAUSE: Duration = Duration::from_millis(25);
/// The time after which a duty's holder that has reported no signature counts as silent, so that another node may take over. A
/// waiting node gives up after 3 s.
const SILENT: Duration = Duration::from_secs(2);

/// An official node's request to sign a message hash for a duty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Insert {
    pub(crate) duty: Duty,
    pub(crate) hash: B256,
    pub(crate) node: NodeId,
    pub(crate) token: Token,
}

/// The outcome of an official node's `INSERT`.
#[derive(Debug)]
pub(crate) enum Inserted {
    /// The node may sign.
    Granted,
    /// Another node is currently signing the same root.
    Held(DutyRecord),
    /// The same root has already been signed.
    Signed(DutyRecord),
    /// The duty is bound to a different root, which may or may not have been signed.
    OtherRoot(DutyRecord),
    Refused(FinalRefusal),
}

impl Desk {
    /// Handles a node's `INSERT`, and counts the outcome.
    ///
    /// A permanent refusal is returned as `Inserted::Refused`. An `Err` is a condition that may be temporary, such as no leader,
    /// no quorum, or a slot beyond the horizon.
    pub(crate) async fn insert(&self, insert: &Insert) -> Result<Inserted, HoldError> {
        self.hear(&insert.node);
        let inserted = self.decide(insert).await?;
        let answer = match &inserted {
            Inserted::Granted => "granted",
            Inserted::Held(_) => "held",
            Inserted::Signed(_) => "signed",
            Inserted::OtherRoot(_) => "other_root",
            Inserted::Refused(refusal) => {
                self.activity.refused(refusal.reason, &format!("{} asked for {}: {refusal}", insert.node, insert.duty.attester));
                "refused"
            }
        };
        metrics::counter!("ollin_official_inserts_total", "answer" => answer).increment(1);
        Ok(inserted)
    }

    async fn decide(&self, insert: &Insert) -> Result<Inserted, HoldError> {
        let (started, duty) = (Instant::now(), insert.duty);
        let root = self.log.require_family().map_err(HoldRefusal::from)?.form(duty.kind).root(insert.hash);
        loop {
            let record = self.log.record(&duty);
            let present_holder = record.as_ref().and_then(DutyRecord::held_by);
            let joins_holder = present_holder.is_some() && is_for_every_node(duty.kind);
            let replaces = present_holder.filter(|_| self.log.allows_take_over(duty.kind)).map(|holder| holder.token.clone());
            if let Some(inserted) = self.without_log(insert, root, record) {
                return Ok(inserted);
            }
            let hold = if joins_holder {
                Hold { duty, hash: insert.hash, holder: None, replaces: None }
            } else {
                let holder = Holder { node: insert.node.clone(), token: insert.token.clone(), since_ms: self.now_ms() };
                Hold { duty, hash: insert.hash, holder: Some(holder), replaces }
            };
            match self.log.hold(hold.clone(), started + self.waits.request).await {
                Ok(grant) => {
                    self.grants.put(duty, grant);
                    return Ok(Inserted::Granted);
                }
                // This replica has now caught up with the leader's state at the refusal. Its own state therefore shows which node
                // holds the duty, or why no node may have it.
                Err(LogError::Refused(HoldRefusal::Held | HoldRefusal::OtherRoot)) => {
                    if let Some(refusal) = self.builder_refusal(&hold, &root) {
                        return Ok(Inserted::Refused(refusal));
                    }
                }
                Err(LogError::Refused(HoldRefusal::TooEarly { .. })) if started.elapsed() < EARLY => sleep(EARLY_PAUSE).await,
                Err(LogError::Refused(refusal)) => {
                    return FinalRefusal::of(&refusal).map(Inserted::Refused).ok_or(refusal.into());
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Returns the outcome of an `INSERT` if local state is enough to decide it, or `None` if the duty must be claimed in the
    /// log.
    ///
    /// Only outcomes that do not permit signing are decided locally. Nodes that poll while they wait therefore add no log
    /// entries.
    fn without_log(&self, insert: &Insert, root: SigningRoot, record: Option<DutyRecord>) -> Option<Inserted> {
        if record.as_ref().is_some_and(|record| record.root != root) {
            return record.map(Inserted::OtherRoot);
        }
        if let Err(over) = self.require_timely(&insert.duty) {
            return Some(Inserted::Refused(over));
        }
        let record = record.filter(|_| self.log.refusal(&insert.duty, &root).is_none())?;
        match record.held_by() {
            // The holder is retrying because the response to its first `INSERT` was lost.
            Some(holder) if holder.token == insert.token => None,
            _ if is_for_every_node(insert.duty.kind) => None,
            _ if record.signature.is_some() => Some(Inserted::Signed(record)),
            Some(holder) if self.log.allows_take_over(insert.duty.kind) && self.is_silent(holder) => None,
            Some(_) => Some(Inserted::Held(record)),
            None => None,
        }
    }

    /// Returns a final refusal if safety rule R28 (one node builds a slot) excludes this node from the slot.
    ///
    /// If the guard also refuses the duty, the guard's refusal is returned instead, because it names a fix.
    fn builder_refusal(&self, hold: &Hold, root: &SigningRoot) -> Option<FinalRefusal> {
        let of_builder = self.log.builder_refusal(hold)?;
        let of_guard = self.log.refusal(&hold.duty, root).and_then(|refusal| FinalRefusal::of(&refusal.into()));
        Some(of_guard.unwrap_or_else(|| FinalRefusal::of_builder(&of_builder)))
    }

    /// Checks whether the node that holds a duty has been silent for longer than `SILENT`.
    ///
    /// The holder's timestamp may come from a replica whose clock is ahead, so the waiting time measured on this replica counts
    /// too.
    fn is_silent(&self, holder: &Holder) -> bool {
        let waited = self.holders_seen.age(&holder.token);
        if waited.is_none() {
            self.holders_seen.put(holder.token.clone(), ());
        }
        Duration::from_millis(self.now_ms().saturating_sub(holder.since_ms)).max(waited.unwrap_or_default()) > SILENT
    }
}

/// Checks whether several nodes may sign the bound root of this kind of duty at the same time, which is true only for
/// attestations.
///
/// Peers ignore a duplicate attestation, and attesting does not make a node the slot's builder. With several signers, the
/// attestation still reaches the proposer if the first node crashes before sending it, or has no peers.
const fn is_for_every_node(kind: DutyKind) -> bool {
    matches!(kind, DutyKind::Attestation)
}
