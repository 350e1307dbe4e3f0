//! Hands leadership over to a full replica whenever a witness is elected (safety rule R11).

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio_util::sync::CancellationToken;

use super::Leadership;
use crate::membership::MemberKind;
use crate::runtime;

/// The interval at which a witness that leads checks whether its successor has caught up.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Hands leadership over to a full replica whenever this replica leads and is a witness. It counts as a witness if either the
/// Raft membership or `listed`, its kind in `cluster.json`, says so. Runs until `stop` is cancelled.
pub(crate) async fn hand_over_as_witness(leadership: Arc<Leadership>, listed: MemberKind, stop: CancellationToken) {
    // Watch the server metrics, which change only with the leader or the membership. The full metrics change with every
    // heartbeat.
    let mut metrics = leadership.inner.raft.server_metrics();
    let own = leadership.inner.shared.me.raft_id;
    loop {
        let leads = {
            let metrics = metrics.borrow_and_update();
            let member = metrics.membership_config.membership().get_node(&own);
            let is_witness = listed == MemberKind::Witness || member.is_some_and(|member| member.kind == MemberKind::Witness);
            is_witness && metrics.current_leader == Some(own)
        };
        // Wait until the successor has all of this replica's entries. Passing them on is the reason why a witness gets elected.
        if leads
            && let Some(to) = leadership.best_successor()
            && leadership.members().iter().any(|peer| peer.id == to && peer.lag == Some(0))
        {
            tracing::info!(%to, "a witness was elected: it hands over");
            if let Err(error) = leadership.hand_over(to).await {
                tracing::warn!(%error, "hand-over failed: this witness still leads");
            }
        }
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            changed = metrics.changed(), if !leads => if changed.is_err() { return },
            () = runtime::sleep(POLL_INTERVAL), if leads => {}
        }
    }
}
