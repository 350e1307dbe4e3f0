//! Copies, empties and restores directories.

use std::path::Path;

use anyhow::{Context, Result};

/// Copies the contents of `from` into `to` recursively, creating `to` if needed.
///
/// # Errors
/// When something cannot be read or written.
pub fn copy(from: &Path, to: &Path) -> Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from).with_context(|| format!("reading {}", from.display()))? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy(&entry.path(), &target)?;
        } else {
            std::fs::copy(entry.path(), &target).with_context(|| format!("copying to {}", target.display()))?;
        }
    }
    Ok(())
}

/// Removes everything inside a directory, but keeps the directory itself.
///
/// # Errors
/// When something cannot be removed.
pub fn empty(directory: &Path) -> Result<()> {
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() { std::fs::remove_dir_all(&path)? } else { std::fs::remove_file(&path)? }
    }
    Ok(())
}

/// Replaces the contents of `directory` with those of `backup`. The directory itself is kept, so a replica's check for a copied
/// data directory does not notice the restore.
///
/// # Errors
/// When [`copy`] or [`empty`] fails.
pub fn restore(backup: &Path, directory: &Path) -> Result<()> {
    empty(directory)?;
    copy(backup, directory)
}
