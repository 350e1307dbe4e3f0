//! The stops that rest on one L1 endpoint, because no other one answers (safety rule R29).
//!
//! Such a stop begins only if no full replica gets an answer from a second endpoint. So a host or an endpoint that is faulty alone
//! stops nothing. The first other endpoint that has the attestation's slot confirms or ends the stop.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ollin_consensus::{ForeignAttestation, ProvisionalChange, ServiceLink, SigningLog, runtime};
use ollin_link::{Service, ServiceId};
use ollin_protocol::units::ReplicaId;

use super::testimony::{Testifier, Testimonies, Testimony};
use super::{REQUEST_TIMEOUT, checkpoint_of};

/// The service between replicas. It is used only from rules version 9 on.
pub(super) const TESTIMONIES: Service<ForeignAttestation, Testimonies> = Service::new(ServiceId::Testimonies);
/// The time in which a replica must have heard its endpoints, of which one may hang until its request times out.
const TESTIMONY_TIMEOUT: Duration = Duration::from_secs(40);
const REVIEW_INTERVAL: Duration = Duration::from_secs(5);

/// Checks whether this replica, or one of the `others`, gets an answer about `cause` from another endpoint than `only`.
pub(super) async fn second_endpoint_answers(
    (l1, link): (&impl Testifier, &ServiceLink<ForeignAttestation, Testimonies>),
    others: BTreeSet<ReplicaId>,
    cause: ForeignAttestation,
    only: &str,
) -> bool {
    let (own, theirs) = tokio::join!(l1.testimonies(cause, None), link.ask_all(others, &cause, TESTIMONY_TIMEOUT));
    theirs.into_values().chain([own]).flat_map(Testimonies::into_keys).any(|endpoint| endpoint != only)
}

/// Confirms or ends each provisional stop as soon as another endpoint of this replica knows its cause, forever.
pub(super) async fn review(log: SigningLog, l1: &impl Testifier) -> ! {
    loop {
        let mut by_checkpoint = BTreeMap::new();
        for (cause, only) in log.provisional_stops() {
            let testimonies = match by_checkpoint.entry((checkpoint_of(&cause), only)) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(unknown) => unknown.insert(l1.testimonies(cause, Some(only)).await),
            };
            let says = |wanted| testimonies.values().any(|testimony| *testimony == wanted);
            let deadline = runtime::now() + log.pace().stretch(REQUEST_TIMEOUT);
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
        runtime::sleep(REVIEW_INTERVAL).await;
    }
}
