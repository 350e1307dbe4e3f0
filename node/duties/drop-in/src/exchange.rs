//! Exchanges what the replicas have heard from official nodes, because the requests of one duty may go to different replicas.
//!
//! On its own, a replica that received a healthy node's `INSERT` but not its `UPDATE` would put the node on standby. A replica
//! that had not heard an unhealthy node would at once grant the copy that a companion sends while the first replica waits.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ollin_consensus::{ServiceLink, SigningLog, runtime};
use ollin_link::{Service, ServiceId};
use ollin_protocol::units::ReplicaId;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The interval at which a changed record is sent.
const SEND_INTERVAL: Duration = Duration::from_millis(500);
/// The interval at which an unchanged record is sent again, for a replica that has restarted.
const REPEAT_INTERVAL: Duration = Duration::from_secs(5);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// A record that every replica keeps and sends to the others. The default value is empty.
pub(crate) trait SharedRecord: Clone + Default + PartialEq + Serialize + DeserializeOwned {
    /// The service between replicas. A request holds the sender's whole record, and the response is empty.
    const SERVICE: ServiceId;

    /// Adds another replica's record. The order and the repetition of merges make no difference.
    fn merge(&mut self, other: Self);
}

/// Sends `record` to the other replicas when it changes, and merges theirs into it.
pub(crate) async fn exchange<R: SharedRecord>(log: &SigningLog, record: &Mutex<R>) -> ! {
    let (link, inbox) = log.link(Service::new(R::SERVICE));
    let receive = inbox.serve(|_, received| {
        record.lock().merge(received);
        Some(())
    });
    tokio::join!(send(&link, record), receive).0
}

async fn send<R: SharedRecord>(link: &ServiceLink<R, ()>, record: &Mutex<R>) -> ! {
    let (mut sent, mut delivered) = (R::default(), BTreeMap::<ReplicaId, Instant>::new());
    loop {
        runtime::sleep(SEND_INTERVAL).await;
        if *record.lock() != sent {
            sent = record.lock().clone();
            delivered.clear();
        }
        delivered.retain(|_, at| runtime::elapsed(*at) < REPEAT_INTERVAL);
        let mut due = link.replicas();
        due.retain(|replica| !delivered.contains_key(replica) && sent != R::default());
        // A failure needs no handling, because the next round repeats the message.
        let reached = link.ask_all(due, &sent, RESPONSE_TIMEOUT).await;
        delivered.extend(reached.into_keys().map(|replica| (replica, runtime::now())));
    }
}
