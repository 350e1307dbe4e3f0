//! The recovery of this process: what it has promised, and how far it may be relied on.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ollin_planted::{Fault, planted};
use ollin_protocol::units::{ReplicaId, Slot};
use openraft::raft::VoteRequest;
use openraft::storage::RaftStateMachine;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::succession::{Heard, Noted, Successions};
use super::{Anchor, Demands, LastWord, Memory, Promise, Seen, replace};
use crate::chain::Place;
use crate::entry::StoredMembership;
use crate::incarnation::{Incarnation, RaftId};
use crate::raft::{Raft, Vote, log_id};
use crate::runtime;

/// How long a vote or an acknowledgement of the process before may be on its way to a voter that was not heard.
pub(crate) const LINGER: Duration = Duration::from_secs(2);
/// How long a candidate with a shorter log is remembered: it tries again sooner.
const OUTRANKED: Duration = Duration::from_secs(2);
/// A vote for this id is a vote for nobody: ids of replicas start at 1.
const NOBODY: RaftId = RaftId::new(0);

/// Shared by store, transport, role and status. Each lock is held for one look-up or one write to memory, never across an await.
#[derive(Clone, Debug)]
pub(crate) struct Recovery {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    memory: watch::Sender<Memory>,
    /// What is durable here.
    own: watch::Sender<Promise>,
    anchor: Mutex<Option<Anchored>>,
    /// Until the own log has come this far, it neither campaigns nor votes for a shorter one.
    target: Mutex<Option<Place>>,
    missing: Mutex<BTreeSet<RaftId>>,
    /// The members that the roll call has heard of: some may be newer than this replica's log.
    names: Mutex<BTreeMap<RaftId, ReplicaId>>,
    excused: watch::Sender<BTreeSet<RaftId>>,
    campaigns: Mutex<Campaigns>,
    demands: Demands,
    /// Who takes part under each Raft id.
    heard: Mutex<BTreeMap<RaftId, Heard>>,
}

/// The anchor of this process.
#[derive(Debug)]
struct Anchored {
    anchor: Box<dyn Anchor>,
    raft_id: RaftId,
    boot: u64,
}

/// What a frame says of its sender.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Said<'a> {
    pub(crate) raft_id: RaftId,
    pub(crate) boot: u64,
    /// It does not only ask: what it says counts from here on.
    pub(crate) takes_part: bool,
    pub(crate) demands: &'a [Incarnation],
    pub(crate) begun: Slot,
    pub(crate) promise: &'a Promise,
}

/// Whether this replica campaigns: if it may, as far as its memory goes, and is wanted to.
#[derive(Clone, Copy, Debug)]
struct Campaigns {
    may: bool,
    /// `None`: nobody has said yet.
    wanted: Option<bool>,
    /// When a candidate with a shorter log last asked for this replica's vote.
    outranked: Option<Instant>,
}

impl Campaigns {
    /// Who is not wanted to leaves elections to better replicas; but one whose log is shorter does not get this vote, nor, it may be, that of
    /// a voter that waits for these very entries (safety rule R6): of three voters it cannot win then.
    fn enabled(&self) -> bool {
        let is_needed = || self.outranked.is_some_and(|at| runtime::elapsed(at) < OUTRANKED);
        self.may && self.wanted.is_some_and(|wanted| wanted || is_needed())
    }
}

/// Over any state machine: the store reports to the recovery, not the other way round.
type RaftHandle<Machine> = openraft::Raft<Raft, Machine>;

impl Recovery {
    /// A process that starts with `own` on its disk, and knows nothing yet.
    pub(crate) fn new(own: Promise) -> Self {
        let inner = Inner {
            memory: watch::Sender::new(if planted(Fault::NoRollCall) { Memory::Whole } else { Memory::Recovering }),
            own: watch::Sender::new(own),
            anchor: Mutex::default(),
            target: Mutex::default(),
            missing: Mutex::default(),
            names: Mutex::default(),
            excused: watch::Sender::default(),
            campaigns: Mutex::new(Campaigns { may: false, wanted: Some(true), outranked: None }),
            demands: Demands::default(),
            heard: Mutex::default(),
        };
        Self { inner: Arc::new(inner) }
    }

