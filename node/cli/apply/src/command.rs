//! Leads one run from the folder to the report.

use std::path::Path;
use std::time::Instant;

use anyhow::{Result, anyhow, bail, ensure};
use futures::future::join_all;
use ollin_console::errln;
use ollin_folder::source::{DESCRIPTION_FILE, RenderedCluster, SourceFolder, Standing};
use ollin_hosts::examination::ExaminedHosts;
use ollin_hosts::finding::FindingVerdict;
use ollin_hosts::fleet::{POLL_INTERVAL, SETTLING_TIMEOUT};
use ollin_hosts::observed::HostName;
use ollin_hosts::record::new_run_id;
use ollin_hosts::release::LocalRelease;
use ollin_hosts::session::{FolderSession, confirm, invalid_folder};
use ollin_hosts::stage::{ApplyScope, moved_back};
use ollin_schema::release::{PREVIOUS_RELEASE, require_rules, require_supported};
use ollin_schema::view::{Outage, OutageCause};
use ollin_schema::{CommandRefused, RefusalCode};

use crate::arguments::ApplyArgs;
use crate::changes::Comparison;
use crate::execute::{AccessLost, StepExecutor, signer_findings};
use crate::fetch::{Fetch, FetchScope};
use crate::plan::{AcceptWord, ApplyFindings, ApplyPlan, ApplyStep, Planner, require_cluster};
use crate::recovery::{follow_recovery, is_recorded_as_retired};
use crate::renewal;
use crate::repair::{forget_key_release, purpose_of_run};
use crate::report::{ApplyReport, SecretFilter, numbered};
use crate::wanted::{RunPurpose, Wanted};

/// A run of `cluster apply`, from the moment at which it holds the hosts' locks.
struct ApplyRun<'a> {
    arguments: &'a ApplyArgs,
    id: String,
    purpose: RunPurpose,
    session: &'a mut FolderSession,
    report: ApplyReport,
}

/// Runs `ollin cluster apply`. A step that fails is an error in the report.
///
/// # Errors
/// [`CommandRefused`] if no host was changed, or another error if the folder cannot be written.
pub async fn run(arguments: &ApplyArgs) -> Result<ApplyReport> {
    let root = arguments.out.as_deref().unwrap_or(Path::new("."));
    let is_described = root.join(DESCRIPTION_FILE).exists();
    let mut folder =
        if is_described { SourceFolder::open(root) } else { SourceFolder::from_generated(root) }.map_err(invalid_folder)?;
    let mut report = ApplyReport { dry_run: arguments.dry_run, ..ApplyReport::default() };
    if arguments.make_publishers {
        ensure!(
            is_described,
            CommandRefused::new(RefusalCode::Folder, "this folder is of an earlier release: apply it without this flag first")
        );
        // The keys are saved at once, because the operator may fund them whatever becomes of this run.
        folder.make_publishers().await.map_err(invalid_folder)?;
        folder.save()?;
    }
    let key_tasks = if arguments.only_fetches() { Vec::new() } else { folder.take_new_access_keys().map_err(invalid_folder)? };
    if arguments.files_only {
        let rendered = folder.render().await.map_err(invalid_folder)?;
        report.folder_changes = folder.unsaved();
        report.findings.warnings =
            [rendered.warnings.clone(), rendered.publisher_warnings(), folder.funding_requests(), key_tasks].concat();
        folder.clear_funding_requests();
        folder.save()?;
        report.findings.warnings.extend(folder.write_generated(&rendered)?);
        return Ok(report);
    }
    let mut session = FolderSession::lock(folder).await?;
    let mut report = apply_to_hosts(&mut session, arguments).await?;
    report.unrepeated_tasks.extend_from_slice(&key_tasks);
    report.findings.remaining.extend(key_tasks);
    if arguments.only_fetches() || session.stage().apply_scope() != ApplyScope::Everything {
        return Ok(report);
    }
    renew_certificates(&mut session, arguments, report).await
}

/// Continues the run that `report` describes with the renewals. After each, all hosts get the `cluster.json` that is then true.
async fn renew_certificates(session: &mut FolderSession, arguments: &ApplyArgs, mut report: ApplyReport) -> Result<ApplyReport> {
    let due = renewal::due(session);
    if arguments.dry_run || due.is_empty() {
        report.steps.extend(renewal::steps(&due));
        return Ok(report);
    }
    match renewal::ask(&due, arguments).await {
        Err(declined) if !report.has_steps() => return Err(declined),
        Err(_) => report.add_task("apply again to renew the certificates".to_owned()),
        Ok(()) => {
            let following = ApplyArgs { follows_renewal: true, ..arguments.clone() };
            for _ in due {
                if !renewal::renew_next(session, arguments, &mut report).await? {
                    break;
                }
                session.observe_again().await;
                // A refusal would say that no host was changed.
                let later = apply_to_hosts(session, &following).await.map_err(|error| anyhow!("after a renewal, {error:#}"))?;
                report = report.followed_by(later);
            }
        }
    }
    Ok(report)
}

