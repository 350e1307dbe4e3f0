//! The stops that rest on one L1 endpoint, because no other one answers (safety rule R29).
//!
//! Such a stop begins only if no full replica gets an answer from a second endpoint. So a host or an endpoint that is faulty alone
//! stops nothing. The first other endpoint that has the attestation's slot confirms or ends the stop.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::{Duration, Instant};

use futures::future::join_all;
use ollin_consensus::{ForeignAttestation, ProvisionalChange, ServiceLink, SigningLog};
use ollin_link::{Audience, Service, ServiceRequest};
use ollin_protocol::units::ReplicaId;
use tokio::sync::mpsc;

use super::testimony::{Testimonies, Testimony, WatchedRollups};
use super::{REQUEST_TIMEOUT, checkpoint_of};

/// The service between replicas. A request is a [`ForeignAttestation`], and the response is [`Testimonies`]. It is used only from
/// rules version 9 on.
pub(super) const TESTIMONIES: Service = Service { number: 27, version: 1, audience: Audience::FullMembers, queue: 16 };
/// The time in which a replica must have heard its endpoints, of which one may hang until its request times out.
const TESTIMONY_TIMEOUT: Duration = Duration::from_secs(40);
const REVIEW_INTERVAL: Duration = Duration::from_secs(5);

/// Checks whether this replica, or one of the `others`, gets an answer about `cause` from another endpoint than `only`.
pub(super) async fn second_endpoint_answers(
    (rollups, link): (&WatchedRollups, &ServiceLink),
    others: &[ReplicaId],
    cause: ForeignAttestation,
    only: &str,
) -> bool {
    let request = TESTIMONIES.encode(&cause);
    let ask = async |id: &ReplicaId| TESTIMONIES.decode(&link.ask_on(None, *id, &request, TESTIMONY_TIMEOUT).await?.ok()?);
    let (own, theirs): (_, Vec<Option<Testimonies>>) =
        tokio::join!(rollups.testimonies(cause, None), join_all(others.iter().map(ask)));
    theirs.into_iter().flatten().chain([own]).flat_map(Testimonies::into_keys).any(|endpoint| endpoint != only)
}

/// Asks this replica's endpoints for the other replicas, until the signing log ends.
pub(super) async fn answer(rollups: WatchedRollups, requests: mpsc::Receiver<ServiceRequest>) {
    let answer_one = async |ServiceRequest { bytes, reply, .. }| {
        if let Some(cause) = TESTIMONIES.decode(&bytes) {
            // An error only means that the other replica has stopped waiting.
            drop(reply.send(TESTIMONIES.encode(&rollups.testimonies(cause, None).await)));
        }
    };
    let requests = futures::stream::unfold(requests, async |mut requests| Some((requests.recv().await?, requests)));
    futures::StreamExt::for_each_concurrent(requests, TESTIMONIES.queue, answer_one).await;
}

/// Confirms or ends each provisional stop as soon as another endpoint of this replica knows its cause, forever.
pub(super) async fn review(log: SigningLog, rollups: WatchedRollups) -> ! {
    loop {
        let mut by_checkpoint = BTreeMap::new();
        for (cause, only) in log.provisional_stops() {
            let testimonies = match by_checkpoint.entry((checkpoint_of(&cause), only)) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(unknown) => unknown.insert(rollups.testimonies(cause, Some(only)).await),
            };
            let says = |wanted| testimonies.values().any(|testimony| *testimony == wanted);
            let deadline = Instant::now() + log.pace().stretch(REQUEST_TIMEOUT);
            let written = if says(Testimony::Shows) {
                log.stop_proposals(cause, deadline).await
            } else if says(Testimony::Refutes) {
                log.change_provisional_stop(ProvisionalChange::Refute(cause), deadline).await
            } else {
                continue;
            };
            if let Err(error) = written {
                tracing::warn!(%error, "cannot record what a second L1 endpoint says of another signer, retrying");
            }
        }
        tokio::time::sleep(REVIEW_INTERVAL).await;
    }
}
