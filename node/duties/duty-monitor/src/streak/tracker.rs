//! The task that exchanges the tallies of finished slots with the other replicas, and keeps the count of slots missed in a row.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use alloy_primitives::Address;
use futures::future::{join, join_all};
use ollin_consensus::{ServiceLink, SetupPhase, SigningLog};
use ollin_link::{Inbox, Service, ServiceId, Versioned};
use ollin_protocol::units::{ReplicaId, Slot};
use ollin_schema::view::{MissReason, RECENT_SLOTS, SlotDuties};
use tokio::sync::{mpsc, watch};

use super::tally::Opinions;
use super::{
    AttesterCounts, AttesterCountsFeed, DutyCount, LastDutiesFeed, MissStreak, SecondOpinion, SlotReview, SlotTally, StreakFeed,
};

/// The service by which a replica asks another for its tally of a slot. The response is `None` if it has not reviewed that slot.
const TALLY_SERVICE: Service<TallyRequest, Option<SlotTally>> = Service::new(ServiceId::DutyTallies);
/// The time for which another replica is asked for its tally. It may review the slot later than this replica, because its clock
/// or its L1 endpoint is behind.
const TALLY_TIMEOUT: Duration = Duration::from_secs(4);
const RETRY_BACKOFF: Duration = Duration::from_millis(250);
/// The number of recent slots whose tallies are kept for other replicas, and the number of reviews that may wait to be counted.
const KEPT_SLOTS: usize = 64;

/// The address of a later rollup, or `None` for the cluster's first rollup.
type LaterRollup = Option<Address>;
/// A slot of the first rollup, or in version 2 a later rollup with a slot of its own.
type TallyRequest = Versioned<Slot, (Address, Slot)>;
type TallyLink = ServiceLink<TallyRequest, Option<SlotTally>>;
type RecentTallies = BTreeMap<LaterRollup, BTreeMap<Slot, SlotTally>>;

/// The task that counts the slots in a row with a missed duty.
pub(crate) struct StreakTracker {
    replica: ReplicaId,
    link: TallyLink,
    requests: Inbox<TallyRequest, Option<SlotTally>>,
    reviews: mpsc::Receiver<(LaterRollup, StreakEvent)>,
    tallies: watch::Receiver<RecentTallies>,
    streak: watch::Sender<Option<MissStreak>>,
    by_attester: watch::Sender<BTreeMap<Address, AttesterCounts>>,
    last_duties: watch::Sender<VecDeque<SlotDuties>>,
    /// True if the cluster was created while this process ran, and has not done a duty yet.
    awaits_first_duty: bool,
}

/// The handle with which one rollup's recorder of missed duties submits its reviews.
#[derive(Clone)]
pub(crate) struct ReviewSender {
    rollup: LaterRollup,
    reviews: mpsc::Sender<(LaterRollup, StreakEvent)>,
    tallies: watch::Sender<RecentTallies>,
}

enum StreakEvent {
    Reviewed {
        review: SlotReview,
        epoch_slots: u64,
    },
    /// The cluster has no duties on the rollup any more.
    Retired,
}

impl StreakTracker {
    pub(crate) fn new(log: &SigningLog) -> (Self, ReviewSender, StreakFeed) {
        let (link, requests) = log.link(TALLY_SERVICE);
        let (send_reviews, reviews) = mpsc::channel(KEPT_SLOTS);
        let (send_tallies, tallies) = watch::channel(BTreeMap::new());
        let (streak, feed) = watch::channel(None);
        let tracker = Self {
            replica: log.replica(),
            link,
            requests,
            reviews,
            tallies,
            streak,
            by_attester: watch::Sender::default(),
            last_duties: watch::Sender::default(),
            awaits_first_duty: log.view().phase != SetupPhase::Open,
        };
        (tracker, ReviewSender { rollup: None, reviews: send_reviews, tallies: send_tallies }, feed)
    }

    pub(crate) fn by_attester(&self) -> AttesterCountsFeed {
        self.by_attester.subscribe()
    }

    pub(crate) fn last_duties(&self) -> LastDutiesFeed {
        self.last_duties.subscribe()
    }

    /// Counts the reviewed slots and serves the other replicas, for as long as the signing log runs.
    pub(crate) async fn run(self) {
        let Self { replica, link, requests, mut reviews, tallies, streak, by_attester, last_duties, mut awaits_first_duty } =
            self;
        let serve = requests.serve(|_, request| {
            let (rollup, slot) = match request {
                Versioned::V1(slot) => (None, slot),
                Versioned::V2((rollup, slot)) => (Some(rollup), slot),
            };
            Some(tallies.borrow().get(&rollup).and_then(|tallies| tallies.get(&slot).copied()))
        });
        let count = async {
            // Create the series at once. Prometheus cannot see the first increase of a counter that it has never seen at zero.
            add_to_metrics(&SlotTally::default());
            let mut streaks = BTreeMap::new();
            let mut recent = BTreeMap::new();
            while let Some((later_rollup, event)) = reviews.recv().await {
                let before = streaks.remove(&later_rollup);
                recent.remove(&later_rollup);
                if let StreakEvent::Reviewed { review, epoch_slots } = event {
                    let opinions = gather_opinions(&link, replica, later_rollup, &review).await;
                    let (tally, recorded_by) = review.conclude(replica, &opinions);
                    add_to_metrics(&tally);
                    if awaits_first_duty && (tally.proposals.done > 0 || tally.attestations.done > 0) {
                        // Official nodes can start only after the cluster's creation, so the slots until then show no fault.
                        last_duties.send_modify(|list| list.retain(|slot| slot.reason != Some(MissReason::NotAsked)));
                        by_attester.send_modify(|counts| counts.values_mut().for_each(AttesterCounts::forget_last_misses));
                        awaits_first_duty = false;
                    }
                    by_attester.send_modify(|counts| review.attesters.add_to(counts, &tally));
                    last_duties.send_modify(|list| append_slot(list, later_rollup, review.slot, &tally));
                    let after = MissStreak::after(before, review.slot, &tally, recorded_by);
                    let after = after.map(|streak| (later_rollup, MissStreak { later_rollup, ..streak }));
                    streaks.extend(after);
                    recent.extend(after.filter(|(_, streak)| streak.is_recent(review.slot, epoch_slots)));
                }
                streak.send_replace(recent.values().copied().max_by_key(|streak| streak.slots));
            }
        };
        join(serve, count).await;
    }
}

