//! Decides which node gets which keys, and refuses before anything has changed.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use anyhow::{Result, bail, ensure};
use ollin_apply::report::SecretFilter;
use ollin_client::CliError;
use ollin_console::errln;
use ollin_folder::source::{Destination, Files, NodeKeys, OVERRIDE_FILE, RenderedNode, WayBackStage};
use ollin_hosts::finding::{Finding, FindingVerdict};
use ollin_hosts::list::first_few;
use ollin_hosts::observed::{HostName, Installation, ObservedNode};
use ollin_hosts::probe::{NodeState, ProbeReply, ProbeRequest};
use ollin_hosts::record::{differing, is_keystore, with_hashed_keys};
use ollin_hosts::session::FolderSession;
use ollin_hosts::setup::NodePresence;
use ollin_node_table::MarkedTable;
use ollin_schema::{CommandRefused, RefusalCode};

use super::decision::{first_record, forget_retired_hosts};
use super::refusal::refusal;
use super::state::{WayBack, is_recipient};
use crate::order::BackWork;

const NO_QUORUM: &str = "no quorum can release the keys, and it is not proven that the cluster was never created: start all \
                         replicas. If they are lost, see docs/go-back.md, and --files-only";

/// The proof that all checks have passed.
pub(super) struct WayBackChecked {
    /// The Unix time at which the cluster would stop signing if it released the keys now.
    signing_would_end_at: Option<u64>,
}

impl WayBackChecked {
    pub(super) const fn signing_would_end_at(&self) -> Option<u64> {
        self.signing_would_end_at
    }
}

