//! Tells the other replicas by which times the recent closings and floors were computed (safety rule R36).
//!
//! The replica that gets the right time first need not be the one that computed a limit. It may also have been rebooted since, and
//! it may be the next leader. The responses also correct the ages at a replica whose machine was paused.

mod message;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ollin_consensus::{RecentLimit, ServiceLink, SigningLog, Timed, runtime};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::ReplicaId;
use tokio::sync::Notify;

use self::message::{LIMITS, LimitAges, LimitList};
use crate::comparison::{ReportedDuration, corrected_age};
use crate::horizon::HorizonUpdater;
use crate::lagging_limit::{max_limit_age, recent_limits};

/// The time after which a response is discarded. It bounds the error in the ages, and suffices before a slow cluster has its pace.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(8);
/// The time for which a response is compared with the other replicas' responses.
const RESPONSE_LIFETIME: Duration = Duration::from_secs(1);
/// The time before its expiry from which a limit is not adopted.
const EXPIRY_MARGIN: Duration = Duration::from_secs(2);
/// The interval between requests while this replica knows a recent limit. They reach a replica that was down or cut off.
const REPEAT_INTERVAL: Duration = Duration::from_millis(250);
/// The shortest time between a round of requests and one that another replica's request causes. Two replicas that each fail to adopt
/// the other's limit would otherwise multiply their requests without bound.
const MIN_ROUND_INTERVAL: Duration = Duration::from_millis(20);

/// Another replica's limits, which had their ages at some moment between `sent` and `received`.
struct LimitsResponse {
    replica: ReplicaId,
    limits: Vec<RecentLimit>,
    sent: Instant,
    received: Instant,
}

/// Exchanges the recent limits with the other replicas, forever. It sends nothing while there are none, except at the start
/// and when this replica's role changes.
///
/// Only a response is adopted, because the delay of a request is unknown, and would falsify the ages. A request with an unknown
/// limit makes the receiver ask.
pub(crate) async fn exchange_limits(horizon: &HorizonUpdater, schedule: &Schedule) -> ! {
    let ((link, requests), is_behind) = (horizon.log.link(LIMITS), Notify::new());
    let answering = requests.serve(|_, request| Some(answer(&horizon.log, schedule, &message::limits_in(request), &is_behind)));
    tokio::join!(ask(horizon, schedule, &link, &is_behind), answering).0
}

fn answer(log: &SigningLog, schedule: &Schedule, of_sender: &[RecentLimit], is_behind: &Notify) -> LimitList {
    let mut own = recent_limits(log, schedule);
    let own_times: BTreeSet<u64> = own.iter().map(|limit| limit.next_block_time).collect();
    let max_age = max_adopted_age(log, schedule);
    let not_recent = of_sender.iter().filter(|limit| !own_times.contains(&limit.next_block_time));
    if not_recent.clone().any(|limit| limit.age <= max_age) {
        is_behind.notify_one();
    }
    // The sender may have been paused while these limits expired here.
    own.extend(not_recent.flat_map(|limit| log.limits_with_time(limit.next_block_time)));
    LimitList::V2(own)
}

/// Asks all other replicas in rounds. A replica that is silent delays no round.
async fn ask(horizon: &HorizonUpdater, schedule: &Schedule, link: &ServiceLink<LimitAges, LimitList>, is_behind: &Notify) -> ! {
    let log = &horizon.log;
    let (mut new_limits, mut role, mut in_flight) = (log.new_limits(), log.role(), FuturesUnordered::new());
    let mut responses = BTreeMap::new();
    loop {
        let has_limits = !recent_limits(log, schedule).is_empty();
        in_flight.extend(link.replicas().into_iter().map(|replica| ask_one(log, schedule, link, replica)));
        let send_all = async {
            while let Some(response) = in_flight.next().await {
                responses.extend(response.map(|response| (response.replica, response)));
                responses.retain(|_, response| runtime::elapsed(response.received) <= log.pace().extend(RESPONSE_LIFETIME));
                compare_ages(horizon, &responses);
            }
            std::future::pending::<!>().await
        };
        let must_catch_up = async {
            runtime::sleep(MIN_ROUND_INTERVAL).await;
            is_behind.notified().await;
        };
        tokio::select! {
            biased;
            never = send_all => match never {},
            Ok(()) = new_limits.changed() => {}
            Ok(()) = role.changed() => {}
            () = must_catch_up => {}
            () = runtime::sleep(REPEAT_INTERVAL), if has_limits => {}
        }
    }
}

/// Asks one replica for its limits, and adopts those that are new.
async fn ask_one(
    log: &SigningLog,
    schedule: &Schedule,
    link: &ServiceLink<LimitAges, LimitList>,
    replica: ReplicaId,
) -> Option<LimitsResponse> {
    let response = link.ask_within(replica, &message::request_of(&recent_limits(log, schedule)), RESPONSE_TIMEOUT).await;
    let Ok(Timed { value: LimitList::V2(limits), sent, received }) = response else { return None };
    let max_age = max_adopted_age(log, schedule);
    let aged_at = assumed_moment(sent, received, Duration::from_secs(schedule.slot_duration));
    log.adopt_limits(&Vec::from_iter(limits.iter().copied().filter(|limit| limit.age <= max_age)), aged_at);
    Some(LimitsResponse { replica, limits, sent, received })
}

/// Returns the moment at which the limits of a response are taken to have had their ages.
///
/// An early moment makes a limit seem older, which hides a lag of its clock. A late moment makes it seem younger, which causes a
/// needless closing once the error reaches a slot. The moment is therefore the arrival, but at most a part of a slot after the request.
fn assumed_moment(sent: Instant, received: Instant, slot: Duration) -> Instant {
    received.min(sent + slot / 4)
}

/// Corrects the ages that a quorum contradicts, given the latest response of each replica.
fn compare_ages(horizon: &HorizonUpdater, responses: &BTreeMap<ReplicaId, LimitsResponse>) {
    let log = &horizon.log;
    if !log.is_quorum(&responses.keys().copied().collect()) {
        return;
    }
    let now = runtime::now();
    let mut reported: BTreeMap<_, Vec<ReportedDuration>> = BTreeMap::new();
    for response in responses.values() {
        for limit in response.limits.iter().filter(|limit| limit.id.is_some()) {
            let [least, most] =
                [response.received, response.sent].map(|at| limit.age.saturating_add(now.saturating_duration_since(at)));
            reported.entry(limit.key()).or_default().push(ReportedDuration { replica: response.replica, least, most });
        }
    }
    let corrected = reported.iter().filter_map(|(&(time, id), ages)| {
        let own = log.limits_with_time(time).into_iter().find(|own| own.id == id)?;
        Some(RecentLimit { age: corrected_age(own.age, ages, &|replicas| log.is_quorum(replicas))?, ..own })
    });
    log.correct_limit_ages(&Vec::from_iter(corrected), now);
    if let Some(sent) = responses.values().map(|response| response.sent).min() {
        horizon.record_age_comparison(sent);
    }
}

/// Returns the age above which another replica's limit is about to expire, and is not adopted.
fn max_adopted_age(log: &SigningLog, schedule: &Schedule) -> Duration {
    max_limit_age(log, schedule).saturating_sub(EXPIRY_MARGIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_of_a_response_hides_no_lag_and_causes_no_closing() {
        let sent = Instant::now();
        let after = |slot| assumed_moment(sent, sent + RESPONSE_TIMEOUT, Duration::from_secs(slot)) - sent;
        assert_eq!([after(72), after(4)], [RESPONSE_TIMEOUT, Duration::from_secs(1)]);
    }
}