impl ReviewSender {
    pub(crate) fn for_later_rollup(&self, rollup: Address) -> Self {
        Self { rollup: Some(rollup), ..self.clone() }
    }

    pub(crate) fn end_streak(&self) {
        // If the queue is full, the next slot repeats the event.
        drop(self.reviews.try_send((self.rollup, StreakEvent::Retired)));
    }

    /// Makes the review's tally available to the other replicas at once, and queues the review to be counted.
    pub(crate) fn send(&self, review: SlotReview, epoch_slots: u64) {
        self.tallies.send_modify(|tallies| {
            let tallies = tallies.entry(self.rollup).or_default();
            tallies.entry(review.slot).or_insert(review.tally);
            if tallies.len() > KEPT_SLOTS {
                tallies.pop_first();
            }
        });
        if let Err(error) = self.reviews.try_send((self.rollup, StreakEvent::Reviewed { review, epoch_slots })) {
            tracing::debug!(%error, "a slot is left out of the count of duties missed in a row");
        }
    }
}

async fn gather_opinions(link: &TallyLink, own: ReplicaId, rollup: LaterRollup, review: &SlotReview) -> Opinions {
    let asked = match &review.second_opinion {
        SecondOpinion::Nobody => BTreeSet::new(),
        SecondOpinion::Leaders { latest_first, .. } => latest_first.iter().copied().filter(|leader| *leader != own).collect(),
        SecondOpinion::Everybody => link.replicas(),
    };
    let ask = |replica| async move {
        (replica, tokio::time::timeout(TALLY_TIMEOUT, request_tally(link, replica, rollup, review.slot)).await.ok().flatten())
    };
    join_all(asked.into_iter().map(ask)).await.into_iter().collect()
}

/// Asks `replica` until it has a tally of `slot`. Returns `None` at once if the replica is down or lacks the service.
async fn request_tally(link: &TallyLink, replica: ReplicaId, rollup: LaterRollup, slot: Slot) -> Option<SlotTally> {
    let request = rollup.map_or(Versioned::V1(slot), |rollup| Versioned::V2((rollup, slot)));
    loop {
        if let Some(tally) = link.ask(replica, &request, TALLY_TIMEOUT).await.ok()? {
            return Some(tally);
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    }
}

/// Appends a slot to the list of the last duties, if anything was owed in it.
fn append_slot(list: &mut VecDeque<SlotDuties>, rollup: LaterRollup, slot: Slot, tally: &SlotTally) {
    let SlotTally { proposals, attestations } = *tally;
    if *tally != SlotTally::default() {
        list.push_back(SlotDuties {
            rollup,
            slot,
            slot_starts_at: None,
            has_proposal: proposals != DutyCount::default(),
            done: proposals.done.saturating_add(attestations.done),
            missed: proposals.missed.saturating_add(attestations.missed),
            reason: tally.reason(),
        });
    }
    if list.len() > RECENT_SLOTS {
        list.pop_front();
    }
}

fn add_to_metrics(tally: &SlotTally) {
    for (kind, DutyCount { done, missed, .. }) in [("proposal", tally.proposals), ("attestation", tally.attestations)] {
        metrics::counter!("ollin_duties_total", "kind" => kind, "result" => "done").increment(done);
        metrics::counter!("ollin_duties_total", "kind" => kind, "result" => "missed").increment(missed);
    }
    let is_skipped = tally.proposals.reason == Some(MissReason::NotAsked);
    metrics::counter!("ollin_proposals_skipped_total").increment(is_skipped.into());
}

#[cfg(test)]
mod tests {
    use ollin_fuzz::Fuzz;
    use ollin_link::Message;

    use super::*;

    #[test]
    fn a_request_for_a_tally_means_the_first_rollup_unless_it_names_another() {
        let (rollup, slot) = (Address::repeat_byte(7), Slot::new(5));
        assert_eq!(TallyRequest::from_message(&[1, 5]), Some(Versioned::V1(slot)));
        assert_eq!(TallyRequest::V2((rollup, slot)).to_message(), [&[2, 20][..], &[7; 20], &[5]].concat());
        assert_eq!(TallyRequest::from_message(&[2, 5]), None);
    }

    #[test]
    fn slot_tally_encoding_is_stable_and_one_fuzzed_tally_never_triggers_a_streak_warning() {
        let response = Some(SlotTally::missed_proposal(MissReason::InvalidProposal)).to_message();
        assert_eq!(response, [1, 1, 0, 1, 1, 31, 0, 0, 0][..]);
        Fuzz::new("slot-tally").seeds([Vec::from(response)]).run(|bytes| {
            let Some(Some(tally)) = Option::<SlotTally>::from_message(bytes) else { return };
            let streak = MissStreak::after(None, Slot::new(1), &tally, ReplicaId::new(1));
            assert_eq!(streak.is_some(), tally.reason().is_some());
            assert_eq!(streak.and_then(|streak| streak.warning()), None);
        });
    }
}
