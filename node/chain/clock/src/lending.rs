//! Lends the verified time to other replicas, and borrows theirs while this replica has none (safety rule R7). While L1 does
//! not confirm this replica's time, their responses also show whether its clock has drifted (safety rule R36).
//!
//! The signing log cannot vouch for the time, because a restored disk and a clock that was set back agree with each other. A
//! replica that is running can, because it has followed its monotonic clock since the time was last verified.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use ollin_consensus::{RulesVersion, ServiceLink, runtime};
use ollin_link::{Audience, Service, ServiceRequest};
use ollin_protocol::units::ReplicaId;
use tokio::sync::{Notify, mpsc};

use crate::comparison::ReportedDuration;
use crate::horizon::HorizonUpdater;

/// The service between replicas. A request is a random number. The response repeats it, and adds the time since the Unix epoch if
/// the replica has a time. That time may itself be borrowed.
const TIME: Service = Service { number: 8, version: 1, audience: Audience::FullMembers, queue: 16 };
/// The time after which a response is discarded, because the time in it would be too old.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Another replica's response to a request for the time.
pub(crate) struct TimeResponse {
    replica: ReplicaId,
    /// The replica's time at some moment between `sent` and `received`, or `None` if it has none or has answered too late.
    time: Option<Duration>,
    sent: Instant,
    received: Instant,
}

impl TimeResponse {
    pub(crate) fn time_at(&self, now: Instant) -> Option<ReportedDuration> {
        let time = self.time?;
        let [least, most] = [self.received, self.sent].map(|at| time.saturating_add(now.saturating_duration_since(at)));
        Some(ReportedDuration { replica: self.replica, least, most })
    }
}

/// Answers other replicas' requests for the time, and asks for theirs whenever `lacks_confirmation` is notified.
pub(crate) async fn exchange_time(horizon: &HorizonUpdater, lacks_confirmation: &Notify) -> Infallible {
    let (link, requests) = horizon.log.link(TIME);
    tokio::join!(ask(horizon, &link, lacks_confirmation), lend(horizon, requests)).0
}

async fn lend(horizon: &HorizonUpdater, mut requests: mpsc::Receiver<ServiceRequest>) {
    while let Some(ServiceRequest { bytes, reply, .. }) = requests.recv().await {
        if let Some(nonce) = TIME.decode::<u64>(&bytes) {
            // Replicas that all doubt a limit must still find that their times agree. A borrower checks the limits itself.
            let reading = horizon.read();
            // An error only means that the other replica has stopped waiting.
            drop(reply.send(TIME.encode(&(nonce, reading.time.or(reading.withheld_time)))));
        }
    }
}

async fn ask(horizon: &HorizonUpdater, link: &ServiceLink, lacks_confirmation: &Notify) -> Infallible {
    loop {
        runtime::sleep(RETRY_INTERVAL).await;
        lacks_confirmation.notified().await;
        let responses =
            futures::future::join_all(link.replicas().into_iter().map(|replica| ask_one(horizon, link, replica))).await;
        horizon.compare_time(&Vec::from_iter(responses.into_iter().flatten()));
    }
}

/// Asks one replica for its time, and borrows that time if this replica has none.
async fn ask_one(horizon: &HorizonUpdater, link: &ServiceLink, replica: ReplicaId) -> Option<TimeResponse> {
    let (nonce, sent) = (runtime::random(), runtime::now());
    let response = link.ask(replica, &TIME.encode(&nonce), RESPONSE_TIMEOUT).await.ok()?;
    let received = runtime::now();
    let time = lent_time(&response, nonce, received.saturating_duration_since(sent));
    if let Some(time) = time.filter(|_| horizon.log.rules() >= RulesVersion::LOGINS_AND_TIME) {
        horizon.borrow(time);
    }
    Some(TimeResponse { replica, time, sent, received })
}

/// Returns the time in the response to the request `nonce`. The delay `took` is checked again here, because a timeout does not
/// fire if the response arrives while this process is paused.
fn lent_time(response: &[u8], nonce: u64, took: Duration) -> Option<Duration> {
    let (answered, time): (u64, Option<Duration>) = TIME.decode(response)?;
    time.filter(|_| answered == nonce && took <= RESPONSE_TIMEOUT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_replicas_time_is_accepted_only_from_a_timely_complete_matching_response() {
        let time = Some(Duration::from_secs(1000));
        let response = TIME.encode(&(7_u64, time));
        assert_eq!(lent_time(&response, 7, RESPONSE_TIMEOUT), time);
        assert_eq!(lent_time(&response, 8, Duration::ZERO), None);
        assert_eq!(lent_time(&response, 7, RESPONSE_TIMEOUT * 2), None);
        assert!((0..response.len()).all(|length| lent_time(&response[..length], 7, Duration::ZERO).is_none()));
    }
}
