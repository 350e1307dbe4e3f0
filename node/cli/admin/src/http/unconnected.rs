//! Adds the nodes that have never connected to the status. Only the cluster's folder knows of them.

use ollin_folder::source::{Description, NodeDescription};
use ollin_judgement::Judgement;
use ollin_schema::view::{ClusterStatus, StatusWarning, WarningCode};

pub(super) fn add_warnings(status: &mut ClusterStatus, description: &Description) {
    // A replica that does not serve lists no node at all.
    let Some(nodes) = status.official_nodes.as_ref().filter(|nodes| nodes.ports_open) else { return };
    let is_known = |name: &String, node: &NodeDescription| {
        let mut logins = node.replaced_login.iter().chain([node.login.as_ref().unwrap_or(name)]);
        logins.any(|login| nodes.liveness.iter().any(|known| known.login.as_ref() == Some(login)))
    };
    let missing = description.nodes.iter().filter(|(name, node)| !is_known(name, node) && !nodes.drained.contains(*name));
    let warnings = Vec::from_iter(missing.map(|(name, _)| StatusWarning {
        code: WarningCode::NodeSilent,
        message: format!(
            "{name} has never connected: restart it and let it sync, run `ollin doctor`, or remove it from cluster.toml"
        ),
    }));
    status.warnings.extend(warnings);
    Judgement::of(status).write_to(status);
}
