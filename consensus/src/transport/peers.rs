//! The state that the transport's client and server share. It covers this process's identity, the members, and the process last
//! seen under each Raft id.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ollin_link::{Fingerprint, Services};
use ollin_planted::{Fault, planted};
use ollin_protocol::units::{ReplicaId, Slot};
use ollin_text::comma_separated;
use parking_lot::{Mutex, RwLock};
use serde::Serialize;
use tokio::sync::watch;

use super::contact::Contacts;
use super::divergence::Divergence;
use super::election_state::EndedLease;
use super::frame::{FrameRefusal, ReplicaFrame};
use super::known_members::{KnownMembers, SetBy};
use crate::config::RaftTimers;
use crate::membership::{Member, MembershipRecord};
use crate::pace::{Pace, PaceKeeper};
use crate::primitives::chain::{ChainIndex, EntryHash, Position, TermIndex};
use crate::primitives::halt::HaltSwitch;
use crate::primitives::incarnation::{Incarnation, MemberLabel, RaftId};
use crate::primitives::release_info::ReleaseInfo;
use crate::primitives::rules::upgrade::MAX_REPORT_AGE_MS;
use crate::recovery::{Recovery, SenderCheck, SenderReport};
use crate::runtime;

/// The time after its last frame for which a process is assumed to be alive. Within this time, another process under the same
/// Raft id is accepted only after a check that the first is gone.
const LIVENESS_TIMEOUT: Duration = Duration::from_secs(5);

/// The identity of this process, made up of its cluster, replica number, Raft id and boot nonce.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocalProcess {
    pub(crate) cluster: [u8; 16],
    /// The replica's number in `cluster.json`, which stays the same when its Raft id changes.
    pub(crate) name: ReplicaId,
    pub(crate) raft_id: RaftId,
    pub(crate) boot: u64,
}

/// The transport state shared by the client, the server and status reporting. Each lock is held for one lookup or update, never
/// across an await.
#[derive(Clone)]
pub(crate) struct TransportState {
    pub(crate) me: LocalProcess,
    book: Arc<RwLock<KnownMembers>>,
    divergence: Arc<Mutex<Divergence>>,
    heard: Arc<Mutex<BTreeMap<RaftId, LastContact>>>,
    confirmed: Arc<Mutex<BTreeMap<RaftId, u64>>>,
    pub(crate) chain: Arc<RwLock<ChainIndex>>,
    pub(crate) recovery: Recovery,
    pub(crate) halt: HaltSwitch,
    pub(crate) contacts: Contacts,
    pub(crate) services: Services,
    pub(crate) pace: PaceKeeper,
    /// The latest lease that has ended before its time.
    pub(crate) ended_lease: watch::Sender<Option<EndedLease>>,
}

#[derive(Clone, Copy, Debug)]
struct LastContact {
    boot: u64,
    at: Instant,
}

/// The result of comparing a frame's sender with the process last seen under the same Raft id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SenderProcess {
    /// The sender is accepted as the current process of its Raft id. Either no other process was seen under that id, or the other
    /// process has been silent for `LIVENESS_TIMEOUT`.
    Known,
    /// Another process was recently seen under the sender's Raft id, and may still be alive. `boot` is that process's boot nonce.
    Other { boot: u64 },
}

impl LocalProcess {
    pub(crate) const fn incarnation(&self) -> Incarnation {
        Incarnation { raft_id: self.raft_id, boot: self.boot }
    }
}

impl TransportState {
    pub(crate) fn new(
        me: LocalProcess,
        members: BTreeMap<RaftId, Member>,
        chain: Arc<RwLock<ChainIndex>>,
        recovery: Recovery,
        halt: HaltSwitch,
        timers: RaftTimers,
    ) -> Self {
        let book = Arc::new(RwLock::new(KnownMembers::new(members)));
        let (contacts, services) = (Contacts::default(), Services::default());
        let (divergence, heard, confirmed) = (Arc::default(), Arc::default(), Arc::default());
        let (pace, ended_lease) = (PaceKeeper::new(timers), watch::Sender::default());
        Self { me, book, divergence, heard, confirmed, chain, recovery, halt, contacts, services, pace, ended_lease }
    }

