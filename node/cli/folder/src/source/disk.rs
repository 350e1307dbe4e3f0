//! Reads and replaces the files in the operator's folder.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use ollin_drop_in::CompanionConfig;
use ollin_keystore::document::REFERENCED_FOLDER;
use ollin_text::limit;
use tempfile::TempDir;

use super::{Files, sha256};

const FILE_MODE: u32 = 0o600;
/// The mode of scripts and folders.
const EXECUTABLE_MODE: u32 = 0o700;
/// The files without secrets that a service must be able to read after root has copied them by hand.
const PUBLIC_FILES: [&str; 2] = ["cluster.json", CompanionConfig::HOSTS_FILE_NAME];
const PUBLIC_MODE: u32 = 0o644;
/// The number of levels of subfolders that are searched. Links may form a loop.
const MAX_DEPTH: usize = 4;

/// Reads a file. Text in UTF-16 becomes UTF-8, because the hosts' programs and the official node get copies of it.
pub(super) fn read(path: &Path) -> Result<Vec<u8>> {
    let bytes = ollin_text::read_bytes(path, limit::KEYSTORE).with_context(|| format!("{} cannot be read", path.display()))?;
    Ok(ollin_text::to_utf8(&bytes).into_owned())
}

/// Reads the files directly in `root/folder`, except for an editor's leftovers. A missing folder has none.
pub(super) fn read_folder(root: &Path, folder: &str) -> Result<Files> {
    let path = root.join(folder);
    let mut files = Files::new();
    if !path.exists() {
        return Ok(files);
    }
    let (unreadable, mut total_bytes) = (|| format!("{} cannot be read", path.display()), 0);
    for entry in fs::read_dir(&path).with_context(unreadable)? {
        let file = entry?.path();
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        // A broken link is read too, so that it causes an error.
        if !is_leftover(&name) && (file.is_file() || !file.exists()) {
            let contents = read(&file)?;
            total_bytes += contents.len();
            limit::check_folder(total_bytes).with_context(unreadable)?;
            files.insert(format!("{folder}/{name}"), contents);
        }
    }
    Ok(files)
}

/// Reads a folder of keystores, with its subfolder of encrypted keys.
pub(super) fn read_keys(root: &Path, folder: &str) -> Result<Files> {
    Ok(read_folder(root, folder)?.into_iter().chain(read_folder(root, &format!("{folder}/{REFERENCED_FOLDER}"))?).collect())
}

pub(crate) fn entry_names(folder: &Path) -> Result<Vec<String>> {
    let entries = fs::read_dir(folder).with_context(|| format!("{} cannot be read", folder.display()))?;
    let mut names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect::<Result<Vec<_>>>()?;
    names.sort();
    Ok(names)
}

/// Lists the files in a folder and its readable subfolders, except for hidden ones and an editor's leftovers.
pub(super) fn visible_files(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut folders = vec![folder.to_owned()];
    for _ in 0..=MAX_DEPTH {
        for folder in std::mem::take(&mut folders) {
            let names = entry_names(&folder).unwrap_or_default().into_iter();
            for path in names.filter(|name| !name.starts_with('.') && !is_leftover(name)).map(|name| folder.join(name)) {
                if path.is_dir() {
                    folders.push(path);
                } else if path.is_file() {
                    files.push(path);
                }
            }
        }
    }
    files
}

/// Replaces a file in one step, or removes it if `contents` is `None`. A script becomes executable.
pub(super) fn replace(path: &Path, contents: Option<&Vec<u8>>) -> Result<()> {
    let unwritable = || format!("{} cannot be written", path.display());
    let Some(contents) = contents else { return fs::remove_file(path).with_context(unwritable) };
    let is_public = PUBLIC_FILES.iter().any(|name| path.ends_with(name));
    let private_mode = if contents.starts_with(b"#!") { EXECUTABLE_MODE } else { FILE_MODE };
    let mode = if is_public { PUBLIC_MODE } else { private_mode };
    create_folder_of(path).and_then(|()| ollin_text::replace(path, mode, contents)).with_context(unwritable)
}

/// Copies a file, if it exists, into the folder `.replaced`.
pub(super) fn keep_copy(root: &Path, name: &str) -> Result<()> {
    if !root.join(name).exists() {
        return Ok(());
    }
    let contents = read(&root.join(name))?;
    replace(&root.join(format!(".replaced/{name}.{:.16}", sha256(&contents))), Some(&contents))
}

/// Makes a private folder in `root`, which is on the disk that the operator has chosen for the keys.
pub(crate) fn temporary_folder(root: &Path) -> Result<TempDir> {
    let make =
        |()| tempfile::Builder::new().prefix(".ollin-").permissions(PermissionsExt::from_mode(EXECUTABLE_MODE)).tempdir_in(root);
    fs::create_dir_all(root).and_then(make).with_context(|| format!("the folder {} cannot be written", root.display()))
}

pub(super) fn temporary_copy<'a>(root: &Path, files: impl IntoIterator<Item = (&'a String, &'a Vec<u8>)>) -> Result<TempDir> {
    let copy = temporary_folder(root)?;
    write_unsynced(copy.path(), files).map(|()| copy)
}

/// Creates files that need not survive a power cut.
pub(super) fn write_unsynced<'a>(root: &Path, files: impl IntoIterator<Item = (&'a String, &'a Vec<u8>)>) -> Result<()> {
    let written = files.into_iter().try_for_each(|(path, contents)| create(&root.join(path), contents));
    written.with_context(|| format!("the folder {} cannot be written", root.display()))
}

/// Creates a file that does not exist yet, with the folders above it.
fn create(path: &Path, contents: &[u8]) -> io::Result<()> {
    create_folder_of(path)?;
    File::options().write(true).create_new(true).mode(FILE_MODE).open(path)?.write_all(contents)
}

fn create_folder_of(file: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(EXECUTABLE_MODE).create(file.parent().unwrap_or(file))
}

fn is_leftover(name: &str) -> bool {
    // An interrupted `replace` leaves `.NAME.` with six random letters and digits, which are rarely a word in lower case.
    let is_random = |end: &str| {
        end.len() == 6
            && end.bytes().all(|byte| byte.is_ascii_alphanumeric())
            && !end.bytes().all(|byte| byte.is_ascii_lowercase())
    };
    let is_unfinished = name.strip_prefix('.').and_then(|name| name.rsplit_once('.')).is_some_and(|(_, end)| is_random(end));
    is_unfinished || ["~", ".swp", ".partial", ".DS_Store"].iter().any(|end| name.ends_with(end))
}
