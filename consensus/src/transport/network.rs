//! openraft's network over our transport.

use std::collections::BTreeSet;
use std::future::Future;
use std::iter;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, Stream, StreamExt};
use ollin_link::{Lane, way_time};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{Backoff, RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendError, StreamAppendResult, TransferLeaderError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{EntryPayload, OptionalSend};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::client::{CallError, Client};
use super::frame::{AppendAsked, Appended, Refused, Request, Response, TransferRefused, VoteAsked};
use super::peers::Shared;
use crate::chain::Place;
use crate::entry::Entry;
use crate::incarnation::RaftId;
use crate::membership::Member;
use crate::raft::{LogId, Raft, RaftEntryOf, Vote, VoteRecord, from_log_id, log_id};
use crate::runtime::{sleep, timeout};

/// How long a replica that cannot be reached is left alone.
const BACKOFF: Duration = Duration::from_millis(100);

/// How long a greeting may take that comes before a snapshot, and the pause after one that was not taken.
const GREETING: Duration = Duration::from_millis(500);

/// Appends that may be on their way to one replica at a time. With one, a claim would wait until the notice that the former is committed
/// has gone its way, and so take two round trips.
const APPENDS_UNDER_WAY: usize = 16;

/// Behind an append with entries the next one leaves when that is answered, or after so long. Over a short way the entries of many callers
/// gather meanwhile, and go as one.
const GATHERING: Duration = Duration::from_millis(1);

/// Behind more bytes of entries than this the next append waits for their answer, however long it takes: a replica that has much to catch up
/// over a thin way would get all of it late, and none in time.
const BYTES_UNDER_WAY: usize = 64 << 10;

type RaftSnapshot = openraft::type_config::alias::SnapshotOf<Raft, Bytes>;
type Answer<T> = Result<T, RPCError<Raft>>;
/// The answers to appends that are on their way.
type Appending<'s> = BoxStream<'s, Answer<StreamAppendResult<Raft>>>;

/// Raft ids of those that last answered that they were halted, or hold another history.
type Halted = Arc<Mutex<BTreeSet<RaftId>>>;

/// Makes the ways to other replicas.
pub(crate) struct Network {
    client: Client,
    shared: Shared,
    halted: Halted,
}

/// The way to one replica, for one kind of call.
pub(crate) struct Peer {
    client: Client,
    shared: Shared,
    target: RaftId,
    lane: Lane,
    halted: Halted,
}

impl Network {
    pub(crate) fn new(client: Client, shared: Shared) -> Self {
        Self { client, shared, halted: Halted::default() }
    }

    fn peer(&self, target: RaftId, lane: Lane) -> Peer {
        Peer { client: self.client.clone(), shared: self.shared.clone(), target, lane, halted: Arc::clone(&self.halted) }
    }
}

impl RaftNetworkFactory<Raft> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: RaftId, _node: &Member) -> Peer {
        self.peer(target, Lane::Replication)
    }

    async fn new_heartbeat_client(&mut self, target: RaftId, _node: &Member) -> Peer {
        self.peer(target, Lane::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: RaftId, _node: &Member) -> Peer {
        self.peer(target, Lane::Snapshot)
    }
}

impl Peer {
    /// One that is halted may stay so for days: it is greeted and not sent the same entries, or a whole snapshot, ten times a second.
    async fn call(&self, request: Request, action: RPCTypes, wait: Duration) -> Answer<Response> {
        if self.halted.lock().contains(&self.target) {
            self.send(Request::Hello, action, wait).await?;
        }
        self.send(request, action, wait).await
    }

    async fn send(&self, request: Request, action: RPCTypes, wait: Duration) -> Answer<Response> {
        let answer = self.client.call(self.target, self.lane, request, wait).await;
        match &answer {
            Err(CallError::Refused { refused: Refused::Halted { .. } | Refused::Diverged { .. }, .. }) => {
                self.halted.lock().insert(self.target);
            }
            Ok(_) => drop(self.halted.lock().remove(&self.target)),
            Err(_) => {}
        }
        answer.map_err(|error| match error {
            CallError::Unreachable { .. } => RPCError::Unreachable(Unreachable::new(&error)),
            CallError::Timeout { .. } => {
                RPCError::Timeout(Timeout { action, id: self.shared.me.raft_id, target: self.target, timeout: wait })
            }
            CallError::Broken { .. } | CallError::Refused { .. } => RPCError::Network(NetworkError::new(&error)),
        })
    }

