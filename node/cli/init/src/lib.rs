//! Implements `ollin cluster init`, which writes a ready folder for each host of a new cluster, and for each official node.
//!
//! 1. `checks` loads the keystore, and asks the L1 endpoints for their chain id.
//! 2. `folders` writes all files into a temporary folder.
//! 3. `checks` validates the settings as `ollin start` will.
//! 4. The finished folders are moved into place, so a command that is refused leaves no files.

mod arguments;
mod checks;
mod folders;
mod report;
mod settings;

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
pub use arguments::InitArgs;
pub use report::InitReport;

/// Writes the folders that `arguments` describe.
///
/// # Errors
/// If an argument, the keystore or a setting is invalid, or if a file that would be written exists already.
pub async fn run(arguments: &InitArgs) -> Result<InitReport> {
    arguments.check()?;
    let mut warnings = checks::keystore(arguments)?;
    warnings.extend(checks::compose(arguments));
    let chain_id = checks::chain_id(arguments, &mut warnings).await?;

    let out = &arguments.out;
    let unwritable = || format!("the folder {} cannot be written", out.display());
    fs::create_dir_all(out).with_context(unwritable)?;
    let staging = tempfile::Builder::new().prefix(".ollin-init").tempdir_in(out).with_context(unwritable)?;
    let cluster = folders::write(staging.path(), arguments, chain_id)?;
    warnings.extend(checks::settings(arguments, &cluster.first_host_settings, &staging.path().join("host-1")).await?);
    move_entries(staging.path(), out)?;
    Ok(InitReport::new(arguments, cluster.id, warnings))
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
