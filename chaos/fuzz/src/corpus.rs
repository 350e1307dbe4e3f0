//! Reads and writes fuzz inputs as files, both those committed to the repository and those that a run finds.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// Returns the directory with the inputs of the fuzz target `target` that are checked into the repository. Every fuzz run tries
/// them.
pub(crate) fn committed(target: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../corpus").join(target)
}

/// Returns the contents of all files in `folder`, ordered by file name. A missing folder counts as empty.
pub(crate) fn read(folder: &Path) -> Vec<Vec<u8>> {
    let Ok(entries) = fs::read_dir(folder) else { return Vec::new() };
    let mut paths: Vec<PathBuf> = entries.filter_map(|entry| Some(entry.ok()?.path())).filter(|path| path.is_file()).collect();
    paths.sort();
    paths.iter().map(|path| fs::read(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))).collect()
}

/// Writes an input to a file that is named after a hash of its contents, and returns the path.
pub(crate) fn write(folder: &Path, input: &[u8]) -> io::Result<PathBuf> {
    fs::create_dir_all(folder)?;
    let path = path_of(folder, input);
    fs::write(&path, input)?;
    Ok(path)
}

fn path_of(folder: &Path, input: &[u8]) -> PathBuf {
    folder.join(format!("{:016x}", fingerprint(input)))
}

/// Returns the 64-bit FNV-1a hash of `bytes`.
pub(crate) fn fingerprint(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}
