//! Exchanges what the replicas have heard from official nodes, because the requests of one duty may go to different replicas.
//!
//! On its own, a replica that received a healthy node's `INSERT` but not its `UPDATE` would put the node on standby. A replica
//! that had not heard an unhealthy node would at once grant the copy that a companion sends while the first replica waits.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::join_all;
use ollin_consensus::{ServiceLink, SigningLog, runtime};
use ollin_link::{Service, ServiceRequest};
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::mpsc;

/// The interval at which a changed record is sent.
const SEND_INTERVAL: Duration = Duration::from_millis(500);
/// The interval at which an unchanged record is sent again, for a replica that has restarted.
const REPEAT_INTERVAL: Duration = Duration::from_secs(5);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// A record that every replica keeps and sends to the others. The default value is empty.
pub(crate) trait SharedRecord: Default + PartialEq + Serialize + DeserializeOwned {
    /// The service between replicas. A request holds the sender's whole record, and the response is empty.
    const SERVICE: Service;

    /// Adds another replica's record. The order and the repetition of merges make no difference.
    fn merge(&mut self, other: Self);
}

/// Sends `record` to the other replicas when it changes, and merges theirs into it.
pub(crate) async fn exchange<R: SharedRecord>(log: &SigningLog, record: &Mutex<R>) -> ! {
    let (link, requests) = log.link(R::SERVICE);
    tokio::join!(send(&link, record), receive(requests, record)).0
}

async fn send<R: SharedRecord>(link: &ServiceLink, record: &Mutex<R>) -> ! {
    let (mut message, mut delivered) = (Bytes::new(), BTreeMap::<ReplicaId, Instant>::new());
    loop {
        runtime::sleep(SEND_INTERVAL).await;
        if *record.lock() == R::default() {
            continue;
        }
        let previous = std::mem::replace(&mut message, R::SERVICE.encode(&*record.lock()));
        delivered.retain(|_, at| message == previous && runtime::elapsed(*at) < REPEAT_INTERVAL);
        let due: Vec<ReplicaId> = link.replicas().into_iter().filter(|replica| !delivered.contains_key(replica)).collect();
        let responses = join_all(due.iter().map(|replica| link.ask(*replica, &message, RESPONSE_TIMEOUT))).await;
        // A failure needs no handling, because the next round repeats the message.
        let reached = due.into_iter().zip(responses).filter(|(_, response)| response.is_ok());
        delivered.extend(reached.map(|(replica, _)| (replica, runtime::now())));
    }
}

async fn receive<R: SharedRecord>(mut requests: mpsc::Receiver<ServiceRequest>, record: &Mutex<R>) {
    while let Some(ServiceRequest { bytes, reply, .. }) = requests.recv().await {
        if let Some(received) = R::SERVICE.decode(&bytes) {
            record.lock().merge(received);
            // An error only means that the other replica has stopped waiting.
            drop(reply.send(R::SERVICE.encode(&())));
        }
    }
}
