//! Replaces the keystore files whose coinbases are corrected, and keeps a copy of each.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

use alloy::primitives::{Address, keccak256};
use ollin_keys::KeysError;
use ollin_keystore::document::KeystoreFolder;
use ollin_text::limit;

use crate::error::StakeError;

pub(super) struct KeystoreTexts(KeystoreFolder);

impl KeystoreTexts {
    pub(super) fn read(path: &Path) -> Result<Self, StakeError> {
        Ok(Self(KeystoreFolder::read(path).map_err(KeysError::from)?))
    }

    /// Returns each attester with the address that gets its rewards.
    pub(super) fn coinbases(&self) -> Result<BTreeSet<(Address, Address)>, StakeError> {
        Ok(self.0.coinbases().map_err(KeysError::from)?)
    }

    /// Returns the texts with the `new` coinbases, by attester.
    pub(super) fn with_coinbases(&self, new: &BTreeMap<Address, Address>) -> Result<Self, StakeError> {
        Ok(Self(self.0.with_coinbases(new).map_err(KeysError::from)?))
    }

    /// Writes the files that differ from `old`, and returns the paths of their copies.
    pub(super) fn replace(&self, old: &Self) -> Result<Vec<PathBuf>, StakeError> {
        let changed = old.0.files().zip(self.0.files()).filter(|(old, new)| old != new);
        // All files are written before any is replaced, so that a full disk changes none.
        let staged = changed
            .map(|((path, old), (_, new))| stage_file(path, &old, &new).map_err(file_error(path)))
            .collect::<Result<Vec<_>, _>>()?;
        staged.into_iter().map(|[path, new, copy]| fs::rename(new, &path).map(|()| copy).map_err(file_error(&path))).collect()
    }
}

/// Writes a file's new text and a copy of its old one beside it, with its owner and its mode. Returns the three paths in that order:
/// the file, the new text, the copy. The last two do not end in `.json`, so no node reads them.
fn stage_file(path: &Path, old: &[u8], new: &[u8]) -> io::Result<[PathBuf; 3]> {
    let path = path.canonicalize()?;
    if *ollin_text::to_utf8(&ollin_text::read_bytes(&path, limit::KEYSTORE)?) != *old {
        return Err(io::Error::other("it has changed meanwhile, so run the command again"));
    }
    let metadata = path.metadata()?;
    let write = |extension: &str, text: &[u8]| {
        let target = path.with_added_extension(extension);
        let mut file = File::options().write(true).create(true).truncate(true).mode(0o600).open(&target)?;
        fchown(&file, Some(metadata.uid()), Some(metadata.gid()))?;
        file.set_permissions(metadata.permissions())?;
        file.write_all(text)?;
        file.sync_all().map(|()| target)
    };
    let copy = write(&format!("before-{:.8}", alloy::hex::encode(keccak256(old))), old)?;
    Ok([path.clone(), write("partial", new)?, copy])
}

fn file_error(path: &Path) -> impl Fn(io::Error) -> StakeError {
    move |source| StakeError::File { path: path.to_owned(), source }
}