/// Brings the hosts in line with the folder, or fetches from them.
pub async fn apply_to_hosts(session: &mut FolderSession, arguments: &ApplyArgs) -> Result<ApplyReport> {
    let is_described = session.folder.root().join(DESCRIPTION_FILE).exists();
    let only_fetches = arguments.only_fetches();
    // Retired hosts may belong to a new cluster by now, which the following checks would report instead.
    ensure!(only_fetches || session.stage().apply_scope() != ApplyScope::Nothing, moved_back());
    let recoveries = session.folder.history.retired_clusters.len();
    if is_recorded_as_retired(&session.observed, session.cluster_id()) {
        let message = "this copy is from before `cluster recover`: update it with --fetch";
        ensure!(only_fetches, CommandRefused::new(RefusalCode::StaleFolder, message));
    } else {
        follow_recovery(&mut session.folder, &session.observed, &arguments.consent).map_err(invalid_folder)?;
        require_cluster(&session.observed, session.cluster_id(), &session.folder.history)?;
    }
    let is_recovered = session.folder.history.retired_clusters.len() > recoveries;
    let purpose = purpose_of_run(session, arguments, is_recovered).await?;
    let report = ApplyReport { dry_run: arguments.dry_run, ..ApplyReport::default() };
    let mut run = ApplyRun { arguments, id: new_run_id(), purpose, session, report };
    // In an outdated copy, a fetch would take these changes for the operator's own.
    if !only_fetches || run.session.folder.history.runs.is_empty() {
        run.update_members_and_logins()?;
    }
    // The hosts of an earlier release's folder have been edited by hand.
    if only_fetches || !is_described {
        run.fetch().await?;
    }
    if !only_fetches {
        run.apply().await?;
    }
    Ok(run.report)
}

