//! Chooses the publisher's next action for a slot's bundle, as a pure function of the log's state and the L1 head.

use ollin_consensus::{AttemptContent, RecordedAttempt};
use ollin_planted::{Fault, planted};
use ollin_protocol::units::Slot;

/// The inputs for choosing the publisher's next action while a bundle is not yet on L1.
#[derive(Clone, Debug)]
pub struct PublishFacts<'a> {
    pub slot: Slot,
    /// True if the slot's bundle is to be sent, and false if only its votes are.
    pub has_bundle: bool,
    /// The attempts recorded at the nonce that L1 mines next, oldest first.
    pub open: &'a [RecordedAttempt],
    /// True if a nonce with recorded attempts is spent on L1, and it is not yet known which attempt was mined.
    pub spent: bool,
    /// True if L1 expects a lower nonce than the nonce of our pending attempts. They cannot be mined until that gap is filled.
    pub behind_gap: bool,
    /// The L1 time at which this process last sent the newest attempt, or `None` if it has not sent it.
    pub sent_at: Option<u64>,
    /// True if L1's current fees exceed what the newest attempt offers.
    pub outpriced: bool,
    /// True if the pools refused the newest attempt when this process last sent it, because they hold a transaction of the other
    /// kind from the same account: one without blobs if the attempt has some, or the other way round.
    pub is_other_kind_pending: bool,
    /// The timestamp of the L1 head, in Unix seconds.
    pub head_time: u64,
    /// The start of the slot, in Unix seconds.
    pub slot_start: u64,
    /// The end of the slot, in Unix seconds. This is the first second that is too late.
    pub slot_end: u64,
    /// The wall-clock time, in Unix seconds.
    pub now: u64,
    /// The time between L1 blocks, in seconds.
    pub l1_slot_duration: u64,
    /// The L1 time, in seconds, after which an attempt that was not mined is replaced with higher fees.
    pub stall: u64,
    /// The maximum number of attempts for one slot at one nonce.
    pub max_attempts: usize,
}

/// The publisher's next step for a slot's bundle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublishAction {
    /// The publisher looks up which of its pending attempts was mined, because L1 shows their nonce as spent.
    Resolve,
    /// The publisher marks a nonce as unspent again in the log, because L1 still expects that nonce and mines no later one.
    CloseGap,
    /// The publisher records a new attempt with this slot's bundle. It replaces the pending attempts at their nonce, or uses a
    /// new nonce if none is pending.
    Record,
    /// The publisher records a cancellation without a blob, which replaces a transaction without blobs that someone else has sent
    /// from its account. The bundle follows at the next nonce.
    CancelPlain,
    /// The publisher sends the newest recorded attempt. A resend uses the same bytes.
    Send,
    /// The publisher waits for the next L1 block.
    Wait,
    /// The slot's checkpoint can no longer be mined in time. No transaction is ever started for a past slot.
    SlotOver,
}

/// Decides the next action. It first handles a spent nonce, then checks the slot's time window, and then looks at the newest
/// attempt.
pub fn decide(facts: &PublishFacts<'_>) -> PublishAction {
    if facts.spent {
        return PublishAction::Resolve;
    }
    let next_block = facts.head_time.saturating_add(facts.l1_slot_duration);
    if facts.next_block_time().max(facts.now) >= facts.slot_end && !planted(Fault::PastSlotSent) {
        return PublishAction::SlotOver;
    }
    if next_block < facts.slot_start {
        return PublishAction::Wait;
    }
    let Some(newest) = facts.open.last() else { return facts.unless_behind_gap(PublishAction::Record) };
    let is_stalled = facts.is_stalled();
    if let Some(action) = facts.action_against_other_kind(newest) {
        return facts.unless_behind_gap(action);
    }
    if newest.request.content.is_cancellation() {
        // A cancellation is valid in any slot, so resend it until it is mined. Replace it only if L1's fees have risen above its
        // own.
        let is_due = facts.sent_at.is_none() || is_stalled;
        let is_replaced = is_stalled && facts.outpriced && newest.request.content == AttemptContent::Cancellation;
        let action = if is_replaced { PublishAction::Record } else { PublishAction::Send };
        return if is_due { facts.unless_behind_gap(action) } else { PublishAction::Wait };
    }
    if newest.request.slot < facts.slot && !planted(Fault::OldAttemptResent) {
        return facts.unless_behind_gap(PublishAction::Record);
    }
    // A bundle replaces votes that were sent alone, but votes never replace a bundle.
    match (facts.has_bundle, newest.request.bundle_duty().is_some()) {
        (true, false) => return facts.unless_behind_gap(PublishAction::Record),
        (false, true) => return PublishAction::Wait,
        (true, true) | (false, false) => {}
    }
    if facts.sent_at.is_none() {
        return PublishAction::Send;
    }
    match is_stalled {
        // Votes alone are not raised within their slot, because each attempt doubles what the next checkpoint may have to pay.
        true if facts.may_record_bundle() => facts.unless_behind_gap(PublishAction::Record),
        // Resend the stalled attempt, because L1's transaction pools may have dropped it.
        true => PublishAction::Send,
        false => PublishAction::Wait,
    }
}

