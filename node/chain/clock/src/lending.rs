//! Lends the verified time to other replicas, and borrows theirs while this replica has none (safety rule R7). While L1 does
//! not confirm this replica's time, their responses also show whether its clock has drifted (safety rule R36).
//!
//! The signing log cannot vouch for the time, because a restored disk and a clock that was set back agree with each other. A
//! replica that is running can, because it has followed its monotonic clock since the time was last verified.

use std::time::{Duration, Instant};

use futures::future::join_all;
use ollin_consensus::{Pace, RulesVersion, ServiceLink, SigningLog, Timed, runtime};
use ollin_link::{Inbox, Service, ServiceId, ServiceRequest};
use ollin_protocol::units::ReplicaId;
use tokio::sync::Notify;

use crate::comparison::ReportedDuration;
use crate::horizon::HorizonUpdater;

/// The service between replicas. A request is a random number. The response repeats it, and adds the time since the Unix epoch if
/// the replica has a time. That time may itself be borrowed.
const TIME: Service<u64, LentTime> = Service::new(ServiceId::Time);
/// The service that asks a third replica for its time. A request adds that replica's id, and the response is like that of `TIME`.
const RELAYED_TIME: Service<(u64, ReplicaId), LentTime> = Service::new(ServiceId::RelayedTime);
/// The time after which a response is discarded, because the time in it would be too old. The pace extends it, and a
/// comparison takes the delay for the error of that time.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The time that the third replica gets to answer. The relayed response must still arrive in time.
const RELAY_TIMEOUT: Duration = Duration::from_millis(500);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The random number of a request, with the time.
type LentTime = (u64, Option<Duration>);
type TimeLink = ServiceLink<u64, LentTime>;
type RelayLink = ServiceLink<(u64, ReplicaId), LentTime>;

/// Another replica's response to a request for the time.
pub(crate) struct TimeResponse {
    replica: ReplicaId,
    /// The replica's time at some moment between `sent` and `received`, or `None` if it has none.
    time: Option<Duration>,
    sent: Instant,
    received: Instant,
}

impl TimeResponse {
    /// Reads the time of `replica` from the response to the request `nonce`.
    fn of(replica: ReplicaId, nonce: u64, Timed { value: (answered, time), sent, received }: Timed<LentTime>) -> Self {
        Self { replica, time: time.filter(|_| answered == nonce), sent, received }
    }

    pub(crate) fn time_at(&self, now: Instant) -> Option<ReportedDuration> {
        let time = self.time?;
        let [least, most] = [self.received, self.sent].map(|at| time.saturating_add(now.saturating_duration_since(at)));
        Some(ReportedDuration { replica: self.replica, least, most })
    }
}

/// Answers other replicas' requests for the time, and asks for theirs whenever `lacks_confirmation` is notified.
pub(crate) async fn exchange_time(horizon: &HorizonUpdater, lacks_confirmation: &Notify) -> ! {
    let (link, requests) = horizon.log.link(TIME);
    let (relay_link, relay_requests) = horizon.log.link(RELAYED_TIME);
    let asking = ask(horizon, &link, &relay_link, lacks_confirmation);
    let lending = requests.serve(|_, nonce| {
        // Replicas that all doubt a limit must still find that their times agree. A borrower checks the limits itself.
        let reading = horizon.read();
        Some((nonce, reading.time.or(reading.withheld_time)))
    });
    tokio::join!(asking, lending, relay(&horizon.log, &link, relay_requests)).0
}

/// Asks third replicas for their times, on behalf of replicas that cannot reach them.
async fn relay(log: &SigningLog, link: &TimeLink, mut requests: Inbox<(u64, ReplicaId), LentTime>) -> ! {
    loop {
        let ServiceRequest { message: (nonce, replica), reply, .. } = requests.next().await;
        let response = ask_directly(link, replica, pace_of_links(log).extend(RELAY_TIMEOUT));
        reply.send_result_of(async { (nonce, response.await.and_then(|response| response.time)) }).await;
    }
}

async fn ask(horizon: &HorizonUpdater, link: &TimeLink, relay_link: &RelayLink, lacks_confirmation: &Notify) -> ! {
    loop {
        runtime::sleep(RETRY_INTERVAL).await;
        lacks_confirmation.notified().await;
        let responses = join_all(link.replicas().into_iter().map(|replica| ask_and_borrow(horizon, link, replica))).await;
        let mut responses = Vec::from_iter(responses.into_iter().flatten());
        // One broken path must not keep a drifted clock from being outvoted.
        if let Some(via) = responses.first().map(|response| response.replica).filter(|_| horizon.is_undecided(&responses)) {
            let mut silent = link.full_members();
            silent.retain(|replica| responses.iter().all(|response| response.replica != *replica));
            let limit = pace_of_links(&horizon.log).extend(RESPONSE_TIMEOUT);
            let relayed = join_all(silent.into_iter().map(|replica| ask_through(relay_link, via, replica, limit))).await;
            responses.extend(relayed.into_iter().flatten());
        }
        horizon.compare_time(&responses);
    }
}

/// Returns the pace that the round trips to a quorum need. An exchange of times waits for no disk, and a slower pace would only let a
/// silent replica delay the comparison that finds a drifting clock.
pub(crate) fn pace_of_links(log: &SigningLog) -> Pace {
    log.pace().min(Pace::of_step(log.leadership().slowness().round_trip.unwrap_or_default()))
}

/// Asks one replica for its time, and borrows that time if this replica has none.
async fn ask_and_borrow(horizon: &HorizonUpdater, link: &TimeLink, replica: ReplicaId) -> Option<TimeResponse> {
    let response = ask_directly(link, replica, pace_of_links(&horizon.log).extend(RESPONSE_TIMEOUT)).await?;
    if let Some(time) = response.time.filter(|_| horizon.log.rules() >= RulesVersion::LOGINS_AND_TIME) {
        horizon.borrow(time);
    }
    Some(response)
}

async fn ask_directly(link: &TimeLink, replica: ReplicaId, limit: Duration) -> Option<TimeResponse> {
    let nonce = runtime::random();
    Some(TimeResponse::of(replica, nonce, link.ask_within(replica, &nonce, limit).await.ok()?))
}

/// Asks `via` for the time of `replica`.
async fn ask_through(link: &RelayLink, via: ReplicaId, replica: ReplicaId, limit: Duration) -> Option<TimeResponse> {
    let nonce = runtime::random();
    Some(TimeResponse::of(replica, nonce, link.ask_within(via, &(nonce, replica), limit).await.ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_replicas_time_is_accepted_only_from_the_response_to_this_request() {
        let time = Some(Duration::from_secs(1000));
        let response = Timed { value: (7, time), sent: runtime::now(), received: runtime::now() };
        assert_eq!([7, 8].map(|nonce| TimeResponse::of(ReplicaId::new(2), nonce, response).time), [time, None]);
    }
}
