//! The part of the status that shows which official nodes are alive.

use ollin_drop_in::{NodeLiveness, PortActivitySnapshot};
use ollin_schema::view::{AttestersWithoutNode, ClusterStatus, KnownNode, StatusWarning, WarningCode};
use ollin_text::{comma_separated, counted_as};

/// The maximum number of silent nodes that the warning names.
const MAX_NAMED: usize = 8;

/// Adds the nodes, the attesters without a live node, and the warning of silent nodes that are not drained.
pub(crate) fn add_to(status: &mut ClusterStatus, activity: &PortActivitySnapshot) {
    let Some(section) = &mut status.official_nodes else { return };
    let known = |node: &NodeLiveness| KnownNode {
        node: Some(node.id.to_string()),
        login: node.login.as_ref().map(ToString::to_string),
        alive: node.is_alive,
        drained: section.drained.contains(&node.id.to_string()),
        heard_at: Some(node.heard_at),
        period_s: node.period_s,
    };
    section.liveness = activity.liveness.iter().map(known).collect();
    section.without_node = activity.attesters_without_node.clone().map(|attesters| AttestersWithoutNode {
        count: attesters.len(),
        on_committee: attesters
            .iter()
            .filter(|one| status.next_duties.as_ref().is_some_and(|next| next.is_on_committee(one)))
            .count(),
        attesters,
    });
    let silent: Vec<_> = section.liveness.iter().filter(|node| !node.alive && !node.drained).collect();
    if !silent.is_empty() {
        let message = format!(
            "{} fallen silent: {}. Start each node and its companion. If a node is gone on purpose, drain it or \
             remove its login",
            counted_as(silent.len(), "official node has", "official nodes have"),
            comma_separated(silent.iter().take(MAX_NAMED).map(|node| name_with_login(node)))
        );
        status.warnings.push(StatusWarning { code: WarningCode::NodeSilent, message });
    }
}

fn name_with_login(KnownNode { node, login, .. }: &KnownNode) -> String {
    let login = login.as_ref().filter(|_| login != node).map(|login| format!(" (login {login})"));
    format!("{}{}", node.as_deref().unwrap_or_default(), login.unwrap_or_default())
}
