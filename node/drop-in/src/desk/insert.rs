//! An official node's insert: a claim, or a look at another node's.

use std::time::{Duration, Instant};

use alloy_primitives::B256;
use ollin_consensus::{Duty, DutyKind, DutyRecord, Hold, HoldError, HoldRefusal, Holder, LogError, NodeId, Token};
use ollin_protocol::units::SigningRoot;
use tokio::time::sleep;

use super::Desk;
use super::refusal::FinalRefusal;

/// How long an insert waits for its slot to come within the horizon.
const EARLY: Duration = Duration::from_secs(2);
const EARLY_PAUSE: Duration = Duration::from_millis(25);
/// The time after which a holder that has recorded nothing counts as silent. A waiting node gives up after 3 s.
const SILENT: Duration = Duration::from_secs(2);

/// What a node wants to sign.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Insert {
    pub(crate) duty: Duty,
    pub(crate) hash: B256,
    pub(crate) node: NodeId,
    pub(crate) token: Token,
}

/// What it is told.
#[derive(Debug)]
pub(crate) enum Inserted {
    /// It may sign.
    Granted,
    /// Another node is signing the same.
    Held(DutyRecord),
    /// The same is signed.
    Signed(DutyRecord),
    /// The duty is bound to another root, signed or not.
    OtherRoot(DutyRecord),
    Refused(FinalRefusal),
}

impl Desk {
    /// An error is what may pass: no leader, no quorum, a slot beyond the horizon.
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
                // This replica has now applied as much as the leader had, so its own state shows who won, or why nobody may.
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

    /// The answers that permit nothing need no entry, so that the polls of waiting nodes cost the log nothing.
    fn without_log(&self, insert: &Insert, root: SigningRoot, record: Option<DutyRecord>) -> Option<Inserted> {
        if record.as_ref().is_some_and(|record| record.root != root) {
            return record.map(Inserted::OtherRoot);
        }
        if let Err(over) = self.require_timely(&insert.duty) {
            return Some(Inserted::Refused(over));
        }
        let record = record.filter(|_| self.log.refusal(&insert.duty, &root).is_none())?;
        match record.held_by() {
            // Its first answer was lost on the way.
            Some(holder) if holder.token == insert.token => None,
            _ if is_for_every_node(insert.duty.kind) => None,
            _ if record.signature.is_some() => Some(Inserted::Signed(record)),
            Some(holder) if self.log.allows_take_over(insert.duty.kind) && self.is_silent(holder) => None,
            Some(_) => Some(Inserted::Held(record)),
            None => None,
        }
    }

    /// Returns a final refusal if safety rule R28 keeps the node from the slot. A refusal of the guard comes first: it names a remedy.
    fn builder_refusal(&self, hold: &Hold, root: &SigningRoot) -> Option<FinalRefusal> {
        let of_builder = self.log.builder_refusal(hold)?;
        let of_guard = self.log.refusal(&hold.duty, root).and_then(|refusal| FinalRefusal::of(&refusal.into()));
        Some(of_guard.unwrap_or_else(|| FinalRefusal::of_builder(&of_builder)))
    }

    /// The holder's time may be of a replica whose clock is ahead, so the wait that was seen here counts too.
    fn is_silent(&self, holder: &Holder) -> bool {
        let waited = self.holders_seen.age(&holder.token);
        if waited.is_none() {
            self.holders_seen.put(holder.token.clone(), ());
        }
        Duration::from_millis(self.now_ms().saturating_sub(holder.since_ms)).max(waited.unwrap_or_default()) > SILENT
    }
}

/// Tells whether every node that asks for the bound root may sign it at once.
///
/// Peers ignore a second copy of an attestation, and an attestation makes nobody a builder. So it still reaches the proposer when the
/// first node dies before it sends, or has no peers.
const fn is_for_every_node(kind: DutyKind) -> bool {
    matches!(kind, DutyKind::Attestation)
}