    /// Returns the timeout for a request that needs the answer of this very `member`, and gets `timeout` in a quick cluster. The
    /// member may be further away than the pace allows for.
    pub(crate) fn timeout_for(&self, member: RaftId, timeout: Duration) -> Duration {
        let of_link = Pace::of_step(self.contacts.recurring_round_trip(member).unwrap_or_default());
        self.pace.get().max(of_link).extend(timeout)
    }

    pub(crate) fn member(&self, raft_id: RaftId) -> Option<Member> {
        self.book.read().members().get(&raft_id).cloned()
    }

    pub(crate) fn members(&self) -> BTreeMap<RaftId, Member> {
        self.book.read().members().clone()
    }

    /// Returns the replica number for a Raft id, or `None` if the id is not a member.
    pub(crate) fn name(&self, id: RaftId) -> Option<ReplicaId> {
        self.book.read().members().get(&id).map(|member| member.name)
    }

    pub(crate) fn label(&self, id: RaftId) -> MemberLabel {
        self.name(id).map_or(MemberLabel::Unlisted(id), MemberLabel::Member)
    }

    /// Returns a replica's current Raft id. If the membership lists two ids for it, returns the newer id.
    pub(crate) fn id(&self, name: ReplicaId) -> Option<RaftId> {
        self.book.read().members().iter().rfind(|(_, member)| member.name == name).map(|(id, _)| *id)
    }

    /// Halts this replica permanently because its Raft id was removed at log index `index`. `later` is its new Raft id, if it has
    /// one.
    pub(crate) fn retire(&self, index: u64, later: Option<RaftId>) {
        let LocalProcess { name, raft_id, .. } = self.me;
        let what = later.map_or_else(
            || format!("replica {name} was removed from the cluster at log index {index} ({raft_id}). To take it in again"),
            |later| {
                let old = format!("{raft_id}, whose store this is, was given up at log index {index}");
                format!("replica {name} goes on under {later}: {old}. To go on here")
            },
        );
        let add = if later.is_some() { "" } else { ", then `ollin cluster add` on a member" };
        self.halt.halt_as_no_member(&format!(
            "{what}, stop it and discard this store: `ollin cluster discard` here{add}, then start it"
        ));
    }

    /// Sets the members and voters from the log's membership, which replaces the list in `cluster.json`.
    pub(crate) fn set_members(&self, set_by: SetBy, membership: MembershipRecord) {
        self.set_voters(membership.configurations);
        self.book.write().set_from_log(set_by, membership.members);
    }

    /// Sets the voter configurations used to decide whether a quorum still shares this replica's history after logs diverge.
    pub(crate) fn set_voters(&self, configurations: Vec<BTreeSet<RaftId>>) {
        self.divergence.lock().set_voters(configurations);
    }

    /// Returns the voters of each configuration. There are two sets during a joint change.
    pub(crate) fn voters(&self) -> Vec<BTreeSet<RaftId>> {
        self.divergence.lock().voters().to_vec()
    }

    /// Returns the replicas whose logs have diverged from this replica's log.
    pub(crate) fn diverged_replicas(&self) -> Vec<ReplicaId> {
        let contradicting_replicas = self.divergence.lock().replicas();
        contradicting_replicas.into_iter().filter_map(|id| self.name(id)).collect()
    }

    /// Records a membership that another member reports as applied.
    pub(crate) fn record_reported_members(&self, set_by: SetBy, members: BTreeMap<RaftId, Member>) {
        self.book.write().set_from_report(set_by, members);
    }

    /// Records that an unknown certificate was refused. It may belong to a member that joined after the latest membership that
    /// this replica knows.
    pub(super) fn note_stranger(&self) {
        self.book.write().note_stranger();
    }

    pub(super) fn take_stranger(&self) -> bool {
        self.book.write().take_stranger()
    }

    pub(super) fn is_member_certificate(&self, fingerprint: &Fingerprint) -> bool {
        self.book.read().members().values().any(|member| member.fingerprint == *fingerprint)
    }

