//! Ready before risk (safety rule R17): before a block or a checkpoint is claimed, another full replica has executed its draft on its
//! own view of L1, and could finish the slot.
//!
//! Nothing is bound, signed or gossiped by this. The other end is [`crate::Rehearsal`].

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ollin_builder::Ready;
use ollin_builder::claims::Claims;
use ollin_consensus::{Link, MemberKind, MemberView, SigningLog};
use ollin_link::{Audience, Question, Service};
use ollin_planted::{Fault, planted};
use ollin_protocol::chain::MAX_BLOCKS_PER_CHECKPOINT;
use ollin_protocol::field::Fr;
use ollin_protocol::payload::{CheckpointPayload, DutyPayload};
use ollin_protocol::units::{ReplicaId, Slot};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

/// A proposer and a checkpoint of one block, which every release reads. Answered by a `Result<Ready, NotReady>`.
pub(crate) const DRAFTS: Service = Service { number: 4, version: 1, audience: Audience::FullMembers, queue: 4 };
/// Any other [`Draft`], with the same answer. A leader sends one a block.
const BLOCK_DRAFTS: Service = Service { version: 2, ..DRAFTS };

/// The latest slots whose protection is remembered.
const SLOTS: usize = 32;
/// Characters of another replica's reason that are kept.
const REASON_CHARS: usize = 300;

/// A block or a checkpoint that is about to be claimed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Draft {
    /// The attester whose turn the slot is.
    pub(crate) proposer: Address,
    /// With the blocks before it: the replica that is asked may not have applied their claims yet.
    pub(crate) claims: Claims,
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

/// Whether another replica could finish a slot at each of its claims.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection {
    /// One had executed every draft.
    Ready,
    /// For one of them none had in time.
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
        let single = |(proposer, checkpoint): (Address, CheckpointPayload)| Self { proposer, claims: Claims::single(checkpoint) };
        let draft = DRAFTS.decode(message).map(single).or_else(|| BLOCK_DRAFTS.decode(message))?;
        let Claims { blocks, checkpoint } = draft.claims.clone();
        let fits = (1..=MAX_BLOCKS_PER_CHECKPOINT).contains(&blocks.len());
        let mut payloads = blocks.into_iter().map(DutyPayload::Block).chain(checkpoint.map(DutyPayload::Checkpoint));
        (fits && payloads.all(|payload| payload.check().is_ok())).then_some(draft)
    }

    fn encode(&self) -> Bytes {
        match (&self.claims.blocks[..], &self.claims.checkpoint) {
            ([only], Some(checkpoint)) if *only == checkpoint.last_block => DRAFTS.encode(&(self.proposer, checkpoint)),
            _ => BLOCK_DRAFTS.encode(self),
        }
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
        if slots.get(&slot) == Some(&Protection::Unprotected) {
            return;
        }
        if protection == Protection::Unprotected {
            metrics::counter!("ollin_slots_unprotected_total").increment(1);
        }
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
    /// draft may be claimed then, whatever the outcome: see [`Self::protection`]. Tells who was ready.
    pub(crate) async fn make_ready(&self, draft: &Draft, own: &Ready, wait: Duration) -> Option<ReplicaId> {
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

    /// The first other replica that comes to the same.
    async fn first_ready(&self, draft: &Draft, own: &Ready, wait: Duration) -> Result<ReplicaId, Unprotected> {
        let message = draft.encode();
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
