//! Lends the verified time to other replicas, and borrows theirs while this replica has none (safety rule R7). While L1 does
//! not confirm this replica's time, their responses also show whether its clock has drifted (safety rule R36).
//!
//! The signing log cannot vouch for the time, because a restored disk and a clock that was set back agree with each other. A
//! replica that is running can, because it has followed its monotonic clock since the time was last verified.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::join_all;
use ollin_consensus::{LinkError, MemberKind, Pace, RulesVersion, ServiceLink, SigningLog, runtime};
use ollin_link::{Audience, Service, ServiceRequest};
use ollin_protocol::units::ReplicaId;
use tokio::sync::{Notify, mpsc};

use crate::comparison::ReportedDuration;
use crate::horizon::HorizonUpdater;

/// The service between replicas. A request is a random number. The response repeats it, and adds the time since the Unix epoch if
/// the replica has a time. That time may itself be borrowed.
const TIME: Service = Service { number: 8, version: 1, audience: Audience::FullMembers, queue: 16 };
/// The service that asks a third replica for its time. A request adds that replica's id, and the response is like that of `TIME`.
const RELAYED_TIME: Service = Service { number: 18, ..TIME };
/// The time after which a response is discarded, because the time in it would be too old. The pace extends it, and a
/// comparison takes the delay for the error of that time.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The time that the third replica gets to answer. The relayed response must still arrive in time.
const RELAY_TIMEOUT: Duration = Duration::from_millis(500);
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
pub(crate) async fn exchange_time(horizon: &HorizonUpdater, lacks_confirmation: &Notify) -> ! {
    let (link, requests) = horizon.log.link(TIME);
    let (relay_link, relay_requests) = horizon.log.link(RELAYED_TIME);
    let asking = ask(horizon, &link, &relay_link, lacks_confirmation);
    tokio::join!(asking, lend(horizon, requests), relay(&horizon.log, &link, relay_requests)).0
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

/// Asks third replicas for their times, on behalf of replicas that cannot reach them.
async fn relay(log: &SigningLog, link: &ServiceLink, mut requests: mpsc::Receiver<ServiceRequest>) {
    while let Some(ServiceRequest { bytes, reply, .. }) = requests.recv().await {
        if let Some((nonce, replica)) = RELAYED_TIME.decode::<(u64, ReplicaId)>(&bytes).filter(|_| !reply.is_closed()) {
            let time = ask_directly(link, replica, RELAY_TIMEOUT, pace_of_links(log)).await.and_then(|response| response.time);
            drop(reply.send(TIME.encode(&(nonce, time))));
        }
    }
}

async fn ask(horizon: &HorizonUpdater, link: &ServiceLink, relay_link: &ServiceLink, lacks_confirmation: &Notify) -> ! {
    loop {
        runtime::sleep(RETRY_INTERVAL).await;
        lacks_confirmation.notified().await;
        let responses = join_all(link.replicas().into_iter().map(|replica| ask_and_borrow(horizon, link, replica))).await;
        let mut responses = Vec::from_iter(responses.into_iter().flatten());
        // One broken path must not keep a drifted clock from being outvoted.
        if let Some(via) = responses.first().map(|response| response.replica).filter(|_| horizon.is_undecided(&responses)) {
            let (silent, pace) = (silent_replicas(&horizon.log, &responses), pace_of_links(&horizon.log));
            let relayed = join_all(silent.into_iter().map(|replica| ask_through(relay_link, via, replica, pace))).await;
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

/// Returns the other full replicas that have given none of the `responses`.
fn silent_replicas(log: &SigningLog, responses: &[TimeResponse]) -> BTreeSet<ReplicaId> {
    let full = log.leadership().members().into_iter().filter(|member| member.kind == MemberKind::Full).map(|member| member.id);
    full.filter(|id| *id != log.replica() && responses.iter().all(|response| response.replica != *id)).collect()
}

/// Asks one replica for its time, and borrows that time if this replica has none.
async fn ask_and_borrow(horizon: &HorizonUpdater, link: &ServiceLink, replica: ReplicaId) -> Option<TimeResponse> {
    let response = ask_directly(link, replica, RESPONSE_TIMEOUT, pace_of_links(&horizon.log)).await?;
    if let Some(time) = response.time.filter(|_| horizon.log.rules() >= RulesVersion::LOGINS_AND_TIME) {
        horizon.borrow(time);
    }
    Some(response)
}

async fn ask_directly(link: &ServiceLink, replica: ReplicaId, timeout: Duration, pace: Pace) -> Option<TimeResponse> {
    let nonce = runtime::random();
    request_time(replica, nonce, (timeout, pace), link.ask(replica, &TIME.encode(&nonce), timeout)).await
}

/// Asks `via` for the time of `replica`.
async fn ask_through(relay_link: &ServiceLink, via: ReplicaId, replica: ReplicaId, pace: Pace) -> Option<TimeResponse> {
    let nonce = runtime::random();
    request_time(
        replica,
        nonce,
        (RESPONSE_TIMEOUT, pace),
        relay_link.ask(via, &RELAYED_TIME.encode(&(nonce, replica)), RESPONSE_TIMEOUT),
    )
    .await
}

/// Sends `request`, and reads the time of `replica` from the response.
async fn request_time(
    replica: ReplicaId,
    nonce: u64,
    (timeout, pace): (Duration, Pace),
    request: impl Future<Output = Result<Bytes, LinkError>>,
) -> Option<TimeResponse> {
    let sent = runtime::now();
    let response = runtime::timeout(pace.extend(timeout), request).await.ok()?.ok()?;
    let received = runtime::now();
    let time = lent_time(&response, nonce, received.saturating_duration_since(sent), pace);
    Some(TimeResponse { replica, time, sent, received })
}

/// Returns the time in the response to the request `nonce`. The delay `took` is checked again here, because a timeout does not
/// fire if the response arrives while this process is paused.
fn lent_time(response: &[u8], nonce: u64, took: Duration, pace: Pace) -> Option<Duration> {
    let (answered, time): (u64, Option<Duration>) = TIME.decode(response)?;
    time.filter(|_| answered == nonce && took <= pace.extend(RESPONSE_TIMEOUT))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_replicas_time_is_accepted_only_from_a_timely_complete_matching_response() {
        let time = Some(Duration::from_secs(1000));
        let response = TIME.encode(&(7_u64, time));
        assert_eq!(lent_time(&response, 7, RESPONSE_TIMEOUT, Pace::QUICK), time);
        assert_eq!(lent_time(&response, 8, Duration::ZERO, Pace::QUICK), None);
        assert_eq!(lent_time(&response, 7, RESPONSE_TIMEOUT * 2, Pace::QUICK), None);
        assert_eq!(lent_time(&response, 7, RESPONSE_TIMEOUT * 2, Pace::of_step(RESPONSE_TIMEOUT * 2)), time);
        assert!((0..response.len()).all(|length| lent_time(&response[..length], 7, Duration::ZERO, Pace::QUICK).is_none()));
    }
}
