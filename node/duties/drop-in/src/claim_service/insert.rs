//! Handles an official node's `INSERT`, which either claims a duty or returns the state of another node's claim.

use std::time::Duration;

use alloy_primitives::B256;
use ollin_consensus::{
    Duty, DutyRecord, HoldError, HoldRefusal, HoldRequest, Holder, HolderToken, LogError, LoginName, NodeId, runtime,
};
use ollin_planted::{Fault, planted};
use ollin_protocol::units::SigningRoot;

use super::refusal::FinalRefusal;
use super::{ClaimService, ReplicaUnavailable, RequestError, SelectedRollup};
use crate::login_keys::KeyRefusal;
use crate::standby::{ClaimDelay, DelayStep};

/// The maximum time that an `INSERT` waits for its slot to come within the horizon, the newest slot that may be claimed.
const EARLY_CLAIM_TIMEOUT: Duration = Duration::from_secs(2);
const EARLY_CLAIM_BACKOFF: Duration = Duration::from_millis(25);
/// The interval at which a delayed `INSERT` checks whether its duty has been claimed.
const STANDBY_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The time that a duty's holder gets to report its signature before another official node may take the duty over. It is shorter
/// than the 3 s after which a waiting node gives up.
const SILENT_HOLDER_TIMEOUT: Duration = Duration::from_secs(2);

/// An official node's request to sign a message hash for a duty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InsertRequest {
    pub duty: Duty,
    pub hash: B256,
    pub node: NodeId,
    pub token: HolderToken,
    /// The name with which the node has logged in, or `None` if the ports need no secret.
    pub login: Option<LoginName>,
}

/// The outcome of an official node's `INSERT`.
#[derive(Debug)]
pub enum InsertOutcome {
    /// The official node that sent the `INSERT` may sign the duty.
    Granted,
    /// Another official node holds the duty, and is signing the root that this node requested.
    Held(DutyRecord),
    /// The duty has already been signed, with the root that the official node requested.
    Signed(DutyRecord),
    /// The duty is bound to a different root, which may or may not have been signed.
    OtherRoot(DutyRecord),
    Refused(FinalRefusal),
}

impl ClaimService {
    /// Decides on a node's claim, and counts the outcome. The `delay` is part of the time that the request may take.
    ///
    /// A permanent refusal is returned as `InsertOutcome::Refused`. An `Err` is a condition that may be temporary, such as no
    /// leader, no quorum, or a slot beyond the horizon.
    pub(super) async fn claim(
        &self,
        rollup: &SelectedRollup,
        insert: &InsertRequest,
        delay: ClaimDelay,
    ) -> Result<InsertOutcome, RequestError> {
        self.record_insert(rollup, insert);
        self.activity.record_stated_id(insert.login.as_ref(), &insert.node);
        let inserted = self.decide(rollup, insert, delay).await?;
        // The duty's holder may use another replica, so only the log shows whether it has the same login.
        if let Some(holder) = rollup.log.record(&insert.duty).and_then(|record| record.holder) {
            self.activity.record_stated_id(holder.login.as_ref(), &holder.node);
        }
        self.count_insert(insert, &inserted);
        Ok(inserted)
    }

    /// Refuses an `INSERT` for an attester that its login may not use. The claim does not reach the leader, so it cannot get the
    /// attester admitted, and the outcome shows nothing of the duty's record.
    pub(super) fn refuse_insert(&self, insert: &InsertRequest, refusal: &KeyRefusal) -> InsertOutcome {
        let refused = InsertOutcome::Refused(FinalRefusal::of_key(refusal));
        self.count_insert(insert, &refused);
        refused
    }

    fn count_insert(&self, insert: &InsertRequest, inserted: &InsertOutcome) {
        let answer = match inserted {
            InsertOutcome::Granted => "granted",
            InsertOutcome::Held(_) => "held",
            InsertOutcome::Signed(_) => "signed",
            InsertOutcome::OtherRoot(_) => "other_root",
            InsertOutcome::Refused(refusal) => {
                self.activity
                    .record_refusal(refusal.reason, &format!("{} asked for {}: {refusal}", insert.node, insert.duty.attester));
                "refused"
            }
        };
        metrics::counter!("ollin_official_inserts_total", "answer" => answer).increment(1);
    }

