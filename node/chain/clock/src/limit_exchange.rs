//! Tells the other replicas by which times the recent closings and floors were computed (safety rule R36).
//!
//! The replica that gets the right time first need not be the one that computed a limit. It may also have been rebooted since, and
//! it may be the next leader.

use std::convert::Infallible;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ollin_consensus::{RecentLimit, ServiceLink, SigningLog, runtime};
use ollin_link::{Audience, Service, ServiceRequest};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::ReplicaId;
use tokio::sync::{Notify, mpsc};

use crate::lagging_limit::{max_limit_age, recent_limits};

/// The service between replicas. Both the request and the response list the sender's recent limits. Only a response is adopted,
/// because the delay of a request is unknown, and would falsify the ages. A request with an unknown limit makes the receiver ask.
const LIMITS: Service = Service { number: 10, version: 1, audience: Audience::FullMembers, queue: 16 };
/// The time after which a response is discarded. It bounds the error in the ages.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval between requests while this replica knows a recent limit. They reach a replica that was down or cut off.
const REPEAT_INTERVAL: Duration = Duration::from_millis(250);
/// The shortest time between a round of requests and one that another replica's request causes. Two replicas that each fail to adopt
/// the other's limit would otherwise multiply their requests without bound.
const MIN_ROUND_INTERVAL: Duration = Duration::from_millis(20);

/// Exchanges the recent limits with the other replicas, forever. It sends nothing while there are none, except at the start
/// and when this replica's role changes.
pub(crate) async fn exchange_limits(log: &SigningLog, schedule: &Schedule) -> Infallible {
    let ((link, requests), is_behind) = (log.link(LIMITS), Notify::new());
    tokio::join!(ask(log, schedule, &link, &is_behind), answer(log, schedule, requests, &is_behind)).0
}

async fn answer(log: &SigningLog, schedule: &Schedule, mut requests: mpsc::Receiver<ServiceRequest>, is_behind: &Notify) {
    while let Some(ServiceRequest { bytes, reply, .. }) = requests.recv().await {
        let (Some(theirs), own) = (decode(log, schedule, &bytes), recent_limits(log, schedule)) else { continue };
        if theirs.iter().any(|limit| own.binary_search_by_key(&limit.next_block_time, |own| own.next_block_time).is_err()) {
            is_behind.notify_one();
        }
        // An error only means that the other replica has stopped waiting.
        drop(reply.send(LIMITS.encode(&own)));
    }
}

/// Asks all other replicas in rounds. A replica that is silent delays no round.
async fn ask(log: &SigningLog, schedule: &Schedule, link: &ServiceLink, is_behind: &Notify) -> Infallible {
    let (mut new_limits, mut role, mut in_flight) = (log.new_limits(), log.role(), FuturesUnordered::new());
    loop {
        let has_limits = !recent_limits(log, schedule).is_empty();
        in_flight.extend(link.replicas().into_iter().map(|replica| ask_one(log, schedule, link, replica)));
        let send_all = async {
            while in_flight.next().await.is_some() {}
            std::future::pending::<Infallible>().await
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

async fn ask_one(log: &SigningLog, schedule: &Schedule, link: &ServiceLink, replica: ReplicaId) {
    let sent = runtime::now();
    let response = link.ask(replica, &LIMITS.encode(&recent_limits(log, schedule)), RESPONSE_TIMEOUT).await.ok();
    // A timeout does not fire if the response arrives while this process is paused, so the delay is checked again.
    let timely = response.filter(|_| runtime::elapsed(sent) <= RESPONSE_TIMEOUT);
    if let Some(limits) = timely.and_then(|response| decode(log, schedule, &response)) {
        log.adopt_limits(&limits, sent);
    }
}

/// Decodes another replica's limits, without those that are about to expire.
fn decode(log: &SigningLog, schedule: &Schedule, message: &[u8]) -> Option<Vec<RecentLimit>> {
    let max_age = max_limit_age(log, schedule).saturating_sub(RESPONSE_TIMEOUT * 2);
    let mut limits: Vec<RecentLimit> = LIMITS.decode(message)?;
    limits.retain(|limit| limit.age <= max_age);
    Some(limits)
}
