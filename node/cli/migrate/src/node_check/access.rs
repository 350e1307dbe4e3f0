//! Tries each node's way to each replica, as the node would take it with the generated files.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_folder::source::{NodeKeys, RenderedNode};
use ollin_hosts::companion_view::ReplicaPath;
use ollin_hosts::finding::{CheckTopic, Finding, FindingVerdict};
use ollin_hosts::list::first_few;
use ollin_hosts::observed::HostName;
use ollin_hosts::probe::{NodeState, ProbeReply, ProbeRequest};
use ollin_hosts::remote::HostAction;
use ollin_hosts::setup::{NodeSetup, Obstacle};
use ollin_text::counted;

use super::{COMPANION_SUBJECT, NodeChecks, REPAIR_HOST, REPLICAS_SUBJECT};

impl NodeChecks<'_> {
    pub(crate) async fn access(self) -> Vec<Finding> {
        self.for_each_node(async |name, _| {
            let Some(wanted) = self.rendered.nodes.get(name) else { return Vec::new() };
            let mut findings = [self.obstacles(name).await, self.paths(name).await].concat();
            // A further failure would only repeat the cause.
            if findings.iter().all(|finding| finding.verdict != FindingVerdict::Fail) {
                findings.extend(self.staged_node(name, wanted).await);
            }
            findings
        })
        .await
    }

    /// Finds the reasons why a node would not start with the files that it gets.
    pub(crate) async fn obstacles(self, name: &str) -> Vec<Finding> {
        let topic = CheckTopic { host: name, subject: "start" };
        let fleet = &self.session.fleet;
        let action = HostAction::ExamineStart { service: fleet.service_of(name), name };
        let finding = |obstacle: &Obstacle| {
            if obstacle.is_warning() {
                topic.warn("its start has a weakness", &obstacle.to_string())
            } else {
                topic.fail("it cannot take the generated files", &obstacle.to_string())
            }
        };
        match async { fleet.host(&HostName::Node(name.to_owned()))?.call(action).await }.await {
            Ok(report) => NodeSetup::of(&report.raw).obstacles().iter().map(finding).collect(),
            Err(error) => vec![topic.unknown(error, REPAIR_HOST)],
        }
    }

    async fn paths(self, name: &str) -> Vec<Finding> {
        let topic = CheckTopic { host: name, subject: REPLICAS_SUBJECT };
        let finding = |path: &ReplicaPath| {
            if path.reached {
                topic.ok(format!("its companion reaches {}", path.host))
            } else {
                topic.fail(path.fault(), "check that the replica works, and that no firewall blocks these ports")
            }
        };
        match self.session.fleet.companion_view(name).await {
            Ok(Some(view)) => view.replicas.iter().map(finding).collect(),
            Ok(None) => vec![
                CheckTopic { subject: "host", ..topic }
                    .fail("its companion does not answer", &format!("see `ollin cluster logs {name}`")),
            ],
            Err(error) => vec![topic.unknown(error, REPAIR_HOST)],
        }
    }

    async fn staged_node(self, name: &str, wanted: &RenderedNode) -> Vec<Finding> {
        const READ_REMEDY: &str = "let the node's user read its keystore, and check its mounts";
        let topic = CheckTopic { host: name, subject: "keystore" };
        let state = NodeState::Staged(&wanted.signing_files);
        let keys: NodeKeys = match self.session.fleet.probe(name, state, &ProbeRequest::keys_of(wanted)).await {
            Ok(ProbeReply::Seen(keys)) => keys,
            Ok(ProbeReply::Fault(fault)) => return vec![topic.fail(fault, READ_REMEDY)],
            Err(error) => return vec![topic.unknown(error, REPAIR_HOST)],
        };
        if !wanted.attesters.is_subset(&keys.at_companion) {
            return vec![topic.fail("it would not load the generated keystore", READ_REMEDY)];
        }
        let attesters = keys.coinbases.keys().copied().filter(|key| keys.at_companion.contains(key)).collect();
        let keystore = topic.ok(format!("it can read {}", counted(keys.coinbases.len(), "attester")));
        let login = self.login(name, wanted, &attesters).await;
        [
            vec![keystore, login],
            self.session.fleet.try_remote_signers(name, &wanted.signing_files, wanted.signer_url.as_deref()).await,
        ]
        .concat()
    }

    async fn login(self, name: &str, wanted: &RenderedNode, attesters: &BTreeSet<Address>) -> Finding {
        let topic = CheckTopic { host: name, subject: COMPANION_SUBJECT };
        let state = NodeState::Staged(&wanted.signing_files);
        match self.session.fleet.probe::<BTreeSet<Address>>(name, state, &ProbeRequest::login_of(wanted)).await {
            Ok(ProbeReply::Seen(listed)) if attesters.is_subset(&listed) => topic.ok("it can log in at its companion"),
            Ok(ProbeReply::Seen(listed)) => {
                topic.fail(format!("no replica signs for {}", first_few(&(attesters - &listed))), "run `ollin cluster apply`")
            }
            Ok(ProbeReply::Fault(fault)) => topic.fail(
                format!("it cannot use its companion ({fault})"),
                "check the node's network, its PG* variables, and the companion's settings",
            ),
            Err(error) => topic.unknown(error, REPAIR_HOST),
        }
    }
}
