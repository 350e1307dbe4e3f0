//! A witness that was elected gives leadership to a full replica (safety rule R11).

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio_util::sync::CancellationToken;

use super::Leadership;
use crate::membership::MemberKind;
use crate::runtime;

/// Pause before another look while it leads: its successor may still lack entries.
const AGAIN: Duration = Duration::from_millis(20);

/// Hands over whenever this replica leads as a witness, by the membership or as `listed` in its cluster file; until `stop`.
pub(crate) async fn hand_over_as_witness(leadership: Arc<Leadership>, listed: MemberKind, stop: CancellationToken) {
    // They change with the leader and the members only, unlike the whole of them, which comes with every heartbeat.
    let mut metrics = leadership.inner.raft.server_metrics();
    let own = leadership.inner.shared.me.raft_id;
    loop {
        let leads = {
            let metrics = metrics.borrow_and_update();
            let member = metrics.membership_config.membership().get_node(&own);
            let is_witness = listed == MemberKind::Witness || member.is_some_and(|member| member.kind == MemberKind::Witness);
            is_witness && metrics.current_leader == Some(own)
        };
        // Not before the successor holds what this replica holds: that is what it was elected for.
        if leads
            && let Some(to) = leadership.best_successor()
            && leadership.members().iter().any(|peer| peer.id == to && peer.lag == Some(0))
        {
            tracing::info!(%to, "a witness was elected: it hands over");
            if let Err(error) = leadership.hand_over(to).await {
                tracing::warn!(%error, "a witness still leads");
            }
        }
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            changed = metrics.changed(), if !leads => if changed.is_err() { return },
            () = runtime::sleep(AGAIN), if leads => {}
        }
    }
}
