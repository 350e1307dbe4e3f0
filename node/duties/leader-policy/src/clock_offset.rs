//! Measures how far the other members' wall clocks are from this replica's. The time at which a replica sees an L1 block cannot
//! tell a wrong clock from a late endpoint.

use std::time::Duration;

use futures::future::{join, join_all};
use ollin_consensus::{ServiceLink, SigningLog, runtime};
use ollin_link::{Audience, Service, ServiceRequest};
use ollin_protocol::units::ReplicaId;

use crate::reports::HealthReports;
use crate::timers::millis;

/// The service between replicas. A request is empty, and the response is the wall-clock time since the Unix epoch.
const WALL_CLOCK: Service = Service { number: 13, version: 1, audience: Audience::Members, queue: 16 };
const MEASUREMENT_INTERVAL: Duration = Duration::from_secs(2);
/// The time after which a response is discarded. An offset is wrong by at most half of it.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Keeps the offsets in `reports` up to date, and answers the other members' requests. This never returns.
pub(crate) async fn exchange_wall_clocks(log: SigningLog, reports: HealthReports) {
    let (link, mut requests) = log.link(WALL_CLOCK);
    let answer = async {
        while let Some(ServiceRequest { reply, .. }) = requests.recv().await {
            // An error only means that the other replica has stopped waiting.
            drop(reply.send(WALL_CLOCK.encode(&ollin_clock::now())));
        }
    };
    let ask = async {
        loop {
            let offsets = join_all(reports.peers().into_iter().map(|peer| measure(&link, peer.id))).await;
            reports.set_clock_offsets(offsets.into_iter().flatten().collect());
            runtime::sleep(MEASUREMENT_INTERVAL).await;
        }
    };
    join(answer, ask).await;
}

/// Returns the milliseconds by which the clock of `replica` is ahead of this replica's.
async fn measure(link: &ServiceLink, replica: ReplicaId) -> Option<(ReplicaId, i64)> {
    let sent = runtime::now();
    let theirs = WALL_CLOCK.decode(&link.ask(replica, &WALL_CLOCK.encode(&()), RESPONSE_TIMEOUT).await.ok()?)?;
    // A timeout does not fire if the response arrives while this process is paused, so the delay is checked again.
    let took = Some(runtime::elapsed(sent)).filter(|took| *took <= RESPONSE_TIMEOUT)?;
    let own = ollin_clock::now().saturating_sub(took / 2);
    Some((replica, millis(theirs).checked_signed_diff(millis(own))?))
}
