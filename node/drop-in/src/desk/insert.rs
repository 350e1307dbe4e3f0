//! An official node's insert: a claim, or a look at another node's.

use std::time::{Duration, Instant};

use alloy_primitives::B256;
use ollin_consensus::{Duty, DutyRecord, Hold, HoldError, HoldRefusal, Holder, LogError, NodeId, Token};
use ollin_protocol::units::SigningRoot;
use tokio::time::sleep;

use super::refusal::FinalRefusal;
use super::{Desk, PATIENCE};

/// How long an insert waits for its slot to come within the horizon.
const EARLY: Duration = Duration::from_secs(2);
const EARLY_PAUSE: Duration = Duration::from_millis(25);
/// A holder that has recorded nothing for so long is taken over: a waiting node gives up after 3 s.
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
            let replaces = record.as_ref().and_then(DutyRecord::held_by).map(|holder| holder.token.clone());
            if let Some(inserted) = self.without_log(insert, root, record) {
                return Ok(inserted);
            }
            let holder = Some(Holder { node: insert.node.clone(), token: insert.token.clone(), since_ms: self.now_ms() });
            match self.log.hold(Hold { duty, hash: insert.hash, holder, replaces }, started + PATIENCE).await {
                Ok(grant) => {
                    self.grants.put(duty, grant);
                    return Ok(Inserted::Granted);
                }
                // The race is lost, and the winner is in the own state by now.
                Err(LogError::Refused(HoldRefusal::Held | HoldRefusal::OtherRoot)) => {}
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
            _ if record.signature.is_some() => Some(Inserted::Signed(record)),
            Some(holder) if !self.is_silent(holder) => Some(Inserted::Held(record)),
            Some(_) | None => None,
        }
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
