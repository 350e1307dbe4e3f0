//! Decides which node gets which keys, and refuses before anything has changed.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use anyhow::{Context, Result, bail, ensure};
use ollin_console::address::AddressList;
use ollin_init::source::{Destination, Files, NodeKeys, OVERRIDE_FILE, WayBackRecord, WayBackStage};
use ollin_schema::{CommandRefused, RefusalCode};

use super::{WayBack, WayBackArgs, is_recipient, refusal};
use crate::finding::{Finding, FindingVerdict};
use crate::observed::{HostName, Installation, NodePresence};
use crate::plan::{ApplyFindings, first_few};
use crate::probe::{NodeState, ProbeReply, ProbeRequest};
use crate::record::{differing, is_keystore, with_hashed_keys};
use crate::report::SecretFilter;
use crate::session::FolderSession;

const NO_QUORUM: &str = "the cluster has no quorum, so it cannot release the keys: start its replicas. If they are lost, see \
                         docs/go-back.md, and --files-only";

impl<'a> WayBack<'a> {
    /// Makes all checks that need no database.
    ///
    /// # Errors
    /// A refusal with the remedy.
    pub async fn check(mut session: FolderSession, arguments: &'a WayBackArgs) -> Result<Self> {
        let has_nodes = !session.folder.description().nodes.is_empty();
        ensure!(has_nodes, refusal("cluster.toml lists no official node. To move keys to another cluster, see docs/keys.md"));
        // A cluster that was created after such a record must release its keys like any other.
        let is_outdated = |record: &WayBackRecord| {
            record.family.is_none() && record.stage == WayBackStage::Recorded && session.observed.cluster.is_some()
        };
        let earlier = session.way_back_record().filter(|record| !is_outdated(record)).cloned();
        let of_hosts = session.observed.hosts().map(|(_, host)| host.record.run.clone()).filter(|run| !run.is_empty());
        let runs = session.way_back_record().map_or_else(|| of_hosts.collect(), |record| record.runs.clone());
        let stale = "a newer copy of this folder has been applied: use that copy, or run `ollin cluster apply --fetch-keys`";
        ensure!(session.folder.history.runs.is_superset(&runs), CommandRefused::new(RefusalCode::StaleFolder, stale));
        forget_retired_hosts(&mut session);
        session.observed.require_cluster(session.cluster_id(), &session.folder.history)?;
        let rendered = session.render().await?;
        let destination = arguments.destination(&session.folder, earlier.as_ref().map(|record| &record.destination))?;
        let is_resumed = earlier.is_some();
        let record = match earlier {
            Some(record) => WayBackRecord { stage: record.stage.min(WayBackStage::Cleared), ..record },
            None => first_record(&session, destination, &rendered.attesters, runs)?,
        };
        let findings = ApplyFindings::default();
        let mut way_back = Self {
            arguments,
            session,
            rendered,
            record,
            is_resumed,
            keystores: BTreeMap::new(),
            databases: BTreeMap::new(),
            findings,
        };
        if way_back.awaits_delivery() {
            way_back.check_cluster()?;
            way_back.choose_keys().await?;
            way_back.check_nodes().await?;
        }
        Ok(way_back)
    }

    fn check_cluster(&self) -> Result<()> {
        let observed = &self.session.observed;
        if let Some(finding) = self.checks().unobserved().first() {
            bail!(refusal(format!("{finding}. If that node is switched off for good, remove it from cluster.toml")));
        }
        if self.was_created() {
            ensure!(observed.cluster.is_some() || self.record.release.is_some(), refusal(NO_QUORUM));
            return Ok(());
        }
        let before = self.session.folder.before_move()?;
        // A replica that has lost its disk is sealed too, but then a node has been moved.
        let is_any_moved = observed.nodes.values().any(|node| node.has_files_of(self.session.cluster_id()));
        let is_sealed = |id| observed.replicas.get(id).is_some_and(|replica| replica.is_sealed);
        let is_proven = self.rendered.replicas.keys().all(is_sealed) && (!is_any_moved || before.awaits_creation);
        ensure!(self.is_resumed || is_proven, refusal(NO_QUORUM));
        let had_database = before.databases.values().any(Option::is_some) || before.databases.is_empty();
        ensure!(
            self.is_resumed || had_database == (self.record.destination == Destination::Postgres),
            refusal("the cluster was never created, so the nodes can only return to the way in which they signed before")
        );
        Ok(())
    }

