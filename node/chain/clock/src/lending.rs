//! Lends the verified time to other replicas, and borrows theirs while this replica has none (safety rule R7).
//!
//! The signing log cannot vouch for the time, because a restored disk and a clock that was set back agree with each other. A
//! replica that is running can, because it has followed its monotonic clock since the time was last verified.

use std::convert::Infallible;
use std::time::Duration;

use ollin_consensus::{RulesVersion, ServiceLink, runtime};
use ollin_link::{Audience, Service, ServiceRequest};
use tokio::sync::{Notify, mpsc};

use crate::horizon::HorizonUpdater;

/// The service between replicas. A request is a random number. The response repeats it, and adds the time since the Unix epoch if
/// the replica has a time that admits claims. That time may itself be borrowed.
const TIME: Service = Service { number: 8, version: 1, audience: Audience::FullMembers, queue: 16 };
/// The time after which a response is discarded, because the time in it would be too old.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Answers other replicas' requests for the time, and asks for theirs whenever `lacks_time` is notified.
pub(crate) async fn exchange_time(horizon: &HorizonUpdater, lacks_time: &Notify) -> Infallible {
    let (link, requests) = horizon.log.link(TIME);
    tokio::join!(borrow(horizon, &link, lacks_time), lend(horizon, requests)).0
}

async fn lend(horizon: &HorizonUpdater, mut requests: mpsc::Receiver<ServiceRequest>) {
    while let Some(ServiceRequest { bytes, reply, .. }) = requests.recv().await {
        if let Some(nonce) = TIME.decode::<u64>(&bytes) {
            // An error only means that the other replica has stopped waiting.
            drop(reply.send(TIME.encode(&(nonce, horizon.advance()))));
        }
    }
}

async fn borrow(horizon: &HorizonUpdater, link: &ServiceLink, lacks_time: &Notify) -> Infallible {
    loop {
        runtime::sleep(RETRY_INTERVAL).await;
        lacks_time.notified().await;
        if horizon.log.rules() < RulesVersion::LOGINS_AND_TIME || horizon.advance().is_some() {
            continue;
        }
        let asked = link.replicas().into_iter().map(|replica| async move {
            let (nonce, sent) = (runtime::random(), runtime::now());
            let response = link.ask(replica, &TIME.encode(&nonce), RESPONSE_TIMEOUT).await.ok();
            if let Some(time) = response.and_then(|response| lent_time(&response, nonce, runtime::elapsed(sent))) {
                horizon.borrow(time);
            }
        });
        futures::future::join_all(asked).await;
    }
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
