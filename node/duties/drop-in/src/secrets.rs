//! Loads the secrets file, which authorises official nodes to use the ports. It has one `NAME SECRET` line for each node.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use alloy_primitives::{B256, hex, keccak256};
use ollin_consensus::LoginName;
use ollin_text::{limit, lines};
use parking_lot::{Mutex, RwLock};
use pgwire::api::auth::sasl::scram::{SCRAM_ITERATIONS, ScramSecret, gen_salted_password};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

/// The text that is hashed together with a secret to give its signer token. Tokens are in operators' keystores, so it must never
/// change.
const TOKEN_LABEL: &str = "ollin-signer-token:";

/// The names and secrets with which official nodes may log in, from the last valid version of the secrets file. All connections
/// share them, behind a lock that is held for a single lookup.
pub(crate) struct Secrets {
    path: PathBuf,
    max_logins: usize,
    logins: RwLock<BTreeMap<String, Login>>,
    /// The hash of the file's content at the last read, if that content named no node.
    without_logins: Mutex<Option<B256>>,
    /// The content from which `logins` was read, and their fingerprint. The lock is held for one read or update.
    in_effect: Mutex<(Vec<u8>, B256)>,
}

/// A node's name and secret, from one line of the secrets file. The type does not implement `Debug`, so that no log line can
/// reveal the secret.
#[derive(Clone)]
pub(crate) struct Login {
    name: Arc<str>,
    /// The plaintext secret, which a companion needs to log in at the replicas.
    secret: Arc<str>,
    digest: B256,
    /// The hash of the secret's signer token.
    token_digest: B256,
    /// True once a node has used the secret itself in its signer's URL, which official nodes write into their logs. All clones
    /// share the flag, and it lasts until the secret is replaced.
    is_exposed: Arc<AtomicBool>,
    /// True once an L1 transaction was signed for this login. It is shared and kept in the same way.
    has_signed_transaction: Arc<AtomicBool>,
    salt: [u8; 16],
    salted: Arc<[u8]>,
}

/// An error from loading the secrets file. The message never quotes the file, because any part of it may be a secret.
#[derive(Debug, thiserror::Error)]
pub enum SecretsError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("it names no node: write a line `NAME SECRET` for each")]
    Empty,
    #[error("it has {found} secrets, expected at most {most}: keep only the line of this companion's node")]
    TooMany { found: usize, most: usize },
    #[error("line {line}: {rule}")]
    Line { line: usize, rule: &'static str },
    #[error("line {line} has {found}: write only `NAME SECRET`, in plain UTF-8")]
    StrayCharacters { line: usize, found: String },
}

impl Secrets {
    /// Loads a secrets file that may hold up to `most_logins` secrets. With a file of comments only, nobody can log in.
    pub(crate) fn open(path: &Path, most_logins: usize) -> Result<Self, SecretsError> {
        let secrets = Self {
            path: path.to_owned(),
            max_logins: most_logins,
            logins: RwLock::default(),
            without_logins: Mutex::default(),
            in_effect: Mutex::new((Vec::new(), keccak256(""))),
        };
        secrets.refresh()?;
        Ok(secrets)
    }

    /// Reloads the file. On an error the previous logins stay in effect, so that a half-written file does not cause a missed
    /// duty.
    ///
    /// A file that names no node revokes all logins, but only at the second read in a row that finds the same content. A file
    /// that is still being written may so far consist of its first comment.
    pub(crate) fn refresh(&self) -> Result<(), SecretsError> {
        let before = self.without_logins.lock().take();
        let bytes = ollin_text::read_bytes(&self.path, limit::NODE_LIST)?;
        let text = ollin_text::decode(&bytes)?.into_owned();
        if text.is_empty() {
            return Err(SecretsError::Empty);
        }
        if bytes == self.in_effect.lock().0 {
            return Ok(());
        }
        let login = |(name, secret): (&str, &str)| {
            let known = self.login(name).filter(|known| known.digest == keccak256(secret));
            (name.to_owned(), known.unwrap_or_else(|| Login::new(name, secret)))
        };
        let lines = parse(&text)?;
        if lines.len() > self.max_logins {
            return Err(SecretsError::TooMany { found: lines.len(), most: self.max_logins });
        }
        if lines.is_empty() {
            let content = Some(keccak256(&bytes));
            *self.without_logins.lock() = content;
            if content != before {
                return Ok(());
            }
        }
        let logins: BTreeMap<String, Login> = lines.into_iter().map(login).collect();
        let fingerprint = keccak256(String::from_iter(logins.iter().map(|(name, login)| format!("{name} {}\n", login.digest))));
        *self.logins.write() = logins;
        *self.in_effect.lock() = (bytes, fingerprint);
        Ok(())
    }

    pub(crate) fn login(&self, name: &str) -> Option<Login> {
        self.logins.read().get(name).cloned()
    }