    /// Returns the Raft id of the member with this certificate.
    pub(crate) fn member_with(&self, fingerprint: &Fingerprint) -> Option<RaftId> {
        self.book.read().members().iter().rfind(|(_, member)| member.fingerprint == *fingerprint).map(|(id, _)| *id)
    }

    pub(crate) fn last_heard(&self, raft_id: RaftId) -> Option<Duration> {
        self.heard.lock().get(&raft_id).map(|heard| runtime::elapsed(heard.at))
    }

    /// Returns the process recently seen under `raft_id`, or this process if the id is our own.
    pub(super) fn process(&self, raft_id: RaftId) -> Option<Incarnation> {
        if raft_id == self.me.raft_id {
            return Some(self.me.incarnation());
        }
        let heard =
            self.heard.lock().get(&raft_id).copied().filter(|heard| runtime::elapsed_ms(heard.at) <= MAX_REPORT_AGE_MS)?;
        Some(Incarnation { raft_id, boot: heard.boot })
    }

    /// Returns the Ollin release that the process under `raft_id` runs, if that process has reported it.
    pub(crate) fn program(&self, raft_id: RaftId) -> Option<ReleaseInfo> {
        self.contacts.program(self.process(raft_id)?)
    }

    /// Records a frame's sender as the current process of its Raft id, unless a different process was seen under that id
    /// recently.
    pub(super) fn record_contact(&self, Incarnation { raft_id, boot }: Incarnation) -> SenderProcess {
        let liveness = self.pace.get().extend(LIVENESS_TIMEOUT);
        let mut heard = self.heard.lock();
        match heard.get(&raft_id) {
            Some(last) if last.boot != boot && runtime::elapsed(last.at) < liveness && !planted(Fault::SecondProcessServed) => {
                SenderProcess::Other { boot: last.boot }
            }
            Some(_) | None => {
                heard.insert(raft_id, LastContact { boot, at: runtime::now() });
                SenderProcess::Known
            }
        }
    }

    /// Records the process that responded at a member's address. It becomes the confirmed process for that Raft id, replacing any
    /// other.
    pub(crate) fn confirm_process(&self, Incarnation { raft_id, boot }: Incarnation) {
        self.contacts.note_answer(raft_id);
        self.confirmed.lock().insert(raft_id, boot);
        self.replace(Incarnation { raft_id, boot });
    }

    /// Checks whether a process other than `sender` has been heard under its Raft id after `since`, whether or not it takes part.
    pub(super) fn has_heard_another(&self, sender: Incarnation, since: Instant) -> bool {
        self.heard.lock().get(&sender.raft_id).is_some_and(|last| last.boot != sender.boot && last.at > since)
    }

    /// Checks whether a process other than `sender` has begun to take part under its Raft id since the boot nonce `before` did.
    ///
    /// A frame that was under way meanwhile may come from a process that has ended. It must not be recorded, because the newer
    /// process would then count as replaced, and halt.
    pub(super) fn is_overtaken(&self, sender: Incarnation, before: Option<u64>) -> bool {
        let current = self.recovery.current_boot(sender.raft_id);
        current != before && current != Some(sender.boot)
    }

    /// Checks whether the given process was the last to respond at its member's address (safety rule R8).
    pub(super) fn is_confirmed(&self, Incarnation { raft_id, boot }: Incarnation) -> bool {
        self.confirmed.lock().get(&raft_id) == Some(&boot)
    }

    /// Records the given process as current for its Raft id, replacing a process that no longer responds.
    pub(super) fn replace(&self, Incarnation { raft_id, boot }: Incarnation) {
        self.heard.lock().insert(raft_id, LastContact { boot, at: runtime::now() });
    }

    pub(super) fn frame<B: Serialize>(&self, to: RaftId, body: B) -> ReplicaFrame<B> {
        let LocalProcess { cluster, raft_id, boot, .. } = self.me;
        let (memory, durable_state) = (self.recovery.status(), self.recovery.durable_state());
        let (demands, last) = (self.recovery.demands().all(), self.chain.read().last_position());
        let demands = if planted(Fault::DoubtNotSent) { Vec::new() } else { demands };
        let begun = if demands.is_empty() { Slot::default() } else { self.recovery.demands().begun() };
        ReplicaFrame { cluster, from: raft_id, to, boot, last, memory, demands, begun, durable_state, body }
    }

