//! Sends a periodic `Hello` from every replica to every other replica, regardless of which one leads.
//!
//! This keeps connections open before an election needs them, lets followers compare their logs with each other, and shows which
//! replicas are alive. A replica that has refused an unknown certificate also queries the members for the current membership.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use ollin_link::Lane;
use tokio_util::sync::CancellationToken;

use super::client::{TransportCallError, TransportClient};
use super::frame::FrameRequest;
use super::peers::TransportState;
use crate::primitives::incarnation::RaftId;
use crate::runtime;

const HELLO_INTERVAL: Duration = Duration::from_secs(1);
const HELLO_TIMEOUT: Duration = Duration::from_millis(500);
/// The lanes whose connections are kept open. A member that responds is greeted on one of them in each round, in turn.
const LANES: [Lane; 2] = [Lane::Replication, Lane::Heartbeat];

/// The outcome of the previous round for one member.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Contact {
    Connected { next_lane: Lane },
    Unconnected,
}

/// Sends `Hello` to all other members at a fixed interval, until `stop` is cancelled or this replica halts. The other replicas
/// then see a halted replica as silent.
pub(crate) async fn greet(client: TransportClient, shared: TransportState, stop: CancellationToken) {
    let own = shared.me.raft_id;
    let mut connected = BTreeSet::new();
    for lane in LANES.into_iter().cycle().take_while(|_| !shared.halt.is_halted()) {
        let others = shared.members().into_keys().filter(|id| *id != own);
        let contact = |id| if connected.contains(&id) { Contact::Connected { next_lane: lane } } else { Contact::Unconnected };
        let greeted = others.map(|id| greet_one(&client, &shared, id, contact(id)));
        connected = join_all(greeted).await.into_iter().flatten().collect();
        if shared.take_stranger() {
            client.learn_members(HELLO_TIMEOUT).await;
        }
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            () = runtime::sleep(HELLO_INTERVAL) => {}
        }
    }
}

/// Sends `Hello` to one member and returns its id if it responds. The round-trip time is recorded only for an existing
/// connection, because a handshake takes three round trips.
async fn greet_one(client: &TransportClient, shared: &TransportState, id: RaftId, contact: Contact) -> Option<RaftId> {
    let was_connected = contact != Contact::Unconnected;
    let hello = |lane| async move {
        let started = runtime::now();
        client.call(id, lane, FrameRequest::Hello, HELLO_TIMEOUT).await?;
        if was_connected {
            shared.contacts.note_round_trip(id, runtime::elapsed(started));
        }
        Ok::<_, TransportCallError>(())
    };
    let outcome = match contact {
        Contact::Connected { next_lane } => hello(next_lane).await,
        Contact::Unconnected => {
            let (replication, heartbeat) = futures::join!(hello(Lane::Replication), hello(Lane::Heartbeat));
            heartbeat.or(replication)
        }
    };
    if let Err(error) = outcome {
        // Warn about an invalid response even if the member was not connected before, because that problem will not go away by
        // itself.
        if was_connected || matches!(error, TransportCallError::Broken { .. }) {
            tracing::warn!(%error, "a member does not answer a greeting");
        }
        return None;
    }
    // A broken connection looks the same as an early release that cannot report its version, so query again while the version is
    // unknown.
    if shared.program(id).is_none_or(|program| program.version.is_none()) {
        client.exchange_programs(shared.process(id)?, shared.program(shared.me.raft_id)?, HELLO_TIMEOUT).await;
    }
    Some(id)
}