    /// openraft reads a snapshot for every try, and the target may be down for days. So it is greeted first, and as long as it does not answer
    /// this try goes on, without the snapshot: it ends once the target is there, and the next one has a fresh one.
    async fn send_snapshot(&self, vote: Vote, snapshot: Bytes, wait: Duration) -> Answer<Response> {
        let greet = || self.send(Request::Hello, RPCTypes::InstallSnapshot, GREETING);
        if let Err(error) = greet().await {
            drop(snapshot);
            while greet().await.is_err() {
                sleep(BACKOFF).await;
            }
            return Err(error);
        }
        let wait = wait.max(way_time(snapshot.len()));
        let request = Request::Snapshot { vote: VoteRecord::from(&vote), state: snapshot };
        let answer = self.send(request, RPCTypes::InstallSnapshot, wait).await;
        if answer.is_err() {
            // It may be recovering, which can take as long.
            sleep(GREETING).await;
        }
        answer
    }

    async fn ask_vote(
        &self,
        asked: VoteRequest<Raft>,
        request: fn(VoteAsked) -> Request,
        option: &RPCOption,
    ) -> Answer<VoteResponse<Raft>> {
        let body = VoteAsked {
            vote: VoteRecord::from(&asked.vote),
            last: place(asked.last_log_id.as_ref()),
            transfer: asked.leadership_transfer,
        };
        let Response::Vote { vote, granted, last } = self.call(request(body), RPCTypes::Vote, option.soft_ttl()).await? else {
            return Err(unexpected(RPCTypes::Vote));
        };
        Ok(VoteResponse::new(self.believed(vote)?.into_raft(), last.map(id), granted))
    }

    /// `follows`: an append before this one is not answered yet.
    async fn append(&self, rpc: AppendEntriesRequest<Raft>, follows: bool, option: &RPCOption) -> Answer<Appended> {
        let prev = place(rpc.prev_log_id.as_ref());
        let prev_chain = prev
            .and_then(|(term, index)| self.shared.chain.read().at(index).filter(|held| held.term == term).map(|held| held.chain));
        let bytes: usize = rpc.entries.iter().map(bytes_of).sum();
        let entries = rpc.entries.iter().map(Entry::from).collect();
        let vote = VoteRecord::from(&rpc.vote);
        let commit = place(rpc.leader_commit.as_ref());
        let request = Request::Append(AppendAsked { vote, prev, prev_chain, entries, commit, follows });
        let wait = match self.lane {
            Lane::Replication => option.soft_ttl().max(way_time(bytes)),
            Lane::Heartbeat | Lane::Snapshot | Lane::Link | Lane::Relay => option.soft_ttl(),
        };
        let Response::Append(appended) = self.call(request, RPCTypes::AppendEntries, wait).await? else {
            return Err(unexpected(RPCTypes::AppendEntries));
        };
        if let Appended::HigherVote(vote) = appended {
            self.believed(vote)?;
        }
        Ok(appended)
    }

    /// A vote that was answered, unless it says that this replica was elected in a term for which it never stood: openraft would have it lead.
    fn believed(&self, vote: VoteRecord) -> Answer<VoteRecord> {
        let (own, stood_until) = (self.shared.me.raft_id, self.shared.recovery.promise().term());
        if vote.committed && vote.voted_for == own && vote.term > stood_until {
            let reason = format!("{} says that this one leads in term {}", self.shared.label(self.target), vote.term);
            return Err(RPCError::Network(NetworkError::from_string(reason)));
        }
        Ok(vote)
    }
}

