//! Checks invariant S4: only recorded attempts are sent at a publisher's nonce, and the newest attempt wins regardless of arrival
//! order.

use std::collections::BTreeMap;

use ollin_consensus::{AttemptContent, RecordedAttempt};
use ollin_guard::Duty;
use ollin_protocol::units::SigningRoot;

use super::SimulationViolation;
use crate::simulation::trace::{HostId, SimulationEvent, SimulationTrace};

/// An attempt that was sent to L1, with the machine that sent it first.
type SentAttempt = (HostId, RecordedAttempt);

/// Checks the transactions that any machine sent to L1, up to the point where a quorum may have lost recorded attempts:
///
/// - Each attempt is always sent as the same transaction.
/// - A later attempt at a nonce is not for an earlier slot, carries blobs if the earlier attempt did, and at least doubles all
///   three fees. A pool therefore prefers it regardless of arrival order. Only a plain cancellation may lack the blobs.
/// - A nonce is used only after L1 has mined the preceding nonce.
/// - A bundle is sent only with the root that was signed for it.
pub fn one_live_attempt(story: &SimulationTrace) -> Vec<SimulationViolation> {
    let end = story.quorum_lost_data_at();
    let mut sent: BTreeMap<(u64, u32), SentAttempt> = BTreeMap::new();
    let roots = signed_roots(story);
    let mut spent = None;
    let mut findings = Vec::new();
    for told in story.events.iter().take_while(|told| end.is_none_or(|end| told.at < end)) {
        match &told.event {
            SimulationEvent::Included { attempt } => spent = spent.max(Some(attempt.request.nonce)),
            SimulationEvent::Sent { host, attempt } => {
                let (nonce, number) = (attempt.request.nonce, attempt.number);
                let is_first = sent.is_empty();
                let (first, held) = *sent.entry((nonce, number)).or_insert((*host, *attempt));
                if held != *attempt {
                    findings.push(SimulationViolation::TwoTransactions { nonce, number, first, second: *host });
                }
                let is_open = nonce.checked_sub(1).is_none_or(|before| spent >= Some(before));
                if !is_first && !is_open {
                    findings.push(SimulationViolation::NonceSkipped { nonce, host: *host, at: told.at });
                }
                if let AttemptContent::Bundle { duty } = attempt.request.content
                    && roots.get(&duty).is_some_and(|root| attempt.root != Some(*root))
                {
                    findings.push(SimulationViolation::OtherBundle { duty, host: *host, at: told.at });
                }
            }
            _ => {}
        }
    }
    findings.extend(not_outbid(&sent));
    findings
}

/// Returns the first root that was signed for each duty. Signatures made after a quorum may have lost data are left out.
fn signed_roots(story: &SimulationTrace) -> BTreeMap<Duty, SigningRoot> {
    let end = story.quorum_lost_data_at();
    let mut roots = BTreeMap::new();
    for told in story.events.iter().take_while(|told| end.is_none_or(|end| told.at < end)) {
        if let SimulationEvent::Signed { duty, root, .. } = &told.event {
            roots.entry(*duty).or_insert(*root);
        }
    }
    roots
}

/// Returns a violation for each pair of attempts at one nonce in which the later attempt would not replace the earlier attempt.
fn not_outbid(sent: &BTreeMap<(u64, u32), SentAttempt>) -> impl Iterator<Item = SimulationViolation> {
    let pairs = sent.iter().flat_map(|(earlier, (_, first))| {
        let later = sent.range(earlier..).skip(1).take_while(|(later, _)| later.0 == earlier.0);
        later.map(move |((nonce, number), (_, second))| (first, second, *nonce, *number))
    });
    pairs.filter(|(first, second, ..)| !wins(second, first)).map(|(first, _, nonce, later)| SimulationViolation::NotOutbid {
        nonce,
        earlier: first.number,
        later,
    })
}

fn wins(later: &RecordedAttempt, earlier: &RecordedAttempt) -> bool {
    let fees = |attempt: &RecordedAttempt| {
        let fees = attempt.request.fees;
        [fees.max_priority_fee_per_gas, fees.max_fee_per_gas, fees.max_fee_per_blob_gas]
    };
    let outbids = fees(later).into_iter().zip(fees(earlier)).all(|(later, earlier)| later >= earlier.saturating_mul(2));
    let keeps_blobs = later.holds_blobs >= earlier.holds_blobs || later.request.content == AttemptContent::PlainCancellation;
    outbids && later.request.slot >= earlier.request.slot && keeps_blobs
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::fixture::{attempt, included, root, sent, signed, story, taken};
    use super::*;

    fn found(events: impl IntoIterator<Item = SimulationEvent>) -> Vec<SimulationViolation> {
        one_live_attempt(&story((1..).zip(events)))
    }

    #[test]
    fn l1_fee_bumps_followed_by_the_next_nonce_after_inclusion_are_not_a_violation() {
        let (first, second, third) = (attempt(0, 0, 7, 1), attempt(0, 1, 7, 2), attempt(0, 2, 8, 4));
        let late = sent(1, first);
        let next = attempt(1, 0, 9, 1);
        assert_eq!(found([sent(1, first), sent(2, second), sent(2, third), late, included(third), sent(3, next)]), []);
    }

    #[test]
    fn two_transactions_for_one_l1_attempt_are_a_violation_unless_a_quorum_lost_its_disks() {
        let (one, other) = (attempt(0, 0, 7, 1), attempt(0, 0, 7, 3));
        assert_matches!(found([sent(1, one), sent(2, other)])[..], [SimulationViolation::TwoTransactions { .. }]);
        assert_eq!(found([sent(1, one), taken(1, 1), taken(2, 2), sent(2, other)]), [], "forgotten, and in closed slots");
    }

    #[test]
    fn an_l1_attempt_that_cannot_replace_its_predecessor_is_a_violation_in_any_send_order() {
        let first = attempt(0, 0, 7, 4);
        let no_blobs = RecordedAttempt { holds_blobs: false, ..attempt(0, 1, 7, 8) };
        for second in [attempt(0, 1, 7, 7), attempt(0, 1, 6, 8), no_blobs] {
            for events in [[sent(1, first), sent(2, second)], [sent(2, second), sent(1, first)]] {
                assert_matches!(found(events)[..], [SimulationViolation::NotOutbid { earlier: 0, later: 1, .. }]);
            }
        }
    }

    #[test]
    fn sending_a_nonce_before_the_previous_nonce_is_mined_is_a_violation() {
        let (first, next) = (attempt(3, 0, 7, 1), attempt(4, 0, 8, 1));
        assert_matches!(found([sent(1, first), sent(1, next)])[..], [SimulationViolation::NonceSkipped { nonce: 4, .. }]);
        assert_eq!(found([sent(1, first), included(first), sent(1, next)]), []);
    }

    #[test]
    fn sending_a_bundle_that_differs_from_the_signed_bundle_is_a_violation() {
        let other = RecordedAttempt { root: Some(root(0xbb)), ..attempt(0, 0, 7, 1) };
        assert_matches!(found([signed(1, 7, 0xaa), sent(1, other)])[..], [SimulationViolation::OtherBundle { .. }]);
        assert_matches!(found([sent(1, other), signed(1, 7, 0xaa)])[..], [SimulationViolation::OtherBundle { .. }]);
        assert_eq!(found([signed(1, 7, 0xaa), sent(1, attempt(0, 0, 7, 1))]), []);
    }
}
