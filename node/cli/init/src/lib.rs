//! Implements `ollin cluster init`, which writes a ready folder for each host of a new cluster, and for each official node.
//!
//! 1. `merge` combines keystores that list the same attesters. `checks` loads the keystore, and asks the L1 endpoints for their
//!    chain id.
//! 2. `settings` derives each host's variables, by the nature that each setting declares. `folders` writes all files into a
//!    temporary folder.
//! 3. `validation` reads those files as the replicas and the companions will.
//! 4. [`source`] describes those folders in `cluster.toml`, from which `ollin cluster apply` later derives them again.
//! 5. The finished folders are moved into place, so a command that is refused leaves no files.
//!
//! `ollin cluster extend` later adds a host or an official node to those folders.

mod address;
mod arguments;
mod assignment;
mod checks;
mod extend;
mod file;
mod folders;
mod merge;
mod monitoring;
pub mod port_names;
mod publishers;
mod report;
mod runtime;
mod settings;
pub mod source;
mod validation;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, anyhow, ensure};
pub use arguments::{ClusterUse, InitArgs};
pub use extend::{ExtendArgs, ExtendReport, extend};
pub use folders::OLLIN_SCRIPT;
use merge::MergedKeystores;
pub use report::InitReport;
pub use runtime::Runtime;

/// Writes the folders that `arguments` describe.
///
/// # Errors
/// If an argument, the keystore or a setting is invalid, or if a file that would be written exists already.
pub async fn run(arguments: &InitArgs) -> Result<InitReport> {
    arguments.check()?;
    let arguments = &checks::with_registry(arguments).await?;
    let merged = arguments.keystore.as_deref().map(|source| MergedKeystores::write(source, &arguments.out));
    let Some(merged) = merged.transpose()?.flatten() else { return write_cluster(arguments, None).await };
    let mut arguments = arguments.clone();
    arguments.keystore = Some(merged.path().to_owned().try_into()?);
    write_cluster(&arguments, Some(&merged)).await.map_err(|error| anyhow!(merged.name_source(&format!("{error:#}"))))
}

async fn write_cluster(arguments: &InitArgs, merged: Option<&MergedKeystores>) -> Result<InitReport> {
    let mut warnings = Vec::new();
    let senders = checks::keystore(arguments, &mut warnings)?;
    warnings.extend(checks::compose(arguments));
    warnings.extend(checks::local_host(arguments));
    warnings.extend(monitoring::warnings(arguments));
    let chain_id = checks::chain_id(arguments, &mut warnings).await?;

    let out: &Path = &arguments.out;
    let unwritable = || format!("the folder {} cannot be written", out.display());
    fs::create_dir_all(out).with_context(unwritable)?;
    let staging = tempfile::Builder::new().prefix(".ollin-init").tempdir_in(out).with_context(unwritable)?;
    let cluster = folders::write(staging.path(), arguments, chain_id)?;
    validation::keystore(staging.path(), arguments)?;
    validation::companions(staging.path(), arguments)?;
    validation::hosts(staging.path(), arguments, &cluster.settings, &mut warnings).await?;
    let unmerged = merged.map(MergedKeystores::source).or(arguments.keystore.as_deref());
    warnings.extend(source::new_cluster::describe(staging.path(), arguments, unmerged).await?);
    if let Some(merged) = merged {
        warnings = warnings.iter().map(|warning| merged.name_source(warning)).chain([merged.warning()]).collect();
    }
    let mut seen = BTreeSet::new();
    warnings.retain(|warning| seen.insert(warning.clone()));
    move_entries(staging.path(), out)?;
    Ok(InitReport::new(arguments, cluster.id, senders, warnings))
}

/// Moves everything in `from` into `to`. Nothing is moved if any of the names exists there.
fn move_entries(from: &Path, to: &Path) -> Result<()> {
    let mut names = fs::read_dir(from)?.map(|entry| Ok(entry?.file_name())).collect::<Result<Vec<_>>>()?;
    names.sort();
    for path in names.iter().map(|name| to.join(name)) {
        ensure!(
            path.symlink_metadata().is_err(),
            "{} exists already, and may belong to a running cluster: name another folder with --out",
            path.display()
        );
    }
    for name in names {
        fs::rename(from.join(&name), to.join(&name))
            .with_context(|| format!("{} cannot be written", to.join(&name).display()))?;
    }
    Ok(())
}
