//! Finds and reads the file in which a release of the official node keeps its SQL statements.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail, ensure};

pub(super) const FILE_IN_RELEASE: &str = "validator-ha-signer/dest/db/schema.js";
/// The size limit of the checked file. A release's file has about 7 KiB.
const MAX_FILE_BYTES: u64 = 1 << 20;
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
    let (mut reader, mut bytes) = (File::open(file)?.take(MAX_FILE_BYTES), Vec::new());
    reader.read_to_end(&mut bytes)?;
    ensure!(
        !bytes.starts_with(GZIP_MAGIC) && !bytes.get(TAR_MAGIC_OFFSET..).is_some_and(|rest| rest.starts_with(TAR_MAGIC)),
        "it is an archive: unpack the package validator-ha-signer with `tar -xf`, and run `ollin node check {FILE_IN_PACKAGE}`"
    );
    ensure!(reader.limit() > 0, "it has {MAX_FILE_BYTES} bytes or more");
    Ok(ollin_text::decode(&bytes)?.to_owned())
}
