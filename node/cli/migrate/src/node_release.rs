//! Rehearses the release of each official node on that node's host, against a throw-away replica on this machine.

use std::time::Duration;

use anyhow::{Context, Result};
use ollin_console::errln;
use ollin_folder::Runtime;
use ollin_folder::source::{Description, SourceFolder};
use ollin_hosts::remote::AS_ROOT;
use ollin_hosts::ssh::SshConnection;
use ollin_protocol::official::Family;
use ollin_rehearsal::{NodeRelease, RehearsalReport, ReleaseHost, StepResult, rehearse};
use ollin_schema::{CommandRefused, RefusalCode};
use tokio::process::Command;

use crate::forward::arguments::MoveConsent;

const SCRIPT: &str = concat!(
    include_str!("../../../../deploy/init/host/process"),
    include_str!("../../../../deploy/init/host/node"),
    include_str!("../../../../deploy/init/host/node-compose"),
    include_str!("../../../../deploy/init/host/node-systemd"),
    include_str!("../../../../deploy/init/find-node-release"),
);
const SEARCH_TIMEOUT: Duration = Duration::from_secs(60);
/// The time allowed for one rehearsal, which competes with the running node.
const REHEARSAL_TIMEOUT: Duration = Duration::from_secs(120);

/// A connection that runs commands as root. It changes no file, so it needs no lock.
struct NodeHost(SshConnection);

/// Rehearses the release of each node, and prints a warning for each whose result is unknown, or is a failure that `consent` accepts.
///
/// # Errors
/// A refusal that names the first node whose release fails, or would not start on a cluster of `family` with this folder. No consent
/// covers the latter.
pub(crate) async fn rehearse_nodes(folder: &SourceFolder, family: Option<Family>, consent: &MoveConsent) -> Result<()> {
    let description = folder.description();
    for name in description.nodes.keys() {
        errln!("Rehearsing the release of {name}.");
        let report = rehearse_node(description, name).await;
        if let Some(version) = report.as_ref().ok().and_then(|report| report.schema_version)
            && let Some(family) = family.or(Family::of_schema(version))
        {
            require_schema(folder, family, name, version)?;
        }
        let reason = match report {
            Ok(report) => match report.result {
                StepResult::Passed | StepResult::Expected => continue,
                StepResult::Unknown => report.reason(),
                StepResult::Failed if consent.accepts_failed_rehearsal => {
                    errln!(
                        "warning: the release of {name} has failed its rehearsal ({}), which `--accept rehearsal` overrides: watch \
                         `ollin status` and `ollin duties missed` after the move",
                        failures(&report)
                    );
                    continue;
                }
                StepResult::Failed => {
                    let message = format!(
                        "the release of {name} has failed its rehearsal, and would probably miss duties ({}): use a later Ollin, \
                         or another release of the node. If this release has worked with Ollin on a testnet, add `--accept rehearsal`",
                        failures(&report)
                    );
                    return Err(CommandRefused::new(RefusalCode::NodeRelease, message).into());
                }
            },
            Err(error) => format!("{error:#}"),
        };
        errln!(
            "warning: it is unknown whether the release of {name} works with Ollin ({reason}): run `ollin node check --image` on it"
        );
    }
    Ok(())
}

/// Names every failed step, because the operator's word covers all of them, and a doubtful failure must not hide a certain one.
fn failures(report: &RehearsalReport) -> String {
    Vec::from_iter(report.reasons()).join("; ")
}

/// Refuses unless the cluster will state the schema `version` that a node needs. The throw-away replica states any.
fn require_schema(folder: &SourceFolder, family: Family, name: &str, version: i32) -> Result<()> {
    let login = folder.description().nodes[name].login.as_deref().unwrap_or(name);
    let differs = |stated: &Option<i32>| stated.unwrap_or(family.schema_version()) != version;
    let remedy = if Family::of_schema(version) != Some(family) {
        format!("the move is for nodes of {family}, so give the node such a release")
    } else if family.has_later_schemas() && folder.schema_versions(login)?.iter().any(differs) {
        format!("write the line `{login} {version}` into all-hosts/schemas, and run `ollin cluster apply`")
    } else {
        return Ok(());
    };
    let message = format!("the release of {name} needs schema {version} and would not start: {remedy}");
    Err(CommandRefused::new(RefusalCode::NodeRelease, message).into())
}

async fn rehearse_node(description: &Description, name: &str) -> Result<RehearsalReport> {
    let node = &description.nodes[name];
    let destination = node.ssh.as_ref().context("cluster.toml has no `ssh` for it")?;
    let host = NodeHost(SshConnection::open(destination).await?);
    let search = match description.runtime {
        Runtime::Compose => as_root("bash", &["-c", SCRIPT, "find-node-release", "compose", &node.folder, &node.service]),
        Runtime::Systemd => as_root("bash", &["-c", SCRIPT, "find-node-release", "systemd", name]),
    };
    let output = host.0.run(&search?, tokio::io::empty(), SEARCH_TIMEOUT).await?;
    // The host's shell may print lines at the login.
    let release = String::from_utf8_lossy(&output).lines().find_map(parse_release).context("its host has named no release")?;
    let stop = async {
        tokio::time::sleep(REHEARSAL_TIMEOUT).await;
        format!("no result within {} s", REHEARSAL_TIMEOUT.as_secs())
    };
    Ok(rehearse(&release, &host, stop).await)
}

impl ReleaseHost for NodeHost {
    fn command(&self, program: &str, arguments: &[&str]) -> Result<Command> {
        Ok(self.0.command(&as_root(program, arguments)?))
    }
}

fn as_root(program: &str, arguments: &[&str]) -> Result<String> {
    Ok(shlex::try_join([&["sh", "-c", AS_ROOT, "sh", program], arguments].concat())?)
}

fn parse_release(line: &str) -> Option<NodeRelease> {
    match Vec::from_iter(line.split('\t'))[..] {
        ["image", id] => Some(NodeRelease::Image(id.to_owned())),
        ["packages", user, group, program, folder] => {
            // The node's user can change the packages, so they get no more rights than that user has. The end of the connection
            // would not stop an endless loop.
            let limit = REHEARSAL_TIMEOUT.as_secs().to_string();
            let words = [
                "timeout",
                &limit,
                "setpriv",
                "--reuid",
                user,
                "--regid",
                group,
                "--clear-groups",
                "--no-new-privs",
                "--",
                program,
            ];
            Some(NodeRelease::Packages { folder: folder.to_owned(), node_command: words.map(str::to_owned).into() })
        }
        _ => None,
    }
}
