//! Collects the facts for the plan of the way back, and answers the planner's inquiries.

use std::collections::BTreeMap;

use anyhow::Result;
use ollin_apply::report::SecretFilter;
use ollin_folder::source::{Destination, NodeKeys, OVERRIDE_FILE, RenderedNode};
use ollin_hosts::finding::{Finding, FindingVerdict};
use ollin_hosts::observed::{HostName, Installation, ObservedNode};
use ollin_hosts::probe::{NodeState, ProbeReply, ProbeRequest};
use ollin_hosts::record::{differing, is_keystore, with_hashed_keys};

use super::arguments::WayBackWord;
use super::facts::{Answers, Inquiry, KeystoreAuthor, NodeCheck, NodeFacts, PlanFacts, ReplicaState};
use super::own_files::OwnFiles;
use super::plan::KEYSTORE_REMEDY;
use super::refusal::refusal;
use super::state::WayBack;

impl WayBack<'_> {
    /// Returns what the folder and the last observation show.
    pub(super) fn facts(&self) -> Result<PlanFacts> {
        let folder = &self.session.folder;
        let observed = &self.session.observed;
        let before = folder.before_move()?;
        let state_of = |id| match observed.replicas.get(id).filter(|replica| replica.host.is_running) {
            Some(replica) if replica.is_sealed => ReplicaState::Sealed,
            Some(_) => ReplicaState::Running,
            None => ReplicaState::Silent,
        };
        Ok(PlanFacts {
            record: self.record.clone(),
            is_resumed: self.is_resumed(),
            repeats_plan: self.is_resumed() && folder.history.way_back.is_some() && self.arguments.repeats_urls(&before),
            had_database: before.databases.values().any(Option::is_some) || before.databases.is_empty(),
            folder_attesters: self.rendered.attesters.clone(),
            cluster: observed.cluster.clone(),
            replicas: self.rendered.replicas.keys().map(state_of).collect(),
            nodes: observed.nodes.iter().map(|(name, node)| (name.clone(), self.node_facts(name, node))).collect(),
            listed_nodes: folder.description().nodes.len(),
            unobserved_node: self.checks().unobserved().first().map(ToString::to_string),
            answers: Answers::default(),
        })
    }

    pub(super) async fn answer(&mut self, inquiry: Inquiry, answers: &mut Answers) -> Result<()> {
        match inquiry {
            Inquiry::Keystores => {
                answers.keystores = Some(self.generated_keystores().map_err(|error| refusal(format!("{error:#}")))?)
            }
            Inquiry::OperatorsKeys(name) => {
                let unreadable = |error| refusal(format!("the keys of {name} cannot be read ({error:#}): {KEYSTORE_REMEDY}"));
                let keys = self.keys_without_database(&name).await?.map_err(unreadable)?;
                answers.operators_keys.insert(name, keys);
            }
            Inquiry::OldAttesters(name) => {
                let before = self.session.folder.before_move()?;
                let in_use = self.checks().keys_in_use(&name, &self.session.observed.nodes[&name], &before).await;
                let keys = in_use.ok().or_else(|| before.keys.get(&name).cloned());
                answers.old_attesters.insert(name, keys.map(|keys| keys.coinbases.into_keys().collect()));
            }
            Inquiry::Check(name, check) => {
                let fault = self.fault_of(&name, check, answers).await?;
                answers.faults.insert((name, check), fault);
            }
            Inquiry::OwnFiles(left_out) => {
                self.leave_out(left_out);
                answers.own_files = Some(self.examine_own_files().await);
            }
        }
        Ok(())
    }

    pub(super) async fn examine_own_files(&mut self) -> OwnFiles {
        self.session.examine_nodes(&self.rendered, self.table.as_ref().map(|table| table.mark)).await;
        let observed = self.session.observed.clone();
        let spare = observed
            .nodes
            .iter()
            .filter(|(name, node)| self.rendered.nodes.get(*name).is_some_and(|wanted| !node.relies_on_own_keys(wanted)));
        let spare = spare.map(|(name, _)| name.clone()).collect();
        OwnFiles {
            description: self.session.folder.description().clone(),
            observed,
            spare,
            has_word: self.arguments.accept.contains(&WayBackWord::OldKeys),
            filter: SecretFilter::of(&self.rendered),
        }
    }

    /// Describes the first check that has failed, or that has no result.
    pub(super) fn first_fault(&self, findings: &[Finding]) -> Option<String> {
        let fault = findings.iter().find(|finding| finding.verdict >= FindingVerdict::Unknown)?;
        Some(SecretFilter::of(&self.rendered).hide(&fault.to_string()))
    }

    fn node_facts(&self, name: &str, node: &ObservedNode) -> NodeFacts {
        let session = &self.session;
        let wanted = self.rendered.nodes.get(name);
        let author = |wanted: &RenderedNode| {
            if wanted.has_generated_keystore() { KeystoreAuthor::Ollin } else { KeystoreAuthor::Operator }
        };
        let differences = wanted.map(|wanted| differing(&with_hashed_keys(&wanted.signing_files), &node.host.files));
        let login = node.login_at(session.cluster_id()).or_else(|| wanted.map(|wanted| wanted.login.clone()));
        NodeFacts {
            keystore: wanted.map(author),
            presence: node.presence,
            has_ollins_files: session.has_ollins_files(node),
            has_present_files: node.has_files_of(session.cluster_id()),
            runs_without_ollin: session.runs_without_ollin(node),
            // The files of an earlier cluster's way back are the operator's own.
            edited_file: if session.has_been_moved(node) { edited_file(name, &node.host) } else { None },
            has_unapplied_keys: differences.iter().flatten().any(|path| is_keystore(path)),
            rollups: login.and_then(|login| session.observed.cluster.as_ref()?.rollups_of_logins.get(&login).cloned()),
            stop_advice: node.stop_advice(),
        }
    }

    async fn fault_of(&self, name: &str, check: NodeCheck, answers: &Answers) -> Result<Option<String>> {
        Ok(match check {
            NodeCheck::CannotSign => {
                self.first_fault(&[self.checks().signer(name, &self.session.observed.nodes[name], None).await])
            }
            NodeCheck::TakesFiles => self.first_fault(&self.checks().obstacles(name).await),
            NodeCheck::ReachesSigners => {
                let new = answers.keystores.as_ref().and_then(|keystores| keystores.get(name));
                let mut files = new.map(|node| node.signing_files.clone()).unwrap_or_default();
                files.extend(self.settings_file(name, None)?);
                self.first_fault(&self.session.fleet.try_remote_signers(name, &files, None).await)
            }
            NodeCheck::ReadsKeystore => {
                let error = self.keys_without_database(name).await?.err();
                error.map(|error| format!("{name} could not read its new keystore: {error:#}"))
            }
        })
    }

    /// Reads the keys of a node as it would start without a database. The outer error is the folder's, and the inner one the node's.
    async fn keys_without_database(&self, name: &str) -> Result<Result<NodeKeys>> {
        let request = ProbeRequest::keys_of(&self.rendered.nodes[name]);
        let reply = self.session.fleet.probe(name, NodeState::Staged(&self.staged_files(name, None)?), &request).await;
        Ok(reply.and_then(ProbeReply::into_result))
    }

    fn generated_keystores(&mut self) -> Result<BTreeMap<String, RenderedNode>> {
        let returned = self.record.returned_attesters();
        let Destination::AsBefore(nodes) = &self.record.destination else {
            return self.session.folder.keystores_with_keys(&self.rendered, &returned);
        };
        let mut generated = BTreeMap::new();
        for (name, own) in nodes {
            generated.extend(self.session.folder.keystores_with_keys(&self.rendered, &(own & &returned))?.remove_entry(name));
        }
        Ok(generated)
    }
}

/// Returns a keystore or a file of settings that no run has left on a node's host.
fn edited_file(name: &str, host: &Installation) -> Option<String> {
    let mut replaced = host.files.keys().filter(|path| is_keystore(path) || [OVERRIDE_FILE, "node.env"].contains(&path.as_str()));
    let path = replaced.find(|path| !host.record.knows(&host.files, path))?;
    Some(HostName::Node(name.to_owned()).shown_path(path).to_owned())
}
