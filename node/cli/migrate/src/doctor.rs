//! Implements `ollin doctor` in the folder, which joins each replica's doctor and the checks of the nodes into one table.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::{Context, Result};
use futures::future::{join, join_all};
use ollin_apply::report::SecretFilter;
use ollin_doctor::CheckCode;
use ollin_folder::source::{RenderedCluster, SourceFolder};
use ollin_hosts::fallback::{fallback_finding, stray_key_finding};
use ollin_hosts::finding::{CheckTopic, Finding, FindingVerdict};
use ollin_hosts::observed::{HostName, ObservedCluster, ObservedNode};
use ollin_hosts::remote::{HostAction, HostFact};
use ollin_hosts::session::FolderSession;
use ollin_hosts::stage::BackStage;
use ollin_schema::view::Outage;
use ollin_text::counted;
use serde::{Deserialize, Serialize};

use crate::back::{WAY_BACK_SUBJECT, way_back_findings};
use crate::node_check::{COMPANION_SUBJECT, NodeChecks, REPLICAS_SUBJECT};

/// The report. A replica's own doctor prints the same JSON, without the hosts.
#[derive(Serialize, Deserialize)]
pub struct FolderReport {
    verdict: FindingVerdict,
    checks: Vec<Finding>,
}

impl FolderReport {
    /// Examines all hosts. It holds their locks, because an observation can end the trial of a restarted companion.
    ///
    /// # Errors
    /// If the folder is invalid.
    pub async fn of(folder: SourceFolder) -> Result<Self> {
        let mut session = FolderSession::lock(folder).await?;
        let rendered = session.render().await?;
        let mut checks = match session.stage().back() {
            Some(stage) => examine_way_back(NodeChecks { session: &session, rendered: &rendered }, stage).await,
            None => examine_cluster(&mut session, &rendered).await?,
        };
        let filter = SecretFilter::of(&rendered);
        for text in checks.iter_mut().flat_map(|finding| finding.cure.iter_mut().chain([&mut finding.message])) {
            *text = filter.hide(text);
        }
        let worst = checks.iter().map(|finding| finding.verdict).filter(|verdict| *verdict > FindingVerdict::Note).max();
        Ok(Self { verdict: worst.unwrap_or(FindingVerdict::Ok), checks })
    }

    /// Returns the exit code of a replica's doctor for the same verdict.
    pub const fn exit_code(&self) -> u8 {
        match self.verdict {
            FindingVerdict::Ok | FindingVerdict::Note => 0,
            FindingVerdict::Warn | FindingVerdict::Unknown => 1,
            FindingVerdict::Fail => 2,
        }
    }
}

async fn examine_cluster(session: &mut FolderSession, rendered: &RenderedCluster) -> Result<Vec<Finding>> {
    session.examine_hosts(rendered).await;
    let replicas = join_all(rendered.replicas.keys().map(|id| examine_replica(session, *id)));
    let (replicas, nodes) = join(replicas, examine_nodes(NodeChecks { session, rendered })).await;
    let mut checks = after_diagnosis(&session.observed.outages, [replicas.concat(), nodes?].concat());
    // Before the move, a cluster that is not created is the normal state.
    if session.observed.is_new() && !session.folder.history.has_begun_migration {
        let not_created = checks.iter_mut().filter(|finding| finding.code.as_deref() == Some("not_created"));
        not_created.for_each(|finding| finding.verdict = FindingVerdict::Warn);
    }
    Ok(checks)
}

/// Puts the diagnosis before `checks`, and leaves out those that only follow from it.
fn after_diagnosis(outages: &[Outage], mut checks: Vec<Finding>) -> Vec<Finding> {
    let is_signing_stopped = outages.iter().any(|outage| outage.stops_signing);
    let is_failed = |finding: &Finding, subject| finding.verdict == FindingVerdict::Fail && finding.subject == subject;
    let missing =
        Vec::from_iter(checks.iter().filter(|finding| is_failed(finding, REPLICAS_SUBJECT)).map(|finding| finding.host.clone()));
    // A node that misses more replicas than are out has a fault of its own.
    let is_explained =
        |node: &String| is_signing_stopped || missing.iter().filter(|other| *other == node).count() <= outages.len();
    checks.retain(|finding| {
        let code = serde_json::from_value::<CheckCode>(serde_json::json!(finding.code));
        let is_missed_replica = is_failed(finding, REPLICAS_SUBJECT) && is_explained(&finding.host);
        let is_failed_login = is_signing_stopped && is_failed(finding, COMPANION_SUBJECT);
        !is_missed_replica && !is_failed_login && !code.is_ok_and(|code| code.follows_from(outages))
    });
    let row = |outage: &Outage| {
        let line = CheckCode::of_outage(outage, None).with_message(&outage.message);
        let finding: Finding =
            serde_json::from_value(serde_json::json!(line)).expect("a finding has the fields of a doctor's line");
        Finding { host: "all".to_owned(), ..finding }
    };
    outages.iter().map(row).chain(checks).collect()
}