    /// Passes the sender's recovery information to `Recovery`. Must be called before anything else processes the frame.
    ///
    /// # Errors
    /// [`FrameRefusal::Superseded`] if another process has replaced the sender. All frames from a replaced process are refused.
    pub(super) fn record_sender(&self, said: &SenderReport<'_>) -> Result<(), FrameRefusal> {
        match self.recovery.record_sender(said) {
            Ok(SenderCheck::Accepted) => {}
            Ok(SenderCheck::Superseded) => return Err(FrameRefusal::Superseded { id: said.raft_id, boot: said.boot }),
            Err(error) => self.halt.halt_on_anchor_error(&error),
        }
        Ok(())
    }

    /// Halts this process because the replica `by` reports that it was replaced. Another process used its Raft id while it was
    /// suspended, so this store lacks what that process voted for or acknowledged.
    pub(super) fn halt_as_superseded(&self, by: MemberLabel) {
        let LocalProcess { name, raft_id, .. } = self.me;
        if let Err(error) = self.recovery.distrust() {
            return self.halt.halt(format!(
                "replica {name} was superseded, and its anchor cannot be removed, so a restart could wrongly trust the store: {error}"
            ));
        }
        self.halt.halt(format!(
            "while this process stood still, another one took part as replica {name} ({raft_id}): {by} has heard it, and \
             this store lacks what it promised. See that the other one stays down. Stop this one, lay the store aside \
             (`ollin cluster discard --data-directory DIRECTORY --confirm {name}`), start it, and bring it back as a new member: \
             `ollin cluster heal {name}`"
        ));
    }

    /// Compares a peer's log position with the local log. Refuses the peer if it holds a different entry at the same term and
    /// index, and keeps refusing it until the logs agree at that index.
    pub(super) fn compare(&self, peer: Incarnation, position: &Position) -> Result<(), FrameRefusal> {
        let Position { term, index, .. } = *position;
        let (is_common, contradicts) = {
            let chain = self.chain.read();
            (chain.at(index).is_some_and(|own| own.term == term), chain.contradicts(position))
        };
        if contradicts {
            self.on_divergence(peer, (term, index));
            return Err(FrameRefusal::Diverged { term, index });
        }
        let mut divergence = self.divergence.lock();
        if is_common {
            divergence.agrees(peer.raft_id, index);
        }
        // The local log may have no entry to compare at the peer's position, so also check for a divergence found earlier.
        divergence.disputed_entry(peer).map_or(Ok(()), |(term, index)| Err(FrameRefusal::Diverged { term, index }))
    }

