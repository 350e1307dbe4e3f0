//! Reads files up to a limit, and replaces them in one step.

use std::fs::File;
use std::io::{Read, Result, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use atomic_write_file::AtomicWriteFile;
use atomic_write_file::unix::OpenOptionsExt as _;

use crate::limit::SizeLimit;

/// Reads a file as text.
///
/// # Errors
/// An error from [`read_bytes`] or [`crate::decode`].
pub fn read(path: &Path, limit: SizeLimit) -> Result<String> {
    Ok(crate::decode(&read_bytes(path, limit)?)?.into_owned())
}

/// Reads a file, a pipe or a device. A regular file that is too large is refused unread.
///
/// # Errors
/// An IO error, or [`std::io::ErrorKind::FileTooLarge`].
pub fn read_bytes(path: &Path, limit: SizeLimit) -> Result<Vec<u8>> {
    let file = File::open(path)?;
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return read_from(file, limit);
    }
    let size = usize::try_from(metadata.len()).unwrap_or(usize::MAX);
    limit.check(size)?;
    read_expecting(file, size, limit)
}

/// Reads a source of unknown size, such as the standard input.
///
/// # Errors
/// An IO error, or [`std::io::ErrorKind::FileTooLarge`].
pub fn read_from(source: impl Read, limit: SizeLimit) -> Result<Vec<u8>> {
    read_expecting(source, limit.bytes(), limit)
}

/// Reserves the expected size at once, because a growing buffer would leave copies of a secret in freed memory.
fn read_expecting(source: impl Read, expected_bytes: usize, limit: SizeLimit) -> Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(expected_bytes + 1);
    limit.check(source.take(limit.bytes() as u64 + 1).read_to_end(&mut bytes)?)?;
    Ok(bytes)
}

/// Creates or replaces a file, and syncs it and its directory. It has the permissions `mode`, less the umask, from the start.
///
/// # Errors
/// An IO error. The file then has its old contents, unless only the directory's sync has failed.
pub fn replace(path: &Path, mode: u32, contents: &[u8]) -> Result<()> {
    let mut file = AtomicWriteFile::options().mode(mode).preserve_mode(false).preserve_owner(false).open(path)?;
    file.write_all(contents)?;
    // If this sync failed inside `commit`, the unfinished file would stay.
    file.sync_all()?;
    file.commit()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::ErrorKind;
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::limit::{INTERCHANGE, PIN};

    #[test]
    fn a_file_or_a_stream_is_read_up_to_its_limit_and_no_further() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (size, outcome) in [(1024, Ok(1024)), (1025, Err(ErrorKind::FileTooLarge)), (1 << 40, Err(ErrorKind::FileTooLarge))] {
            file.as_file().set_len(size).unwrap();
            for read in [read_bytes(file.path(), PIN), read_from(std::io::repeat(7).take(size), PIN)] {
                assert_eq!(read.map(|bytes| bytes.len()).map_err(|error| error.kind()), outcome);
            }
        }
        assert!(read(Path::new("/dev/zero"), PIN).unwrap_err().to_string().contains("more than 1024 bytes (1 KiB)"));
    }

    #[test]
    fn the_memory_follows_the_file_and_not_its_limit() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), [7; 400]).unwrap();
        assert_eq!(read_bytes(file.path(), INTERCHANGE).unwrap().capacity(), 401);
    }

    #[test]
    fn a_replaced_file_gets_the_given_mode_and_leaves_nothing_beside_it() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key");
        replace(&path, 0o644, b"old").unwrap();
        replace(&path, 0o600, b"new").unwrap();
        assert_eq!((read(&path, PIN).unwrap().as_str(), path.metadata().unwrap().permissions().mode() & 0o777), ("new", 0o600));
        assert_eq!(folder.path().read_dir().unwrap().count(), 1);
    }
}
