//! Loads the login keys file, which ties each login to the attesters and publishers that it may use. Each of its lines is
//! `NAME ADDRESS...`, and a name may have several lines.

mod comparison;
mod consistency;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use alloy_primitives::{Address, B256, Keccak256};
use ollin_console::path::sought_in;
use ollin_text::limit;
use parking_lot::Mutex;

pub(crate) use comparison::compare_forever;
pub use comparison::report_absent_ports;
pub use consistency::LoginMismatch;
pub(crate) use consistency::check_forever;

type KeysByLogin = BTreeMap<String, Arc<BTreeSet<Address>>>;

/// The keys of each login, from the last valid version of the file. All connections share them, behind a lock that is held for a
/// single lookup.
pub(crate) struct LoginKeys {
    path: PathBuf,
    in_effect: Mutex<FileVersion>,
    /// The file's content at the last read, or `None` if that read failed.
    last_read: Mutex<Option<Vec<u8>>>,
}

/// The keys that the sender of one request may use.
#[derive(Clone)]
pub enum AllowedKeys {
    /// No login keys file is configured.
    All,
    Listed {
        login: String,
        addresses: Arc<BTreeSet<Address>>,
    },
    Unlisted {
        login: String,
    },
}

/// The reason why the login keys file forbids a request. It does not say whether the cluster knows the address.
#[derive(Debug, thiserror::Error)]
pub enum KeyRefusal {
    #[error("the login {login} may not use {address}: if the key is this node's, add it to OLLIN_PORTS_LOGIN_KEYS_FILE")]
    OtherKey { login: String, address: Address },
    #[error("the login {login} may use nothing: give it a line `NAME ADDRESS...` in OLLIN_PORTS_LOGIN_KEYS_FILE")]
    Unlisted { login: String },
}

/// An error from loading the login keys file. The message quotes nothing but an address, because the file may be the secrets
/// file by mistake.
#[derive(Debug, thiserror::Error)]
#[error("OLLIN_PORTS_LOGIN_KEYS_FILE is {}{}, which cannot be used: {fault}", path.display(), sought_in(path))]
pub struct LoginKeysError {
    path: PathBuf,
    fault: FileFault,
}

#[derive(Debug, thiserror::Error)]
enum FileFault {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("expected a regular file")]
    NotAFile,
    #[error("it is empty: write a line `NAME ADDRESS...` for each login")]
    Empty,
    #[error("line {line}: begin it with a name of OLLIN_PORTS_SECRET_FILE, followed by a space and that login's addresses")]
    Name { line: usize },
    #[error("line {line}: word {word} is no address: write 0x and 40 hexadecimal digits, and only one name in a line")]
    Address { line: usize, word: usize },
    #[error("line {line}: the checksum of {address} fails, so it may be mistyped: copy it again from `ollin keys list`")]
    Checksum { line: usize, address: String },
    #[error("line {line} has {found}: write only `NAME ADDRESS...`, in plain UTF-8")]
    StrayCharacters { line: usize, found: String },
}

struct FileVersion {
    content: Vec<u8>,
    keys: KeysByLogin,
    /// The hash of `keys`. Comments, order and the case of addresses do not change it.
    fingerprint: B256,
}

impl LoginKeys {
    pub(crate) fn open(path: &Path) -> Result<Self, LoginKeysError> {
        let version = read(path).and_then(FileVersion::of).map_err(|fault| LoginKeysError { path: path.to_owned(), fault })?;
        Ok(Self { path: path.to_owned(), in_effect: Mutex::new(version), last_read: Mutex::default() })
    }

    /// Reloads the file. On an error the previous keys stay in effect.
    ///
    /// A change takes effect at the second read in a row that finds it. The first lines of a file that is still being written
    /// are valid too, and would lock the other logins out.
    pub(crate) fn refresh(&self) -> Result<(), LoginKeysError> {
        let named = |fault| LoginKeysError { path: self.path.clone(), fault };
        let before = self.last_read.lock().take();
        let content = read(&self.path).map_err(named)?;
        if content == self.in_effect.lock().content {
            return Ok(());
        }
        let version = FileVersion::of(content).map_err(named)?;
        if before.as_ref() == Some(&version.content) {
            *self.in_effect.lock() = version;
            tracing::info!("the changed OLLIN_PORTS_LOGIN_KEYS_FILE is in effect");
        } else {
            *self.last_read.lock() = Some(version.content);
        }
        Ok(())
    }

