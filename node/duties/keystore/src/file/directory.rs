//! Finds the keystore files or encrypted key files in a directory.
//!
//! An entry that cannot be read is reported, and never taken for a removed file. It may be a link into a mount that has gone away
//! on all replicas at once.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use ollin_text::limit;
use zeroize::Zeroizing;

use super::{KeystoreWarningCode, LoadDiagnostics, LoadMode};

/// The `*.json` entries of a directory that belong to the keystore, in name order.
#[derive(Default)]
pub(super) struct DirectoryListing {
    pub(super) files: Vec<PathBuf>,
    pub(super) unreadable: Vec<UnreadableFile>,
}

pub(super) struct UnreadableFile {
    pub(super) path: PathBuf,
    pub(super) error: io::Error,
}

/// The kind of file that a directory is searched for.
#[derive(Clone, Copy)]
pub(super) enum FileKind {
    Keystore,
    EncryptedKey,
}

impl DirectoryListing {
    /// Lists the files of `kind` in `directory`.
    ///
    /// Editors and archive tools leave hidden files such as `.#keystore.json` and `._keystore.json`. A hidden file therefore
    /// counts only if its text looks like a file of `kind`, or if the keys in use were read from it.
    pub(super) fn read(directory: &Path, kind: FileKind, reading: &mut LoadDiagnostics) -> io::Result<Self> {
        let (mut listing, mut total_bytes) = (Self::default(), 0);
        for path in json_entries(directory)? {
            let was_in_use = reading.earlier_files.contains(&path);
            if !was_in_use && path.symlink_metadata().is_ok_and(|entry| entry.is_dir()) {
                // Docker makes a directory in place of a mounted file that is missing.
                reading.warn(KeystoreWarningCode::Unused, format!("{} is not used: it is a directory", path.display()));
                continue;
            }
            let text = read_regular_file(&path);
            if !was_in_use && is_hidden(&path) && !text.as_ref().is_ok_and(|text| kind.is_suggested_by(text)) {
                let reason = text.map_or_else(|_| "cannot be read as text", |_| kind.mismatch());
                reading.warn(KeystoreWarningCode::Unused, format!("{} is not used: it is hidden, and {reason}", path.display()));
                continue;
            }
            total_bytes += text.as_ref().map_or(0, |text| text.len());
            limit::check_folder(total_bytes)?;
            reading.listed_files.insert(path.clone());
            match text {
                // A fault of the content is reported when the file is parsed.
                Err(error) if !matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::FileTooLarge) => {
                    listing.unreadable.push(UnreadableFile::new(path, error));
                }
                Ok(_) | Err(_) => listing.files.push(path),
            }
        }
        Ok(listing)
    }
}

impl UnreadableFile {
    /// Describes a file that cannot be read. The error of a link names the link's target.
    pub(super) fn new(path: PathBuf, error: io::Error) -> Self {
        let error = match fs::read_link(&path) {
            Ok(target) => io::Error::new(error.kind(), format!("it is a link to {}: {error}", target.display())),
            Err(_) => error,
        };
        Self { path, error }
    }
}

impl FileKind {
    /// Checks whether `text` has the name of a field that files of this kind have. The text need not be valid JSON, so that a
    /// damaged file is still recognised and reported.
    pub(super) fn is_suggested_by(self, text: &str) -> bool {
        let has = |name: &str| text.as_bytes().windows(name.len()).any(|window| window.eq_ignore_ascii_case(name.as_bytes()));
        match self {
            Self::Keystore => has(r#""schemaVersion""#) || has(r#""validators""#),
            Self::EncryptedKey => has(r#""crypto""#),
        }
    }

    const fn mismatch(self) -> &'static str {
        match self {
            Self::Keystore => "is no keystore",
            Self::EncryptedKey => "is no encrypted key file",
        }
    }
}

/// Returns all `*.json` entries of a directory. They are sorted by name so that every replica reads them in the same order.
pub(super) fn json_entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.retain(|path| path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json")));
    paths.sort();
    Ok(paths)
}

pub(super) fn is_hidden(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
}

fn read_regular_file(path: &Path) -> io::Result<Zeroizing<String>> {
    // Check the kind of file first, because opening a pipe would wait for a writer.
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("not a regular file"));
    }
    Ok(super::read(path, LoadMode::First)?.0)
}
