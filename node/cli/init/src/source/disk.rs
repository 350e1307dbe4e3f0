//! Reads and replaces the files in the operator's folder.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

use super::{Files, sha256};
use crate::folders::{EXECUTABLE_MODE, FILE_MODE, random_secret, write_file};

/// The size limit of a file, which is a replica's limit for a keystore.
const MAX_FILE_BYTES: usize = 16 << 20;

pub(super) fn read(path: &Path) -> Result<Vec<u8>> {
    let bytes = ollin_text::read_bytes(path, MAX_FILE_BYTES).with_context(|| format!("{} cannot be read", path.display()))?;
    Ok(bytes.to_vec())
}

/// Reads the files directly in `root/folder`, except for an editor's leftovers. A missing folder has none.
pub(super) fn read_folder(root: &Path, folder: &str) -> Result<Files> {
    let path = root.join(folder);
    let mut files = Files::new();
    if !path.exists() {
        return Ok(files);
    }
    for entry in fs::read_dir(&path).with_context(|| format!("{} cannot be read", path.display()))? {
        let file = entry?.path();
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let is_leftover = ["~", ".swp", ".partial", ".DS_Store"].iter().any(|end| name.ends_with(end));
        // A broken link is read too, so that it causes an error.
        if !is_leftover && (file.is_file() || !file.exists()) {
            files.insert(format!("{folder}/{name}"), read(&file)?);
        }
    }
    Ok(files)
}

/// Replaces a file in one step, or removes it if `contents` is `None`. A script becomes executable.
pub(super) fn replace(path: &Path, contents: Option<&Vec<u8>>) -> Result<()> {
    let unwritable = || format!("{} cannot be written", path.display());
    let Some(contents) = contents else { return fs::remove_file(path).with_context(unwritable) };
    let partial = path.with_file_name(format!(".{:.16}.partial", random_secret()));
    write_file(&partial, if contents.starts_with(b"#!") { EXECUTABLE_MODE } else { FILE_MODE }, contents)?;
    fs::rename(&partial, path).with_context(unwritable)
}

/// Copies a file, if it exists, into the folder `.replaced`.
pub(super) fn keep_copy(root: &Path, name: &str) -> Result<()> {
    if !root.join(name).exists() {
        return Ok(());
    }
    let contents = read(&root.join(name))?;
    replace(&root.join(format!(".replaced/{name}.{:.16}", sha256(&contents))), Some(&contents))
}