    /// Keeps the anchor of this Raft id from here on. The store bears the mark of this process, `boot`.
    pub(crate) fn anchored(&self, anchor: Box<dyn Anchor>, raft_id: RaftId, boot: u64) {
        *self.inner.anchor.lock() = Some(Anchored { anchor, raft_id, boot });
    }

    /// The anchor shows that this process continues the one before, and knows what that one knew of the others.
    pub(crate) fn continues(&self, known: &Successions) {
        if !planted(Fault::SuccessionForgotten) {
            self.learn(known);
        }
        self.inner.memory.send_replace(Memory::Whole);
    }

    /// For tests of what comes after.
    #[cfg(test)]
    pub(crate) fn whole(own: Promise) -> Self {
        let recovery = Self::new(own);
        recovery.inner.memory.send_replace(Memory::Whole);
        recovery
    }

    /// Its own memory, and what it has heard of others': while a demand is open that it knows of, its own word is not sure either.
    pub(crate) fn memory(&self) -> Memory {
        let own = *self.inner.memory.borrow();
        if own == Memory::Whole && !self.inner.demands.is_empty() && !planted(Fault::DoubtHidden) {
            Memory::Doubtful
        } else {
            own
        }
    }

    pub(crate) fn watch_memory(&self) -> watch::Receiver<Memory> {
        self.inner.memory.subscribe()
    }

    /// What is durable here.
    pub(crate) fn promise(&self) -> Promise {
        *self.inner.own.borrow()
    }

    pub(crate) fn demands(&self) -> &Demands {
        &self.inner.demands
    }

    /// Whom the roll call waits for.
    pub(crate) fn missing(&self) -> BTreeMap<RaftId, ReplicaId> {
        let (missing, mut names) = (self.inner.missing.lock().clone(), self.inner.names.lock().clone());
        names.retain(|id, _| missing.contains(id));
        names
    }

    pub(crate) fn set_missing(&self, missing: BTreeSet<RaftId>) {
        *self.inner.missing.lock() = missing;
    }

    pub(crate) fn learn_names(&self, names: &BTreeMap<RaftId, ReplicaId>) {
        self.inner.names.lock().extend(names);
    }

    /// Until this replica's log has come so far, it votes for no shorter one.
    pub(crate) fn set_target(&self, target: Option<Place>) {
        *self.inner.target.lock() = target;
    }

    pub(crate) fn watch_promise(&self) -> watch::Receiver<Promise> {
        self.inner.own.subscribe()
    }

    /// Those whom an operator has declared to be down.
    pub(crate) fn excused(&self) -> &watch::Sender<BTreeSet<RaftId>> {
        &self.inner.excused
    }

    /// This process takes part, and demands a closing for what it may have forgotten.
    pub(crate) fn doubt(&self, own: Incarnation) {
        self.inner.demands.adopt(&[own]);
        self.inner.memory.send_replace(Memory::Doubtful);
    }

    /// An operator says that `raft_id` is down: it is no longer waited for, and a closing is demanded.
    pub(crate) fn excuse(&self, raft_id: RaftId) {
        self.inner.excused.send_if_modified(|excused| excused.insert(raft_id));
    }

