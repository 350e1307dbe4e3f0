//! Handles the requests that other replicas send to this replica, and passes Raft's messages on to openraft.

mod sender_check;
mod votes;

use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::poll;
use ollin_guard::CommandRejection;
use ollin_link::{Fingerprint, Handler, ServiceEnvelope};
use ollin_planted::{Fault, planted};
use openraft::async_runtime::WatchReceiver;
use openraft::raft::{AppendEntriesRequest, AppendError, TransferLeaderError, TransferLeaderRequest};
use openraft::storage::Snapshot;
use tokio::sync::{OnceCell, mpsc, oneshot};

use super::append_order::AppendOrder;
use super::client::TransportClient;
use super::election_state::EndedLease;
use super::frame::{
    AppendRequestBody, Appended, FRAME_VERSION, FrameError, FrameRefusal, FrameRequest, FrameResponse, ReplicaFrame,
    TransferRefused,
};
use super::inline::{ASKS, DRAFTS, InlineMessage, REPORTS};
use super::network::{id, place};
use super::peers::TransportState;
use super::validation;
use crate::log_error::LogError;
use crate::membership::{EnlistRefusal, EnlistToken, MemberChanged, MemberRefusal, MemberRequest};
use crate::primitives::chain::{Position, TermIndex};
use crate::primitives::checksummed;
use crate::primitives::incarnation::{Incarnation, RaftId};
use crate::primitives::release_info::ReleaseInfo;
use crate::primitives::rules::{SupportedRules, UpgradeRefusal, Upgraded};
use crate::primitives::seen_signature::SeenSignature;
use crate::raft::{Raft, RaftEntryOf, VoteRecord, from_log_id, log_id};
use crate::runtime;
use crate::state::entry::{LogEntry, StoredMembership};
use crate::state::relayed::PendingRelay;
use crate::state::votes::{VotePolicy, VotePolicyRefusal};
use crate::state::{ReplicatedState, StateBytesError};
use crate::store::{SharedState, StateMachine};
use crate::transport::admission::{CertificateReport, Enlistment};

type RaftHandle = openraft::Raft<Raft, StateMachine>;

/// The handler for requests from other replicas. Clones share the same state.
#[derive(Clone)]
pub(crate) struct FrameServer {
    inner: Arc<Inner>,
}

struct Inner {
    shared: TransportState,
    client: TransportClient,
    state: SharedState,
    /// The latest membership that the store held when the process started. It stands in for Raft's membership until Raft is
    /// running.
    stored: StoredMembership,
    enlistment: Enlistment,
    /// The queue to the task that proposes other replicas' requests to the log.
    orders: mpsc::Sender<ForwardedRequest>,
    relays: mpsc::Sender<PendingRelay>,
    rules: SupportedRules,
    /// The queue on which the Raft id of a member is sent when its connection breaks. The receiving task checks whether that
    /// means that the leader has exited.
    broken: mpsc::Sender<RaftId>,
    turns: AppendOrder,
    /// The Raft handle, set once Raft runs. Until then, only hellos, identity checks and roll calls are answered.
    raft: OnceCell<RaftHandle>,
}

/// A request that another replica has forwarded for the log, with a channel for its one response.
pub(crate) enum ForwardedRequest {
    Enlist { id: RaftId, token: EnlistToken, rules: SupportedRules, answer: ForwardedResponder<(), EnlistRefusal> },
    Members { order: MemberRequest, answer: ForwardedResponder<MemberChanged, MemberRefusal> },
    Evidence { seen: SeenSignature, answer: ForwardedResponder<(), CommandRejection> },
    Upgrade { answer: ForwardedResponder<Upgraded, UpgradeRefusal> },
    VotePolicy { change: VotePolicy, answer: ForwardedResponder<(), VotePolicyRefusal> },
}

pub(crate) type ForwardedResponder<T, R> = oneshot::Sender<Result<T, LogError<R>>>;

/// The state and channels from which a `FrameServer` is built.
pub(crate) struct FrameServerParts {
    pub(crate) shared: TransportState,
    pub(crate) client: TransportClient,
    pub(crate) state: SharedState,
    pub(crate) stored: StoredMembership,
    pub(crate) enlistment: Enlistment,
    pub(crate) orders: mpsc::Sender<ForwardedRequest>,
    pub(crate) relays: mpsc::Sender<PendingRelay>,
    pub(crate) rules: SupportedRules,
    pub(crate) broken: mpsc::Sender<RaftId>,
}

