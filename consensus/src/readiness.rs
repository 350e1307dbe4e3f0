//! Ready before risk (safety rule R17): before a checkpoint is claimed, another full replica has executed its draft on its own view of
//! L1, and could finish the slot.
//!
//! Nothing is bound, signed or gossiped by this. Whoever can execute drafts is above this crate, and takes them by
//! [`SigningLog::drafts`].

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::{Address, B256};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ollin_guard::{Duty, DutyKind};
use ollin_link::Lane;
use ollin_planted::{Fault, planted};
use ollin_protocol::field::Fr;
use ollin_protocol::payload::{CheckpointPayload, DutyPayload};
use ollin_protocol::units::{ReplicaId, Slot};
use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};

use crate::incarnation::RaftId;
use crate::log::SigningLog;
use crate::membership::MemberKind;
use crate::runtime;
use crate::transport::{CallError, Refused, Request, Response};

/// Drafts that may wait. A leader sends one a slot.
const QUEUE: usize = 4;
/// A replica that was silent for longer is not asked.
const SILENT: Duration = Duration::from_secs(3);
/// The latest slots whose protection is remembered.
const SLOTS: usize = 32;
/// Characters of another replica's reason that are kept.
const REASON_CHARS: usize = 300;

/// A checkpoint that is about to be claimed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Draft {
    /// The attester whose turn the slot is.
    pub proposer: Address,
    /// What is to be claimed.
    pub checkpoint: CheckpointPayload,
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
pub enum NotReady {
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

/// A draft with the place for its answer. The place closes when nobody waits for it any more.
#[derive(Debug)]
pub struct DraftAsked {
    /// The draft.
    pub draft: Draft,
    /// Answered once.
    pub reply: oneshot::Sender<Result<Ready, NotReady>>,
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
    #[error(transparent)]
    Unanswered(#[from] CallError),
    #[error("replica {replica}: {reason}")]
    NotReady { replica: ReplicaId, reason: String },
    #[error("replica {replica} comes to archive {archive} with {blobs} blobs")]
    Differs { replica: ReplicaId, archive: Fr, blobs: usize },
}

/// Nobody else could finish the slot: why not, for each that was asked.
#[derive(Debug)]
struct Unprotected(Vec<Lack>);

/// Drafts on their way to whoever executes them here, and what became of the own ones. Each lock is held for one look-up or update.
#[derive(Clone)]
pub(crate) struct Readiness {
    inner: Arc<Inner>,
}

struct Inner {
    drafts: mpsc::Sender<DraftAsked>,
    untaken: Mutex<Option<mpsc::Receiver<DraftAsked>>>,
    slots: Mutex<BTreeMap<Slot, Protection>>,
}

impl Readiness {
    pub(crate) fn new() -> Self {
        let (drafts, untaken) = mpsc::channel(QUEUE);
        Self { inner: Arc::new(Inner { drafts, untaken: Mutex::new(Some(untaken)), slots: Mutex::default() }) }
    }

    /// Hands a draft that came over the network to whoever executes it.
    pub(crate) async fn serve(&self, draft: Draft) -> Result<Result<Ready, NotReady>, Refused> {
        let checked = DutyPayload::Checkpoint(draft.checkpoint.clone()).check();
        checked.map_err(|error| Refused::Request { reason: error.to_string() })?;
        let busy = || Refused::NotServing { reason: "no drafts are executed here now".to_owned() };
        let is_taken = self.inner.untaken.lock().is_none();
        let (reply, answer) = oneshot::channel();
        if !is_taken || self.inner.drafts.try_send(DraftAsked { draft, reply }).is_err() {
            return Err(busy());
        }
        answer.await.map_err(|_| busy())
    }

    fn note(&self, slot: Slot, protection: Protection) {
        let mut slots = self.inner.slots.lock();
        slots.insert(slot, protection);
        while slots.len() > SLOTS {
            slots.pop_first();
        }
    }
}

impl SigningLog {
    /// The drafts of other replicas, to be executed as a successor executes what is claimed. `None` if they were taken before.
    pub fn drafts(&self) -> Option<mpsc::Receiver<DraftAsked>> {
        self.inner().shared.readiness.inner.untaken.lock().take()
    }

    /// How this process began a slot, if it was one of the latest that it did.
    pub fn protection(&self, slot: Slot) -> Option<Protection> {
        self.inner().shared.readiness.inner.slots.lock().get(&slot).copied()
    }

