//! The task that finds silent nodes, and the attesters for which no live node may sign.

use std::convert::Infallible;
use std::time::Duration;

use ollin_consensus::LoginName;

use super::file::load_and_keep_saving;
use crate::exchange::exchange;
use crate::listener::AccessControl;
use crate::signing_service::SigningService;

const JUDGE_INTERVAL: Duration = Duration::from_secs(1);

/// Shares and stores the record of heard nodes, and publishes what follows from it.
pub(crate) async fn watch_forever(service: &SigningService, access: &AccessControl) -> Infallible {
    let judging = async {
        loop {
            tokio::time::sleep(JUDGE_INTERVAL).await;
            judge(service, access);
        }
    };
    let nodes = &service.activity.heard;
    tokio::select! {
        never = judging => never,
        never = exchange(&service.parts.log, nodes) => never,
        never = load_and_keep_saving(&service.parts.data_directory, nodes) => never,
    }
}

fn judge(service: &SigningService, access: &AccessControl) {
    let Some(now) = (service.parts.current_time)() else { return };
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
    service.activity.set_liveness(nodes, without_node);
}
