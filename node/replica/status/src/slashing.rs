//! The slashing votes against the cluster's attesters, with their warnings. They need calls to L1, so a task of its own reads them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_consensus::SigningLog;
use ollin_l1::{ExecutedSlash, NamedSeat, RollupBasics, RoundStage, SlashingKind, SlashingWatch};
use ollin_leader_policy::ChainHandles;
use ollin_schema::view::{SlashingSection, SlashingStage, SlashingState, SlashingTarget, StatusWarning, WarningCode};
use tokio::sync::watch;

/// The pause before each call to a contract. Catching up after a start therefore takes about five requests a second.
const REQUEST_PAUSE: Duration = Duration::from_millis(200);
/// The time for which a contract must be unreadable before the status warns.
const UNREADABLE_GRACE: Duration = Duration::from_secs(180);
/// The maximum number of seats that the status lists for one rollup. No round has more.
const MAX_TARGETS: usize = 512;

/// The latest result for each rollup, by the rollup's address.
pub(crate) type SlashingReports = BTreeMap<Address, SlashingReport>;

#[derive(Clone, Debug)]
pub(crate) struct SlashingReport {
    pub(crate) section: SlashingSection,
    /// The warnings, each with the round and the stage that it is about, if any.
    pub(crate) warnings: Vec<(Option<(u64, SlashingStage)>, StatusWarning)>,
}

/// Watches every rollup that the cluster serves, forever. Does nothing on a replica that does not read L1.
pub(crate) async fn watch(chain: Option<ChainHandles>, log: SigningLog, reports: watch::Sender<SlashingReports>) {
    let Some(chain) = chain else { return std::future::pending().await };
    match chain.rollups.for_each(|l1| watch_rollup(l1, &chain, &log, &reports)).await {}
}

/// Returns the seat that is nearest to being slashed, on any rollup.
pub(crate) fn most_endangered(sections: &[SlashingSection]) -> Option<&SlashingTarget> {
    let targets = sections.iter().flat_map(|section| &section.targets);
    targets.filter(|target| target.stage != SlashingStage::Vetoed).max_by_key(|target| danger(target))
}

/// Returns the seat that is nearest to the quorum in a round that still takes votes, on any rollup.
pub(crate) fn most_named(sections: &[SlashingSection]) -> Option<&SlashingTarget> {
    let targets = sections.iter().flat_map(|section| &section.targets);
    targets.filter(|target| target.stage == SlashingStage::Open).max_by_key(|target| danger(target))
}

/// Polls once per slot, because a slot has at most one vote.
async fn watch_rollup(l1: RollupBasics, chain: &ChainHandles, log: &SigningLog, reports: &watch::Sender<SlashingReports>) {
    let rollup = l1.rollup().address;
    let mut ticker = l1.slot_ticker();
    let mut counted = BTreeSet::new();
    let (mut votes, mut failing_since) = (SlashingWatch::new(l1.clone(), REQUEST_PAUSE), None);
    publish(reports, report(SlashingSection { rollup, ..SlashingSection::default() }, Duration::ZERO));
    loop {
        let attesters = crate::unreleased_attesters(log).into_iter().collect();
        let now = crate::clock::best_time(chain);
        let polled = async { votes.poll(l1.recent_head(now).await?, &attesters).await }.await;
        let (state, error) = match &polled {
            Ok(SlashingKind::Tally) => (SlashingState::Watching, None),
            Ok(SlashingKind::Absent) => (SlashingState::NoSlasher, None),
            Ok(SlashingKind::Other) => (SlashingState::Unsupported, None),
            Err(error) => (SlashingState::Unreadable, Some(error.to_string())),
        };
        failing_since = error.is_some().then(|| failing_since.unwrap_or_else(Instant::now));
        let failing_for = failing_since.map(|since| since.elapsed());
        // A replica that cannot read L1 must not keep the cluster's alert firing after the round is over.
        let is_current = |seat: &NamedSeat| error.is_none() || !seat.is_over(ollin_clock::now().as_secs());
        let targets = votes.named(&attesters).into_iter().filter(is_current).map(target).collect();
        publish(reports, report(SlashingSection { rollup, state, error, targets, omitted: 0 }, failing_for.unwrap_or_default()));
        // A slash that a reorg removes and that is executed again counts once.
        for ExecutedSlash { round, attester, amount, .. } in
            votes.executed(&attesters).into_iter().filter(|slash| counted.insert(*slash))
        {
            tracing::error!(%rollup, round, %attester, %amount, "a slash of one of the cluster's attesters has been executed");
            metrics::counter!("ollin_slashes_executed_total").increment(1);
        }
        ticker.after(&polled).await;
    }
}

/// Replaces a rollup's report, and logs the warnings about anything new.
fn publish(reports: &watch::Sender<SlashingReports>, report: SlashingReport) {
    reports.send_modify(|reports| {
        let earlier = reports.insert(report.section.rollup, report.clone()).map(|old| old.warnings).unwrap_or_default();
        for (_, new) in report.warnings.iter().filter(|(subject, _)| earlier.iter().all(|(old, _)| old != subject)) {
            tracing::warn!(code = new.code.as_str(), "{}", new.message);
        }
    });
}

