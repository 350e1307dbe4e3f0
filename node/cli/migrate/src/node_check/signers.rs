//! Establishes that no node can bypass one table.

use ollin_hosts::finding::{CheckTopic, Finding};
use ollin_hosts::observed::ObservedNode;
use ollin_hosts::probe::{NodeState, ProbeReply, ProbeRequest, TableView};
use ollin_hosts::setup::NodePresence;
use ollin_node_table::TableMark;

use super::NodeChecks;

impl NodeChecks<'_> {
    /// Checks that each node is stopped, has this cluster's settings, or signs through the marked table.
    pub(crate) async fn signers(self, mark: Option<TableMark>) -> Vec<Finding> {
        self.for_each_node(async |name, node| vec![self.signer(name, node, mark).await]).await
    }

    pub(crate) async fn signer(self, name: &str, node: &ObservedNode, mark: Option<TableMark>) -> Finding {
        let topic = CheckTopic { host: name, subject: "signing" };
        let stop = node.stop_advice();
        if self.session.runs_without_ollin(node) {
            return match mark {
                Some(mark) => self.running_signer(topic, node, mark).await,
                None => topic.fail("it runs without Ollin", &stop),
            };
        }
        match node.presence {
            NodePresence::Stopped => topic.ok("it is stopped"),
            NodePresence::Running | NodePresence::Dormant if self.session.has_ollins_files(node) => {
                topic.ok("it has Ollin's settings")
            }
            NodePresence::Running | NodePresence::Dormant | NodePresence::Outdated if mark.is_none() => {
                topic.fail("it can come back with its old keys", &stop)
            }
            NodePresence::Running | NodePresence::Dormant | NodePresence::Outdated => {
                topic.unknown("it can come back with old settings that were not seen", &format!("start it, or {stop}"))
            }
            NodePresence::Unknown => {
                topic.unknown("it was not found on its host", "start it, or correct its `folder` and `service` in cluster.toml")
            }
        }
    }

    async fn running_signer(self, topic: CheckTopic<'_>, node: &ObservedNode, mark: TableMark) -> Finding {
        let remedy = format!("correct the command's URL or the node's, or {}", node.stop_advice());
        if node.database_in_use().is_none() {
            return topic.fail("it signs without a database", &node.stop_advice());
        }
        let reply = self.session.fleet.probe::<TableView>(topic.host, NodeState::Running, &ProbeRequest::Table(mark)).await;
        match reply.and_then(ProbeReply::into_result) {
            Ok(view) if view.is_marked => topic.ok("it signs through this table"),
            Ok(_) => topic.fail("it signs through another server, database or schema than this command has reached", &remedy),
            Err(error) => topic.unknown(format!("its database is unknown ({error:#})"), &remedy),
        }
    }
}
