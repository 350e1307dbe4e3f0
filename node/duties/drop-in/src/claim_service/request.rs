//! The three requests with which an official node signs a duty: its `INSERT`, and then its `UPDATE` or its `DELETE`.

use alloy_primitives::Address;
use ollin_consensus::{Duty, DutyRecord, HoldError, HolderToken, LoginName, runtime};
use ollin_protocol::official::Family;
use ollin_protocol::signature::Signature;

use super::{ClaimService, InsertOutcome, InsertRequest, ReplicaUnavailable, SelectedRollup, UnknownRollup, is_unavailability};
use crate::companion::AnswerKind;
use crate::login_keys::{AllowedKeys, KeyRefusal};

/// A duty and a node's lock on it, as an `UPDATE` or a `DELETE` names them.
#[derive(Clone, Debug)]
pub struct HeldDuty {
    pub rollup: Address,
    pub duty: Duty,
    pub token: HolderToken,
}

/// The outcome of an `INSERT`, with its meaning for a companion.
#[derive(Debug)]
pub struct InsertResponse {
    pub outcome: InsertOutcome,
    pub kind: AnswerKind,
}

/// The reason why an official node's request has no outcome.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    #[error(transparent)]
    OtherRollup(#[from] UnknownRollup),
    #[error(transparent)]
    Key(#[from] KeyRefusal),
    #[error("the signature for {0} must not be used: its slot is closed, or its attester is frozen")]
    Withdrawn(Duty),
    #[error(transparent)]
    Unavailable(#[from] ReplicaUnavailable),
    #[error(transparent)]
    Log(#[from] HoldError),
}

impl RequestError {
    /// Returns the meaning of this error for a companion, or `None` if this replica is only unavailable.
    pub fn answer_kind(&self) -> Option<AnswerKind> {
        match self {
            Self::Unavailable(_) => None,
            Self::Log(error) if is_unavailability(error) => None,
            Self::Key(_) => Some(AnswerKind::LocalRefusal),
            Self::Log(_) | Self::OtherRollup(_) | Self::Withdrawn(_) => Some(AnswerKind::Final),
        }
    }
}

impl ClaimService {
    /// Handles an `INSERT` from a node that may use `keys`. Nodes of 4.x state no `checkpoint_number`.
    ///
    /// # Errors
    /// [`RequestError`]. A permanent refusal of the duty is no error, but [`InsertOutcome::Refused`].
    pub async fn insert(
        &self,
        rollup: Address,
        insert: &InsertRequest,
        checkpoint_number: Option<u64>,
        keys: &AllowedKeys,
    ) -> Result<InsertResponse, RequestError> {
        self.can_finish()?;
        if let Err(refusal) = keys.require(insert.duty.attester) {
            return Ok(InsertResponse { outcome: self.refuse_insert(insert, &refusal), kind: AnswerKind::LocalRefusal });
        }
        let rollup = self.select_rollup(rollup).await??;
        self.admit_insert(&rollup, &insert.token)?;
        let delay = self.standby_delay(&rollup, insert, checkpoint_number);
        let outcome = self.claim(&rollup, insert, delay.unwrap_or_default()).await?;
        if let (InsertOutcome::Granted, Some(number)) = (&outcome, checkpoint_number) {
            self.record_checkpoint(&rollup, insert, number);
        }
        if delay.is_none() {
            return Ok(InsertResponse { outcome, kind: AnswerKind::Final });
        }
        // This replica may have halted during the wait.
        self.can_finish()?;
        Ok(InsertResponse { outcome, kind: AnswerKind::Delayed })
    }

    /// Handles an `UPDATE`, and returns whether the node may use the signature that it reports. A new valid signature is queued for
    /// the log.
    ///
    /// If the node holds the key itself, this is the last check before the signature is released (safety rule R4).
    ///
    /// # Errors
    /// [`RequestError`].
    pub async fn update(
        &self,
        held: HeldDuty,
        signature: Option<Signature>,
        login: Option<&LoginName>,
        keys: &AllowedKeys,
    ) -> Result<bool, RequestError> {
        let rollup = self.admit_holder(&held, keys).await?;
        if self.accept_signature(&rollup, held.duty, signature).await? {
            self.record_completion(&rollup, held.duty, held.token, login);
            return Ok(true);
        }
        // If this replica has halted meanwhile, it cannot tell whether the signature may be used. Report it as unavailable, so that
        // a companion may try another replica.
        self.drop_in.ready().map_err(ReplicaUnavailable::from)?;
        // A 4.x node still uses its signature after `UPDATE 0`. Only an error makes it discard the signature.
        if self.drop_in.family().is_some_and(Family::ignores_empty_update) && rollup.log.is_withdrawn(&held.duty) {
            return Err(RequestError::Withdrawn(held.duty));
        }
        Ok(false)
    }

    /// Ends a node's role as the holder of an unsigned duty, so that another node may sign the same root. Returns true if that node
    /// was the holder and no longer is.
    ///
    /// # Errors
    /// [`RequestError`].
    pub async fn give_back(&self, held: HeldDuty, login: Option<&LoginName>, keys: &AllowedKeys) -> Result<bool, RequestError> {
        let rollup = self.admit_holder(&held, keys).await?;
        let deadline = runtime::now() + self.waits().request;
        let holds =
            |record: &DutyRecord| record.held_by().is_some_and(|holder| holder.token == held.token && holder.admits_login(login));
        self.drop_in.catch_up(deadline).await?;
        if !rollup.log.record(&held.duty).is_some_and(|record| holds(&record) && record.signature.is_none()) {
            return Ok(false);
        }
        rollup.log.give_back(held.duty, held.token.clone(), deadline).await?;
        Ok(!rollup.log.record(&held.duty).as_ref().is_some_and(holds))
    }

    /// Checks whether this replica accepts an `INSERT`. A draining replica rejects it once, and accepts the retry with the same
    /// lock token.
    ///
    /// The error makes the node's pool drop the connection, and the node retries. A node has only four attempts but up to ten
    /// pooled connections, so rejecting every attempt could cost the duty.
    fn admit_insert(&self, rollup: &SelectedRollup, token: &HolderToken) -> Result<(), ReplicaUnavailable> {
        let is_retry = || self.rejected_while_draining.put((rollup.address, token.clone()), (), self.waits().request).is_some();
        match self.availability() {
            Err(ReplicaUnavailable::Draining) if is_retry() => Ok(()),
            availability => availability,
        }
    }

    /// Checks that this replica may serve a request that follows a claim, and returns the duty's rollup.
    async fn admit_holder(&self, held: &HeldDuty, keys: &AllowedKeys) -> Result<SelectedRollup, RequestError> {
        self.can_finish()?;
        keys.require(held.duty.attester)?;
        Ok(self.select_rollup(held.rollup).await??)
    }

    async fn accept_signature(
        &self,
        rollup: &SelectedRollup,
        duty: Duty,
        signature: Option<Signature>,
    ) -> Result<bool, HoldError> {
        if rollup.log.record(&duty).is_none() {
            self.drop_in.catch_up(runtime::now() + self.waits().request).await?;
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
}
