//! Keeping in touch: every replica greets every other one, whoever leads.
//!
//! So connections are there before an election needs them, replicas that never replicate to each other compare their histories,
//! and each knows which of the others are alive. Whoever has turned a stranger away asks the members who they are.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use ollin_link::Lane;
use tokio_util::sync::CancellationToken;

use super::client::{CallError, Client};
use super::frame::Request;
use super::peers::Shared;
use crate::incarnation::RaftId;
use crate::runtime;

const INTERVAL: Duration = Duration::from_secs(1);
const WAIT: Duration = Duration::from_millis(500);

/// Greets all members over and over, until `stop` or until this replica is halted: then the others take it for silent.
pub(crate) async fn greet(client: Client, shared: Shared, stop: CancellationToken) {
    let own = shared.me.raft_id;
    let mut connected = BTreeSet::new();
    while !shared.halt.is_halted() {
        let others = shared.members().into_keys().filter(|id| *id != own);
        let greeted = others.map(|id| greet_one(&client, &shared, id, connected.contains(&id)));
        connected = join_all(greeted).await.into_iter().flatten().collect();
        if shared.take_stranger() {
            client.learn_members(WAIT).await;
        }
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            () = runtime::sleep(INTERVAL) => {}
        }
    }
}

/// The member's id, if it answers. Round trips count only over connections that were there: a handshake takes three.
async fn greet_one(client: &Client, shared: &Shared, id: RaftId, was_connected: bool) -> Option<RaftId> {
    let hello = |lane| async move {
        let started = runtime::now();
        client.call(id, lane, Request::Hello, WAIT).await?;
        if was_connected {
            shared.contacts.note_round_trip(id, runtime::elapsed(started));
        }
        Ok::<_, CallError>(())
    };
    let (replication, heartbeat) = futures::join!(hello(Lane::Replication), hello(Lane::Heartbeat));
    if let Err(error) = heartbeat.or(replication) {
        // An answer that makes no sense does not pass by itself.
        if was_connected || matches!(error, CallError::Broken { .. }) {
            tracing::warn!(%error, "a member does not answer a greeting");
        }
        return None;
    }
    // A connection that broke looks like an early program, so that one is asked again.
    if shared.program(id).is_none_or(|program| program.version.is_none()) {
        client.exchange_programs(shared.process(id)?, shared.program(shared.me.raft_id)?, WAIT).await;
    }
    Some(id)
}