    async fn choose_keys(&mut self) -> Result<()> {
        let generated = self.session.folder.keystores_with_keys(&self.rendered, &self.record.attesters);
        let mut generated = generated.map_err(|error| refusal(format!("{error:#}")))?;
        let mut served = BTreeSet::new();
        for (name, node) in &self.session.observed.nodes {
            let is_concerned = self.was_created() || node.has_files_of(self.session.cluster_id());
            let Some(present) = self.rendered.nodes.get(name) else { continue };
            if !is_concerned || !is_recipient(&self.record.destination, name) {
                continue;
            }
            let (attesters, keystore) = match generated.remove(name) {
                Some(new) => (new.attesters, new.signing_files),
                None if present.has_generated_keystore() => continue,
                None => (self.own_attesters(name).await?, Files::new()),
            };
            if !attesters.is_empty() {
                served.extend(attesters);
                self.keystores.insert(name.clone(), keystore);
            }
        }
        if self.was_created() { self.check_attesters(&served) } else { Ok(()) }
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
        let withheld = &attesters - &self.record.attesters;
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
        let given_up = BTreeSet::from_iter(AddressList::join(&self.arguments.remove)?);
        let lost = &(&self.record.attesters - served) - &given_up;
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
        for (name, node) in &self.session.observed.nodes {
            if !self.keystores.contains_key(name) {
                // Such a node must not have settings of its own, unless it has never left them.
                let keeps_ollin = node.presence == NodePresence::Unknown && node.has_files_of(self.session.cluster_id());
                if self.was_created() && !keeps_ollin {
                    self.require_passed(&[self.checks().signer(name, node, None).await])?;
                }
                continue;
            }
            self.require_passed(&self.checks().obstacles(name).await)?;
            if self.record.destination != Destination::Postgres {
                self.try_start_without_database(name).await?;
            }
            if !self.is_resumed {
                require_unedited(name, &node.host)?;
                let differences = differing(&with_hashed_keys(&self.rendered.nodes[name].signing_files), &node.host.files);
                if differences.iter().any(|path| is_keystore(path)) {
                    let warning =
                        format!("{name} gets changes of the keys that `ollin cluster apply --dry-run` shows as not applied");
                    self.findings.warnings.push(warning);
                }
            }
        }
        self.require_one_rollup()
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

fn first_record(
    session: &FolderSession,
    destination: Destination,
    in_folder: &BTreeSet<Address>,
    runs: BTreeSet<String>,
) -> Result<WayBackRecord> {
    let (attesters, family) = match &session.observed.cluster {
        Some(cluster) => (
            &(&cluster.drop_in - &cluster.released) - &cluster.frozen,
            Some(cluster.family.context(refusal("the cluster has no attester of official nodes"))?),
        ),
        None => (in_folder.clone(), None),
    };
    Ok(WayBackRecord { stage: WayBackStage::Recorded, destination, attesters, family, runs, release: None })
}

/// Leaves out the hosts that have finished the way back, because they may belong to a new cluster by now.
fn forget_retired_hosts(session: &mut FolderSession) {
    let cluster_id = session.cluster_id().to_owned();
    let is_retired =
        |host: &Installation| host.record.ways_back.get(&cluster_id).is_some_and(|record| record.stage == WayBackStage::Retired);
    let observed = &mut session.observed;
    observed.replicas.retain(|_, replica| !is_retired(&replica.host));
    observed.nodes.retain(|_, node| !is_retired(&node.host));
    observed.cluster.take_if(|cluster| !observed.replicas.contains_key(&cluster.source_replica));
}

fn require_unedited(name: &str, host: &Installation) -> Result<(), CommandRefused> {
    let mut replaced = host.files.keys().filter(|path| is_keystore(path) || [OVERRIDE_FILE, "node.env"].contains(&path.as_str()));
    let Some(path) = replaced.find(|path| !host.record.knows(&host.files, path)) else { return Ok(()) };
    let host = HostName::Node(name.to_owned());
    let message = format!("somebody has changed {path} at {host}: make that change in the folder, and apply it with --overwrite");
    Err(CommandRefused::new(RefusalCode::EditedOnHost, message))
}
