//! Exchanges the sightings of official nodes between replicas, so that all replicas judge a node alike.
//!
//! On its own, a replica that received a healthy node's `INSERT` but not its `UPDATE` would put the node on standby. A replica
//! that had not heard an unhealthy node would at once grant the copy that a companion sends while the first replica waits.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use ollin_consensus::{RulesVersion, ServiceLink, SigningLog};
use ollin_link::{Audience, Service, ServiceRequest};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::Sightings;

/// The service between replicas. A request holds all of the sender's [`Sightings`], and the response is empty.
pub(super) const SIGHTINGS: Service = Service { number: 9, version: 1, audience: Audience::FullMembers, queue: 16 };
/// The interval at which changed sightings are sent.
const SEND_INTERVAL: Duration = Duration::from_millis(500);
/// The interval at which unchanged sightings are sent again, for a replica that has restarted.
const REPEAT_INTERVAL: Duration = Duration::from_secs(3);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Sends `sightings` to the other replicas when they change, and merges theirs into it.
pub(crate) async fn exchange_sightings(log: &SigningLog, sightings: &Mutex<Sightings>) -> Infallible {
    let (link, requests) = log.link(SIGHTINGS);
    tokio::join!(send(log, &link, sightings), receive(requests, sightings)).0
}

async fn send(log: &SigningLog, link: &ServiceLink, sightings: &Mutex<Sightings>) -> Infallible {
    let mut delivered: Option<(Bytes, Instant)> = None;
    loop {
        tokio::time::sleep(SEND_INTERVAL).await;
        if log.rules() < RulesVersion::ROLLUPS || sightings.lock().nodes().next().is_none() {
            continue;
        }
        let message = SIGHTINGS.encode(&*sightings.lock());
        if delivered.as_ref().is_some_and(|(earlier, at)| *earlier == message && at.elapsed() < REPEAT_INTERVAL) {
            continue;
        }
        let responses = join_all(link.replicas().into_iter().map(|replica| link.ask(replica, &message, RESPONSE_TIMEOUT))).await;
        // After a failure, the next round repeats everything.
        delivered = responses.iter().all(Result::is_ok).then(|| (message, Instant::now()));
    }
}

async fn receive(mut requests: mpsc::Receiver<ServiceRequest>, sightings: &Mutex<Sightings>) {
    while let Some(ServiceRequest { bytes, reply, .. }) = requests.recv().await {
        if let Some(received) = SIGHTINGS.decode(&bytes) {
            sightings.lock().merge(received);
            // An error only means that the other replica has stopped waiting.
            drop(reply.send(SIGHTINGS.encode(&())));
        }
    }
}
