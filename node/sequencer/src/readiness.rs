//! Ready before risk (safety rule R17): before a checkpoint is claimed, another full replica has executed its draft on its own view of
//! L1, and could finish the slot.
//!
//! Nothing is bound, signed or gossiped by this. The other end is [`crate::Rehearsal`].

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::{Address, B256};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ollin_consensus::{Link, MemberKind, MemberView, SigningLog};
use ollin_guard::{Duty, DutyKind};
use ollin_link::{Audience, Question, Service};
use ollin_planted::{Fault, planted};
use ollin_protocol::field::Fr;
use ollin_protocol::payload::{CheckpointPayload, DutyPayload};
use ollin_protocol::units::{ReplicaId, Slot};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

/// A [`Draft`], answered by a `Result<Ready, NotReady>`. A leader sends one a slot.
pub(crate) const DRAFTS: Service = Service { number: 4, version: 1, audience: Audience::FullMembers, queue: 4 };

/// The latest slots whose protection is remembered.
const SLOTS: usize = 32;
/// Characters of another replica's reason that are kept.
const REASON_CHARS: usize = 300;

/// A checkpoint that is about to be claimed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Draft {
    /// The attester whose turn the slot is.
    pub(crate) proposer: Address,
    /// What is to be claimed.
    pub(crate) checkpoint: CheckpointPayload,
}

/// What the execution of a draft came to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ready {
    /// The slot.
    pub slot: Slot,
    /// Archive root after the checkpoint.
    pub archive: Fr,
    /// Versioned hashes of its blobs, in order.
    pub blob_hashes: Vec<B256>,
}

/// Why a replica could not finish the slot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum NotReady {
    /// It cannot execute the draft now.
    #[error("it cannot tell yet: {reason}")]
    Unable {
        /// Why.
        reason: String,
    },
    /// Executed on its view of L1, the draft does not come out as it was sent.
    #[error("it would give the slot up: {reason}")]
    GivesUp {
        /// Why.
        reason: String,
    },
}

/// Whether another replica could finish a slot when its checkpoint was claimed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection {
    /// One had executed the checkpoint.
    Ready,
    /// None had in time.
    Unprotected,
}

/// Why one other replica protects nothing.
#[derive(Debug, thiserror::Error)]
enum Lack {
    #[error("replica {replica}: {reason}")]
    NotReady { replica: ReplicaId, reason: String },
    #[error("replica {replica} comes to archive {archive} with {blobs} blobs")]
    Differs { replica: ReplicaId, archive: Fr, blobs: usize },
}

/// Nobody else could finish the slot: why not, for each that was asked.
#[derive(Debug)]
struct Unprotected(Vec<Lack>);

/// Sends this replica's drafts, and knows what became of them. Clones are the same; the lock is held for one look-up or update.
#[derive(Clone)]
pub struct Readiness {
    log: SigningLog,
    link: Link,
    slots: Arc<Mutex<BTreeMap<Slot, Protection>>>,
}

impl Draft {
    /// `None` for what the protocol could not carry.
    pub(crate) fn decode(message: &[u8]) -> Option<Self> {
        DRAFTS.decode::<Self>(message).filter(|draft| DutyPayload::Checkpoint(draft.checkpoint.clone()).check().is_ok())
    }
}

impl Readiness {
    /// With the drafts of other replicas from now on.
    pub fn open(log: SigningLog) -> (Self, mpsc::Receiver<Question>) {
        let (link, drafts) = log.link(DRAFTS);
        (Self { log, link, slots: Arc::default() }, drafts)
    }

    fn note(&self, slot: Slot, protection: Protection) {
        let mut slots = self.slots.lock();
        slots.insert(slot, protection);
        while slots.len() > SLOTS {
            slots.pop_first();
        }
    }

    /// How this process began a slot, if it was one of the latest that it did.
    pub fn protection(&self, slot: Slot) -> Option<Protection> {
        self.slots.lock().get(&slot).copied()
    }

    /// Has the other full replicas execute a draft, until one comes to `own`, what this replica came to, and for `wait` at most. The
    /// checkpoint may be claimed then, whatever the outcome: see [`Self::protection`].
    ///
    /// Tells who was ready. Returns at once if the checkpoint is bound, whoever bound it, or its slot's draft was sent before.
    pub(crate) async fn make_ready(&self, draft: Draft, own: &Ready, wait: Duration) -> Option<ReplicaId> {
        let slot = draft.checkpoint.header.slot;
        let duty = Duty { attester: draft.proposer, slot, kind: DutyKind::CheckpointProposal };
        if self.protection(slot).is_some() || self.log.bound(&duty).is_some() || planted(Fault::ReadyNotAwaited) {
            return None;
        }
        let started = Instant::now();
        let ready = self.first_ready(&draft, own, wait).await;
        let protection = match &ready {
            Ok(replica) => {
                metrics::histogram!("ollin_ready_seconds").record(started.elapsed());
                tracing::debug!(%slot, %replica, "another replica could finish the slot");
                Protection::Ready
            }
            Err(reasons) => {
                metrics::counter!("ollin_slots_unprotected_total").increment(1);
                tracing::warn!(%slot, %reasons, "the slot is begun unprotected: no other replica is known to be able to finish it");
                Protection::Unprotected
            }
        };
        self.note(slot, protection);
        ready.ok()
    }

    /// The first other replica that comes to the same.
    async fn first_ready(&self, draft: &Draft, own: &Ready, wait: Duration) -> Result<ReplicaId, Unprotected> {
        let message = DRAFTS.encode(draft);
        let mut asked: FuturesUnordered<_> =
            self.successors().map(|member| self.executed_by(member.id, &message, wait)).collect();
        let mut lacks = Vec::new();
        while let Some(answer) = asked.next().await {
            match answer {
                Ok((replica, ready)) if ready == *own || planted(Fault::AnyReadyCounts) => return Ok(replica),
                Ok((replica, Ready { archive, blob_hashes, .. })) => {
                    lacks.push(Lack::Differs { replica, archive, blobs: blob_hashes.len() });
                }
                Err(lack) => lacks.push(lack),
            }
        }
        Err(Unprotected(lacks))
    }

    async fn executed_by(&self, replica: ReplicaId, message: &[u8], wait: Duration) -> Result<(ReplicaId, Ready), Lack> {
        let lack = |reason: &dyn fmt::Display| Lack::NotReady {
            replica,
            reason: reason.to_string().chars().take(REASON_CHARS).collect(),
        };
        let answer = self.link.ask(replica, message, wait).await.map_err(|error| lack(&error))?;
        let answer: Result<Ready, NotReady> = DRAFTS.decode(&answer).ok_or_else(|| lack(&"an answer of another kind"))?;
        Ok((replica, answer.map_err(|refusal| lack(&refusal))?))
    }

    /// The round trip to the farthest replica that is asked.
    pub(crate) fn round_trip(&self) -> Duration {
        self.successors().filter_map(|member| member.round_trip).max().unwrap_or_default()
    }

    /// Who could finish a slot that is begun here: a witness executes nothing, and one that is down would only be waited for.
    fn successors(&self) -> impl Iterator<Item = MemberView> {
        let members = self.log.leadership().members().into_iter();
        members.filter(|member| member.voter && member.kind == MemberKind::Full && member.answers())
    }
}

impl fmt::Display for Unprotected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return write!(f, "no other full voter was heard within {} s", MemberView::SILENT.as_secs());
        }
        let lacks: Vec<String> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&lacks.join("; "))
    }
}

#[cfg(test)]
mod tests;
