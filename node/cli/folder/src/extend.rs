//! Implements `ollin cluster extend`, which adds a host or an official node to the folder that `ollin cluster init` has written.
//!
//! It edits the description, and contacts no replica. The folder of an earlier release is described in memory for that.

mod steps;

use std::fmt;
use std::path::PathBuf;

use anyhow::{Result, bail, ensure};
use clap::Args;
use ollin_console::path::PathArgument;
use serde::Serialize;

use crate::arguments::{Host, parse_node_name};
use crate::source::members::NewHost;
use crate::source::{DESCRIPTION_FILE, SourceFolder};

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
#[derive(Debug, Default, Serialize)]
pub struct ExtendReport {
    /// The folder of the host or the node.
    directory: PathBuf,
    warnings: Vec<String>,
    /// The steps that remain for the operator, in their order.
    steps: Vec<String>,
    #[serde(skip)]
    new_host: Option<NewHost>,
}

/// Writes the new and the changed files. A command that is refused changes nothing.
///
/// # Errors
/// If the folder is not that of a cluster, or if the host or the node exists already.
pub async fn extend(arguments: &ExtendArgs) -> Result<ExtendReport> {
    let root = &arguments.out;
    let is_described = root.join(DESCRIPTION_FILE).exists();
    let is_kept_by_hand = !SourceFolder::has_been_applied(root);
    let mut folder = if is_described { SourceFolder::open(root) } else { SourceFolder::from_generated_for_extension(root) }?;
    ensure!(is_described || !arguments.new_secret, "this folder is of an earlier release: run `ollin cluster apply` first");
    if is_kept_by_hand {
        folder.fall_back_on_generated_keys()?;
    }
    let before = folder.render().await?;
    let mut report = edit(&mut folder, arguments)?;
    if is_kept_by_hand {
        folder.remove_replaced_hosts()?;
    }
    if !is_described && let Some(node) = &arguments.node {
        folder.set_field(["nodes", node, "own_keystore"], toml_edit::value(true))?;
    }
    let after = folder.render().await?;
    if is_described { folder.save() } else { folder.save_certificates() }?;
    report.warnings.extend(after.warnings.iter().filter(|warning| !before.warnings.contains(warning)).cloned());
    report.warnings.extend(after.publisher_warnings());
    report.warnings.extend(folder.write_extension(&before, &after, if is_kept_by_hand { report.new_host } else { None })?);
    if !is_kept_by_hand || arguments.new_secret {
        report.steps = vec!["Run `ollin cluster apply`, which delivers the files and prints what remains.".to_owned()];
    }
    Ok(report)
}

/// Edits the description in memory. The report has the steps for work by hand.
fn edit(folder: &mut SourceFolder, arguments: &ExtendArgs) -> Result<ExtendReport> {
    let mut report = ExtendReport::default();
    let directory = match (&arguments.node, &arguments.host, arguments.moves) {
        (Some(name), ..) if arguments.new_secret => {
            folder.replace_login(name)?;
            "all-hosts".to_owned()
        }
        (Some(name), ..) => {
            folder.add_node(name, arguments.node_host.as_ref().map(|host| folder.ssh_destination(host)).as_deref())?;
            report.steps = steps::for_new_node(folder, name);
            name.clone()
        }
        (None, Some(host), Some(id)) => {
            let old = folder.address(id)?;
            folder.move_host(id, host)?;
            report.warnings = steps::old_address_warnings(folder, id)?;
            report.steps = steps::for_moved_host(folder, id, &old)?;
            format!("host-{id}")
        }
        (None, Some(host), None) => {
            let new = folder.add_host(host, arguments.replaces, &mut report.warnings)?;
            report.steps = steps::for_new_host(folder, new.id, arguments.replaces)?;
            report.new_host = Some(new);
            format!("host-{}", new.id)
        }
        (None, None, _) => bail!("give --host or --node"),
    };
    Ok(ExtendReport { directory: arguments.out.join(directory), ..report })
}

impl fmt::Display for ExtendReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "The files in {} are written.", self.directory.display())?;
        self.warnings.iter().try_for_each(|warning| writeln!(f, "warning: {warning}"))?;
        writeln!(f, "These steps remain:")?;
        (1..).zip(&self.steps).try_for_each(|(number, step)| write!(f, "\n{number}. {step}"))
    }
}
