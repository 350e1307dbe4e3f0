//! The end of each run, which names the restarts that are due, and retires the cluster once no node needs it.

use futures::future::join_all;
use ollin_apply::report::SecretFilter;
use ollin_console::errln;
use ollin_folder::source::{FileChanges, Standing, WayBackRecord, WayBackStage};
use ollin_hosts::observed::{HostName, ObservedNode};
use ollin_hosts::remote::{HostAction, HostFact};

use super::report::{WayBackReport, WayBackState};
use super::state::WayBack;

impl WayBack<'_> {
    pub(super) async fn finish(mut self) -> WayBackReport {
        let awaits_restarts = !self.arguments.dry_run && self.retire_if_left().await;
        let state = match self.findings.exit_code() {
            0 if self.arguments.dry_run => WayBackState::Checked,
            0 => WayBackState::Finished,
            _ => WayBackState::Unfinished,
        };
        let filter = SecretFilter::of(&self.rendered);
        self.findings.errors.iter_mut().for_each(|error| *error = filter.hide(error));
        let release = self.record.key_release.clone().unwrap_or_default();
        let report = WayBackReport::new(state, self.record.returned_attesters(), &release, self.findings);
        report.with_ending(awaits_restarts, self.shown_warnings)
    }

    /// Retires the cluster, unless a node that signs still needs it. Returns true if the operator must restart a node.
    async fn retire_if_left(&mut self) -> bool {
        let observed = &self.session.observed;
        for (name, reason) in observed.unreachable.iter().filter(|(name, _)| matches!(name, HostName::Node(_))) {
            self.findings.errors.push(format!("{name} may not have left, because {reason}: repeat this command later"));
        }
        let signs = |(name, node): &(&String, &ObservedNode)| {
            // After a way back by hand, a node that still has its files from before the move may have to stay stopped.
            let has_new_files =
                self.session.has_left_by_hand(node) || self.session.stage_on(&node.host) >= Some(WayBackStage::Delivered);
            self.rendered.nodes.contains_key(*name)
                && !self.session.has_ollins_files(node)
                && (has_new_files || !self.record.is_by_hand)
        };
        let due = Vec::from_iter(observed.nodes.iter().filter(signs).filter(|(_, node)| node.lacks_delivered_settings()));
        let awaits_restarts = !due.is_empty();
        // After a way back by hand, a node on Ollin may sign beside one that has left, so the cluster does not wait for it.
        let is_in_use = !self.record.is_by_hand && due.iter().any(|(_, node)| node.variables.is_some());
        let has_native_attesters =
            observed.cluster.as_ref().is_some_and(|cluster| !cluster.bound.is_subset(&(&cluster.drop_in | &cluster.released)));
        let condition = if self.record.is_by_hand {
            "once you have taken steps 3 and 4 of \"Without a quorum\" in docs/go-back.md, "
        } else {
            ""
        };
        self.findings
            .remaining
            .extend(due.iter().map(|(name, node)| format!("{condition}restart {name}{}", node.restart_advice())));
        let mut reached = self.findings.errors.is_empty().then_some(WayBackStage::Delivered);
        if is_in_use {
            self.findings.remaining.push("then run `ollin cluster migrate-back` again, which retires the cluster".to_owned());
        } else if has_native_attesters {
            self.findings
                .remaining
                .push("the replicas still sign for native attesters: release those, and repeat this".to_owned());
        } else if self.findings.errors.is_empty() || self.record.is_by_hand {
            self.retire_hosts().await;
            let is_complete = self.findings.errors.is_empty() && (!self.record.is_by_hand || self.findings.remaining.is_empty());
            reached = if is_complete { Some(WayBackStage::Retired) } else { reached };
        }
        if let Some(stage) = reached.filter(|stage| !self.record.is_by_hand || *stage == WayBackStage::Retired) {
            self.note_stage(stage);
        }
        awaits_restarts
    }

    /// Tells the folder a stage that all hosts have reached, for `ollin status`.
    fn note_stage(&mut self, stage: WayBackStage) {
        self.session.folder.history.way_back = Some(WayBackRecord { stage, ..self.record.clone() });
        if let Err(error) = self.session.folder.save() {
            self.findings.warnings.push(format!("this folder does not know how far the way back has come: {error:#}"));
        }
    }

    async fn retire_hosts(&mut self) {
        if self.session.observed.hosts().next().is_some() {
            errln!("Step: retiring the companions and the replicas.");
        }
        // After a way back by hand, a node that still has Ollin's files would not start without its companion's.
        let nodes = self.session.observed.nodes.iter();
        let left = nodes.filter(|(_, node)| !self.record.is_by_hand || !self.session.has_ollins_files(node));
        self.retire(left.map(|(name, _)| HostName::Node(name.clone())).collect()).await;
        self.retire_replicas().await;
    }

    /// Disables the replicas, and moves their keys aside. A replica with a restored disk would not know of the release.
    pub(super) async fn retire_replicas(&mut self) {
        let hosts = &self.session.folder.description().hosts;
        for (name, reason) in &self.session.observed.unreachable {
            if matches!(name, HostName::Replica(id) if hosts[id].standing != Standing::Removed) {
                self.findings
                    .errors
                    .push(format!("{name} still has keys, because {reason}: repeat this command, or wipe its host"));
            }
        }
        self.retire(self.session.observed.replicas.keys().copied().map(HostName::Replica).collect()).await;
    }

    async fn retire(&mut self, mut names: Vec<HostName>) {
        names.retain(|name| self.session.stage_on(self.session.observed.host(name)) < Some(WayBackStage::Retired));
        let (fleet, description) = (&self.session.fleet, self.session.folder.description());
        let results = join_all(names.iter().map(async |name| {
            let data_directory = if let HostName::Replica(id) = name { Some(description.data_directory(*id)) } else { None };
            fleet.host(name)?.call(HostAction::Retire { cluster_id: self.cluster_id_on(name), data_directory }).await
        }));
        let mut retired = Vec::new();
        let mut failures = Vec::new();
        for (name, result) in names.iter().cloned().zip(results.await) {
            match result {
                Ok(report) => {
                    let kept = ollin_text::comma_separated(report.fact(HostFact::Kept).unwrap_or_default().lines());
                    self.findings
                        .warnings
                        .push(format!("the keys and secrets of {name} remain in {}", kept.replace(char::is_control, " ")));
                    retired.push((name, FileChanges::new()));
                }
                Err(error) => failures.push((name, error)),
            }
        }
        failures.extend(self.write_all(retired, WayBackStage::Retired).await);
        let message = |(name, error)| format!("{name} is not retired ({error:#}): correct that, and repeat this command");
        self.findings.errors.extend(failures.into_iter().map(message));
    }

    /// Returns the id in a host's files. After a recovery, the companions and the lost replicas still have an earlier one.
    fn cluster_id_on(&self, name: &HostName) -> &str {
        let observed = &self.session.observed;
        let is_on_host = |id: &&str| match name {
            HostName::Replica(replica) => observed.replicas[replica].cluster_ids.contains(*id),
            HostName::Node(node) => observed.nodes[node].has_companion_of(id),
        };
        self.session.own_cluster_ids().find(is_on_host).unwrap_or(self.session.cluster_id())
    }
}