impl FrameServer {
    pub(crate) fn new(sources: FrameServerParts) -> Self {
        let FrameServerParts { shared, client, state, stored, enlistment, orders, relays, rules, broken } = sources;
        Self {
            inner: Arc::new(Inner {
                shared,
                client,
                state,
                stored,
                enlistment,
                orders,
                relays,
                rules,
                broken,
                turns: AppendOrder::new(),
                raft: OnceCell::new(),
            }),
        }
    }

    /// Connects the server to the running Raft instance. Raft's messages are served from then on.
    pub(crate) fn attach(&self, raft: RaftHandle) {
        // This is called once, at startup. A second call would keep the first handle, which refers to the same Raft instance.
        drop(self.inner.raft.set(raft));
    }

    /// Returns the latest membership in the log, even if it is not applied yet. Raft uses a membership for its quorums as soon as
    /// it is appended (safety rule R6).
    fn latest_membership(&self) -> StoredMembership {
        let applied = self.inner.state.read().membership().clone();
        let in_log = self.inner.raft.get().and_then(membership_in_force).unwrap_or_else(|| self.inner.stored.clone());
        if in_log.set_by > applied.set_by && !planted(Fault::AppliedMembershipTold) { in_log } else { applied }
    }

    fn halted(&self, reason: String) -> FrameRefusal {
        FrameRefusal::Halted { reason, has_id: self.inner.enlistment.is_done() }
    }

    fn retired_cluster(&self) -> FrameRefusal {
        FrameRefusal::RetiredCluster { by: self.inner.shared.me.cluster }
    }

    /// Halts this replica and refuses the snapshot `state` if this program does not support its rules version (safety rule R13).
    fn require_rules(&self, state: &[u8]) -> Result<(), FrameRefusal> {
        let version = ReplicatedState::rules_of(state).map_err(|error| FrameRefusal::Request { reason: error.to_string() })?;
        let supported = self.inner.rules;
        if supported.includes(version) {
            return Ok(());
        }
        let reason = StateBytesError::Rules { version, supported }.to_string();
        self.inner.shared.halt.halt(reason.clone());
        Err(FrameRefusal::NotServing { reason })
    }

    async fn serve(&self, from: RaftId, service: u8, inline: &InlineMessage) -> Result<InlineMessage, FrameRefusal> {
        let member = self.inner.shared.member(from).ok_or(FrameRefusal::Sender)?;
        let answer = self.inner.shared.services.deliver(&member, service, inline.message()).await;
        answer
            .and_then(|answer| InlineMessage::of(&answer))
            .ok_or_else(|| FrameRefusal::NotServing { reason: "nobody takes that now".to_owned() })
    }