    /// Notes what a frame says of its sender. Before Raft sees the frame.
    ///
    /// # Errors
    /// If the anchor cannot be removed: a demand that was heard must survive a restart.
    pub(crate) fn note(&self, said: &Said<'_>) -> io::Result<Noted> {
        if !said.takes_part {
            return Ok(Noted::Heard);
        }
        // In one step: between a look and a note another frame could make the sender one that is gone, or its successor.
        let (noted, is_another) = {
            let mut heard = self.inner.heard.lock();
            let before = heard.get(&said.raft_id).map(Heard::boot);
            let noted = heard.entry(said.raft_id).or_insert_with(|| Heard::first(said)).hear(said);
            (noted, before != Some(said.boot))
        };
        if noted == Noted::Superseded {
            return Ok(noted);
        }
        // Before the demand: whoever sees that goes by it.
        self.inner.demands.saw(said.begun);
        let doubts = !planted(Fault::DoubtNotAdopted) && self.inner.demands.adopt(said.demands);
        if is_another || doubts {
            self.anchor()?;
        }
        Ok(noted)
    }

    /// Demands a closing for something else than the memory of a process.
    ///
    /// # Errors
    /// If the anchor cannot be removed: the demand must survive a restart.
    pub(crate) fn demand(&self, demand: Incarnation) -> io::Result<()> {
        if self.inner.demands.adopt(&[demand]) { self.anchor() } else { Ok(()) }
    }

    /// Takes over what others know of who takes part.
    fn learn(&self, seen: &Successions) {
        let mut heard = self.inner.heard.lock();
        for (id, succession) in seen {
            heard.entry(*id).or_insert_with(|| Heard::of(succession)).learn(succession);
        }
    }

    /// Who takes part under each Raft id, as far as this process knows.
    fn successions(&self) -> Successions {
        self.inner.heard.lock().iter().map(|(id, heard)| (*id, heard.succession().clone())).collect()
    }

    /// Takes over what those that answer a roll call know of who takes part. One that stood still while another process took its place
    /// does not speak for its replica.
    pub(crate) fn hear_out(&self, answers: &mut BTreeMap<RaftId, Seen>) {
        if planted(Fault::SuccessionNotTold) {
            return;
        }
        for answer in answers.values() {
            self.learn(&answer.successions);
        }
        let heard = self.inner.heard.lock();
        answers.retain(|id, answer| !heard.get(id).is_some_and(|heard| heard.is_gone(answer.boot)));
    }

    /// Forgets the demands that a closing has settled.
    ///
    /// # Errors
    /// If the anchor can neither be written nor removed.
    pub(crate) fn settle(&self, settled: &VecDeque<Incarnation>) -> io::Result<()> {
        if self.inner.demands.settle(settled) { self.anchor() } else { Ok(()) }
    }

    /// What `raft_id` was heard to have promised, in the life of this process.
    pub(crate) fn heard_of(&self, raft_id: RaftId) -> Option<Promise> {
        self.inner.heard.lock().get(&raft_id).and_then(Heard::promise)
    }

    /// Whether the process `boot` is the last one that was heard under a Raft id.
    #[cfg(test)]
    pub(crate) fn has_heard(&self, raft_id: RaftId, boot: u64) -> bool {
        self.inner.heard.lock().get(&raft_id).is_some_and(|heard| heard.boot() == boot)
    }

    /// Whether this replica's memory lets it campaign at all.
    pub(crate) fn may_campaign(&self) -> bool {
        self.inner.campaigns.lock().may
    }

    /// Whether it may, and has been told whether to: what leads needs more than a log.
    pub(crate) fn could_lead(&self) -> bool {
        let campaigns = self.inner.campaigns.lock();
        campaigns.may && campaigns.wanted.is_some()
    }

    /// It does not campaign until [`Self::set_campaigns`] says that it is to.
    pub(crate) fn stand_back(&self) {
        self.inner.campaigns.lock().wanted = None;
    }

    /// Whether it is wanted to; it does only once it may.
    pub(crate) fn set_campaigns(&self, raft: &RaftHandle<impl RaftStateMachine<Raft>>, wanted: bool) {
        let mut campaigns = self.inner.campaigns.lock();
        campaigns.wanted = Some(wanted);
        raft.runtime_config().elect(campaigns.enabled());
    }

