//! Implements openraft's network traits on top of this crate's transport.

use std::collections::BTreeSet;
use std::future::Future;
use std::iter;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, Stream, StreamExt};
use ollin_link::{Lane, transfer_timeout};
use ollin_planted::{Fault, planted};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{Backoff, RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{EntryPayload, OptionalSend};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::client::{TransportCallError, TransportClient};
use super::frame::{AppendRequestBody, Appended, FrameRefusal, FrameRequest, FrameResponse, TransferRefused, VoteRequestBody};
use super::lease::{Clearance, LeaseMonitor};
use super::peers::TransportState;
use crate::membership::Member;
use crate::primitives::chain::TermIndex;
use crate::primitives::incarnation::RaftId;
use crate::raft::{LogId, Raft, RaftEntryOf, RaftSnapshot, Vote, VoteRecord, from_log_id, log_id};
use crate::recovery::IN_FLIGHT_TIMEOUT;
use crate::runtime::{self, sleep, timeout};
use crate::state::entry::LogEntry;

/// The delay before retrying an unreachable replica.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// The timeout for the `Hello` that precedes a snapshot, and also the delay after a failed snapshot transfer.
const HELLO_TIMEOUT: Duration = Duration::from_millis(500);

/// The maximum number of unanswered appends to one replica. With a limit of 1, a claim would wait for the append that announces
/// the previous claim's commit, and so take two round trips.
const MAX_APPENDS_IN_FLIGHT: usize = 16;

/// The longest time for which the leader holds back an append while its previous append with entries is unanswered. On a fast
/// network, the response arrives within this time, and the entries that accumulated meanwhile are sent as one batch.
///
/// After an append with several entries, the leader always waits this long. Claims are then arriving in a burst, such as a
/// committee's attestations, and each further append costs every replica a sync and more processor time than its entries do. The
/// timer rounds the wait up to as much as 2 ms, which still lets a replica catch up at 30,000 entries a second.
const BATCHING_DELAY: Duration = Duration::from_millis(1);

/// The limit on unacknowledged entry bytes to one replica. Above it, the leader sends no further append until responses arrive,
/// however long they take. Without the limit, every append to a replica that catches up over a slow connection would arrive too
/// late.
const MAX_BYTES_IN_FLIGHT: usize = 64 << 10;

/// The number of `Hello` requests in a row that must be answered in time before a leader without a lease sends appends again. A
/// single one would often succeed by chance on a link with varying delays.
const PROBES_TO_RESUME: usize = 3;

type RpcOutcome<T> = Result<T, RPCError<Raft>>;
/// A stream of responses to pipelined appends.
type AppendResponses<'s> = BoxStream<'s, RpcOutcome<AppendResult<Raft>>>;

/// The Raft ids of the replicas whose last response reported that they are halted or have a diverged log.
type Halted = Arc<Mutex<BTreeSet<RaftId>>>;

/// The factory with which openraft creates a client for each other replica.
pub(crate) struct RaftClientFactory {
    client: TransportClient,
    shared: TransportState,
    halted: Halted,
    lease: Arc<LeaseMonitor>,
}

/// The openraft client for one other replica on one lane (replication, heartbeats or snapshots).
pub(crate) struct RaftClient {
    client: TransportClient,
    shared: TransportState,
    target: RaftId,
    lane: Lane,
    halted: Halted,
    lease: Arc<LeaseMonitor>,
}

impl RaftClientFactory {
    pub(crate) fn new(client: TransportClient, shared: TransportState) -> Self {
        Self { client, lease: Arc::new(LeaseMonitor::new(shared.clone())), shared, halted: Halted::default() }
    }

    pub(crate) fn lease(&self) -> Arc<LeaseMonitor> {
        Arc::clone(&self.lease)
    }

    fn peer(&self, target: RaftId, lane: Lane) -> RaftClient {
        let (client, shared, halted) = (self.client.clone(), self.shared.clone(), Arc::clone(&self.halted));
        RaftClient { client, shared, target, lane, halted, lease: self.lease() }
    }
}

impl RaftNetworkFactory<Raft> for RaftClientFactory {
    type Network = RaftClient;

    async fn new_client(&mut self, target: RaftId, _node: &Member) -> RaftClient {
        self.peer(target, Lane::Replication)
    }

    async fn new_heartbeat_client(&mut self, target: RaftId, _node: &Member) -> RaftClient {
        self.peer(target, Lane::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: RaftId, _node: &Member) -> RaftClient {
        self.peer(target, Lane::Snapshot)
    }
}

impl RaftClient {
    /// Sends a request, but first probes with `Hello` if the target was last seen halted. A replica may stay halted for days, and
    /// should not be sent the same entries or a whole snapshot ten times a second.
    async fn call(&self, request: FrameRequest, action: RPCTypes, wait: Duration) -> RpcOutcome<FrameResponse> {
        if self.halted.lock().contains(&self.target) {
            self.send(FrameRequest::Hello, action, wait).await?;
        }
        self.send(request, action, wait).await
    }

    /// Fails if the lease of `term` has lapsed. It then probes the target, so that the next attempt can succeed. A probe is a
    /// `Hello`, which does not postpone an election.
    async fn require_working_link(&self, term: u64) -> RpcOutcome<()> {
        let wait = match self.lease.clearance(term, self.target) {
            _ if planted(Fault::InactiveLeaderStays) => return Ok(()),
            Clearance::Appends => return Ok(()),
            Clearance::Probes(wait) => wait,
            Clearance::Nothing => {
                let reason = NetworkError::<Raft>::from_string("the lease has lapsed, and the others may elect a leader");
                return Err(RPCError::Unreachable(Unreachable::new(&reason)));
            }
        };
        for _ in 0..PROBES_TO_RESUME {
            self.send(FrameRequest::Hello, RPCTypes::AppendEntries, wait).await?;
        }
        self.lease.note_probes_passed(self.target);
        Err(RPCError::Network(NetworkError::from_string("the link works again, but this append is too old to renew the lease")))
    }

    async fn send(&self, request: FrameRequest, action: RPCTypes, wait: Duration) -> RpcOutcome<FrameResponse> {
        let answer = self.client.call(self.target, self.lane, request, wait).await;
        match &answer {
            Err(TransportCallError::Refused { refused: FrameRefusal::Halted { .. } | FrameRefusal::Diverged { .. }, .. }) => {
                self.halted.lock().insert(self.target);
            }
            Ok(_) => drop(self.halted.lock().remove(&self.target)),
            Err(_) => {}
        }
        answer.map_err(|error| match error {
            TransportCallError::Unreachable { .. } => RPCError::Unreachable(Unreachable::new(&error)),
            TransportCallError::Timeout { .. } => {
                RPCError::Timeout(Timeout { action, id: self.shared.me.raft_id, target: self.target, timeout: wait })
            }
            TransportCallError::Broken { .. } | TransportCallError::Refused { .. } => {
                RPCError::Network(NetworkError::new(&error))
            }
        })
    }

    /// Sends a snapshot, after checking with `Hello` that the target is reachable.
    ///
    /// The target may be down for days, and openraft reads a snapshot for every attempt. If the target does not respond, this
    /// drops the snapshot and keeps probing. It returns an error once the target is back, so that the next attempt sends a fresh
    /// snapshot.
    async fn send_snapshot(&self, vote: Vote, snapshot: Bytes, wait: Duration) -> RpcOutcome<FrameResponse> {
        let greet =
            || self.send(FrameRequest::Hello, RPCTypes::InstallSnapshot, self.shared.timeout_for(self.target, HELLO_TIMEOUT));
        if let Err(error) = greet().await {
            drop(snapshot);
            while greet().await.is_err() {
                sleep(RETRY_BACKOFF).await;
            }
            return Err(error);
        }
        let wait = wait.max(transfer_timeout(snapshot.len()));
        let request = FrameRequest::Snapshot { vote: VoteRecord::from(&vote), state: snapshot };
        let answer = self.send(request, RPCTypes::InstallSnapshot, wait).await;
        if answer.is_err() {
            // Pause before the retry, because the target may be recovering, which can also last for days.
            sleep(HELLO_TIMEOUT).await;
        }
        answer
    }

    /// Returns the time for which a vote is awaited. A late vote counts, but none that is older than a restarted voter assumes.
    fn vote_timeout(&self) -> Duration {
        self.shared.pace.get().extend(IN_FLIGHT_TIMEOUT)
    }

    async fn ask_vote(
        &self,
        asked: VoteRequest<Raft>,
        request: fn(VoteRequestBody) -> FrameRequest,
    ) -> RpcOutcome<VoteResponse<Raft>> {
        let body = VoteRequestBody {
            vote: VoteRecord::from(&asked.vote),
            last: place(asked.last_log_id.as_ref()),
            transfer: asked.leadership_transfer_from.is_some(),
        };
        let FrameResponse::Vote { vote, granted, last } = self.call(request(body), RPCTypes::Vote, self.vote_timeout()).await?
        else {
            return Err(unexpected(RPCTypes::Vote));
        };
        Ok(VoteResponse::new(self.validate_vote(vote)?.into_raft(), last.map(id), granted))
    }

    /// Sends one append request. `follows` is true if an earlier append has not been answered yet.
    async fn append(&self, rpc: AppendEntriesRequest<Raft>, follows: bool) -> RpcOutcome<AppendResult<Raft>> {
        let term = rpc.vote.leader_id.term;
        self.require_working_link(term).await?;
        let last = rpc.entries.last().map(|entry| entry.log_id).or(rpc.prev_log_id);
        let prev = place(rpc.prev_log_id.as_ref());
        let prev_chain = prev
            .and_then(|(term, index)| self.shared.chain.read().at(index).filter(|held| held.term == term).map(|held| held.chain));
        let bytes: usize = rpc.entries.iter().map(bytes_of).sum();
        let entries = rpc.entries.iter().map(LogEntry::from).collect();
        let vote = VoteRecord::from(&rpc.vote);
        let commit = place(rpc.leader_commit.as_ref());
        let request = FrameRequest::Append(AppendRequestBody { vote, prev, prev_chain, entries, commit, follows });
        let heartbeat_timeout = self.shared.pace.timers().heartbeat_timeout();
        let wait = match self.lane {
            Lane::Replication => heartbeat_timeout.max(self.shared.pace.get().extend(transfer_timeout(bytes))),
            Lane::Heartbeat | Lane::Snapshot | Lane::Link | Lane::Relay => heartbeat_timeout,
        };
        if bytes > 0 {
            self.shared
                .contacts
                .note_append_timeout(self.target, self.shared.pace.floor.heartbeat_timeout().max(transfer_timeout(bytes)));
        }
        let sent = runtime::now();
        let FrameResponse::Append(appended) = self.call(request, RPCTypes::AppendEntries, wait).await? else {
            return Err(unexpected(RPCTypes::AppendEntries));
        };
        if self.lane == Lane::Replication && !matches!(appended, Appended::HigherVote(_)) {
            self.keep_late_response_from_renewing_lease(sent).await;
        }
        // This response may renew the lease, and a lapse before it must still be noticed.
        self.lease.poll(term);
        Ok(match appended {
            Appended::Success => Ok(last),
            // This append may have overtaken the previous append, which has been accepted since. Reporting a conflict would make
            // openraft conclude that the follower lost entries. A network error makes it retry from the last matching entry
            // instead.
            Appended::Conflict if follows => {
                return Err(RPCError::Network(NetworkError::from_string("an append came too early")));
            }
            Appended::Conflict => {
                // A conflict without `prev` is invalid, because nothing can conflict with the start of a log.
                let log_id = rpc.prev_log_id.ok_or_else(|| unexpected(RPCTypes::AppendEntries))?;
                // Frames carry no hint, so openraft finds the last matching entry by bisection.
                Err(AppendError::Conflict { log_id, hint: None })
            }
            Appended::HigherVote(vote) => Err(AppendError::HigherVote(self.validate_vote(vote)?.into_raft())),
        })
    }

    /// Holds back a response that took longer than a heartbeat may take, until its request is as old as the lease.
    ///
    /// openraft renews the lease with every response, from the time at which the request was `sent`. A busy leader whose
    /// heartbeats all time out would thus regain its lease again and again, and never be replaced. The response cannot be
    /// discarded, because large entries may need that long.
    async fn keep_late_response_from_renewing_lease(&self, sent: Instant) {
        let timers = self.shared.pace.timers();
        if runtime::elapsed(sent) > timers.heartbeat_timeout() {
            runtime::sleep_until(sent + timers.election_timeout_max).await;
        }
    }

    /// Validates a vote from a response. Rejects a vote that shows this replica as the elected leader of a term in which it never
    /// campaigned, because openraft would then make it lead.
    fn validate_vote(&self, vote: VoteRecord) -> RpcOutcome<VoteRecord> {
        let (own, stood_until) = (self.shared.me.raft_id, self.shared.recovery.durable_state().term());
        if vote.committed && vote.voted_for == own && vote.term > stood_until {
            let reason = format!(
                "{} reports this replica as the leader of term {}, in which it never campaigned",
                self.shared.label(self.target),
                vote.term
            );
            return Err(RPCError::Network(NetworkError::from_string(reason)));
        }
        Ok(vote)
    }
}

impl RaftNetworkV2<Raft> for RaftClient {
    type SnapshotData = Bytes;

    async fn append_entries(&mut self, rpc: AppendEntriesRequest<Raft>, _option: RPCOption) -> RpcOutcome<AppendResult<Raft>> {
        self.append(rpc, false).await
    }

    /// Pipelines appends and yields their responses in order. The stream ends at the first failed append, because the appends
    /// after it would fail too.
    fn stream_append<'s, S>(&'s mut self, requests: S, _option: RPCOption) -> BoxFuture<'s, RpcOutcome<AppendResponses<'s>>>
    where
        S: Stream<Item = AppendEntriesRequest<Raft>> + OptionalSend + Unpin + 'static,
    {
        let peer = &*self;
        // This counts the bytes of entries that have been sent but not yet answered.
        let ahead = Arc::new(watch::Sender::new(0_usize));
        let spaced = stream::unfold((requests, ahead.subscribe(), false), |(mut requests, mut ahead, is_burst)| async move {
            if is_burst {
                sleep(BATCHING_DELAY).await;
            } else {
                drop(timeout(BATCHING_DELAY, ahead.wait_for(|ahead| *ahead == 0)).await);
            }
            drop(ahead.wait_for(|ahead| *ahead <= MAX_BYTES_IN_FLIGHT).await);
            let request = requests.next().await?;
            let is_burst = request.entries.len() > 1;
            Some((request, (requests, ahead, is_burst)))
        });
        let answers = spaced.map(move |rpc| {
            let ahead = ahead.clone();
            let (follows, bytes) = (*ahead.borrow() > 0, rpc.entries.iter().map(bytes_of).sum::<usize>());
            ahead.send_modify(|ahead| *ahead += bytes);
            async move {
                let appended = peer.append(rpc, follows).await;
                ahead.send_modify(|ahead| *ahead -= bytes);
                appended
            }
        });
        let answers = Some(answers.buffered(MAX_APPENDS_IN_FLIGHT).boxed());
        let until_refused = stream::unfold(answers, |answers: Option<AppendResponses<'s>>| async {
            let mut answers = answers?;
            let answer = answers.next().await?;
            let goes_on = matches!(answer, Ok(Ok(_)));
            Some((answer, goes_on.then_some(answers)))
        });
        Box::pin(async { Ok(until_refused.boxed()) })
    }

    async fn vote(&mut self, rpc: VoteRequest<Raft>, _option: RPCOption) -> RpcOutcome<VoteResponse<Raft>> {
        self.ask_vote(rpc, FrameRequest::Vote).await
    }

    /// Sends a pre-vote request. This must be overridden, because the trait's default implementation grants every pre-vote.
    async fn pre_vote(&mut self, rpc: VoteRequest<Raft>, _option: RPCOption) -> RpcOutcome<VoteResponse<Raft>> {
        self.ask_vote(rpc, FrameRequest::PreVote).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: RaftSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Raft>, StreamingError<Raft>> {
        let answer = tokio::select! {
            biased;
            answer = self.send_snapshot(vote, snapshot.snapshot, option.soft_ttl()) => answer?,
            closed = cancel => return Err(closed.into()),
        };
        let FrameResponse::Snapshot { vote } = answer else {
            return Err(unexpected(RPCTypes::InstallSnapshot).into());
        };
        Ok(SnapshotResponse::new(self.validate_vote(vote)?.into_raft()))
    }

    async fn transfer_leader(
        &mut self,
        asked: TransferLeaderRequest<Raft>,
        _option: RPCOption,
    ) -> RpcOutcome<TransferLeaderResponse<Raft>> {
        let vote = VoteRecord::from(asked.from_leader());
        let request = FrameRequest::TransferLeader { vote, to: *asked.to_node_id(), last: place(asked.last_log_id()) };
        let FrameResponse::TransferLeader(answer) = self.call(request, RPCTypes::TransferLeader, self.vote_timeout()).await?
        else {
            return Err(unexpected(RPCTypes::TransferLeader));
        };
        Ok(answer.map_err(|refused| match refused {
            TransferRefused::VoteChanged { expected, actual } => {
                TransferLeaderError::VoteChanged { expected: expected.into_raft(), actual: actual.into_raft() }
            }
            TransferRefused::LogNotFlushed { expected, actual } => {
                TransferLeaderError::LogNotFlushed { expected: expected.map(id), actual: actual.map(id) }
            }
        }))
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(iter::repeat(RETRY_BACKOFF)))
    }
}

pub(super) fn place(id: Option<&LogId>) -> Option<TermIndex> {
    id.map(from_log_id)
}

pub(super) fn id((term, index): TermIndex) -> LogId {
    log_id(term, index)
}

/// Returns the size of an entry's command in bytes. The minimum is 1, so that an empty entry still counts as in flight.
fn bytes_of(entry: &RaftEntryOf) -> usize {
    match &entry.payload {
        EntryPayload::Normal(command) => command.0.len().max(1),
        EntryPayload::Blank | EntryPayload::Membership(_) => 1,
    }
}

fn unexpected(asked: RPCTypes) -> RPCError<Raft> {
    RPCError::Network(NetworkError::from_string(format!("an answer of another kind to {asked}")))
}

#[cfg(test)]
mod tests;
