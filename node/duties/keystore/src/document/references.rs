//! Finds the encrypted key files and client certificates that keystores refer to, and moves them with the keystores.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use alloy_primitives::{hex, keccak256};
use ollin_text::limit;

use super::{Account, Accounts, KeystoreDocument, KeystoreFolder, SignerField};
use crate::fault::KeystoreError;
use crate::file::inspect::is_encrypted_key;

/// The subfolder of a folder of keystores that takes the files which they refer to. The official loader would refuse those files
/// beside the keystores.
pub const REFERENCED_FOLDER: &str = "encrypted";
/// The number of hex digits in the name of a relocated file.
const NAME_DIGITS: usize = 32;

/// The files that keystores refer to, by their paths as the keystores have them.
#[derive(Clone, Default)]
pub(super) struct ReferencedFiles {
    pub(super) contents: BTreeMap<String, Vec<u8>>,
    /// The paths of the key files in each directory.
    directories: BTreeMap<String, Vec<String>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ReferenceKind {
    EthKey,
    BlsKey,
    Certificate,
}

/// The places in which referenced files are sought.
pub(super) struct FileSearch<'a> {
    /// The directory of the keystores.
    pub(super) directory: &'a Path,
    /// Files of that directory that need not be on the disk.
    pub(super) in_memory: &'a BTreeMap<String, Vec<u8>>,
    /// True if a host may have written the keystores. A host must not get any file of this machine by naming it as a certificate.
    pub(super) may_come_from_host: bool,
}

impl KeystoreFolder {
    /// Returns the paths that the keystores refer to, and at which nothing was found. BLS keys do not count, as they sign no duty.
    pub fn missing_files(&self) -> BTreeSet<String> {
        let needed = self.documents.values().flat_map(references).filter(|(_, kind)| *kind != ReferenceKind::BlsKey);
        let is_missing = |path: &String| !self.referenced.contents.contains_key(path);
        needed.map(|(path, _)| path).filter(|path| is_missing(path) && !self.referenced.directories.contains_key(path)).collect()
    }

    /// Returns the contents of the referenced files that were found.
    pub fn referenced_contents(&self) -> BTreeSet<&[u8]> {
        self.referenced.contents.values().map(Vec::as_slice).collect()
    }

    /// Makes the keystores refer to files below `directory`, and returns those files by their relative paths. A file's name is a
    /// hash of its contents, so no delivery changes a file that an older keystore still names.
    pub fn relocate(&mut self, directory: &str) -> BTreeMap<String, Vec<u8>> {
        let old = std::mem::take(&mut self.referenced);
        let mut files = BTreeMap::new();
        for document in self.documents.values_mut() {
            document.for_each_account_field(|accounts| {
                let single = Vec::from_iter(accounts.items().iter().flat_map(|account| old.split_directory(account)));
                if let Some(listed) = Accounts::of(single).filter(|listed| listed.items() != accounts.items()) {
                    *accounts = listed;
                }
            });
            for_each_path(document, &mut |path, kind| {
                let Some(contents) = old.contents.get(path) else { return };
                let extension = if kind == ReferenceKind::Certificate { "certificate" } else { "json" };
                let name = format!("{REFERENCED_FOLDER}/{:.NAME_DIGITS$}.{extension}", hex::encode(keccak256(contents)));
                *path = format!("{directory}/{name}");
                self.referenced.contents.insert(path.clone(), contents.clone());
                files.insert(name, contents.clone());
            });
        }
        files
    }
}

impl ReferencedFiles {
    /// Checks whether `account` names a key file or a directory that was not found.
    pub(super) fn lacks(&self, account: &Account) -> bool {
        matches!(account, Account::Encrypted { path, .. } if !self.contents.contains_key(path) && !self.directories.contains_key(path))
    }

    /// Returns one account for each key file if `account` names a directory, and else that account.
    pub(super) fn split_directory(&self, account: &Account) -> Vec<Account> {
        if let Account::Encrypted { path, password } = account.eth()
            && let Some(files) = self.directories.get(path)
        {
            let single = |path: &String| Account::Encrypted { path: path.clone(), password: password.clone() };
            return files.iter().map(|path| account.with_eth(single(path))).collect();
        }
        vec![account.clone()]
    }
}