/// Orders and limits the section's targets, and derives its warnings. They name no attester, because warnings are public.
fn report(mut section: SlashingSection, failing_for: Duration) -> SlashingReport {
    section.targets.sort_by_key(|target| Reverse((danger(target), target.round)));
    // Each round's first seat is always listed, so that the seats of agreed rounds cannot hide new votes.
    let mut rounds = BTreeSet::new();
    let (first, further): (Vec<_>, Vec<_>) = section.targets.iter().copied().partition(|target| rounds.insert(target.round));
    section.targets = [first, further].concat();
    section.omitted = section.targets.len().saturating_sub(MAX_TARGETS);
    section.targets.truncate(MAX_TARGETS);
    section.targets.sort_by_key(|target| Reverse((danger(target), target.round)));
    let (rollup, mut warnings) = (section.rollup, Vec::new());
    for (stage, state) in [(SlashingStage::Open, "is open"), (SlashingStage::Agreed, "waits for its execution")] {
        let first = section.targets.iter().find(|target| target.stage == stage && is_endangered(target));
        if let Some(SlashingTarget { round, votes, quorum, .. }) = first {
            let message = format!(
                "in slashing round {round} of rollup {rollup}, {votes} votes name one of the cluster's attesters, and the quorum \
                 is {quorum}. The round {state}. See docs/trouble.md#votes-to-slash-an-attester"
            );
            warnings.push((Some((*round, stage)), StatusWarning { code: WarningCode::SlashingVotes, message }));
        }
    }
    if failing_for >= UNREADABLE_GRACE {
        let message = format!(
            "the slashing contract of rollup {rollup} cannot be read, so votes against the cluster's attesters would go \
             unnoticed. Check the L1 endpoints"
        );
        warnings.push((None, StatusWarning { code: WarningCode::SlashingUnreadable, message }));
    }
    SlashingReport { section, warnings }
}

/// Checks whether the votes against a seat have reached a tenth of the quorum. The alert `OllinSlashingVotes` has the same threshold.
pub(crate) fn is_endangered(target: &SlashingTarget) -> bool {
    danger(target).0 >= 100
}

/// Returns a key that orders seats by how near they are to being slashed. Its first part is the votes in thousandths of the quorum,
/// where a single vote and a vetoed round count as none.
fn danger(target: &SlashingTarget) -> (u64, u64) {
    let votes = if target.stage == SlashingStage::Vetoed { 0 } else { target.votes };
    (if votes > 1 { votes * 1000 / target.quorum.max(1) } else { 0 }, votes)
}

fn target(seat: NamedSeat) -> SlashingTarget {
    let NamedSeat { attester, round, quorum, executable_from, expires_at, .. } = seat;
    let (stage, epoch, votes, payload) = match seat.stage {
        RoundStage::Open { epoch, votes } => (SlashingStage::Open, Some(epoch.get()), votes, None),
        RoundStage::Closed { payload, is_vetoed: false } => (SlashingStage::Agreed, None, quorum, payload),
        RoundStage::Closed { payload, is_vetoed: true } => (SlashingStage::Vetoed, None, quorum, payload),
    };
    let (attester, amount) = (Some(attester), seat.amount.saturating_to());
    SlashingTarget { attester, round, stage, epoch, amount, votes, quorum, executable_from, expires_at, payload }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seat(votes: u64, quorum: u64) -> SlashingTarget {
        SlashingTarget { votes, quorum, ..SlashingTarget::default() }
    }

    fn report_of(targets: Vec<SlashingTarget>, failing_for: Duration) -> SlashingReport {
        report(SlashingSection { targets, ..SlashingSection::default() }, failing_for)
    }

    #[test]
    fn the_status_warns_from_a_tenth_of_the_quorum_but_not_of_a_single_vote_or_a_vetoed_round() {
        let vetoed = SlashingTarget { stage: SlashingStage::Vetoed, ..seat(65, 65) };
        let warns = |target| !report_of(vec![target], Duration::ZERO).warnings.is_empty();
        assert_eq!([seat(6, 65), seat(1, 2), vetoed].map(warns), [false; 3]);
        assert_eq!([seat(7, 65), seat(2, 20), seat(2, 5)].map(warns), [true; 3]);
        let sections = [vec![vetoed, seat(1, 2)], vec![seat(7, 65)]].map(|targets| report_of(targets, Duration::ZERO).section);
        assert_eq!(most_endangered(&sections), Some(&seat(7, 65)));
    }

    #[test]
    fn of_1500_named_seats_the_status_lists_those_nearest_to_the_quorum() {
        let section = report_of((0..1500).map(|number| seat(1 + number / 1499, 65)).collect(), Duration::ZERO).section;
        assert_eq!((section.targets.len(), section.omitted, section.targets[0].votes), (512, 988, 2));
    }

    #[test]
    fn agreed_rounds_do_not_hide_new_votes_however_many_seats_they_name() {
        let agreed =
            (0..1500).map(|number| SlashingTarget { round: 1 + number / 192, stage: SlashingStage::Agreed, ..seat(65, 65) });
        let open = SlashingTarget { round: 9, ..seat(7, 65) };
        let report = report_of(agreed.chain([open]).collect(), Duration::ZERO);
        let subjects = Vec::from_iter(report.warnings.iter().filter_map(|(subject, _)| *subject));
        assert_eq!(subjects, [(9, SlashingStage::Open), (8, SlashingStage::Agreed)]);
        assert_eq!(most_named(&[report.section]), Some(&open));
    }

    #[test]
    fn a_contract_that_stays_unreadable_causes_a_warning() {
        assert!(report_of(Vec::new(), UNREADABLE_GRACE / 2).warnings.is_empty());
        assert_eq!(report_of(Vec::new(), UNREADABLE_GRACE).warnings[0].1.code, WarningCode::SlashingUnreadable);
    }
}