impl RaftNetworkV2<Raft> for Peer {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Raft>,
        option: RPCOption,
    ) -> Answer<AppendEntriesResponse<Raft>> {
        Ok(match self.append(rpc, false, &option).await? {
            Appended::Success => AppendEntriesResponse::Success,
            Appended::Conflict => AppendEntriesResponse::Conflict,
            Appended::HigherVote(vote) => AppendEntriesResponse::HigherVote(vote.into_raft()),
        })
    }

    /// Several at a time, answered in their order; it ends with the first that is refused, for what follows that one would be too.
    fn stream_append<'s, S>(&'s mut self, requests: S, option: RPCOption) -> BoxFuture<'s, Answer<Appending<'s>>>
    where
        S: Stream<Item = AppendEntriesRequest<Raft>> + OptionalSend + Unpin + 'static,
    {
        let peer = &*self;
        // Bytes of entries that are not answered yet.
        let ahead = Arc::new(watch::Sender::new(0_usize));
        let spaced = stream::unfold((requests, ahead.subscribe()), |(mut requests, mut ahead)| async {
            drop(timeout(GATHERING, ahead.wait_for(|ahead| *ahead == 0)).await);
            drop(ahead.wait_for(|ahead| *ahead <= BYTES_UNDER_WAY).await);
            Some((requests.next().await?, (requests, ahead)))
        });
        let answers = spaced.map(move |rpc| {
            let (option, ahead) = (option.clone(), ahead.clone());
            let (follows, bytes) = (*ahead.borrow() > 0, rpc.entries.iter().map(bytes_of).sum::<usize>());
            ahead.send_modify(|ahead| *ahead += bytes);
            async move {
                let prev = rpc.prev_log_id;
                let last = rpc.entries.last().map(|entry| entry.log_id).or(prev);
                let appended = peer.append(rpc, follows, &option).await;
                ahead.send_modify(|ahead| *ahead -= bytes);
                Ok(match appended? {
                    Appended::Success => Ok(last),
                    // It may have overtaken the one before it, which was taken since. To openraft a conflict there would be a log that has lost
                    // entries: it asks again instead, from where the logs are known to match.
                    Appended::Conflict if follows => {
                        return Err(RPCError::Network(NetworkError::from_string("an append came too early")));
                    }
                    // Nothing can be in conflict with the beginning of a log.
                    Appended::Conflict => {
                        Err(StreamAppendError::Conflict(prev.ok_or_else(|| unexpected(RPCTypes::AppendEntries))?))
                    }
                    Appended::HigherVote(vote) => Err(StreamAppendError::HigherVote(vote.into_raft())),
                })
            }
        });
        let answers = Some(answers.buffered(APPENDS_UNDER_WAY).boxed());
        let until_refused = stream::unfold(answers, |answers: Option<Appending<'s>>| async {
            let mut answers = answers?;
            let answer = answers.next().await?;
            let goes_on = matches!(answer, Ok(Ok(_)));
            Some((answer, goes_on.then_some(answers)))
        });
        Box::pin(async { Ok(until_refused.boxed()) })
    }

    async fn vote(&mut self, rpc: VoteRequest<Raft>, option: RPCOption) -> Answer<VoteResponse<Raft>> {
        self.ask_vote(rpc, Request::Vote, &option).await
    }

    /// The trait's own body would grant.
    async fn pre_vote(&mut self, rpc: VoteRequest<Raft>, option: RPCOption) -> Answer<VoteResponse<Raft>> {
        self.ask_vote(rpc, Request::PreVote, &option).await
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
        let Response::Snapshot { vote } = answer else {
            return Err(unexpected(RPCTypes::InstallSnapshot).into());
        };
        Ok(SnapshotResponse::new(self.believed(vote)?.into_raft()))
    }

    async fn transfer_leader(
        &mut self,
        asked: TransferLeaderRequest<Raft>,
        option: RPCOption,
    ) -> Answer<TransferLeaderResponse<Raft>> {
        let vote = VoteRecord::from(asked.from_leader());
        let request = Request::TransferLeader { vote, to: *asked.to_node_id(), last: place(asked.last_log_id()) };
        let Response::TransferLeader(answer) = self.call(request, RPCTypes::TransferLeader, option.soft_ttl()).await? else {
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
        Some(Backoff::new(iter::repeat(BACKOFF)))
    }
}

pub(super) fn place(id: Option<&LogId>) -> Option<Place> {
    id.map(from_log_id)
}

pub(super) fn id((term, index): Place) -> LogId {
    log_id(term, index)
}

/// At least one: an entry counts even if it says nothing.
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
