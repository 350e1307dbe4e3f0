//! The folder that describes a cluster, and the commands `ollin cluster init` and `ollin cluster extend`.
//!
//! ```text
//! flags of init or extend -> description and keys -> render, with all checks -> files
//! ```
//!
//! The two commands only make or edit the description, which is a [`source::SourceFolder`]. Its method `render` derives every other
//! file and runs every check, for them and for `ollin cluster apply`. A command that is refused changes no file.

mod address;
mod arguments;
mod assignment;
mod chain;
mod extend;
mod fee_ceilings;
mod file;
mod found_node;
pub mod port_names;
mod report;
mod runtime;
mod settings;
pub mod source;
mod templates;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
pub use arguments::{ClusterUse, InitArgs};
pub use extend::{ExtendArgs, ExtendReport, extend};
pub use fee_ceilings::SeenCeilings;
pub use found_node::{FoundNode, FoundNodes};
pub use report::InitReport;
pub use runtime::Runtime;
use source::SourceFolder;
use source::monitoring::{ALERTS_FILE, CONFIG_FILE};
use source::old_keys::OldKeys;
pub use templates::OLLIN_SCRIPT;

/// Writes the folder that `arguments` describe. With `--read-nodes`, its keys are those in `found`.
///
/// # Errors
/// If an argument, the keystore or a setting is invalid, or if a file that would be written exists already.
pub async fn run(arguments: &InitArgs, found: FoundNodes) -> Result<InitReport> {
    let arguments = &chain::with_registry(&arguments.completed()?).await?;
    let mut warnings = Vec::new();
    let old_keys = arguments.keystore.as_deref().map(|path| OldKeys::read(path, arguments, &mut warnings)).transpose()?;
    let chain_id = chain::chain_id(arguments, &mut warnings).await?;

    let out: &Path = &arguments.out;
    let staging = source::disk::temporary_folder(out)?;
    let mut folder = SourceFolder::describe(staging.path(), arguments, chain_id, &mut warnings)?;
    if let Some(old_keys) = old_keys {
        warnings.extend(folder.take_keys(old_keys, out)?);
    }
    if arguments.read_nodes {
        warnings.extend(folder.take_nodes(&found, arguments)?);
    }
    if arguments.make_publishers {
        folder.make_publishers().await?;
    }
    let rendered = folder.render().await?;
    warnings.extend([rendered.warnings.clone(), rendered.publisher_warnings(), folder.funding_requests()].concat());
    folder.clear_funding_requests();
    folder.save()?;
    folder.write_generated(&rendered)?;
    warnings.extend(move_entries(staging.path(), out)?);
    let remote_signers = rendered.remote_signer_notices();
    let signs_for_nodes = arguments.usage == ClusterUse::Signing;
    let senders = if signs_for_nodes { Vec::from_iter(rendered.senders) } else { Vec::new() };
    let mut report = InitReport::new(arguments, folder.cluster().cluster_id.clone(), senders, without_repetitions(warnings));
    report.found_nodes = found.nodes;
    report.remote_signers = remote_signers;
    Ok(report)
}

/// Moves everything in `from` into `to`, and returns a warning for each of the operator's own files for Prometheus, which stay.
/// Nothing is moved if any other of the names exists there.
fn move_entries(from: &Path, to: &Path) -> Result<Vec<String>> {
    let (taken, free): (Vec<_>, Vec<_>) =
        source::disk::entry_names(from)?.into_iter().partition(|name| to.join(name).symlink_metadata().is_ok());
    // A record without a cluster beside it is what `rm -r *` leaves of an earlier attempt.
    let (records, taken): (Vec<_>, Vec<_>) = taken.into_iter().partition(|name| name.starts_with('.'));
    for name in &taken {
        ensure!(
            [CONFIG_FILE, ALERTS_FILE].contains(&name.as_str()),
            "{} exists already, and may belong to a running cluster: name another folder with --out",
            to.join(name).display()
        );
    }
    for name in free.iter().chain(&records) {
        fs::rename(from.join(name), to.join(name)).with_context(|| format!("{} cannot be written", to.join(name).display()))?;
    }
    Ok(taken.iter().map(|name| format!("{name} exists already, and is kept: check that it fits the new hosts")).collect())
}

fn without_repetitions(mut messages: Vec<String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    messages.retain(|message| seen.insert(message.clone()));
    messages
}
