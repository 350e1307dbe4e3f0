//! Implements `ollin cluster extend`, which adds a host or an official node to the folder that `ollin cluster init` has written.
//!
//! It learns everything from that folder's files, so it also works on the folder of an earlier release. It contacts no replica.

pub(crate) mod cluster_folder;
mod description;
mod host;
mod node;

use std::fmt;
use std::path::PathBuf;

use anyhow::{Result, bail};
use clap::Args;
use ollin_console::path::PathArgument;
use serde::Serialize;

use crate::arguments::{Host, parse_node_name};
use crate::source::{DESCRIPTION_FILE, SourceFolder};
use cluster_folder::ClusterFolder;

/// The arguments of `ollin cluster extend`.
#[derive(Clone, Debug, Args)]
pub struct ExtendArgs {
    /// The DNS name or IP address of a new host. Add :PORT if its replica cannot use port 7000
    #[arg(long, required_unless_present = "node", value_parser = Host::parse)]
    host: Option<Host>,
    /// The replica whose place the new host takes
    #[arg(long, value_name = "REPLICA")]
    replaces: Option<u64>,
    /// The replica that keeps its machine and its data, and gets --host as its new address
    #[arg(long, value_name = "REPLICA", conflicts_with = "replaces")]
    moves: Option<u64>,
    /// The name of a new official node
    #[arg(long, value_name = "NAME", conflicts_with_all = ["host", "replaces", "moves"], value_parser = parse_node_name)]
    node: Option<String>,
    /// The host of the new official node, to which `ollin cluster apply` delivers its files
    #[arg(long, value_name = "HOST", requires = "node", conflicts_with = "host", value_parser = Host::parse)]
    node_host: Option<Host>,
    /// Give the existing --node a new secret. The old one is revoked once the node uses the new one
    #[arg(long, requires = "node", conflicts_with_all = ["host", "node_host"])]
    new_secret: bool,
    /// The folder that `ollin cluster init` has written
    #[arg(long, value_name = "DIRECTORY", default_value = ".")]
    out: PathArgument,
    /// Print the result, or the error, as one JSON object
    #[arg(long)]
    pub json: bool,
}

/// The result of `ollin cluster extend`.
#[derive(Debug, Serialize)]
pub struct ExtendReport {
    /// The folder of the host or the node.
    directory: PathBuf,
    warnings: Vec<String>,
    /// The steps that remain for the operator, in their order.
    steps: Vec<String>,
}

/// Writes the new and the changed files. A command that is refused changes nothing.
///
/// # Errors
/// If the folder is not that of a cluster, or if the host or the node exists already.
pub fn extend(arguments: &ExtendArgs) -> Result<ExtendReport> {
    let folder = ClusterFolder::open(&arguments.out)?;
    let source = arguments.out.join(DESCRIPTION_FILE).exists().then(|| SourceFolder::open(&arguments.out)).transpose()?;
    let apply = vec!["Run `ollin cluster apply`, which delivers the files and prints what remains.".to_owned()];
    if let Some(name) = arguments.node.as_ref().filter(|_| arguments.new_secret) {
        let Some(mut source) = source else { bail!("this folder is of an earlier release: run `ollin cluster apply` first") };
        source.replace_login(name)?;
        source.save()?;
        return Ok(ExtendReport { directory: folder.path("all-hosts"), warnings: Vec::new(), steps: apply });
    }
    let mut report = match (&arguments.node, &arguments.host, arguments.moves) {
        (Some(name), ..) => node::add(&folder, name)?,
        (None, Some(host), Some(replica)) => host::change_address(&folder, replica, host)?,
        (None, Some(host), None) => host::add(&folder, host, arguments.replaces)?,
        (None, None, _) => bail!("give --host or --node"),
    };
    let is_described = source.is_some();
    if let Some((mut trial, name)) = source.zip(arguments.node.as_ref()) {
        trial.add_node(name, None, "")?;
    }
    folder.commit()?;
    if is_described {
        description::update(arguments)?;
    }
    if SourceFolder::has_been_applied(&arguments.out) {
        report.steps = apply;
        report.warnings = report
            .warnings
            .iter()
            .map(|warning| {
                warning.replace(&format!("{}/.env", report.directory.file_name().unwrap_or_default().display()), DESCRIPTION_FILE)
            })
            .collect();
    }
    Ok(report)
}

impl fmt::Display for ExtendReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "The files in {} are written.", self.directory.display())?;
        self.warnings.iter().try_for_each(|warning| writeln!(f, "warning: {warning}"))?;
        writeln!(f, "These steps remain:")?;
        (1..).zip(&self.steps).try_for_each(|(number, step)| write!(f, "\n{number}. {step}"))
    }
}
