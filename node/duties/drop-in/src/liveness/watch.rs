//! The task that finds silent nodes, and the attesters for which no live node may sign.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_consensus::LoginName;

use super::NodeLiveness;
use super::file::load_and_keep_saving;
use crate::exchange::exchange;
use crate::listener::AccessControl;
use crate::signing_service::SigningService;

const JUDGE_INTERVAL: Duration = Duration::from_secs(1);

/// Shares and stores the record of heard nodes, and publishes what follows from it.
pub(crate) async fn watch_forever(service: &SigningService, access: &AccessControl) -> Infallible {
    let judging = async {
        let mut closed_at = Instant::now();
        loop {
            tokio::time::sleep(JUDGE_INTERVAL).await;
            if service.activity.are_ports_closed() {
                closed_at = Instant::now();
            }
            let (nodes, without_node) = judge(service, access, closed_at.elapsed()).unzip();
            service.activity.set_liveness(nodes.unwrap_or_default(), without_node);
        }
    };
    let nodes = &service.activity.heard;
    tokio::select! {
        never = judging => never,
        never = exchange(&service.parts.log, nodes) => never,
        never = load_and_keep_saving(&service.parts.data_directory, nodes) => never,
    }
}

/// Returns the nodes and the attesters without a live node, or `None` if this replica cannot tell. An outdated verdict would
/// overrule those of the other replicas in the alerts.
fn judge(service: &SigningService, access: &AccessControl, open_for: Duration) -> Option<(Vec<NodeLiveness>, Vec<Address>)> {
    let now = (service.parts.current_time)()?;
    let exists = |login: Option<&LoginName>| match (&access.secrets, login) {
        (Some(secrets), Some(login)) => secrets.login(&login.to_string()).is_some(),
        (secrets, _) => secrets.is_none(),
    };
    let nodes = service.activity.heard.lock().judge(now.as_secs(), exists);
    let mut without_node = service.unreleased_attesters();
    for node in nodes.iter().filter(|node| node.is_alive) {
        let login = access.secrets.as_ref().zip(node.login.as_ref()).and_then(|(secrets, name)| secrets.login(&name.to_string()));
        let keys = access.keys_of(login.as_ref());
        without_node.retain(|attester| !keys.contains(attester));
    }
    (!may_follow_outage(&nodes, open_for)).then_some((nodes, without_node))
}

/// Checks whether the nodes may be silent only because the whole cluster was down. They get one period to be heard again.
fn may_follow_outage(nodes: &[NodeLiveness], open_for: Duration) -> bool {
    nodes.iter().all(|node| !node.is_alive) && nodes.iter().any(|node| open_for.as_secs() <= node.period_s)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_an_outage_the_nodes_have_one_period_to_be_heard_again() {
        let waits = |(now, open_s)| {
            may_follow_outage(
                &crate::liveness::tests::heard("node", 1_000, None).judge(now, |_| true),
                Duration::from_secs(open_s),
            )
        };
        assert_eq!([(1_100, 0), (9_000, 144), (9_000, 145)].map(waits), [false, true, false]);
    }
}