    pub(crate) fn of(&self, login: &str) -> AllowedKeys {
        match self.in_effect.lock().keys.get(login) {
            Some(addresses) => AllowedKeys::Listed { login: login.to_owned(), addresses: Arc::clone(addresses) },
            None => AllowedKeys::Unlisted { login: login.to_owned() },
        }
    }

    pub(crate) fn fingerprint(&self) -> B256 {
        self.in_effect.lock().fingerprint
    }
}

impl AllowedKeys {
    pub(crate) fn contains(&self, address: &Address) -> bool {
        match self {
            Self::All => true,
            Self::Listed { addresses, .. } => addresses.contains(address),
            Self::Unlisted { .. } => false,
        }
    }

    /// Removes the allowed addresses from `addresses`.
    pub(crate) fn remove_from(&self, addresses: &mut BTreeSet<Address>) {
        match self {
            Self::All => addresses.clear(),
            Self::Listed { addresses: allowed, .. } => {
                for address in allowed.iter() {
                    addresses.remove(address);
                }
            }
            Self::Unlisted { .. } => {}
        }
    }

    pub(crate) fn require(&self, address: Address) -> Result<(), KeyRefusal> {
        match self {
            Self::Listed { login, .. } if !self.contains(&address) => Err(KeyRefusal::OtherKey { login: login.clone(), address }),
            Self::All | Self::Listed { .. } | Self::Unlisted { .. } => self.require_listed(),
        }
    }

    pub(crate) fn require_listed(&self) -> Result<(), KeyRefusal> {
        if let Self::Unlisted { login } = self { Err(KeyRefusal::Unlisted { login: login.clone() }) } else { Ok(()) }
    }
}

impl KeyRefusal {
    /// The short reason code under which the status and the metrics count these refusals.
    pub(crate) const REASON: &str = "login_keys";
}

impl FileVersion {
    fn of(content: Vec<u8>) -> Result<Self, FileFault> {
        let (keys, mut hash) = (parse(&ollin_text::decode(&content)?)?, Keccak256::new());
        for (name, addresses) in &keys {
            hash.update(format!("{name} {} ", addresses.len()));
            addresses.iter().for_each(|address| hash.update(address));
        }
        Ok(Self { content, keys, fingerprint: hash.finalize() })
    }
}

fn read(path: &Path) -> Result<Vec<u8>, FileFault> {
    // Check the kind of file first, because opening a named pipe would block.
    if !path.metadata()?.is_file() {
        return Err(FileFault::NotAFile);
    }
    let content = ollin_text::read_bytes(path, limit::ADDRESS_LIST)?;
    if ollin_text::decode(&content)?.trim().is_empty() { Err(FileFault::Empty) } else { Ok(content) }
}

fn parse(text: &str) -> Result<KeysByLogin, FileFault> {
    let mut keys = BTreeMap::<&str, BTreeSet<Address>>::new();
    for (line, text) in (1..).zip(ollin_text::lines(text)) {
        let text = text.split_once('#').map_or(text, |(before, _)| before);
        let words: Vec<_> =
            text.split(|next: char| next.is_whitespace() || next == ',').filter(|word| !word.is_empty()).collect();
        if let Some(found) = words.iter().copied().find_map(ollin_text::key::stray_characters) {
            return Err(FileFault::StrayCharacters { line, found });
        }
        let [name, addresses @ ..] = &words[..] else { continue };
        // A list that is continued on the next line without its name must not be taken for another login.
        if !crate::secrets::is_name(name) || name.parse::<Address>().is_ok() {
            return Err(FileFault::Name { line });
        }
        let listed = keys.entry(*name).or_default();
        for (word, text) in (2..).zip(addresses) {
            listed.insert(parse_address(text, line, word)?);
        }
    }
    Ok(keys.into_iter().map(|(name, addresses)| (name.to_owned(), Arc::new(addresses))).collect())
}

/// Parses an address. One that mixes upper and lower case must have the checksum of EIP-55.
fn parse_address(text: &str, line: usize, word: usize) -> Result<Address, FileFault> {
    let digits = text.strip_prefix("0x").filter(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()));
    let (digits, address) = digits.zip(text.parse::<Address>().ok()).ok_or(FileFault::Address { line, word })?;
    let is_mixed = digits.bytes().any(|byte| byte.is_ascii_lowercase()) && digits.bytes().any(|byte| byte.is_ascii_uppercase());
    if is_mixed && address.to_checksum(None) != text {
        return Err(FileFault::Checksum { line, address: text.to_owned() });
    }
    Ok(address)
}