    /// Handles a peer that holds a different entry at the same term and index.
    ///
    /// This replica halts if no quorum can share its history. Otherwise it ignores the peer from now on, and demands that the
    /// slots that have begun be closed, because duties in the peer's log may have been signed.
    pub(super) fn on_divergence(&self, peer: Incarnation, (term, index): TermIndex) {
        let (is_new, prevails) = {
            let mut divergence = self.divergence.lock();
            (divergence.note(peer, (term, index)), divergence.leaves_no_quorum())
        };
        let own = self.chain.read().at(index).map(|own| own.chain);
        let here = own.map_or_else(|| "unknown".to_owned(), |chain| chain.to_string());
        let other = self.label(peer.raft_id);
        if prevails {
            let contradicting_replicas = comma_separated(self.diverged_replicas());
            let name = self.me.name;
            return self.halt.halt(format!(
                "the logs diverge: entry {index} of term {term} has chain {here} here and another one at {other}, and no quorum can \
                 share this history (replicas that contradict it: {contradicting_replicas}). If the others go on, stop this one, lay the store aside \
                 (`ollin cluster discard --data-directory DIRECTORY --confirm {name}`), start it, and bring it back as a new member: \
                 `ollin cluster heal {name}`"
            ));
        }
        if !is_new || planted(Fault::DissentWithoutClosing) {
            return;
        }
        tracing::error!(%other, term, index, chain = here, "the logs diverge: frames from that replica are now refused");
        // Identify the demand by the disputed entry and not by the process, so that finding the same divergence again, even after
        // a restart, gives the same demand.
        let mark = own.map_or(index, EntryHash::prefix_u64);
        if let Err(error) = self.recovery.demand(Incarnation { boot: mark, ..peer }) {
            self.halt.halt_on_anchor_error(&error);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::primitives::incarnation::tests::incarnation;
    use crate::raft::VoteRecord;
    use crate::recovery::DurableState;

    fn shared() -> TransportState {
        let me = LocalProcess { cluster: [0; 16], name: ReplicaId::new(1), raft_id: RaftId::new(1), boot: 1 };
        let recovery = Recovery::whole(crate::recovery::DurableState::default());
        TransportState::new(me, BTreeMap::new(), Arc::default(), recovery, HaltSwitch::new(), RaftTimers::SHARED_HOSTS)
    }

    #[test]
    fn a_members_new_process_is_trusted_only_once_confirmed_at_the_members_address() {
        let shared = shared();
        assert_eq!(shared.record_contact(incarnation(2, 10)), SenderProcess::Known);
        assert_eq!(shared.record_contact(incarnation(2, 11)), SenderProcess::Other { boot: 10 });
        assert_eq!(shared.record_contact(incarnation(2, 10)), SenderProcess::Known);
        assert!(!shared.is_confirmed(incarnation(2, 11)));
        shared.confirm_process(incarnation(2, 11));
        assert!(shared.is_confirmed(incarnation(2, 11)) && !shared.is_confirmed(incarnation(2, 10)));
        assert_eq!(shared.record_contact(incarnation(2, 11)), SenderProcess::Known);
    }

    #[test]
    fn frames_from_a_superseded_process_are_refused_unless_it_is_recovering() {
        let here = shared();
        let at = |boot, durable_state| TransportState {
            me: LocalProcess { boot, raft_id: RaftId::new(2), ..here.me },
            recovery: Recovery::whole(durable_state),
            ..shared()
        };
        let hears = |from: &TransportState| here.record_sender(&from.frame(RaftId::new(1), ()).sender_report());
        let (empty, more) = (
            DurableState::default(),
            DurableState { vote: Some(VoteRecord { term: 3, voted_for: RaftId::new(1), committed: false }), last: None },
        );
        let (paused, copy) = (at(10, empty), at(11, empty));
        let is_refused =
            |heard: Result<(), FrameRefusal>| matches!(heard, Err(FrameRefusal::Superseded { id, .. }) if id.get() == 2);
        assert!(hears(&paused).is_ok() && hears(&copy).is_ok() && hears(&copy).is_ok());
        assert!(is_refused(hears(&paused)), "although both have promised the same");
        assert!(hears(&copy).is_ok());
        let calls_the_roll = TransportState { recovery: Recovery::new(empty), ..paused };
        assert!(hears(&calls_the_roll).is_ok(), "it is told then what it lacks");
        // A process never seen before is refused if it lacks durable state that the current process has reported.
        assert!(hears(&at(12, more)).is_ok());
        assert!(is_refused(hears(&at(13, empty))));
        assert!(hears(&at(14, more)).is_ok(), "it was started on the same disk");
    }

    #[test]
    fn frames_carry_pending_demands_to_close_slots_to_other_replicas() {
        let (first, second) = (shared(), shared());
        first.recovery.demands().adopt(&[incarnation(3, 30)]);
        first.recovery.demands().record_begun_slot(Slot::new(110));
        let frame = first.frame(RaftId::new(2), ());
        assert_eq!(frame.demands, [incarnation(3, 30)], "with votes, entries and answers alike");
        second.record_sender(&frame.sender_report()).unwrap();
        assert_eq!(
            (second.recovery.demands().all(), second.recovery.demands().begun()),
            (vec![incarnation(3, 30)], Slot::new(110))
        );
    }
}
