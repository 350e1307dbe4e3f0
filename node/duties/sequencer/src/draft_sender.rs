//! Has another full replica execute each block or checkpoint before the leader claims it (safety rule R17). That replica uses its
//! own view of L1, so a matching result shows that it could finish the slot after a failover.
//!
//! Sending a draft binds, signs and gossips nothing. The receiving side is [`crate::DraftExecutor`].

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ollin_builder::DraftResult;
use ollin_builder::claims::SlotClaims;
use ollin_consensus::{MemberKind, MemberView, ServiceLink, SigningLog};
use ollin_link::{Inbox, Service, ServiceId, Versioned};
use ollin_planted::{Fault, planted};
use ollin_protocol::chain::MAX_BLOCKS_PER_CHECKPOINT;
use ollin_protocol::field::Fr;
use ollin_protocol::payload::{CheckpointPayload, DutyPayload};
use ollin_protocol::units::{ReplicaId, Slot};
use ollin_schema::view::Protection;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

const DRAFT_SERVICE: Service<SentDraft, DraftResponse> = Service::new(ServiceId::Drafts);

/// A draft between replicas. Only release 0.9.0 sends version 1, which is the proposer and a checkpoint of one block.
pub(crate) type SentDraft = Versioned<(Address, CheckpointPayload), Draft>;
pub(crate) type DraftResponse = Result<DraftResult, NotReady>;

/// The number of recent slots for which the leader remembers whether another replica rehearsed all of the slot's drafts.
const MAX_TRACKED_SLOTS: usize = 32;
/// The maximum number of characters kept from another replica's error message.
const MAX_REASON_CHARS: usize = 300;

/// A block or a checkpoint that is about to be claimed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Draft {
    pub(crate) proposer: Address,
    /// The new payload together with all earlier blocks of the slot. The earlier blocks are included because the receiver may not
    /// have applied their claims yet.
    pub(crate) claims: SlotClaims,
}

/// A follower's response to a draft that it could not reproduce.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum NotReady {
    /// The follower cannot execute the draft at the moment.
    #[error("it cannot tell yet: {reason}")]
    Unable { reason: String },
    /// The follower executed the draft with its own view of L1, and the result did not match.
    #[error("it would give the slot up: {reason}")]
    GivesUp { reason: String },
}

/// The reason why one replica did not confirm a draft.
#[derive(Debug, thiserror::Error)]
enum DraftFailure {
    #[error("replica {replica}: {reason}")]
    NotReady { replica: ReplicaId, reason: String },
    #[error("replica {replica} computed archive {archive} with {blobs} blobs")]
    Differs { replica: ReplicaId, archive: Fr, blobs: usize },
}

/// An error reporting that no other replica confirmed a draft, with the reason for each replica that received it.
#[derive(Debug)]
struct Unprotected(Vec<DraftFailure>);

/// A handle that sends this replica's drafts to the other full replicas and tracks which slots were protected. Clones share the
/// same state, whose lock is held only for a single lookup or update.
#[derive(Clone)]
pub struct DraftSender {
    log: SigningLog,
    link: ServiceLink<SentDraft, DraftResponse>,
    slots: Arc<Mutex<BTreeMap<Slot, Protection>>>,
}

/// The queue of the drafts that other replicas send.
pub struct DraftInbox(pub(crate) Inbox<SentDraft, DraftResponse>);

impl Draft {
    /// Returns the draft of either version, unless it exceeds the protocol's limits.
    pub(crate) fn checked(sent: SentDraft) -> Option<Self> {
        let draft = match sent {
            Versioned::V1((proposer, checkpoint)) => Self { proposer, claims: SlotClaims::single(checkpoint) },
            Versioned::V2(draft) => draft,
        };
        let SlotClaims { blocks, checkpoint } = draft.claims.clone();
        let fits = (1..=MAX_BLOCKS_PER_CHECKPOINT).contains(&blocks.len());
        let mut payloads = blocks.into_iter().map(DutyPayload::Block).chain(checkpoint.map(DutyPayload::Checkpoint));
        (fits && payloads.all(|payload| payload.check().is_ok())).then_some(draft)
    }
}

impl DraftSender {
    /// Opens the draft service. Returns the sending handle, and the queue of drafts that other replicas send from now on.
    pub fn open(log: SigningLog) -> (Self, DraftInbox) {
        let (link, drafts) = log.link(DRAFT_SERVICE);
        (Self { log, link, slots: Arc::default() }, DraftInbox(drafts))
    }