    /// Checks whether the secret of an earlier login is still in the file.
    pub(crate) fn still_has(&self, login: &Login) -> bool {
        self.logins.read().values().any(|listed| listed.digest == login.digest)
    }

    /// Returns the login that has this secret, if any. Secrets are compared by hash and in constant time.
    pub(crate) fn login_with(&self, secret: &str) -> Option<Login> {
        let digest = keccak256(secret);
        self.logins.read().values().find(|login| login.digest.ct_eq(digest.as_slice()).into()).cloned()
    }

    /// Returns the login that has this signer token, if any.
    pub(crate) fn login_with_token(&self, token: &str) -> Option<Login> {
        let digest = keccak256(token);
        self.logins.read().values().find(|login| login.token_digest.ct_eq(digest.as_slice()).into()).cloned()
    }

    /// Returns the names of the logins whose secret a node has used in its signer's URL.
    pub(crate) fn exposed(&self) -> Vec<String> {
        self.logins.read().values().filter(|login| login.is_exposed()).map(|login| login.name().to_owned()).collect()
    }

    /// Checks whether an L1 transaction was signed for a login whose secret a node has used in its signer's URL.
    pub(crate) fn has_exposed_publisher(&self) -> bool {
        self.logins.read().values().any(|login| login.is_exposed() && login.has_signed_transaction.load(Ordering::Relaxed))
    }

    /// Checks whether the file names no node, so that nobody can log in.
    pub(crate) fn is_empty(&self) -> bool {
        self.logins.read().is_empty()
    }

    /// Returns a hash of all names and secrets. Comments and the order of lines do not change it.
    pub(crate) fn fingerprint(&self) -> B256 {
        self.in_effect.lock().1
    }

    pub(crate) fn logins(&self) -> Vec<Login> {
        self.logins.read().values().cloned().collect()
    }
}