async fn examine_way_back(checks: NodeChecks<'_>, stage: BackStage) -> Vec<Finding> {
    // The replicas matter only as long as they must release the keys, or watch L1.
    let needs_replicas = matches!(stage, BackStage::Intended | BackStage::Recorded | BackStage::Released);
    let ids = checks.rendered.replicas.keys().filter(|_| needs_replicas);
    let replicas = join_all(ids.map(|id| examine_replica(checks.session, *id))).await;
    [replicas.concat(), way_back_findings(checks.session, stage), checks.unobserved()].concat()
}

pub(crate) async fn examine_replica(session: &FolderSession, id: u64) -> Vec<Finding> {
    let name = HostName::Replica(id);
    let host = name.to_string();
    let topic = CheckTopic { host: &host, subject: "host" };
    if let Some(reason) = session.observed.unreachable.get(&name) {
        return vec![topic.fail(reason, "start the host, or correct its `ssh` in cluster.toml")];
    }
    let own = async {
        let report = session.fleet.host(&name)?.call(HostAction::Doctor(session.folder.description().usage)).await?;
        serde_json::from_str::<FolderReport>(report.fact(HostFact::Doctor).unwrap_or_default())
            .context("its doctor gave no report")
    };
    match own.await {
        Ok(own) => own.checks.into_iter().map(|finding| Finding { host: host.clone(), ..finding }).collect(),
        Err(error) => vec![topic.fail(error, &format!("see `ollin cluster logs {id}`, and run `ollin cluster apply`"))],
    }
}

async fn examine_nodes(checks: NodeChecks<'_>) -> Result<Vec<Finding>> {
    let observed = &checks.session.observed;
    let mut keys = checks.compare_keys().await?;
    let mut findings = [checks.unobserved(), checks.access().await].concat();
    if observed.is_new() {
        findings.extend(keys.lost_attesters(&BTreeSet::new(), &BTreeSet::new()));
        findings.extend([keys.changed_coinbases(), keys.lost_publishers(), keys.unread].concat());
    } else {
        let is_running = |name: &String| observed.nodes[name].variables.is_some();
        keys.in_use.retain(|name, _| is_running(name));
        keys.unread.retain(|finding| is_running(&finding.host));
        findings.extend([keys.differences(), keys.unread].concat());
    }
    if let Some(cluster) = &observed.cluster {
        findings.extend(observed.nodes.iter().map(|(name, node)| connection(name, node, cluster, checks.session.cluster_id())));
        findings.extend(cluster.family.into_iter().flat_map(|family| checks.private_peers(Some(family))));
        let moved =
            observed.nodes.iter().filter(|(_, node)| checks.session.has_been_moved(node) || node.fallback.old_keys().is_some());
        findings.extend(moved.filter_map(|(name, node)| Some(fallback_finding(name, node, checks.rendered.nodes.get(name)?))));
        findings.extend(observed.nodes.iter().filter_map(|(name, node)| stray_key_finding(name, node)));
    }
    findings.sort_by(|left, right| left.host.cmp(&right.host));
    Ok(findings)
}

fn connection(name: &str, node: &ObservedNode, cluster: &ObservedCluster, cluster_id: &str) -> Finding {
    let topic = CheckTopic { host: name, subject: "node" };
    if let Some(bypass) = &node.bypass {
        return topic.fail(
            format!("it {bypass}, so a duty may be signed twice"),
            "do what `ollin cluster apply --dry-run` prints for it",
        );
    }
    match node.login_at(cluster_id) {
        Some(login) if cluster.heard_logins.contains(&login) => topic.ok("the replicas hear it"),
        Some(_) => topic.fail("it runs, but no replica hears it", "let it sync, or read its own log"),
        None => topic.fail("it does not run with Ollin's settings", "do what `ollin cluster apply` prints for it"),
    }
}

impl fmt::Display for FolderReport {
    /// Writes each host's faults, and one row for all its passed checks.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.checks.iter().map(|finding| finding.host.len()).max().unwrap_or_default() + 2;
        let mut row = |host: &str, verdict: &str, subject: &str, text: &str| {
            writeln!(f, "{}", format!("{host:<width$}{verdict:<9}{subject:<14}{text}").replace(char::is_control, " "))
        };
        for findings in self.checks.chunk_by(|left, right| left.host == right.host) {
            let passed = findings
                .iter()
                .filter(|finding| finding.verdict == FindingVerdict::Ok && finding.subject != WAY_BACK_SUBJECT)
                .count();
            if passed > 0 {
                row(&findings[0].host, "ok", "", &format!("{} passed", counted(passed, "check")))?;
            }
            for Finding { host, subject, verdict, message, cure, .. } in findings {
                let word = match verdict {
                    FindingVerdict::Ok if subject == WAY_BACK_SUBJECT => "ok",
                    FindingVerdict::Ok | FindingVerdict::Note => continue,
                    FindingVerdict::Warn => "WARN",
                    FindingVerdict::Unknown => "UNKNOWN",
                    FindingVerdict::Fail => "FAIL",
                };
                row(host, word, subject, message)?;
                cure.iter().try_for_each(|cure| row("", "", "", &format!("-> {cure}")))?;
            }
        }
        Ok(())
    }
}