    /// A candidate whose last entry is `last` asks for this replica's vote.
    pub(crate) fn hear_candidate(&self, raft: &RaftHandle<impl RaftStateMachine<Raft>>, last: Option<Place>) {
        if last < self.promise().place() {
            let mut campaigns = self.inner.campaigns.lock();
            campaigns.outranked = Some(runtime::now());
            raft.runtime_config().elect(campaigns.enabled());
        }
    }

    pub(crate) fn permit_campaigns(&self, raft: &RaftHandle<impl RaftStateMachine<Raft>>) -> io::Result<()> {
        {
            let mut campaigns = self.inner.campaigns.lock();
            campaigns.may = true;
            raft.runtime_config().elect(campaigns.enabled());
        }
        self.anchor()
    }

    /// Writes or removes the anchor, as what is known now demands.
    fn anchor(&self) -> io::Result<()> {
        let anchor = self.inner.anchor.lock();
        self.write(anchor.as_ref(), &self.promise())
    }

    /// Whether a candidate with this last entry may be voted for.
    pub(crate) fn admits(&self, last: Option<Place>) -> bool {
        self.inner.target.lock().is_none_or(|target| last >= Some(target) || planted(Fault::ShortLogVotedFor))
    }

    /// The store has made `promise` durable. Called before anything that rests on it is acknowledged.
    ///
    /// # Errors
    /// If the anchor can neither be written nor removed: a stale one would prove what is not so.
    pub(crate) fn synced(&self, promise: Promise) -> io::Result<()> {
        let anchor = self.inner.anchor.lock();
        self.inner.own.send_replace(promise);
        self.write(anchor.as_ref(), &promise)
    }

    fn write(&self, anchored: Option<&Anchored>, promise: &Promise) -> io::Result<()> {
        let Some(Anchored { anchor, raft_id, boot }) = anchored else { return Ok(()) };
        // What is owed after a roll call, the awaited entry and open demands, must survive a plain restart: without an anchor the
        // roll is called again.
        if (self.memory() != Memory::Whole || !self.may_campaign()) && !planted(Fault::AnchorWhileOwed) {
            return anchor.remove();
        }
        let word = LastWord { promise: *promise, left_by: vec![*boot], successions: self.successions() };
        replace(anchor.as_ref(), *raft_id, &word)
    }

    /// What this process holds is not all that was promised under its Raft id. No anchor proves it from here on, so that the next start
    /// calls the roll.
    ///
    /// # Errors
    /// If the anchor cannot be removed.
    pub(crate) fn distrust(&self) -> io::Result<()> {
        self.inner.memory.send_replace(Memory::Recovering);
        self.anchor()
    }

    /// Votes for nobody in `term`, durably: the process before may have voted in it.
    pub(crate) async fn raise_vote(&self, raft: &RaftHandle<impl RaftStateMachine<Raft>>, term: u64) -> Result<(), String> {
        let promise = self.promise();
        if promise.term() >= term || planted(Fault::TermNotRaised) {
            return Ok(());
        }
        let last = promise.place().map(|(term, index)| log_id(term, index));
        let answer = raft.vote(VoteRequest::new(Vote::new(term, NOBODY), last)).await.map_err(|error| error.to_string())?;
        let mut own = self.inner.own.subscribe();
        let durable = own.wait_for(|promise| promise.term() >= term);
        match runtime::timeout(LINGER, durable).await {
            Ok(_) => Ok(()),
            Err(_) => Err(format!("the term cannot be raised to {term}: raft says {answer}")),
        }
    }

    pub(crate) fn become_whole(&self) -> io::Result<()> {
        self.inner.memory.send_replace(Memory::Whole);
        self.anchor()
    }
}

/// Answers another replica's roll call.
pub(crate) fn seen(recovery: &Recovery, boot: u64, to: RaftId, membership: StoredMembership) -> Seen {
    Seen {
        boot,
        memory: recovery.memory(),
        promise: recovery.promise(),
        heard_of_you: recovery.heard_of(to),
        successions: recovery.successions(),
        membership,
    }
}