impl WayBack<'_> {
    pub(super) async fn check_all(&mut self) -> Result<WayBackChecked, CliError> {
        self.check_cluster()?;
        if !self.record.keeps_settings {
            self.choose_keys().await?;
            self.check_nodes().await?;
            self.check_old_keys().await?;
        }
        let signing_would_end_at = self.try_release().await?;
        if let Some(MarkedTable { mark, schema, .. }) = self.table {
            errln!("Trying each node's connection to the table.");
            self.find_databases(mark, schema.version).await?;
        }
        self.try_reopening().await?;
        Ok(WayBackChecked { signing_would_end_at })
    }

    pub(super) fn check_cluster(&self) -> Result<()> {
        let FolderSession { folder, observed, .. } = &self.session;
        let before = folder.before_move()?;
        if !self.repeats_plan()?
            && let Some(finding) = self.checks().unobserved().first()
        {
            bail!(refusal(format!("{finding}. If that node is switched off for good, remove it from cluster.toml")));
        }
        if self.was_created() {
            ensure!(observed.cluster.is_some() || self.record.release.is_some(), refusal(NO_QUORUM));
            return Ok(());
        }
        // Replicas that have all lost their disks look new too. A node with Ollin's files shows that the cluster had existed.
        let has_moved_node = observed.nodes.values().any(|node| self.session.has_ollins_files(node));
        // An earlier run may have stopped or retired a replica.
        let is_sealed = |id| match observed.replicas.get(id) {
            Some(replica) if replica.host.is_running => replica.is_sealed,
            Some(_) | None => self.is_resumed(),
        };
        let is_proven = self.rendered.replicas.keys().all(is_sealed) && !(has_moved_node && self.record.keeps_settings);
        ensure!(is_proven, refusal(NO_QUORUM));
        let had_database = before.databases.values().any(Option::is_some) || before.databases.is_empty();
        ensure!(
            self.is_resumed() || had_database == (self.record.destination == Destination::Postgres),
            refusal("the cluster was never created, so the nodes can only return to the way in which they signed before")
        );
        Ok(())
    }

    /// Repeats all checks, because the question may have been open for long. Refuses if the announced plan no longer holds.
    pub(super) async fn check_again(&mut self) -> Result<WayBackChecked, CliError> {
        let changed = |fact: &str| refusal(format!("{fact} meanwhile: run this command again"));
        errln!("Repeating the checks.");
        self.session.observe_again().await;
        let work = BackWork::at(self.session.stage());
        forget_retired_hosts(&mut self.session);
        self.check_cluster()?;
        if work != BackWork::at(self.stage) {
            return Err(changed("somebody has begun the way back").into());
        }
        let now = first_record(&self.session, self.record.destination.clone(), &self.rendered.attesters)?;
        if now.attesters != self.record.attesters || now.family != self.record.family {
            return Err(changed("the cluster's attesters have changed").into());
        }
        let announced = std::mem::take(&mut self.databases);
        let warning_count = self.findings.warnings.len();
        self.keystores.clear();
        self.returned_keys.clear();
        let checked = self.check_all().await?;
        if !announced.values().map(|view| &view.url).eq(self.databases.values().map(|view| &view.url)) {
            return Err(changed("a node's connection to the table has changed").into());
        }
        let mut new_warnings = self.findings.warnings.split_off(warning_count);
        new_warnings.retain(|warning| !self.findings.warnings.contains(warning));
        self.findings.warnings.extend(new_warnings);
        Ok(checked)
    }

    async fn choose_keys(&mut self) -> Result<()> {
        let mut generated = self.generated_keystores().map_err(|error| refusal(format!("{error:#}")))?;
        let mut served = BTreeSet::new();
        for name in self.session.observed.nodes.keys() {
            let Some(present) = self.rendered.nodes.get(name) else { continue };
            if !is_recipient(&self.record.destination, name) {
                continue;
            }
            let (attesters, keystore) = match generated.remove(name) {
                Some(new) => {
                    self.returned_keys.insert(name.clone(), new.attesters.clone());
                    (new.attesters, new.signing_files)
                }
                None if present.has_generated_keystore() => continue,
                None => (self.own_attesters(name).await?, Files::new()),
            };
            if !attesters.is_empty() {
                served.extend(attesters);
                self.keystores.insert(name.clone(), keystore);
            }
        }
        if self.was_created() && self.checks().unobserved().is_empty() { self.check_attesters(&served) } else { Ok(()) }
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

    /// Returns the attesters of a node whose keystore the operator writes.
    async fn own_attesters(&self, name: &str) -> Result<BTreeSet<Address>> {
        let request = ProbeRequest::keys_of(&self.rendered.nodes[name]);
        let reply = self.session.fleet.probe(name, NodeState::Staged(&self.staged_files(name, None)?), &request).await;
        let remedy = "give it a keystore with its keys, or put them into the folder's keys and remove its `own_keystore`";
        let keys: NodeKeys = reply
            .and_then(ProbeReply::into_result)
            .map_err(|error| refusal(format!("the keys of {name} cannot be read ({error:#}): {remedy}")))?;
        ensure!(
            keys.at_companion.is_empty(),
            refusal(format!("{name} needs the replicas for {}: {remedy}", first_few(&keys.at_companion)))
        );
        let attesters = BTreeSet::from_iter(keys.coinbases.into_keys());
        let withheld = &attesters - &self.record.returned_attesters();
        ensure!(
            withheld.is_empty() || !self.was_created(),
            refusal(format!(
                "{name} has keys that this cluster does not sign with, and that may sign elsewhere ({}): take them out of its keystore",
                first_few(&withheld)
            ))
        );
        Ok(attesters)
    }

    fn check_attesters(&mut self, served: &BTreeSet<Address>) -> Result<()> {
        let lost = &self.record.returned_attesters() - served;
        ensure!(
            lost.is_empty(),
            refusal(format!(
                "no node would sign for {}: put each key into the folder's keys and a node's login keys, or name it with --remove",
                first_few(&lost)
            ))
        );
        ensure!(
            !served.is_empty(),
            refusal("the cluster signs for none of the nodes' attesters, so there is no key to give back")
        );
        let bound = self.session.observed.cluster.as_ref().map(|cluster| &cluster.bound - &cluster.released).unwrap_or_default();
        let withheld = &(&self.rendered.attesters | &bound) - &self.record.attesters;
        let warning = |key| format!("{key} is unbound, released, frozen or native, so no node gets its key");
        self.findings.warnings.extend(ollin_text::summarise_similar(&Vec::from_iter(withheld.iter().map(warning))));
        Ok(())
    }

    async fn check_nodes(&mut self) -> Result<()> {
        for (name, node) in self.session.observed.nodes.clone() {
            if let Err(error) = self.check_node(&name, &node).await {
                self.leave_out(&name, error)?;
            }
        }
        if self.is_resumed() { Ok(()) } else { self.require_one_rollup() }
    }

    async fn check_node(&mut self, name: &str, node: &ObservedNode) -> Result<()> {
        if !self.keystores.contains_key(name) {
            return Ok(self.require_unable_to_sign(name, node).await?);
        }
        self.require_passed(&self.checks().obstacles(name).await)?;
        self.require_no_withheld_keys(name, node).await?;
        if self.record.destination != Destination::Postgres {
            self.try_start_without_database(name).await?;
        }
        if !self.is_resumed() {
            // The files of an earlier cluster's way back are the operator's own.
            if self.session.has_been_moved(node) {
                require_unedited(name, &node.host)?;
            }
            let differences = differing(&with_hashed_keys(&self.rendered.nodes[name].signing_files), &node.host.files);
            if differences.iter().any(|path| is_keystore(path)) {
                let warning =
                    format!("{name} will get changes of the keys that were never applied: see `ollin cluster apply --dry-run`");
                self.findings.warnings.push(warning);
            }
        }
        Ok(())
    }

    /// Checks that a node which gets no key is stopped, or has only Ollin's settings.
    async fn require_unable_to_sign(&self, name: &str, node: &ObservedNode) -> Result<(), CommandRefused> {
        if node.presence == NodePresence::Unknown && self.session.has_ollins_files(node) {
            return Ok(());
        }
        self.require_passed(&[self.checks().signer(name, node, None).await])
    }

    /// Checks a node that was never restarted after the move. The unlocked table lets it sign with its old keystore again.
    async fn require_no_withheld_keys(&self, name: &str, node: &ObservedNode) -> Result<()> {
        let has_old_settings = self.session.runs_without_ollin(node) || node.presence == NodePresence::Outdated;
        if !has_old_settings || self.record.stage >= WayBackStage::Cleared || !self.was_created() {
            return Ok(());
        }
        let record = self.session.folder.before_move()?;
        let keys = self.checks().keys_in_use(name, node, &record).await.ok().or_else(|| record.keys.get(name).cloned());
        let returned = self.record.returned_attesters();
        ensure!(
            keys.is_some_and(|keys| keys.coinbases.keys().all(|attester| returned.contains(attester))),
            refusal(format!("{name} still has its old keystore, whose keys may sign elsewhere by now: {}", node.stop_advice()))
        );
        Ok(())
    }

    async fn try_start_without_database(&self, name: &str) -> Result<()> {
        let request = ProbeRequest::keys_of(&self.rendered.nodes[name]);
        let reply =
            self.session.fleet.probe::<NodeKeys>(name, NodeState::Staged(&self.staged_files(name, None)?), &request).await;
        let tried = reply.and_then(ProbeReply::into_result).map(drop);
        Ok(tried.map_err(|error| refusal(format!("{name} could not read its new keystore: {error:#}")))?)
    }

    /// Refuses nodes of different rollups, because a node of 5.x deletes the other rollups' rows at each start.
    fn require_one_rollup(&self) -> Result<()> {
        let Some(cluster) = &self.session.observed.cluster else { return Ok(()) };
        let rollups_of = |name: &String| {
            let login = self.session.observed.nodes[name].login_at(self.session.cluster_id());
            Some((cluster.rollups_of_logins.get(login.as_ref().unwrap_or(&self.rendered.nodes[name].login))?, name.clone()))
        };
        if cluster.rollup_count > 1
            && self.keystores.len() > 1
            && let Some(name) = self.keystores.keys().find(|name| rollups_of(name).is_none())
        {
            bail!(refusal(format!(
                "the rollup of {name} is unknown: start it and wait for a duty, or remove it from cluster.toml"
            )));
        }
        let by_rollups = BTreeMap::from_iter(self.keystores.keys().filter_map(rollups_of));
        ensure!(
            by_rollups.len() <= 1,
            refusal(format!(
                "{} run on different rollups, and would delete each other's rows in one table: stop the nodes of one rollup, and \
                 remove them from cluster.toml",
                first_few(&by_rollups.into_values().collect())
            ))
        );
        Ok(())
    }

    pub(super) fn require_passed(&self, findings: &[Finding]) -> Result<(), CommandRefused> {
        let fault = findings.iter().find(|finding| finding.verdict >= FindingVerdict::Unknown);
        fault.map_or(Ok(()), |finding| Err(refusal(SecretFilter::of(&self.rendered).hide(&finding.to_string()))))
    }
}

fn require_unedited(name: &str, host: &Installation) -> Result<(), CommandRefused> {
    let mut replaced = host.files.keys().filter(|path| is_keystore(path) || [OVERRIDE_FILE, "node.env"].contains(&path.as_str()));
    let Some(path) = replaced.find(|path| !host.record.knows(&host.files, path)) else { return Ok(()) };
    let host = HostName::Node(name.to_owned());
    let path = host.shown_path(path);
    let message = format!("somebody has changed {path} at {host}: make that change in the folder, and apply it with --overwrite");
    Err(CommandRefused::new(RefusalCode::EditedOnHost, message))
}
