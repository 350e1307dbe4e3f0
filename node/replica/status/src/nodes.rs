//! The part of the status that shows which official nodes are alive.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_drop_in::{NodeLiveness, PortActivitySnapshot, UnservedAttesters};
use ollin_l1::ExpectedTip;
use ollin_leader_policy::ChainHandles;
use ollin_schema::view::{AttestersWithoutNode, ClusterStatus, KnownNode, NextDuties, StatusWarning, WarningCode};
use ollin_text::{comma_separated, counted_as};

use crate::stake::Stakes;

/// The maximum number of silent nodes that the warning names.
const MAX_NAMED: usize = 8;

/// Returns the checkpoint that each rollup's nodes should have.
pub(crate) fn l1_checkpoints(chain: &ChainHandles) -> BTreeMap<Address, ExpectedTip> {
    let now = ollin_clock::now().as_secs();
    let rollups = chain.rollups.all().into_iter().map(|served| served.l1.rollup().address);
    rollups.filter_map(|rollup| Some((rollup, chain.signers.expected_tip(rollup, now)?))).collect()
}

/// Adds the nodes, the attesters without a live node, and the warning of silent nodes that are not drained.
pub(crate) fn add_to(status: &mut ClusterStatus, activity: &PortActivitySnapshot, stakes: &Stakes) {
    let Some(section) = &mut status.official_nodes else { return };
    let known = |node: &NodeLiveness| KnownNode {
        node: Some(node.id.to_string()),
        login: node.login.as_ref().map(ToString::to_string),
        alive: node.is_alive,
        drained: section.drained.contains(&node.id.to_string()),
        heard_at: Some(node.heard_at),
        period_s: node.period_s,
        rollups: node.rollups.iter().copied().collect(),
        peers: node.peers,
        problem: node.problem.map(|problem| problem.to_string()),
        problem_code: node.problem.map(|problem| problem.code().to_owned()),
    };
    section.liveness = activity.liveness.iter().map(known).collect();
    section.without_node =
        activity.attesters_without_node.as_ref().map(|unserved| without_node(unserved, status.next_duties.as_ref(), stakes));
    let unable = section.liveness.iter().filter(|node| node.alive && !node.drained);
    let unable =
        unable.filter_map(|node| Some(format!("{} cannot work, because {}", name_with_login(node), node.problem.as_ref()?)));
    let message = Vec::from_iter(unable.take(MAX_NAMED)).join("; ");
    status.warnings.extend((!message.is_empty()).then_some(StatusWarning { code: WarningCode::NodeCannotWork, message }));
    status.warnings.extend(ceiling_warning(&activity.liveness));
    status.warnings.extend(silent_port_warning(&activity.liveness));
    let silent: Vec<_> = section.liveness.iter().filter(|node| !node.alive && !node.drained).collect();
    if !silent.is_empty() {
        let message = format!(
            "{} fallen silent: {}. Start each node and its companion. A node that runs may have lost Ollin's settings, so run \
             `ollin doctor` in the cluster's folder. If a node is gone on purpose, drain it or remove its login",
            counted_as(silent.len(), "official node has", "official nodes have"),
            comma_separated(silent.iter().take(MAX_NAMED).map(|node| name_with_login(node)))
        );
        status.warnings.push(StatusWarning { code: WarningCode::NodeSilent, message });
    }
}

fn silent_port_warning(nodes: &[NodeLiveness]) -> Option<StatusWarning> {
    let names = comma_separated(nodes.iter().filter(|node| node.has_silent_port).take(MAX_NAMED).map(|node| &node.id));
    let message = format!(
        "the public port of {names} has stopped answering, although that node signs: check OLLIN_NODE_URL at its companion. A node \
         of 7 in a container needs AZTEC_HOST=0.0.0.0"
    );
    nodes.iter().any(|node| node.has_silent_port).then_some(StatusWarning { code: WarningCode::NodePortSilent, message })
}

fn ceiling_warning(nodes: &[NodeLiveness]) -> Option<StatusWarning> {
    let stopped =
        Vec::from_iter(nodes.iter().filter(|node| node.is_alive).filter_map(|node| Some((&node.id, node.exceeded_ceiling?))));
    let (_, exceeded) = stopped.first()?;
    let names = comma_separated(stopped.iter().filter(|(_, other)| other == exceeded).take(MAX_NAMED).map(|(id, _)| id));
    let message = format!(
        "{exceeded} of {names}, so no checkpoint is published there: wait, or raise that setting under [nodes.NAME.settings] in \
         cluster.toml. If a node has another ceiling, set OLLIN_NODE_FEE_CEILINGS at its companion"
    );
    Some(StatusWarning { code: WarningCode::FeeCeiling, message })
}

/// Counts an attester that has no working node at all, or none on a rollup with its stake or with a seat on a committee.
fn without_node(unserved: &UnservedAttesters, next: Option<&NextDuties>, stakes: &Stakes) -> AttestersWithoutNode {
    let lacks_node =
        |(attester, rollup): &(&_, &_)| unserved.by_rollup.get(*rollup).is_some_and(|attesters| attesters.contains(*attester));
    let epochs = next
        .iter()
        .flat_map(|next| &next.rollups)
        .flat_map(|duties| [&duties.current, &duties.next].map(|epoch| (epoch, &duties.rollup)));
    let seats = Vec::from_iter(
        epochs
            .flat_map(|(epoch, rollup)| epoch.attesters.iter().flatten().map(move |attester| (attester, rollup)))
            .filter(lacks_node),
    );
    let places = seats.iter().copied().chain(stakes.rollups.iter().filter(lacks_node));
    let (mut attesters, rollups): (BTreeSet<Address>, BTreeSet<Address>) =
        places.filter(|(attester, _)| !unserved.on_all_rollups.contains(*attester)).unzip();
    attesters.extend(&unserved.on_all_rollups);
    AttestersWithoutNode {
        count: attesters.len(),
        on_committee: BTreeSet::from_iter(seats.iter().map(|(attester, _)| attester)).len(),
        rollups: rollups.into_iter().collect(),
        attesters: attesters.into_iter().collect(),
    }
}

fn name_with_login(KnownNode { node, login, .. }: &KnownNode) -> String {
    let login = login.as_ref().filter(|_| login != node).map(|login| format!(" (login {login})"));
    format!("{}{}", node.as_deref().unwrap_or_default(), login.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_with_a_silent_port_causes_that_warning() {
        let node = |has_silent_port| NodeLiveness {
            id: "node-1".to_owned().try_into().unwrap(),
            login: None,
            heard_at: 0,
            period_s: 144,
            is_alive: true,
            rollups: [].into(),
            peers: None,
            problem: None,
            has_silent_port,
            exceeded_ceiling: None,
        };
        assert_eq!([silent_port_warning(&[node(false)]), ceiling_warning(&[node(false)])], [None, None]);
        assert!(silent_port_warning(&[node(true)]).unwrap().message.contains("of node-1 has"));
    }

    #[test]
    fn stake_that_has_stayed_on_an_old_rollup_needs_a_node_there() {
        let [old, new, stayed, moved] = [1, 2, 3, 4].map(Address::repeat_byte);
        let unserved = UnservedAttesters { by_rollup: [(old, [stayed, moved].into())].into(), ..UnservedAttesters::default() };
        let stakes = Stakes { rollups: [(stayed, old), (moved, new)].into(), ..Stakes::default() };
        let expected = AttestersWithoutNode { count: 1, on_committee: 0, rollups: vec![old], attesters: vec![stayed] };
        assert_eq!(without_node(&unserved, None, &stakes), expected);
    }
}
