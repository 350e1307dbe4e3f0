//! Finds and reads the file in which a release of the official node keeps its SQL statements.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail, ensure};
use ollin_text::limit;

pub(super) const FILE_IN_RELEASE: &str = "validator-ha-signer/dest/db/schema.js";
/// The file's path in a package's archive.
const FILE_IN_PACKAGE: &str = "package/dest/db/schema.js";
/// The folders that hold the packages of an installation, or of the node's image.
const PACKAGE_FOLDERS: [&str; 3] = ["node_modules/@aztec", "node_modules/@aztec-labs", "usr/src/yarn-project"];
const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];
const TAR_MAGIC: &[u8] = b"ustar";
const TAR_MAGIC_OFFSET: usize = 257;

/// Returns the release's file in `folder`, which may be any of the folders above that file in the usual layouts.
pub(super) fn find_in(folder: &Path) -> Result<PathBuf> {
    let layouts = PACKAGE_FOLDERS.map(|packages| format!("{packages}/{FILE_IN_RELEASE}"));
    let mut found: Vec<PathBuf> = Vec::new();
    for layout in layouts.iter().map(String::as_str).chain([FILE_IN_PACKAGE]) {
        for tail in std::iter::successors(Some(layout), |path| Some(path.split_once('/')?.1)) {
            let file = folder.join(tail);
            if file.is_file() && !found.iter().any(|known| known.canonicalize().ok() == file.canonicalize().ok()) {
                found.push(file);
            }
        }
    }
    match found.as_slice() {
        [] => bail!("it is a folder in which that file was not found: name the file itself"),
        [file] => Ok(file.clone()),
        [one, other, ..] => bail!("it is a folder with both {} and {}: name one of them", one.display(), other.display()),
    }
}

pub(super) fn read(file: &Path) -> Result<String> {
    let remedy = format!("unpack the package validator-ha-signer with `tar -xf`, and run `ollin node check {FILE_IN_PACKAGE}`");
    let bytes = match ollin_text::read_bytes(file, limit::SETTINGS) {
        Err(error) if error.kind() == ErrorKind::FileTooLarge => bail!("{error}. If it is an archive, {remedy}"),
        bytes => bytes?,
    };
    let is_archive =
        bytes.starts_with(GZIP_MAGIC) || bytes.get(TAR_MAGIC_OFFSET..).is_some_and(|rest| rest.starts_with(TAR_MAGIC));
    ensure!(!is_archive, "it is an archive: {remedy}");
    Ok(ollin_text::decode(&bytes)?.into_owned())
}