    fn note(&self, slot: Slot, protection: Protection) {
        let mut slots = self.slots.lock();
        if slots.get(&slot) == Some(&Protection::Unprotected) {
            return;
        }
        if protection == Protection::Unprotected {
            metrics::counter!("ollin_slots_unprotected_total").increment(1);
        }
        slots.insert(slot, protection);
        while slots.len() > MAX_TRACKED_SLOTS {
            slots.pop_first();
        }
    }

    /// Returns whether another replica rehearsed every draft of `slot`. Returns `None` unless it is among the recent slots for
    /// which this process sent drafts.
    pub fn protection(&self, slot: Slot) -> Option<Protection> {
        self.slots.lock().get(&slot).copied()
    }

    /// Sends `draft` to the other full replicas, and waits up to `wait` for a result that matches `own`. Returns the first
    /// replica that matched.
    ///
    /// The draft may be claimed afterwards even if none matched. [`Self::protection`] then reports the slot as unprotected.
    pub(crate) async fn send_and_wait(&self, draft: &Draft, own: &DraftResult, wait: Duration) -> Option<ReplicaId> {
        let slot = own.slot;
        if planted(Fault::ReadyNotAwaited) {
            return None;
        }
        let started = Instant::now();
        let ready = self.first_ready(draft, own, wait).await;
        let protection = match &ready {
            Ok(replica) => {
                metrics::histogram!("ollin_ready_seconds").record(started.elapsed());
                tracing::debug!(%slot, %replica, "another replica could finish the slot");
                Protection::Ready
            }
            Err(reasons) => {
                tracing::warn!(%slot, %reasons, "the slot is begun unprotected: no other replica is known to be able to finish it");
                Protection::Unprotected
            }
        };
        self.note(slot, protection);
        ready.ok()
    }

    /// Returns the first other replica whose result for `draft` matches `own`.
    async fn first_ready(&self, draft: &Draft, own: &DraftResult, wait: Duration) -> Result<ReplicaId, Unprotected> {
        let message = SentDraft::V2(draft.clone());
        let mut asked: FuturesUnordered<_> =
            self.successors().map(|member| self.executed_by(member.id, &message, wait)).collect();
        let mut lacks = Vec::new();
        while let Some(answer) = asked.next().await {
            match answer {
                Ok((replica, ready)) if ready == *own || planted(Fault::AnyReadyCounts) => return Ok(replica),
                Ok((replica, DraftResult { archive, blob_hashes, .. })) => {
                    lacks.push(DraftFailure::Differs { replica, archive, blobs: blob_hashes.len() });
                }
                Err(lack) => lacks.push(lack),
            }
        }
        Err(Unprotected(lacks))
    }

    async fn executed_by(
        &self,
        replica: ReplicaId,
        message: &SentDraft,
        wait: Duration,
    ) -> Result<(ReplicaId, DraftResult), DraftFailure> {
        let lack = |reason: &dyn fmt::Display| DraftFailure::NotReady {
            replica,
            reason: reason.to_string().chars().take(MAX_REASON_CHARS).collect(),
        };
        // The slot sets this limit, so the pace must not extend it.
        let answer = self.link.ask_within(replica, message, wait).await.map_err(|error| lack(&error))?.value;
        Ok((replica, answer.map_err(|refusal| lack(&refusal))?))
    }

    /// Returns the round-trip time to the farthest replica that receives drafts.
    pub(crate) fn round_trip(&self) -> Duration {
        self.successors().filter_map(|member| member.round_trip).max().unwrap_or_default()
    }

    /// Returns the members that could finish a slot after a failover, which are the full voters that respond. Witnesses execute
    /// nothing, and waiting for a replica that is down would only waste time.
    fn successors(&self) -> impl Iterator<Item = MemberView> {
        let members = self.log.leadership().members().into_iter();
        members.filter(|member| member.voter && member.kind == MemberKind::Full && member.is_responsive())
    }
}

impl fmt::Display for Unprotected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return write!(f, "no other full voter was heard within {} s", MemberView::SILENCE_TIMEOUT.as_secs());
        }
        let lacks: Vec<String> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&lacks.join("; "))
    }
}

#[cfg(test)]
mod tests;