impl Login {
    pub(crate) fn new(name: &str, secret: &str) -> Self {
        let salt: [u8; 16] = rand::random();
        let salted =
            gen_salted_password(secret, &salt, SCRAM_ITERATIONS).expect("pgwire accepts its own number of iterations").into();
        Self {
            name: name.into(),
            secret: secret.into(),
            digest: keccak256(secret),
            token_digest: keccak256(signer_token(secret)),
            is_exposed: Arc::default(),
            has_signed_transaction: Arc::default(),
            salt,
            salted,
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the name in the form in which the signing log records it.
    pub(crate) fn holder_name(&self) -> LoginName {
        self.name.to_string().try_into().expect("a name in the secrets file has 1 to 63 plain characters")
    }

    pub(crate) fn secret(&self) -> &str {
        &self.secret
    }

    pub(crate) fn is_exposed(&self) -> bool {
        self.is_exposed.load(Ordering::Relaxed)
    }

    pub(crate) fn mark_exposed(&self) {
        self.is_exposed.store(true, Ordering::Relaxed);
    }

    pub(crate) fn mark_transaction_signed(&self) {
        self.has_signed_transaction.store(true, Ordering::Relaxed);
    }

    /// Creates a login that no password matches. It stands in for an unknown user name, which then fails at the same step as a
    /// wrong password.
    pub(crate) fn decoy() -> Self {
        let salted = rand::random::<[u8; 32]>().into();
        Self {
            name: "".into(),
            secret: "".into(),
            digest: B256::ZERO,
            token_digest: B256::ZERO,
            is_exposed: Arc::default(),
            has_signed_transaction: Arc::default(),
            salt: rand::random(),
            salted,
        }
    }

    pub(crate) fn scram(&self) -> ScramSecret {
        ScramSecret::verifier_from_salted_password(self.salt.to_vec(), self.salted.to_vec(), SCRAM_ITERATIONS)
    }
}

impl PartialEq for Login {
    fn eq(&self, other: &Self) -> bool {
        (&self.name, self.digest) == (&other.name, other.digest)
    }
}

/// Returns the token that a node with this secret writes into its signer's URL. The token opens only the signer port, so whoever
/// reads the URL in the node's log cannot claim a duty.
pub fn signer_token(secret: &str) -> String {
    hex::encode(Sha256::new().chain_update(TOKEN_LABEL).chain_update(secret).finalize())
}

pub(crate) fn is_name(word: &str) -> bool {
    is_plain(word) && word.len() <= 63
}

fn is_plain(word: &str) -> bool {
    word.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-'))
}

fn parse(text: &str) -> Result<BTreeMap<&str, &str>, SecretsError> {
    let mut secrets = BTreeMap::new();
    for (line, text) in (1..).zip(lines(text)) {
        let words: Vec<_> = text.split_whitespace().take_while(|word| !word.starts_with('#')).take(3).collect();
        let rule = match words[..] {
            [] => continue,
            [name, _] if !is_name(name) => "a name is up to 63 of the characters A-Za-z0-9_-",
            [_, secret] if !is_plain(secret) || !(32..=128).contains(&secret.len()) => {
                "a secret is 32 to 128 of the characters A-Za-z0-9_-, as `openssl rand -hex 32` prints one"
            }
            [name, secret] if secrets.insert(name, secret).is_none() => continue,
            [_, _] => "its name already appears in an earlier line: give a new secret a new name",
            _ => "expected `NAME SECRET`",
        };
        let strays = words.into_iter().find_map(ollin_text::key::stray_characters);
        return Err(strays.map_or(SecretsError::Line { line, rule }, |found| SecretsError::StrayCharacters { line, found }));
    }
    Ok(secrets)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    const OLD: &str = "0123456789abcdef0123456789abcdef";
    const NEW: &str = "fedcba9876543210fedcba9876543210_-";

    #[test]
    fn a_comment_ends_at_every_kind_of_line_end() {
        for end in ["\n", "\r\n", "\r"] {
            assert_eq!(parse(&format!("# nodes{end}a {OLD} # first{end}b {NEW}{end}")).unwrap(), [("a", OLD), ("b", NEW)].into());
        }
    }

    #[test]
    fn reloading_the_secrets_file_replaces_secrets_unless_the_file_is_invalid() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let write = |text: String| std::fs::write(file.path(), text).unwrap();
        write(format!("\u{feff}# nodes\r\n\r\nnode-1\t{OLD} # first\r\n"));
        let secrets = Secrets::open(file.path(), 1).unwrap();
        let old = secrets.login("node-1").unwrap();
        write("node-1".to_owned());
        assert!(secrets.refresh().is_err() && secrets.still_has(&old));
        write(format!("node-1b {NEW}"));
        secrets.refresh().unwrap();
        let names = [OLD, NEW, ""].map(|secret| secrets.login_with(secret).map(|login| login.name().to_owned()));
        assert_eq!(names, [None, Some("node-1b".to_owned()), None]);
        write(format!("node-1b {NEW}\nnode-2 {OLD}"));
        assert_matches!(secrets.refresh(), Err(SecretsError::TooMany { found: 2, most: 1 }));
        assert!(!secrets.still_has(&old) && !secrets.still_has(&Login::decoy()));
    }

    #[test]
    fn a_nonempty_secrets_file_without_entries_revokes_all_secrets_on_the_second_read() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let (listed, commented) = (format!("node-1 {OLD}\n"), format!("# node-1 {OLD}\n"));
        std::fs::write(file.path(), &listed).unwrap();
        let secrets = Secrets::open(file.path(), 1).unwrap();
        let is_valid_after = |text: &str| {
            std::fs::write(file.path(), text).unwrap();
            assert_eq!(secrets.refresh().is_err(), text.is_empty());
            secrets.login("node-1").is_some()
        };
        for revoking in [&commented, "\n", "\u{feff}# none\r\n"] {
            assert_eq!([&listed, revoking, revoking].map(is_valid_after), [true, true, false], "{revoking:?}");
        }
        assert_eq!([&listed, "", "", "# a", "# ab", "", "# ab"].map(is_valid_after), [true; 7], "the file is being written");
        assert!(Secrets::open(file.path(), 1).unwrap().is_empty(), "a restart keeps the secrets revoked");
    }

    #[test]
    fn a_signer_token_is_a_sha256_hash_and_not_interchangeable_with_its_secret() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), format!("node-1 {OLD}")).unwrap();
        let (secrets, token) = (Secrets::open(file.path(), 1).unwrap(), signer_token(OLD));
        assert_eq!(token, "05f3b3af3c6127dc78a0a90e76ae7a3a2c405ad0338f4dd6e7cd99deb1ee4461");
        assert!(secrets.login_with_token(&token).is_some());
        assert!(secrets.login_with(&token).is_none() && secrets.login_with_token(OLD).is_none());
    }

    #[test]
    fn a_secrets_file_error_gives_the_line_and_rule_but_not_the_secret() {
        let faults = [
            (OLD.to_owned(), "line 1: expected"),
            (format!("{OLD} node-1"), "line 1: a secret"),
            (format!("a {OLD}\nb \"{OLD}\""), "line 2 has quotes"),
            (format!("a {NEW}\n\u{feff}b {OLD}"), "line 2 has a byte-order mark"),
            (format!("a {OLD}\u{200b}"), "line 1 has the invisible character U+200B"),
            (format!("a: {OLD}"), "line 1: a name"),
            (format!("a {NEW}\na {OLD}"), "line 2: its name"),
        ];
        for (text, expected) in faults {
            let said = parse(&text).unwrap_err().to_string();
            assert!(said.contains(expected) && !said.contains(OLD), "{said}");
        }
        assert_matches!(Secrets::open(Path::new("/dev/zero"), 1).err(), Some(SecretsError::Io(error)) if error.kind() == io::ErrorKind::FileTooLarge);
    }
}

#[cfg(test)]
mod fuzz;
