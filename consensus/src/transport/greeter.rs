//! Sends a periodic `Hello` from every replica to every other replica, regardless of which one leads.
//!
//! This keeps connections open before an election needs them, lets followers compare their logs with each other, and shows which
//! replicas are alive and how far away. A replica that has refused an unknown certificate also queries the members for the current
//! membership.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use ollin_link::Lane;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::client::{TransportCallError, TransportClient};
use super::frame::FrameRequest;
use super::peers::TransportState;
use crate::primitives::incarnation::RaftId;
use crate::runtime;

const HELLO_INTERVAL: Duration = Duration::from_secs(1);
/// The time for which a greeting is awaited. It is longer than any pace allows for, because the pace follows from the answers.
const HELLO_TIMEOUT: Duration = Duration::from_secs(8);
/// The lanes whose connections are kept open. A member that responds is greeted on one of them in each round, in turn.
const LANES: [Lane; 2] = [Lane::Replication, Lane::Heartbeat];

/// The sender of the greetings. Its lock is held for one lookup or update.
struct Greeter {
    client: TransportClient,
    shared: TransportState,
    /// The members whose last greeting was answered.
    connected: Mutex<BTreeSet<RaftId>>,
}

/// Sends `Hello` to all other members at a fixed interval, until `stop` is cancelled or this replica halts. A
/// round does not wait for the answers to earlier ones.
pub(crate) async fn greet(client: TransportClient, shared: TransportState, stop: CancellationToken) {
    let greeter = Greeter { client, shared, connected: Mutex::default() };
    let Greeter { client, shared, .. } = &greeter;
    let mut under_way = FuturesUnordered::new();
    for lane in LANES.into_iter().cycle().take_while(|_| !shared.halt.is_halted()) {
        let others = shared.members().into_keys().filter(|id| *id != shared.me.raft_id);
        under_way.extend(others.map(|id| greeter.greet(id, lane).left_future()));
        if shared.take_stranger() {
            under_way.push(client.learn_members(HELLO_TIMEOUT).right_future());
        }
        let next_round = runtime::now() + HELLO_INTERVAL;
        loop {
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                Some(()) = under_way.next() => {}
                () = runtime::sleep_until(next_round) => break,
            }
        }
    }
}

impl Greeter {
    /// Sends `Hello` to one member. The round-trip time is recorded only for an existing connection, because a handshake takes three
    /// round trips.
    async fn greet(&self, id: RaftId, next_lane: Lane) {
        let Self { client, shared, connected } = self;
        let (was_connected, sent) = (connected.lock().contains(&id), runtime::now());
        let hello = |lane| client.call(id, lane, FrameRequest::Hello, HELLO_TIMEOUT);
        let outcome = if was_connected {
            hello(next_lane).await
        } else {
            let (replication, heartbeat) = futures::join!(hello(Lane::Replication), hello(Lane::Heartbeat));
            heartbeat.or(replication)
        };
        if let Err(error) = outcome {
            // A greeting that was lost says nothing about a member that has answered a later one.
            let is_overtaken = shared.contacts.is_measured_since(id, sent + HELLO_INTERVAL);
            // Warn about an invalid response even if the member was not connected before, because that problem will not go away by
            // itself.
            if !is_overtaken && (connected.lock().remove(&id) || matches!(error, TransportCallError::Broken { .. })) {
                tracing::warn!(%error, "a member does not answer a greeting");
            }
            return;
        }
        connected.lock().insert(id);
        if was_connected {
            shared.contacts.note_round_trip(id, sent);
        }
        if shared.program(id).is_none()
            && let Some((process, own)) = shared.process(id).zip(shared.program(shared.me.raft_id))
        {
            client.exchange_programs(process, own, HELLO_TIMEOUT).await;
        }
    }
}