impl ApplyRun<'_> {
    /// Changes the folder in memory for the members that have joined or left, and for the nodes that use their new login.
    fn update_members_and_logins(&mut self) -> Result<()> {
        let Some(cluster) = &self.session.observed.cluster else { return Ok(()) };
        let description = self.session.folder.description().clone();
        let renewed = self.session.folder.history.renewal.as_ref().map(|renewal| renewal.replica);
        for (id, host) in description.hosts.iter().filter(|(id, _)| Some(**id) != renewed) {
            let is_replacing = host.replaces.is_some_and(|old| cluster.members.contains_key(&old));
            let awaits_vote =
                host.standing == Standing::Joining && cluster.members.get(id).is_some_and(|member| !member.is_voter);
            let is_replaced = description.hosts.values().any(|other| other.replaces == Some(*id));
            match (host.standing, cluster.members.contains_key(id)) {
                (Standing::Member, false) => self.session.folder.set_standing(*id, Standing::Removed)?,
                (Standing::Joining, false) if is_replaced => self.session.folder.set_standing(*id, Standing::Removed)?,
                (Standing::Joining | Standing::Removed, true) if !is_replacing && !awaits_vote => {
                    self.session.folder.set_standing(*id, Standing::Member)?
                }
                (Standing::Joining | Standing::Member | Standing::Removed, _) => {}
            }
        }
        for (name, node) in &description.nodes {
            let in_use =
                self.session.observed.nodes.get(name).and_then(|node| node.login_at(&self.session.folder.cluster().cluster_id));
            if node.login.as_ref().is_some_and(|login| in_use.as_ref() == Some(login) || cluster.live_logins.contains(login)) {
                // A keystore that the operator writes may still have the old secret's signer token.
                let is_generated = description.keys.is_some() && !node.own_keystore;
                match node.replaced_login.as_ref().filter(|old| !is_generated && !self.arguments.consent.remove.contains(old)) {
                    Some(old) => self
                        .report
                        .findings
                        .warnings
                        .push(format!("once the keystore of {name} has the new token, apply with `--remove {old}`")),
                    None => self.session.folder.retire_replaced_login(name)?,
                }
            }
        }
        Ok(())
    }

    async fn fetch(&mut self) -> Result<()> {
        let scope = if self.arguments.fetch_keys { FetchScope::WithKeys } else { FetchScope::WithoutKeys };
        let fetch = Fetch::new(&mut self.session.folder, &mut self.session.fleet, scope);
        self.report.findings = fetch.run(&mut self.session.observed, &self.arguments.consent).await.map_err(invalid_folder)?;
        self.report.folder_changes = self.session.folder.unsaved();
        if self.arguments.dry_run {
            return Ok(());
        }
        self.session.folder.history.runs.insert(self.id.clone());
        self.session.note_override_names();
        self.session.folder.save()
    }

    async fn apply(&mut self) -> Result<()> {
        self.report.findings.warnings.extend(self.session.folder.funding_requests());
        let mut rendered = self.session.render().await?;
        self.session.folder.hold_back_certificates(&mut rendered, &renewal::waiting(self.session))?;
        let release = LocalRelease::find(&self.session.folder).await.map_err(invalid_folder)?;
        if let Some(version) = release.as_ref().and_then(|release| release.version.as_ref()) {
            require_supported("cluster.toml", version).map_err(|refusal| {
                let message = format!(
                    "cluster.toml names release {version}, which is too old: set `release` to {PREVIOUS_RELEASE} or later"
                );
                CommandRefused { message, ..refusal }
            })?;
            self.session.observed.cluster.iter().try_for_each(|cluster| require_rules(version, cluster.rules))?;
        }
        if release.is_none() && self.session.folder.description().release.is_some() {
            let image = self.session.folder.description().image();
            self.report
                .findings
                .warnings
                .push(format!("Docker on this machine has no image {image}, so the hosts must have or pull it"));
        }
        let mut hosts = self.session.examine_hosts(&rendered).await;
        let mut wanted = self.wanted(&rendered, release.as_ref());
        let held_back = self.planner(&wanted, &hosts).partly_held_back();
        for (name, (attesters, _)) in &held_back {
            self.session.folder.hold_back(&mut rendered, name, attesters)?;
            wanted = self.wanted(&rendered, release.as_ref());
        }
        if self.planner(&wanted, &hosts).has_untried_change() {
            hosts.find_cut_off_nodes(&mut self.session.fleet).await;
        }
        let mut plan = self.first_plan(&wanted, &mut hosts).await?;
        let filter = SecretFilter::of(&rendered);
        if wanted.only_repairs() && plan.steps.iter().all(ApplyStep::only_records) {
            let mut refusal = moved_back();
            plan.findings.errors.iter().for_each(|error| refusal.message += &format!(".\n{}", filter.hide(error)));
            bail!(refusal);
        }
        let comparison = Comparison {
            fleet: &self.session.fleet,
            observed: &self.session.observed,
            rendered: &rendered,
            release: release.as_ref(),
        };
        self.report.changes = comparison.changes(&plan.steps).await;
        self.report.folder_changes.extend(self.session.folder.unsaved().into_iter().filter(|name| !name.starts_with('.')));
        if self.arguments.dry_run {
            // A host that an earlier step must prepare cannot run the probe yet, so only what is seen counts.
            let faults =
                join_all(plan.steps.iter().map(|step| signer_findings(&self.session.fleet, &rendered, step))).await.concat();
            plan.findings
                .errors
                .extend(faults.iter().filter(|fault| fault.verdict == FindingVerdict::Fail).map(ToString::to_string));
            self.report.steps = plan.steps;
        } else {
            if !plan.steps.is_empty() {
                self.ask(&plan, &rendered, &filter).await?;
                if !self.arguments.yes {
                    // A node's own files may have changed while the question was open.
                    self.session.probes.clear();
                }
                let starts_replica = plan.steps.iter().any(|step| matches!(step, ApplyStep::Start { .. }));
                if wanted.only_repairs() && starts_replica && self.session.observed.cluster.is_none() {
                    forget_key_release(self.session);
                }
                self.session.folder.history.runs.insert(self.id.clone());
                self.session.folder.history.is_old_database_closed |= self.session.observed.cluster.is_some()
                    && self.arguments.consent.accept.contains(&AcceptWord::OldNodesStopped);
            }
            self.session.folder.save()?;
            self.report.findings.warnings.extend(self.session.folder.write_generated(&rendered)?);
            plan = self.perform(plan, (&wanted, &rendered), release.as_ref(), &mut hosts).await.unwrap_or_else(|error| {
                let mut failed = ApplyPlan::default();
                failed.findings.errors.push(format!("{error:#}"));
                failed
            });
        }
        self.add_diagnosis(&mut plan.findings).await;
        self.report.findings.member_commands = plan.findings.member_commands;
        self.report.findings.errors = plan.findings.errors.iter().map(|error| filter.hide(error)).collect();
        let keystore_tasks = self.planner(&wanted, &hosts).own_keystore_tasks(&self.report.steps);
        self.report.unrepeated_tasks.clone_from(&keystore_tasks);
        let held_back_tasks = held_back.into_values().map(|(_, task)| task).collect();
        self.report.findings.remaining = [plan.findings.remaining, held_back_tasks, keystore_tasks].concat();
        self.report.findings.warnings.extend(plan.findings.warnings.iter().map(|warning| filter.hide(warning)));
        if !self.arguments.dry_run {
            self.note_applied(&wanted)?;
            self.session.folder.clear_funding_requests();
            self.session.folder.save()?;
            self.report.findings.warnings.extend(self.session.share_own_keys_record().await);
        }
        Ok(())
    }

    /// Adds the outages that the steps leave, so that a created cluster without a quorum never counts as a success.
    async fn add_diagnosis(&mut self, findings: &mut ApplyFindings) {
        let has_started = self.report.steps.iter().any(|step| matches!(step, ApplyStep::Start { .. }));
        if self.arguments.dry_run && has_started {
            return;
        }
        let started = Instant::now();
        let is_passing = |outage: &Outage| outage.stops_signing && outage.may_pass();
        if let Some(outage) = self.session.observed.outages.iter().find(|outage| has_started && is_passing(outage)) {
            errln!("waiting up to {} s: {}", self.arguments.timeout, outage.message);
        }
        while has_started && self.session.observed.outages.iter().any(is_passing) && started.elapsed() < self.arguments.timeout()
        {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.session.observe_again().await;
        }
        // During the way back, an error of the plan says why the replicas must stay as they are.
        let is_explained = matches!(self.purpose, RunPurpose::Repair { .. }) && !findings.errors.is_empty();
        for outage in &self.session.observed.outages {
            if outage.stops_signing && !is_explained {
                findings.errors.insert(0, outage.message.clone());
            } else if [OutageCause::CutOff, OutageCause::Starved, OutageCause::Waiting].contains(&outage.cause)
                && self.report.steps.is_empty()
            {
                findings.warnings.push(outage.message.clone());
            }
        }
    }

    fn wanted(&self, rendered: &RenderedCluster, release: Option<&LocalRelease>) -> Wanted {
        let mut wanted = Wanted::new(&self.session.folder, rendered.clone(), release.map(|release| release.hash.clone()));
        wanted.purpose = self.purpose;
        wanted.folder.history.runs.insert(self.id.clone());
        wanted.history.runs.insert(self.id.clone());
        wanted
    }

    fn planner<'a>(&'a self, wanted: &'a Wanted, hosts: &'a ExaminedHosts) -> Planner<'a> {
        Planner::new(wanted, hosts, &self.arguments.consent)
    }

    /// Counts the folder's changes as applied once a host's record has them. Until then, a fetch takes them for this copy's own.
    fn note_applied(&mut self, wanted: &Wanted) -> Result<()> {
        let digest = Some(wanted.folder.digest());
        if self.session.observed.hosts().any(|(_, host)| host.record.folder_digest == digest) {
            self.session.folder.history.applied_hashes.clone_from(&wanted.folder.hashes);
        }
        self.session.note_override_names();
        self.session.folder.save()
    }

    async fn examine_again(&mut self, wanted: &Wanted) -> ExaminedHosts {
        self.session.observe_again().await;
        self.session.examine_hosts(&wanted.rendered).await
    }

    /// Returns the plan that the operator approves. It waits a while for a restart that is held back for a reason that may pass,
    /// because a run takes no step that was not approved.
    async fn first_plan(&mut self, wanted: &Wanted, hosts: &mut ExaminedHosts) -> Result<ApplyPlan, CommandRefused> {
        let started = Instant::now();
        let mut plan = self.planner(wanted, hosts).plan()?;
        if let Some(obstacle) = &plan.temporary_obstacle {
            errln!("waiting up to {} s: {obstacle}", SETTLING_TIMEOUT.as_secs());
        }
        while plan.temporary_obstacle.is_some() && started.elapsed() < SETTLING_TIMEOUT {
            tokio::time::sleep(POLL_INTERVAL).await;
            *hosts = self.examine_again(wanted).await;
            plan = self.planner(wanted, hosts).plan()?;
        }
        Ok(plan)
    }

    async fn ask(&self, plan: &ApplyPlan, rendered: &RenderedCluster, filter: &SecretFilter) -> Result<()> {
        errln!("{}These steps are due:{}", self.report.changes, numbered(&plan.steps));
        if plan.steps.iter().any(ApplyStep::gives_keys_to_replica) {
            rendered.remote_signer_notices().iter().for_each(|notice| errln!("{notice}"));
        }
        // The move asks no question about these steps, and prints the warnings at its end.
        if self.purpose != RunPurpose::Move || !self.arguments.yes {
            self.report.findings.warnings.iter().chain(&plan.findings.warnings).for_each(|warning| errln!("warning: {warning}"));
        }
        plan.findings.errors.iter().for_each(|error| errln!("warning: after these steps, {}", filter.hide(error)));
        if self.arguments.consent.start_stopped {
            errln!("warning: if `cluster recover` has given these hosts up, starting them can get your stake slashed.");
        }
        let moves_node = |step: &ApplyStep| {
            matches!(step, ApplyStep::Deliver { host: HostName::Node(name), .. } | ApplyStep::SetKeysAside { node: name, .. }
                if self.arguments.finishes_move && !self.session.observed.nodes[name].has_files_of(self.session.cluster_id()))
        };
        let is_approved = |step: &ApplyStep| moves_node(step) || (self.arguments.follows_renewal && step.follows_renewal());
        if self.arguments.yes || plan.steps.iter().all(|step| step.only_records() || is_approved(step)) {
            return Ok(());
        }
        confirm(if self.arguments.finishes_move { "--yes to `ollin cluster apply`" } else { "--yes" }).await
    }

    /// Performs the approved steps, each at most once and only if the hosts' present state still calls for it.
    async fn perform(
        &mut self,
        plan: ApplyPlan,
        (wanted, rendered): (&Wanted, &RenderedCluster),
        release: Option<&LocalRelease>,
        hosts: &mut ExaminedHosts,
    ) -> Result<ApplyPlan> {
        if plan.steps.is_empty() {
            return Ok(plan);
        }
        let mut approved = plan.steps;
        let total = approved.len();
        let timeout = self.arguments.timeout();
        loop {
            // Even the first step needs a new observation, because the operator's answer or a slow host may have taken long.
            let mut plan = self.plan_again(wanted, hosts, &approved).await?;
            let Some(step) = plan.steps.first().cloned() else { return Ok(plan) };
            let Some(position) = approved.iter().position(|known| known.covers(&step)) else {
                plan.findings.remaining = vec![format!("apply again, because another step has become due ({step})")];
                return Ok(plan);
            };
            approved.remove(position);
            errln!("[{}/{total}] {step}", total - approved.len());
            let executor = StepExecutor {
                fleet: &self.session.fleet,
                wanted,
                rendered,
                observed: &self.session.observed,
                guard: self.planner(wanted, hosts).key_guard(),
                release,
                run: &self.id,
                finished: &self.report.steps,
                timeout,
            };
            let outcome = executor.execute(&step).await;
            if matches!(step, ApplyStep::SetKeysAside { .. }) {
                self.session.probes.clear();
            }
            let Err(error) = outcome else {
                self.report.steps.push(step);
                continue;
            };
            // One host's full disk must neither keep a revoked secret alive at the others, nor keep them from starting.
            let concerns_one_host = matches!(
                step,
                ApplyStep::Deliver { .. }
                    | ApplyStep::ListFiles { .. }
                    | ApplyStep::SetKeysAside { .. }
                    | ApplyStep::StartCompanion { .. }
            ) && !error.is::<AccessLost>();
            match step.host().filter(|host| concerns_one_host || !self.session.observed.host(host).is_running) {
                Some(host) => self.session.fleet.give_up(host, format!("{error:#}")),
                None => return Err(error.context(format!("the step \"{step}\" failed"))),
            }
        }
    }

    /// Observes the hosts and plans again. If an approved restart is held up, it waits for the others to hear the last one.
    async fn plan_again(&mut self, wanted: &Wanted, hosts: &mut ExaminedHosts, approved: &[ApplyStep]) -> Result<ApplyPlan> {
        let started = Instant::now();
        loop {
            *hosts = self.examine_again(wanted).await;
            self.note_applied(wanted)?;
            let plan = self.planner(wanted, hosts).plan()?;
            let is_at_replica = |step: &ApplyStep| matches!(step.host(), Some(HostName::Replica(id)) if self.session.observed.replicas.contains_key(&id));
            let awaits_restart = approved.iter().any(|step| is_at_replica(step) && matches!(step, ApplyStep::Restart { .. }));
            if !awaits_restart
                || plan.steps.iter().any(is_at_replica)
                || plan.findings.errors.is_empty()
                || started.elapsed() > self.arguments.timeout()
            {
                return Ok(plan);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