impl FileSearch<'_> {
    pub(super) fn find_all<'a>(
        &self,
        documents: impl Iterator<Item = &'a KeystoreDocument>,
    ) -> Result<ReferencedFiles, KeystoreError> {
        let mut found = ReferencedFiles::default();
        let all = BTreeMap::from_iter(documents.flat_map(references));
        let ambiguous = ambiguous_endings(all.keys());
        for (path, kind) in all {
            for place in self.places(&path, kind, &ambiguous) {
                // A keystore may have the same name as the key file that it refers to.
                if let Some(contents) =
                    self.read(&place).filter(|file| kind == ReferenceKind::Certificate || is_encrypted_key(file))
                {
                    found.contents.insert(path, contents);
                    break;
                }
                if kind == ReferenceKind::EthKey
                    && let Some(files) = self.read_key_directory(&place)?
                {
                    let files = BTreeMap::from_iter(files.into_iter().map(|(name, file)| (format!("{path}/{name}"), file)));
                    found.directories.insert(path, files.keys().cloned().collect());
                    found.contents.extend(files);
                    break;
                }
            }
        }
        Ok(found)
    }

    /// Returns the places that `path` may stand for, the likeliest first. A node's container has the directory at another path, so
    /// `/var/lib/keystore/a/b.json` may be the directory's `a/b.json`.
    fn places(&self, path: &str, kind: ReferenceKind, ambiguous: &BTreeSet<PathBuf>) -> Vec<PathBuf> {
        let mut endings = endings(path).into_iter();
        let whole = endings.next();
        let usable = whole.into_iter().chain(endings.filter(|ending| !ambiguous.contains(ending)));
        let (with_folder, name): (Vec<_>, Vec<_>) = usable.partition(|ending| ending.components().count() > 1);
        let mut places = Vec::from_iter(with_folder.iter().map(|ending| self.directory.join(ending)));
        if kind != ReferenceKind::Certificate || !self.may_come_from_host {
            places.push(path.into());
        }
        places
            .extend(name.iter().flat_map(|name| [self.directory.join(name), self.directory.join(REFERENCED_FOLDER).join(name)]));
        places
    }

    fn read(&self, path: &Path) -> Option<Vec<u8>> {
        let known = path.strip_prefix(self.directory).ok().and_then(|name| self.in_memory.get(name.to_str()?));
        let contents =
            known.cloned().or_else(|| path.is_file().then(|| ollin_text::read_bytes(path, limit::KEYSTORE).ok())?)?;
        Some(ollin_text::to_utf8(&contents).into_owned())
    }

    /// Returns the JSON files of a directory that has key files. One that cannot be read is empty, and so becomes a fault later.
    fn read_key_directory(&self, path: &Path) -> Result<Option<BTreeMap<String, Vec<u8>>>, KeystoreError> {
        let Ok(entries) = path.read_dir().and_then(Iterator::collect::<std::io::Result<Vec<_>>>) else { return Ok(None) };
        let (mut files, mut total_bytes) = (BTreeMap::new(), 0);
        for name in entries.iter().map(|entry| entry.file_name().to_string_lossy().into_owned()) {
            if KeystoreFolder::is_keystore_name(&name) && !path.join(&name).is_dir() {
                let contents = self.read(&path.join(&name)).unwrap_or_default();
                total_bytes += contents.len();
                limit::check_folder(total_bytes).map_err(|source| KeystoreError::Unreadable { path: path.to_owned(), source })?;
                files.insert(name, contents);
            }
        }
        files.retain(|name, contents| !name.starts_with('.') || is_encrypted_key(contents));
        Ok(files.values().any(|contents| is_encrypted_key(contents)).then_some(files))
    }
}

/// Returns the relative paths with which `path` ends, the longest first.
fn endings(path: &str) -> Vec<PathBuf> {
    let names = Vec::from_iter(Path::new(path).components().filter(|part| matches!(part, Component::Normal(_))));
    (0..names.len()).map(|start| PathBuf::from_iter(&names[start..])).collect()
}

/// Returns the endings that several different paths have. A file with such a name could be mistaken for another key.
fn ambiguous_endings<'a>(paths: impl Iterator<Item = &'a String>) -> BTreeSet<PathBuf> {
    let mut whole_paths = BTreeMap::<PathBuf, BTreeSet<PathBuf>>::new();
    // A relocated file has the same name below every host's folder, because that name is its hash.
    let is_relocated = |path: &Path| {
        path.parent().is_some_and(|folder| folder.ends_with(REFERENCED_FOLDER))
            && path.file_stem().is_some_and(|stem| stem.len() == NAME_DIGITS)
    };
    for endings in paths.filter(|path| !is_relocated(Path::new(path))).map(|path| endings(path)) {
        for ending in &endings {
            whole_paths.entry(ending.clone()).or_default().insert(endings[0].clone());
        }
    }
    whole_paths.into_iter().filter(|(_, paths)| paths.len() > 1).map(|(ending, _)| ending).collect()
}

fn references(document: &KeystoreDocument) -> Vec<(String, ReferenceKind)> {
    let mut found = Vec::new();
    for_each_path(&mut document.clone(), &mut |path, kind| found.push((path.clone(), kind)));
    found
}

fn for_each_path(document: &mut KeystoreDocument, visit: &mut impl FnMut(&mut String, ReferenceKind)) {
    for fields in document.fields_mut() {
        if let Some(SignerField::Access(signer)) = &mut fields.remote_signer {
            signer.cert_path.iter_mut().for_each(|path| visit(path, ReferenceKind::Certificate));
        }
    }
    document.for_each_account_field(|accounts| {
        accounts.items_mut().iter_mut().for_each(|account| visit_account(account, ReferenceKind::EthKey, visit));
    });
}

fn visit_account(account: &mut Account, kind: ReferenceKind, visit: &mut impl FnMut(&mut String, ReferenceKind)) {
    match account {
        Account::Encrypted { path, .. } => visit(path, kind),
        Account::Remote { signer, .. } => signer.cert_path.iter_mut().for_each(|path| visit(path, ReferenceKind::Certificate)),
        Account::WithBls { eth, bls } => {
            visit_account(eth, kind, visit);
            bls.iter_mut().for_each(|bls| visit_account(bls, ReferenceKind::BlsKey, visit));
        }
        Account::Address(_) | Account::PrivateKey(_) | Account::Mnemonic(_) => {}
    }
}