impl PublishFacts<'_> {
    /// Checks whether this process has sent the newest attempt, and that attempt has had its time to be mined.
    pub fn is_stalled(&self) -> bool {
        self.sent_at.is_some_and(|sent_at| self.head_time >= sent_at.saturating_add(self.stall))
    }

    /// Returns the attempt that gets past a transaction of the other kind in L1's pools, or `None` if none is needed or allowed.
    fn action_against_other_kind(&self, newest: &RecordedAttempt) -> Option<PublishAction> {
        let needs_cancellation = match (is_plain(newest), self.is_other_kind_pending) {
            // The blob transaction in the pool may be an older attempt, which gets its time to be mined.
            (true, true) => return (self.is_stalled() && self.may_record_bundle()).then_some(PublishAction::Record),
            // No bundle can replace a plain cancellation, so one that stays unmined must pay more.
            (true, false) => self.is_stalled(),
            (false, is_pending) => is_pending,
        };
        (needs_cancellation && self.may_record(is_plain)).then_some(PublishAction::CancelPlain)
    }

    fn may_record_bundle(&self) -> bool {
        self.may_record(|attempt| !is_plain(attempt) && attempt.request.calls().is_none_or(|calls| calls.has_bundle))
    }

    /// Checks whether there is a bundle to send, and the slot has room for another attempt of the kind that `is_counted` selects.
    /// The limit keeps an endpoint from driving up the fees by false refusals.
    fn may_record(&self, is_counted: fn(&RecordedAttempt) -> bool) -> bool {
        let of_slot = self.open.iter().filter(|attempt| attempt.request.slot == self.slot && is_counted(attempt));
        self.has_bundle && of_slot.count() < self.max_attempts
    }

    /// Returns the timestamp of the next L1 block that could include a transaction sent now. Blocks arrive shortly after their
    /// timestamp, so a block that is due counts as built even if we have not seen it.
    fn next_block_time(&self) -> u64 {
        let duration = self.l1_slot_duration.max(1);
        let built = self.now.saturating_sub(self.head_time).saturating_sub(1) / duration;
        self.head_time.saturating_add(duration.saturating_mul(built.saturating_add(1)))
    }

    /// Returns `CloseGap` instead of `action` if there is a nonce gap. Nothing can be mined past a gap, so each new attempt would
    /// only double the fees again.
    fn unless_behind_gap(&self, action: PublishAction) -> PublishAction {
        if self.behind_gap { PublishAction::CloseGap } else { action }
    }
}

fn is_plain(attempt: &RecordedAttempt) -> bool {
    attempt.request.content == AttemptContent::PlainCancellation
}