    /// Queues a forwarded request for the log, and waits for the response. `busy` is the refusal to return if the queue is full.
    async fn forward_to_log<T, R: std::error::Error + 'static>(
        &self,
        order: impl FnOnce(ForwardedResponder<T, R>) -> ForwardedRequest,
        respond: fn(Result<T, R>) -> FrameResponse,
        busy: Option<R>,
    ) -> Result<FrameResponse, FrameRefusal> {
        let (send, answer) = oneshot::channel();
        if self.inner.orders.try_send(order(send)).is_err() {
            return busy
                .map(|busy| respond(Err(busy)))
                .ok_or_else(|| FrameRefusal::NotServing { reason: "too many orders wait".to_owned() });
        }
        match answer.await {
            Ok(Ok(done)) => Ok(respond(Ok(done))),
            Ok(Err(LogError::Refused(refusal))) => Ok(respond(Err(refusal))),
            Ok(Err(error @ (LogError::NotLeader { .. } | LogError::Halted { .. }))) => Err(request_refused(&error)),
            Ok(Err(LogError::Unknown { .. })) | Err(_) => Ok(FrameResponse::Unknown),
        }
    }

    /// Halts this replica if the leader's log contradicts an entry that this replica has applied.
    ///
    /// An applied entry is committed, so every later leader has it unless enough other replicas have lost it. This replica cannot
    /// follow such a leader, because openraft would end the process after every restart.
    fn check_applied_entries_kept(
        &self,
        vote: &VoteRecord,
        prev: Option<TermIndex>,
        entries: &[LogEntry],
    ) -> Result<(), FrameRefusal> {
        let Some(applied) = self.inner.state.read().applied() else { return Ok(()) };
        // Skip a leader whose term is below this replica's stored vote, because Raft rejects it anyway. No applied entry has a
        // term above that vote.
        if vote.term < self.inner.shared.recovery.durable_state().term() || planted(Fault::AppliedEntryTaken) {
            return Ok(());
        }
        // Terms never decrease along a log. A matching log therefore has the applied entry's term at the applied index, and no
        // higher term before it.
        let differs = |(term, index): &TermIndex| {
            *index < applied.index && *term > applied.term || *index == applied.index && *term != applied.term
        };
        let Some((_, index)) = prev.into_iter().chain(entries.iter().map(|entry| (entry.term, entry.index))).find(differs) else {
            return Ok(());
        };
        let name = self.inner.shared.me.name;
        let reason = format!(
            "the others have forgotten entry {index}, which replica {name} has applied, and go on without it. Stop this one, lay the store aside \
             (`ollin cluster discard --data-directory DIRECTORY --confirm {name}`), start it, and bring it back as a new member: \
             `ollin cluster heal {name}`"
        );
        self.inner.shared.halt.halt(reason.clone());
        Err(self.halted(reason))
    }

    /// Passes an append request to Raft, in the order in which the leader sent its requests, and returns the response.
    async fn append(
        &self,
        raft: &RaftHandle,
        from: Incarnation,
        asked: AppendRequestBody,
    ) -> Result<FrameResponse, FrameRefusal> {
        let AppendRequestBody { vote, prev, prev_chain, entries, commit, follows } = asked;
        if let (Some((term, index)), Some(chain)) = (prev, prev_chain) {
            self.inner.shared.compare(from, &Position { term, index, chain })?;
        }
        self.check_applied_entries_kept(&vote, prev, &entries)?;
        let entries: Result<Vec<RaftEntryOf>, _> = entries.into_iter().map(LogEntry::into_raft).collect();
        let entries = entries.map_err(|error| request_refused(&error))?;
        let last = entries.last().map(|entry| from_log_id(&entry.log_id)).or(prev);
        let (prev_log_id, leader_commit) = (prev.map(id), commit.map(id));
        let request = AppendEntriesRequest { vote: vote.into_raft(), prev_log_id, entries, leader_commit };
        if follows {
            self.inner.turns.wait_for(prev).await;
        }
        // The first poll puts the request into Raft's queue. Only after that may the next append proceed.
        let mut answer = pin!(raft.append_entries(request));
        let at_once = poll!(answer.as_mut());
        self.inner.turns.advance(last);
        let answer = match at_once {
            Poll::Ready(answer) => answer,
            Poll::Pending => answer.await,
        };
        let answer = answer.map_err(|error| request_refused(&error))?;
        match answer {
            Ok(_) => {
                self.inner.shared.contacts.note_append(from.raft_id);
                Ok(FrameResponse::Append(Appended::Success))
            }
            Err(AppendError::Conflict { .. }) => {
                let last = self.inner.shared.chain.read().last_position();
                self.inner.turns.reset(last.map(|last| (last.term, last.index)));
                Ok(FrameResponse::Append(Appended::Conflict))
            }
            Err(AppendError::HigherVote(vote)) => Ok(FrameResponse::Append(Appended::HigherVote((&vote).into()))),
        }
    }

    async fn dispatch(
        &self,
        raft: &RaftHandle,
        sender: Incarnation,
        request: FrameRequest,
    ) -> Result<FrameResponse, FrameRefusal> {
        let from = sender.raft_id;
        match request {
            // `receive` has already answered these requests, so they never get here.
            FrameRequest::Hello | FrameRequest::RollCall | FrameRequest::TakePart | FrameRequest::Identify => {
                Ok(FrameResponse::Hello)
            }
            FrameRequest::Append(asked) => self.append(raft, sender, asked).await,
            FrameRequest::Vote(asked) => self.vote(raft, &asked).await.map_err(|error| request_refused(&error)),
            FrameRequest::PreVote(asked) => self.pre_vote(raft, &asked).await.map_err(|error| request_refused(&error)),
            FrameRequest::Snapshot { vote, state } => {
                self.require_rules(&state)?;
                let snapshot = decode_snapshot(state)?;
                validation::snapshot(&vote, place(snapshot.meta.last_log_id.as_ref()))
                    .map_err(|error| request_refused(&error))?;
                let answer =
                    raft.install_full_snapshot(vote.into_raft(), snapshot).await.map_err(|error| request_refused(&error))?;
                Ok(FrameResponse::Snapshot { vote: (&answer.vote).into() })
            }
            FrameRequest::TransferLeader { vote, to, last } => {
                let ended = EndedLease { vote: vote.into_raft(), at: runtime::now(), has_exited: false };
                self.inner.shared.ended_lease.send_if_modified(|known| {
                    let is_later = known.is_none_or(|known| known.vote.leader_id.term < vote.term);
                    *known = if is_later { Some(ended) } else { *known };
                    is_later
                });
                let request = TransferLeaderRequest::new(vote.into_raft(), to, last.map(id));
                let answer = raft.handle_transfer_leader(request).await.map_err(|error| request_refused(&error))?;
                Ok(FrameResponse::TransferLeader(answer.map_err(|error| match error {
                    TransferLeaderError::VoteChanged { expected, actual } => {
                        TransferRefused::VoteChanged { expected: (&expected).into(), actual: (&actual).into() }
                    }
                    TransferLeaderError::LogNotFlushed { expected, actual } => {
                        TransferRefused::LogNotFlushed { expected: place(expected.as_ref()), actual: place(actual.as_ref()) }
                    }
                })))
            }
            FrameRequest::Yield => {
                if self.inner.state.read().guard().phase() == ollin_guard::SetupPhase::Open {
                    return Err(FrameRefusal::Request { reason: "the cluster exists already".to_owned() });
                }
                raft.trigger().transfer_leader(from).await.map_err(|error| request_refused(&error))?;
                Ok(FrameResponse::Yield)
            }
            FrameRequest::Report(message) => self.serve(from, REPORTS, &message).await.map(FrameResponse::Report),
            FrameRequest::Ask(message) => self.serve(from, ASKS, &message).await.map(FrameResponse::Answer),
            FrameRequest::Draft(message) => self.serve(from, DRAFTS, &message).await.map(FrameResponse::Ready),
            FrameRequest::Program(program) => {
                self.inner.shared.contacts.note_program(sender, program);
                Ok(FrameResponse::Program(ReleaseInfo::own(self.inner.rules)))
            }
            FrameRequest::Found => {
                if self.inner.shared.chain.read().last_position().is_some() {
                    return Err(FrameRefusal::Request { reason: "the cluster exists already".to_owned() });
                }
                self.inner.enlistment.adopt_founder_id().map_err(|error| request_refused(&error))?;
                Ok(FrameResponse::Found)
            }
            FrameRequest::Enlist { token, rules } => {
                self.forward_to_log(
                    |answer| ForwardedRequest::Enlist { id: from, token, rules, answer },
                    FrameResponse::Enlist,
                    None,
                )
                .await
            }
            FrameRequest::Evidence(seen) if !seen.is_verified() => Err(other_signer()),
            FrameRequest::Relay(relayed) if !relayed.is_verified() => Err(other_signer()),
            FrameRequest::Relay(relayed) => {
                Ok(relayed.submit_locally(&self.inner.relays).await.map_or(FrameResponse::Unknown, FrameResponse::Receipt))
            }
            FrameRequest::Evidence(seen) => {
                self.forward_to_log(|answer| ForwardedRequest::Evidence { seen, answer }, FrameResponse::Evidence, None).await
            }
            FrameRequest::Upgrade => {
                self.forward_to_log(
                    |answer| ForwardedRequest::Upgrade { answer },
                    FrameResponse::Upgrade,
                    Some(UpgradeRefusal::UnderWay),
                )
                .await
            }
            FrameRequest::VotePolicy(change) => {
                self.forward_to_log(|answer| ForwardedRequest::VotePolicy { change, answer }, FrameResponse::VotePolicy, None)
                    .await
            }
            FrameRequest::Members(order) => {
                self.forward_to_log(
                    |answer| ForwardedRequest::Members { order, answer },
                    FrameResponse::Members,
                    Some(MemberRefusal::UnderWay),
                )
                .await
            }
        }
    }
}

