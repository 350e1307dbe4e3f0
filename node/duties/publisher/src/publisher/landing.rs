//! Decides which answers of L1 and which missed slots count against this leader, and writes them to the [`SendRecord`].

use ollin_consensus::AttemptContent;
use ollin_l1::SendError;
use ollin_protocol::units::Slot;
use tokio::sync::watch;

use super::Publisher;
use crate::job::PublishJob;
use crate::send_record::{EndpointRefusal, LandingFailure, LandingFailureKind, SendRecord, SentAttempt};

/// The origin of an attempt that is being sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AttemptAge {
    /// The attempt was priced just now, at L1's prices and above all earlier attempts.
    New,
    /// The log held the attempt already.
    Resumed,
}

/// The meaning of the endpoints' answer to an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SendVerdict {
    /// An endpoint has the transaction, or one that has spent its nonce.
    Taken,
    /// The attempt's fees are out of date, or another transaction of the account is in its way. A new attempt cures that.
    Outbid,
    Refused,
}

impl SendVerdict {
    /// Judges the answer to an attempt with `content`. `error` is `None` if an endpoint has accepted it.
    pub(super) fn of(error: Option<&SendError>, age: AttemptAge, content: AttemptContent) -> Self {
        let is_plain = content == AttemptContent::PlainCancellation;
        match error {
            None | Some(SendError::AlreadyKnown | SendError::NonceTooLow(_)) => Self::Taken,
            Some(SendError::Underpriced(_)) if age == AttemptAge::Resumed || is_plain => Self::Outbid,
            Some(SendError::OtherKindPending(_)) if age == AttemptAge::Resumed || !is_plain => Self::Outbid,
            // The balance was checked before the attempt was recorded. An endpoint that has not answered may have the
            // transaction, but a successor only sends the same one.
            Some(
                SendError::Underpriced(_)
                | SendError::OtherKindPending(_)
                | SendError::InsufficientFunds(_)
                | SendError::Rejected(_)
                | SendError::Unreachable(_),
            ) => Self::Refused,
        }
    }
}

impl Publisher {
    /// Makes the publisher write what becomes of its transactions to `record`.
    #[must_use]
    pub fn with_record(self, record: watch::Sender<SendRecord>) -> Self {
        Self { record, ..self }
    }

    /// Records the endpoints' answer to an attempt. `error` is `None` if one of them has accepted it.
    pub(super) fn note_answer(&self, job: &PublishJob, sent: SentAttempt, verdict: SendVerdict, error: Option<&SendError>) {
        let refusal = error.filter(|_| verdict != SendVerdict::Taken).map(|error| EndpointRefusal {
            slot: job.slot,
            nonce: sent.nonce,
            at_ms: u64::try_from(ollin_clock::now().as_millis()).unwrap_or(u64::MAX),
            message: error.to_string(),
        });
        self.record.send_modify(|record| {
            let account = record.accounts.entry(job.publisher).or_default();
            account.last_sent = Some(sent);
            account.last_refusal = refusal.or(account.last_refusal.take());
            if verdict == SendVerdict::Taken {
                record.note_taken(job.slot);
            }
        });
        // Votes that follow their slot's checkpoint do not count, because that checkpoint has landed.
        if verdict == SendVerdict::Refused && (job.bundle.is_some() || self.bound_bundle(job.slot).is_none()) {
            self.note_failure(job.slot, LandingFailureKind::Refused);
        }
    }

    /// Records that the job's slot has ended without its checkpoint, unless no other replica could have done better.
    pub(super) fn note_missed(&self, job: &PublishJob) {
        let open = self.log.publisher_state(job.publisher).open;
        let is_unmined = open.iter().any(|attempt| job.sent_at.contains_key(&(attempt.request.nonce, attempt.number)));
        if is_unmined || job.obstacle_may_be_local() {
            self.note_failure(job.slot, LandingFailureKind::Missed);
        }
    }

    pub(super) fn note_failure(&self, slot: Slot, kind: LandingFailureKind) {
        let Some(term) = self.log.role().borrow().active_term() else { return };
        self.record.send_modify(|record| record.note_failure(term, LandingFailure { slot, kind }));
    }
}

#[cfg(test)]
mod tests {
    use ollin_l1::PoolExhausted;

    use super::AttemptAge::{New, Resumed};
    use super::SendVerdict::{Outbid, Refused, Taken};
    use super::*;

    #[test]
    fn only_an_answer_that_keeps_the_transaction_from_l1_is_a_refusal() {
        let verdicts =
            |error: SendError| [New, Resumed].map(|age| SendVerdict::of(Some(&error), age, AttemptContent::Cancellation));
        assert_eq!(verdicts(SendError::AlreadyKnown), [Taken, Taken]);
        assert_eq!(verdicts(SendError::NonceTooLow(String::new())), [Taken, Taken]);
        assert_eq!(verdicts(SendError::Underpriced(String::new())), [Refused, Outbid]);
        assert_eq!(verdicts(SendError::OtherKindPending(String::new())), [Outbid, Outbid]);
        assert_eq!(verdicts(SendError::InsufficientFunds(String::new())), [Refused, Refused]);
        assert_eq!(verdicts(SendError::Rejected(String::new())), [Refused, Refused]);
        assert_eq!(verdicts(SendError::Unreachable(PoolExhausted { failures: Vec::new() })), [Refused, Refused]);
    }

    #[test]
    fn an_endpoint_that_refuses_both_kinds_of_transaction_counts_against_the_leader() {
        let verdict = |error: SendError| SendVerdict::of(Some(&error), New, AttemptContent::PlainCancellation);
        assert_eq!(verdict(SendError::OtherKindPending(String::new())), Refused);
        assert_eq!(verdict(SendError::Underpriced(String::new())), Outbid, "the other transaction pays more");
        let resumed =
            SendVerdict::of(Some(&SendError::OtherKindPending(String::new())), Resumed, AttemptContent::PlainCancellation);
        assert_eq!(resumed, Outbid, "this replica's pool may hold an older attempt");
    }
}