/// Returns the L1 time from which an attempt sent at `now` counts as waiting to be mined, which determines when its fees are
/// raised. A transaction sent in the last third of an L1 slot is too late for the next block, so its wait starts one block later.
pub(crate) fn waits_since(head_time: u64, now: u64, l1_slot_duration: u64) -> u64 {
    let duration = l1_slot_duration.max(1);
    let passed = now.saturating_sub(head_time).saturating_add(duration / 3) / duration;
    head_time.saturating_add(passed.saturating_mul(duration))
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy::primitives::Address;
    use ollin_consensus::{AttemptRequest, Fees, ProposerCalls};
    use ollin_guard::{Duty, DutyKind};

    fn attempt(slot: u64, number: u32) -> RecordedAttempt {
        let slot = Slot::new(slot);
        let request = AttemptRequest {
            slot,
            publisher: Address::ZERO,
            nonce: 3,
            content: AttemptContent::Bundle {
                duty: Duty { attester: Address::ZERO, slot, kind: DutyKind::AttestationsAndSigners },
            },
            gas_limit: 1,
            fees: Fees { max_priority_fee_per_gas: 1, max_fee_per_gas: 1, max_fee_per_blob_gas: 1 },
        };
        RecordedAttempt { number, request, holds_blobs: true, root: None }
    }

    fn facts(open: &[RecordedAttempt]) -> PublishFacts<'_> {
        PublishFacts {
            slot: Slot::new(9),
            has_bundle: true,
            open,
            spent: false,
            behind_gap: false,
            sent_at: None,
            outpriced: false,
            is_other_kind_pending: false,
            head_time: 1000,
            slot_start: 1000,
            slot_end: 1012,
            now: 1001,
            l1_slot_duration: 1,
            stall: 3,
            max_attempts: 4,
        }
    }

    #[test]
    fn an_attempt_is_recorded_before_it_is_sent() {
        assert_eq!(decide(&facts(&[])), PublishAction::Record);
        assert_eq!(decide(&facts(&[attempt(9, 0)])), PublishAction::Send);
    }

    #[test]
    fn an_attempt_of_an_earlier_slot_is_replaced_and_never_sent() {
        assert_eq!(decide(&facts(&[attempt(8, 0)])), PublishAction::Record);
    }

    #[test]
    fn a_stalled_attempt_is_bumped_a_limited_number_of_times() {
        let one = [attempt(9, 0)];
        let sent = PublishFacts { sent_at: Some(997), ..facts(&one) };
        assert_eq!(decide(&sent), PublishAction::Record);
        assert_eq!(decide(&PublishFacts { sent_at: Some(998), ..sent.clone() }), PublishAction::Wait);
        let four = [attempt(9, 0), attempt(9, 1), attempt(9, 2), attempt(9, 3)];
        assert_eq!(
            decide(&PublishFacts { sent_at: Some(900), ..facts(&four) }),
            PublishAction::Send,
            "the pools may have lost it"
        );
        assert_eq!(decide(&PublishFacts { sent_at: Some(998), ..facts(&four) }), PublishAction::Wait);
    }

    fn votes_alone(slot: u64) -> RecordedAttempt {
        let mut attempt = attempt(slot, 0);
        let attester = Address::ZERO;
        let calls = ProposerCalls { attester, has_bundle: false, has_signal: true, has_slashing_vote: false, execution: None };
        attempt.request.content = AttemptContent::Calls(calls);
        attempt
    }

    #[test]
    fn a_bundle_replaces_a_votes_only_attempt_which_does_not_count_toward_the_attempt_limit() {
        assert_eq!(decide(&PublishFacts { sent_at: Some(1000), ..facts(&[votes_alone(9)]) }), PublishAction::Record);
        let open = [votes_alone(9), attempt(9, 1)];
        assert_eq!(decide(&PublishFacts { sent_at: Some(900), max_attempts: 2, ..facts(&open) }), PublishAction::Record);
    }

    #[test]
    fn a_votes_only_attempt_never_replaces_its_slots_bundle_and_is_never_fee_bumped() {
        let for_votes = |open: &[RecordedAttempt], sent_at| decide(&PublishFacts { has_bundle: false, sent_at, ..facts(open) });
        assert_eq!(for_votes(&[attempt(9, 0)], None), PublishAction::Wait);
        assert_eq!(for_votes(&[attempt(9, 0)], Some(900)), PublishAction::Wait);
        assert_eq!(for_votes(&[votes_alone(9)], Some(900)), PublishAction::Send);
        assert_eq!(for_votes(&[votes_alone(8)], Some(900)), PublishAction::Record);
    }

    #[test]
    fn the_stall_timer_starts_one_block_later_for_an_attempt_sent_late_in_an_l1_slot() {
        let since = |now| waits_since(1_200, now, 12);
        assert_eq!([since(1_190), since(1_200), since(1_207), since(1_208), since(1_300)], [1_200, 1_200, 1_200, 1_212, 1_296]);
    }

    #[test]
    fn a_cancellation_of_any_slot_is_sent_until_it_is_mined() {
        let mut cancelled = [attempt(7, 0), attempt(8, 1)];
        cancelled[1].request.content = AttemptContent::Cancellation;
        let facts = facts(&cancelled);
        assert_eq!(decide(&facts), PublishAction::Send);
        assert_eq!(decide(&PublishFacts { sent_at: Some(998), ..facts.clone() }), PublishAction::Wait);
        assert_eq!(decide(&PublishFacts { sent_at: Some(997), ..facts.clone() }), PublishAction::Send);
        let dear = PublishFacts { outpriced: true, ..facts };
        assert_eq!(decide(&dear), PublishAction::Send, "the price may fall again");
        assert_eq!(
            decide(&PublishFacts { sent_at: Some(997), ..dear }),
            PublishAction::Record,
            "else it would stand there as long as L1 is dear"
        );
    }

    fn plain(slot: u64, number: u32) -> RecordedAttempt {
        let mut attempt = attempt(slot, number);
        attempt.request.content = AttemptContent::PlainCancellation;
        RecordedAttempt { holds_blobs: false, ..attempt }
    }

    /// Returns the facts right after the pools have refused the newest attempt for its kind.
    fn refused(open: &[RecordedAttempt]) -> PublishFacts<'_> {
        PublishFacts { is_other_kind_pending: true, sent_at: Some(1000), ..facts(open) }
    }

    #[test]
    fn an_attempt_that_the_pool_refuses_for_its_kind_is_followed_by_the_other_kind() {
        let mut with_blob = attempt(8, 1);
        with_blob.request.content = AttemptContent::Cancellation;
        assert_eq!(decide(&refused(&[attempt(9, 0)])), PublishAction::CancelPlain);
        assert_eq!(decide(&refused(&[attempt(8, 0), with_blob])), PublishAction::CancelPlain);
        let both = [attempt(9, 0), plain(9, 1)];
        assert_eq!(decide(&refused(&both)), PublishAction::Wait);
        assert_eq!(decide(&PublishFacts { sent_at: Some(997), ..refused(&both) }), PublishAction::Record);
        let votes = [votes_alone(9)];
        assert_eq!(
            decide(&PublishFacts { has_bundle: false, ..refused(&votes) }),
            PublishAction::Wait,
            "only a checkpoint is worth it"
        );
    }

    #[test]
    fn a_plain_cancellation_of_any_slot_is_raised_a_limited_number_of_times_while_it_is_not_mined() {
        let sent = |open: &[RecordedAttempt], sent_at| decide(&PublishFacts { sent_at, ..facts(open) });
        let open = [attempt(8, 0), plain(8, 1)];
        assert_eq!(sent(&open, None), PublishAction::Send);
        assert_eq!(sent(&open, Some(998)), PublishAction::Wait);
        assert_eq!(sent(&open, Some(997)), PublishAction::CancelPlain);
        assert_eq!(sent(&[attempt(9, 0), plain(9, 1), plain(9, 2), plain(9, 3), plain(9, 4)], Some(997)), PublishAction::Send);
    }

    #[test]
    fn an_endpoint_that_refuses_both_kinds_gets_a_limited_number_of_attempts() {
        let mut open = vec![attempt(9, 0)];
        for number in 1..100 {
            let action = decide(&PublishFacts { sent_at: Some(900), ..refused(&open) });
            if action != PublishAction::Send {
                open.push(if action == PublishAction::CancelPlain { plain(9, number) } else { attempt(9, number) });
            }
        }
        assert_eq!(open.len(), 2 * facts(&[]).max_attempts);
    }

    #[test]
    fn a_nonce_gap_is_closed_first_unless_the_slot_already_has_a_recorded_attempt() {
        let behind = |open: &[RecordedAttempt]| decide(&PublishFacts { behind_gap: true, ..facts(open) });
        assert_eq!(behind(&[]), PublishAction::CloseGap);
        assert_eq!(behind(&[attempt(8, 0)]), PublishAction::CloseGap);
        assert_eq!(behind(&[attempt(9, 0)]), PublishAction::Send, "one endpoint may count less than the others");
        let mut cancelled = [attempt(8, 0)];
        cancelled[0].request.content = AttemptContent::Cancellation;
        assert_eq!(behind(&cancelled), PublishAction::CloseGap);
    }

    #[test]
    fn an_attempt_is_not_sent_after_the_last_l1_block_of_its_slot() {
        let one = [attempt(9, 0)];
        assert_eq!(decide(&PublishFacts { head_time: 1011, ..facts(&one) }), PublishAction::SlotOver);
        assert_eq!(decide(&PublishFacts { now: 1012, ..facts(&one) }), PublishAction::SlotOver);
        let ethereum = PublishFacts { l1_slot_duration: 12, slot_end: 1_072, head_time: 1_048, ..facts(&one) };
        assert_eq!(decide(&PublishFacts { now: 1_059, ..ethereum.clone() }), PublishAction::Send);
        assert_eq!(
            decide(&PublishFacts { now: 1_062, ..ethereum }),
            PublishAction::SlotOver,
            "the slot's last L1 block is built, though not seen"
        );
    }

    #[test]
    fn publishing_waits_until_the_next_l1_block_falls_within_the_slot() {
        assert_eq!(decide(&PublishFacts { head_time: 998, ..facts(&[]) }), PublishAction::Wait);
    }

    #[test]
    fn a_spent_nonce_is_resolved_first_even_after_the_slot() {
        let one = [attempt(9, 0)];
        assert_eq!(decide(&PublishFacts { spent: true, now: 2000, ..facts(&one) }), PublishAction::Resolve);
    }
}