impl Handler for FrameServer {
    fn is_member(&self, sender: &Fingerprint) -> bool {
        self.inner.shared.is_member_certificate(sender)
    }

    fn admits(&self, sender: &Fingerprint) -> bool {
        let is_member = self.is_member(sender);
        if !is_member {
            self.inner.shared.note_stranger();
        }
        is_member
    }

    fn connection_ended(&self, sender: &Fingerprint) {
        if let Some(member) = self.inner.shared.member_with(sender) {
            // If the queue is full, it already reports broken connections, so this report can be dropped.
            let _ = self.inner.broken.try_send(member);
        }
    }

    fn turn_away(&self, sender: &Fingerprint) -> Option<Bytes> {
        let retired = self.inner.state.read().roster().retired_certificate(sender).map(|(id, retired)| (id, retired.index));
        let (id, index) = retired?;
        let of_earlier_cluster = self.inner.state.read().lineage().is_from_retired_cluster(index);
        let refused = if of_earlier_cluster { self.retired_cluster() } else { FrameRefusal::Retired { id, index, later: None } };
        Some(self.inner.shared.frame(id, FrameResponse::Refused(refused)).encode())
    }

    fn testify(&self, sender: &Fingerprint) -> Bytes {
        let has_log = self.inner.shared.chain.read().last_position().is_some();
        let certificate_report = CertificateReport::of(self.inner.shared.me.cluster, &self.inner.state.read(), has_log, sender);
        checksummed::encode(&certificate_report).into()
    }