    /// Has the other full replicas execute a draft, until one comes to `own`, what this replica came to, and for `wait` at most. The
    /// checkpoint may be claimed then, whatever the outcome: see [`Self::protection`].
    ///
    /// Tells who was ready. Returns at once if the checkpoint is bound, whoever bound it, or its slot's draft was sent before.
    pub async fn make_ready(&self, draft: Draft, own: &Ready, wait: Duration) -> Option<ReplicaId> {
        let slot = draft.checkpoint.header.slot;
        let duty = Duty { attester: draft.proposer, slot, kind: DutyKind::CheckpointProposal };
        if self.protection(slot).is_some() || self.bound(&duty).is_some() || planted(Fault::ReadyNotAwaited) {
            return None;
        }
        let started = runtime::now();
        let ready = self.first_ready(&draft, own, wait).await;
        let protection = match &ready {
            Ok(replica) => {
                metrics::histogram!("ollin_ready_seconds").record(runtime::elapsed(started));
                tracing::debug!(%slot, %replica, "another replica could finish the slot");
                Protection::Ready
            }
            Err(reasons) => {
                metrics::counter!("ollin_slots_unprotected_total").increment(1);
                tracing::warn!(%slot, %reasons, "the slot is begun unprotected: no other replica is known to be able to finish it");
                Protection::Unprotected
            }
        };
        self.inner().shared.readiness.note(slot, protection);
        ready.ok()
    }

    /// The first other replica that comes to the same.
    async fn first_ready(&self, draft: &Draft, own: &Ready, wait: Duration) -> Result<ReplicaId, Unprotected> {
        let mut asked = FuturesUnordered::new();
        for (id, replica) in self.successors() {
            asked.push(self.executed_by(id, replica, draft, wait));
        }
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

    async fn executed_by(
        &self,
        id: RaftId,
        replica: ReplicaId,
        draft: &Draft,
        wait: Duration,
    ) -> Result<(ReplicaId, Ready), Lack> {
        let request = Request::Draft(Box::new(draft.clone()));
        match self.inner().client.call(id, Lane::Heartbeat, request, wait).await {
            Ok(Response::Ready(Ok(ready))) => Ok((replica, ready)),
            Ok(Response::Ready(Err(refusal))) => {
                Err(Lack::NotReady { replica, reason: refusal.to_string().chars().take(REASON_CHARS).collect() })
            }
            Ok(_) => Err(Lack::NotReady { replica, reason: "an answer of another kind".to_owned() }),
            Err(error) => Err(error.into()),
        }
    }

    /// Who could finish a slot that is begun here, by Raft id and name.
    fn successors(&self) -> Vec<(RaftId, ReplicaId)> {
        let inner = self.inner();
        let metrics = inner.raft.metrics().borrow_watched().clone();
        let voters: BTreeSet<RaftId> = metrics.membership_config.voter_ids().collect();
        let members = inner.shared.members().into_iter();
        let others = members.filter(|(id, _)| *id != inner.shared.me.raft_id && voters.contains(id));
        let able = others.filter(|(id, member)| could_finish(member.kind, inner.shared.last_heard(*id)));
        able.map(|(id, member)| (id, member.name)).collect()
    }
}

/// Whether it is of use to ask another voter: a witness executes nothing, and one that is down would only be waited for.
pub(crate) fn could_finish(kind: MemberKind, heard: Option<Duration>) -> bool {
    kind == MemberKind::Full && heard.is_some_and(|ago| ago <= SILENT)
}

impl fmt::Display for Unprotected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return write!(f, "no other full voter was heard within {} s", SILENT.as_secs());
        }
        let lacks: Vec<String> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&lacks.join("; "))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use ollin_protocol::header::{BlockHeader, CheckpointHeader};
    use ollin_protocol::payload::BlockPayload;
    use ollin_protocol::units::{BlockIndex, CheckpointNumber};

    use super::*;

    /// A draft for `slot`, and what its execution comes to.
    pub(crate) fn draft(proposer: Address, slot: u64) -> (Draft, Ready) {
        let (slot, archive, checkpoint) = (Slot::new(slot), Fr::from_u64(2), CheckpointNumber::new(3));
        let mut header = BlockHeader::default();
        header.global_variables.slot = slot;
        let last_block = BlockPayload {
            header,
            index: BlockIndex::new(1),
            in_hash: Fr::from_u64(1),
            archive,
            tx_hashes: Vec::new(),
            is_last: true,
            checkpoint,
            start: None,
        };
        let header = CheckpointHeader { slot, ..CheckpointHeader::default() };
        let checkpoint =
            CheckpointPayload { header, archive, fee_asset_price_modifier: 0, block_count: 2, last_block, checkpoint };
        (Draft { proposer, checkpoint }, Ready { slot, archive, blob_hashes: vec![B256::repeat_byte(1)] })
    }

    #[test]
    fn only_full_voters_that_were_heard_a_moment_ago_are_asked() {
        let moment = Some(Duration::from_millis(40));
        assert!(could_finish(MemberKind::Full, moment));
        assert!(!could_finish(MemberKind::Witness, moment), "it holds no keys and reads nothing of L1");
        assert!(!could_finish(MemberKind::Full, Some(SILENT * 2)) && !could_finish(MemberKind::Full, None));
        assert_eq!(Unprotected(Vec::new()).to_string(), "no other full voter was heard within 3 s");
    }
}