    async fn decide(
        &self,
        rollup: &SelectedRollup,
        insert: &InsertRequest,
        delay: ClaimDelay,
    ) -> Result<InsertOutcome, RequestError> {
        let started = runtime::now();
        let duty = insert.duty;
        let root =
            rollup.log.require_family().map_err(|refusal| HoldError::Refused(refusal.into()))?.form(duty.kind).root(insert.hash);
        loop {
            let record = rollup.log.record(&duty);
            match delay.step(record.as_ref(), &insert.token, runtime::elapsed(started)) {
                DelayStep::Wait(left) => {
                    runtime::sleep(left.min(STANDBY_POLL_INTERVAL)).await;
                    continue;
                }
                DelayStep::Refuse => return Ok(InsertOutcome::Refused(FinalRefusal::given_back())),
                DelayStep::Decide => {}
            }
            let present_holder = record.as_ref().and_then(DutyRecord::held_by);
            let joins_holder = present_holder.is_some() && duty.kind.allows_concurrent_signers();
            let replaces = present_holder.filter(|_| rollup.log.allows_take_over(duty.kind)).map(|holder| holder.token.clone());
            if let Some(inserted) = self.decide_locally(rollup, insert, root, record)? {
                return Ok(inserted);
            }
            let hold = if joins_holder {
                HoldRequest { duty, hash: insert.hash, holder: None, replaces: None }
            } else {
                let InsertRequest { node, token, login, .. } = insert.clone();
                let holder = Holder { node, token, since_ms: self.now_ms(), login };
                HoldRequest { duty, hash: insert.hash, holder: Some(holder), replaces }
            };
            match rollup.log.hold(hold.clone(), started + self.waits().request).await {
                Ok(grant) => {
                    self.grants.put((rollup.address, duty), grant, self.waits().request);
                    return Ok(InsertOutcome::Granted);
                }
                // This replica has now caught up with the leader's state at the refusal. Its own state therefore shows which node
                // holds the duty, or why no node may have it.
                Err(LogError::Refused(HoldRefusal::Held | HoldRefusal::OtherRoot)) => {
                    if let Some(refusal) = Self::slot_refusal(rollup, &hold, &root) {
                        return Ok(InsertOutcome::Refused(refusal));
                    }
                }
                Err(LogError::Refused(HoldRefusal::TooEarly { .. })) if runtime::elapsed(started) < EARLY_CLAIM_TIMEOUT => {
                    runtime::sleep(EARLY_CLAIM_BACKOFF).await
                }
                Err(LogError::Refused(refusal)) => {
                    return FinalRefusal::of(&refusal).map(InsertOutcome::Refused).ok_or(HoldError::Refused(refusal).into());
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Returns the outcome of an `INSERT` if this replica's own state is enough to decide it, or `None` if the duty must be
    /// claimed in the signing log.
    ///
    /// Only outcomes that do not permit signing are decided here. This keeps an official node from adding log entries when it
    /// repeats its `INSERT` while it waits for another node.
    fn decide_locally(
        &self,
        rollup: &SelectedRollup,
        insert: &InsertRequest,
        root: SigningRoot,
        record: Option<DutyRecord>,
    ) -> Result<Option<InsertOutcome>, ReplicaUnavailable> {
        if record.as_ref().is_some_and(|record| record.root != root) {
            return Ok(record.map(InsertOutcome::OtherRoot));
        }
        if let Some(refusal) = self.refusal_if_late(rollup, &insert.duty)? {
            return Ok(Some(InsertOutcome::Refused(refusal)));
        }
        let Some(record) = record.filter(|_| rollup.log.refusal(&insert.duty, &root).is_none()) else { return Ok(None) };
        Ok(match record.held_by() {
            // The holder is retrying because the response to its first `INSERT` was lost.
            Some(holder) if holder.token == insert.token => None,
            _ if insert.duty.kind.allows_concurrent_signers() => None,
            _ if record.signature.is_some() => Some(InsertOutcome::Signed(record)),
            Some(holder) if rollup.log.allows_take_over(insert.duty.kind) && self.is_silent(rollup, holder) => None,
            Some(_) => Some(InsertOutcome::Held(record)),
            None => None,
        })
    }

    /// Returns the reason behind a claim that the leader has not proposed, unless another node merely holds the duty. The slot may
    /// have no room for it, or have another builder (safety rule R28). The guard's refusal comes first, because it names a fix.
    fn slot_refusal(rollup: &SelectedRollup, hold: &HoldRequest, root: &SigningRoot) -> Option<FinalRefusal> {
        let guard_refusal = rollup.log.refusal(&hold.duty, root).and_then(|refusal| FinalRefusal::of(&refusal.into()));
        guard_refusal
            .or_else(|| rollup.log.quota_refusal(hold).map(FinalRefusal::of_quota))
            .or_else(|| rollup.log.builder_refusal(hold).as_ref().map(FinalRefusal::of_builder))
    }

    /// Checks whether the official node that holds a duty has gone longer than `SILENT_HOLDER_TIMEOUT` without reporting a
    /// signature.
    ///
    /// The holder's start time may come from a replica whose clock is ahead. The timeout therefore also expires once this replica
    /// has itself seen other nodes wait that long.
    fn is_silent(&self, rollup: &SelectedRollup, holder: &Holder) -> bool {
        let waited = self.holders_seen.time_since_first_seen((rollup.address, holder.token.clone()));
        Duration::from_millis(self.now_ms().saturating_sub(holder.since_ms)).max(waited) > SILENT_HOLDER_TIMEOUT
            && !planted(Fault::SilentHolderKept)
    }
}