    fn answer<'a>(&'a self, sender: Fingerprint, frame: &'a [u8]) -> BoxFuture<'a, Option<Bytes>> {
        Box::pin(async move {
            let frame = match ReplicaFrame::<FrameRequest>::decode(frame) {
                Ok(frame) => frame,
                // Reply with this replica's frame version, so that the sender can name it in its error message.
                Err(FrameError::Version { .. }) => return Some(Bytes::from_static(&[FRAME_VERSION])),
                Err(FrameError::Body(_)) => return None,
            };
            let from = frame.from;
            let response = self.receive(sender, frame).await.unwrap_or_else(FrameResponse::Refused);
            if let FrameResponse::Refused(refused) = &response {
                tracing::debug!(%from, %refused, "frame refused");
            }
            Some(self.inner.shared.frame(from, response).encode())
        })
    }

    fn deliver<'a>(&'a self, sender: &'a Fingerprint, envelope: Bytes) -> BoxFuture<'a, Option<Bytes>> {
        Box::pin(async move {
            let shared = &self.inner.shared;
            let member = shared.member(shared.member_with(sender)?)?;
            let envelope = ServiceEnvelope::decode(&envelope).filter(|envelope| envelope.cluster == shared.me.cluster)?;
            shared.services.deliver(&member, envelope.service, envelope.message).await
        })
    }
}

/// Returns the membership that Raft currently uses for its quorums. Returns `None` until Raft has published its first metrics,
/// and while the log has no membership.
fn membership_in_force(raft: &RaftHandle) -> Option<StoredMembership> {
    let known = Arc::clone(&raft.metrics().borrow_watched().membership_config);
    let set_by = known.log_id().as_ref().map(from_log_id)?;
    Some(StoredMembership { set_by: Some(set_by), membership: known.membership().into() })
}

fn other_signer() -> FrameRefusal {
    FrameRefusal::Request { reason: "the signature is not the attester's".to_owned() }
}

fn request_refused(error: &dyn std::error::Error) -> FrameRefusal {
    FrameRefusal::Request { reason: error.to_string() }
}

/// Decodes a received snapshot. Its log position and membership are read from the snapshot's own bytes, so no separate metadata
/// from the sender has to be trusted.
pub(super) fn decode_snapshot(bytes: Bytes) -> Result<openraft::type_config::alias::SnapshotOf<Raft, Bytes>, FrameRefusal> {
    let state = ReplicatedState::decode(&bytes).map_err(|error| request_refused(&error))?;
    let last_log_id = state.applied().map(|applied| log_id(applied.term, applied.index));
    if last_log_id.is_none() {
        return Err(FrameRefusal::Request { reason: "an empty snapshot".to_owned() });
    }
    let last_membership = state.membership().clone().into_raft().map_err(|error| request_refused(&error))?;
    let meta = crate::raft::SnapshotMeta { last_log_id, last_membership };
    Ok(Snapshot { meta, snapshot: bytes })
}
