//! Leads the renewals of certificates, one replica at a time, after the other steps of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use anyhow::{Context, Result};
use futures::future::join;
use ollin_console::errln;
use ollin_folder::source::{CERTIFICATE, Files, RenderedCluster, Renewal, Standing};
use ollin_hosts::fleet::{POLL_INTERVAL, SETTLING_TIMEOUT};
use ollin_hosts::observed::ObservedReplica;
use ollin_hosts::session::{FolderSession, confirm};

use crate::arguments::ApplyArgs;
use crate::execute::StepExecutor;
use crate::plan::{ApplyStep, Planner};
use crate::report::{ApplyReport, SecretFilter, numbered};
use crate::wanted::Wanted;

/// Returns the replicas whose new certificates this folder has made and not begun to deliver, each with the files that list its
/// present one.
pub(crate) fn waiting(session: &FolderSession) -> BTreeMap<u64, &Files> {
    let FolderSession { folder, observed, .. } = session;
    let is_begun = |id: u64| folder.history.renewal.as_ref().is_some_and(|renewal| renewal.replica == id);
    let hosts = &folder.description().hosts;
    let is_member = |id: &u64| hosts.get(id).is_some_and(|host| host.standing == Standing::Member);
    let set_up =
        observed.replicas.iter().find(|(id, replica)| is_member(id) && replica.host.has_replica()).map(|(_, replica)| replica);
    // A certificate that somebody has put on a host is an edit, and may be newer than the folder's.
    let is_delivered = |replica: &&ObservedReplica| replica.host.record.knows(&replica.host.files, CERTIFICATE);
    let present = |id: u64| observed.replicas.get(&id).map_or(set_up, |own| Some(own).filter(is_delivered));
    let members = hosts.keys().filter(|id| is_member(id) && !is_begun(**id));
    let listed = members.filter_map(|id| Some((*id, &present(*id)?.host.files)));
    listed.filter(|(id, files)| !observed.is_new() && folder.is_renewed_since(*id, files)).collect()
}

/// Returns the replicas whose renewal is due, beginning with the one that a run has begun.
pub(crate) fn due(session: &FolderSession) -> Vec<u64> {
    let begun = session.folder.history.renewal.as_ref().map(|renewal| renewal.replica);
    begun.into_iter().chain(waiting(session).into_keys()).collect()
}

pub(crate) fn steps(replicas: &[u64]) -> Vec<ApplyStep> {
    replicas.iter().map(|&replica| ApplyStep::Renew { replica }).collect()
}

/// Asks whether the `due` replicas may leave the cluster in turn.
pub(crate) async fn ask(due: &[u64], arguments: &ApplyArgs) -> Result<()> {
    errln!("These certificates are new. Each replica is missing from the cluster during its step:{}", numbered(&steps(due)));
    if arguments.yes { Ok(()) } else { confirm("--yes").await }
}

/// Renews the next replica. Returns false if that has to wait or has failed, and then adds the reason to `report`.
pub(crate) async fn renew_next(session: &mut FolderSession, arguments: &ApplyArgs, report: &mut ApplyReport) -> Result<bool> {
    let rendered = session.render().await?;
    let outcome = async {
        let id = await_turn(session, &rendered, arguments, report).await?;
        let step = ApplyStep::Renew { replica: id };
        errln!("{step}");
        perform(session, &rendered, arguments, id)
            .await
            .with_context(|| format!("the renewal of replica {id} is unfinished, so apply again"))?;
        anyhow::Ok(step)
    };
    match outcome.await {
        Ok(step) => report.steps.push(step),
        Err(error) => {
            report.findings.errors.push(SecretFilter::of(&rendered).hide(&format!("{error:#}")));
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns the folder's files in which all certificates but that of replica `id` wait.
fn files_for_turn(session: &FolderSession, rendered: &RenderedCluster, id: u64) -> Result<RenderedCluster> {
    let mut files = rendered.clone();
    let mut others = waiting(session);
    others.remove(&id);
    session.folder.hold_back_certificates(&mut files, &others)?;
    Ok(files)
}

/// Waits until some replica may be renewed, and returns it. The replica that was renewed last may still have to become healthy.
async fn await_turn(
    session: &mut FolderSession,
    rendered: &RenderedCluster,
    arguments: &ApplyArgs,
    report: &ApplyReport,
) -> Result<u64> {
    let has_renewed = report.steps.iter().any(|step| matches!(step, ApplyStep::Renew { .. }));
    let limit = if has_renewed { arguments.timeout() } else { SETTLING_TIMEOUT };
    let started = Instant::now();
    loop {
        session.observe_again().await;
        let hosts = session.examine_hosts(rendered).await;
        let mut held_back = rendered.clone();
        session.folder.hold_back_certificates(&mut held_back, &waiting(session))?;
        let wanted = Wanted::new(&session.folder, held_back, None);
        let planner = Planner::new(&wanted, &hosts, &arguments.consent);
        let mut obstacles = BTreeSet::new();
        for id in due(session).into_iter().filter(|id| wanted.history.renewal.is_none() || wanted.is_being_renewed(*id)) {
            let Some(obstacle) = planner.renewal_obstacle(id) else { return Ok(id) };
            obstacles.insert(obstacle);
        }
        let obstacles = Vec::from_iter(obstacles).join(", and ");
        anyhow::ensure!(
            started.elapsed() < limit,
            "no certificate is renewed while {obstacles}: see `ollin status`, and apply again"
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn perform(session: &mut FolderSession, rendered: &RenderedCluster, arguments: &ApplyArgs, id: u64) -> Result<()> {
    let files = files_for_turn(session, rendered, id)?;
    let hosts = session.examine_hosts(&files).await;
    let run = ollin_hosts::record::new_run_id();
    session.folder.history.runs.insert(run.clone());
    let mut wanted = Wanted::new(&session.folder, files.clone(), None);
    if wanted.history.renewal.is_none() {
        let planner = Planner::new(&wanted, &hosts, &arguments.consent);
        let executor = StepExecutor::without_release(session, (&wanted, &files), planner, (&run, arguments.timeout()));
        let is_voter = hosts.cluster.iter().filter_map(|cluster| cluster.members.get(&id)).all(|member| member.is_voter);
        let (reached_before, logins_before) = join(executor.reached_hosts(id), executor.logins_at(id)).await;
        wanted.history.renewal = Some(Renewal { replica: id, is_voter, reached_before, logins_before });
    }
    // Before the removal: without this record, the next run would take the replica for one that the operator has removed.
    session.folder.history.renewal.clone_from(&wanted.history.renewal);
    session.folder.save()?;
    let planner = Planner::new(&wanted, &hosts, &arguments.consent);
    let executor = StepExecutor::without_release(session, (&wanted, &files), planner, (&run, arguments.timeout()));
    executor.execute(&ApplyStep::Renew { replica: id }).await?;
    session.folder.history.renewal = None;
    session.folder.save()
}
