//! The API key of the admin port. A generated key is written to a private file for the operator, and the replica reads
//! only its hash.
//!
//! The official node generates a new key if the hash file is damaged. Here that is an error, because the operator's key would
//! otherwise stop working without notice.
//!
//! Source: npm @aztec/aztec 4.1.2, `src/cli/admin_api_key_store.ts`; npm @aztec/foundation 4.1.2,
//! `src/json-rpc/server/api_key_auth.ts`.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use ollin_text::limit;
use rand::TryRng;
use rand::rngs::SysRng;
use secrecy::{ExposeSecret, SecretString};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

/// The subdirectory of the data directory that holds the hash file.
const DIRECTORY: &str = "admin";
/// The name of the file that holds the admin key's hash as 64 hex digits.
const FILE: &str = "api_key_hash";
/// The name of the file that holds a generated admin key.
const KEY_FILE: &str = "api_key";

/// The SHA-256 hash of the admin API key or of the metrics key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyHash([u8; 32]);

impl KeyHash {
    /// Parses exactly 64 lower-case hex digits. Returns `None` for any other text.
    pub fn from_hex(text: &str) -> Option<Self> {
        if text.len() != 64 || text.bytes().any(|byte| byte.is_ascii_uppercase()) {
            return None;
        }
        let mut hash = [0; 32];
        hex::decode_to_slice(text, &mut hash).ok()?;
        Some(Self(hash))
    }

    pub fn of(key: &str) -> Self {
        Self(Sha256::digest(key.as_bytes()).into())
    }

    /// Checks in constant time whether `key` has this hash.
    pub fn admits(&self, key: &str) -> bool {
        self.0.ct_eq(&Self::of(key).0).into()
    }

    /// Checks whether a request has the key, as `x-api-key: KEY` or `authorization: Bearer KEY`.
    pub(crate) fn admits_request(&self, headers: &HeaderMap) -> bool {
        let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok()).filter(|value| !value.is_empty());
        let key = text("x-api-key").or_else(|| text(AUTHORIZATION.as_str()).map(without_scheme));
        key.is_some_and(|key| !key.is_empty() && self.admits(key))
    }
}

/// The source of the admin API key. The variants are in the order of precedence of the official node's options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminKeySource {
    /// The admin port requires no key (`AZTEC_DISABLE_ADMIN_API_KEY`).
    Disabled,
    /// The operator generated the key and supplied its hash (`AZTEC_ADMIN_API_KEY_HASH`).
    Given(KeyHash),
    /// The key is generated at the first start, and is stored with its hash in `<data>/admin`.
    Stored {
        data_directory: PathBuf,
        /// True to replace the stored key with a new one (`AZTEC_RESET_ADMIN_API_KEY`).
        reset: bool,
    },
}

/// The API key that protects the admin port, unless authentication is disabled.
#[derive(Debug)]
pub struct AdminKey {
    hash: Option<KeyHash>,
    new_key_file: Option<PathBuf>,
}

impl AdminKey {
    /// Loads the key's hash from `source`. Generates and stores a new key if none is stored yet or a reset is requested.
    ///
    /// # Errors
    /// [`AdminKeyError`] when the stored hash cannot be read, written or understood.
    pub fn resolve(source: AdminKeySource) -> Result<Self, AdminKeyError> {
        match source {
            AdminKeySource::Disabled => Ok(Self { hash: None, new_key_file: None }),
            AdminKeySource::Given(hash) => Ok(Self { hash: Some(hash), new_key_file: None }),
            AdminKeySource::Stored { data_directory, reset } => {
                let file = data_directory.join(DIRECTORY).join(FILE);
                if !reset && let Some(hash) = read(&file)? {
                    return Ok(Self { hash: Some(hash), new_key_file: None });
                }
                let key = generate()?;
                let hash = KeyHash::of(key.expose_secret());
                let key_file = file.with_file_name(KEY_FILE);
                // The key comes first, so that no crash leaves a hash whose key nobody has.
                for (file, text) in [(&key_file, key.expose_secret()), (&file, hex::encode(hash.0).as_str())] {
                    write(file, text).map_err(|source| AdminKeyError::Write { file: file.clone(), source })?;
                }
                Ok(Self { hash: Some(hash), new_key_file: Some(key_file) })
            }
        }
    }

    /// Returns the file that holds the key, if the key was just generated.
    pub fn new_key_file(&self) -> Option<&Path> {
        self.new_key_file.as_deref()
    }

    /// Returns the key's hash, or `None` if authentication is disabled.
    pub const fn hash(&self) -> Option<KeyHash> {
        self.hash
    }

    /// Returns true if authentication is disabled, so that every request is accepted.
    pub fn is_disabled(&self) -> bool {
        self.hash.is_none()
    }

    /// Checks whether the request has the correct key, or needs none.
    pub(crate) fn admits(&self, headers: &HeaderMap) -> bool {
        self.hash.is_none_or(|hash| hash.admits_request(headers))
    }
}

/// Strips a leading `Bearer `, ignoring case. A value without that prefix is returned unchanged, because the official server also
/// accepts a bare key.
fn without_scheme(value: &str) -> &str {
    match value.split_at_checked(6) {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("bearer") && rest.starts_with([' ', '\t']) => rest.trim_start(),
        _ => value,
    }
}

/// An error from loading or generating the admin API key.
#[derive(Debug, thiserror::Error)]
pub enum AdminKeyError {
    /// The hash file exists but cannot be read.
    #[error("cannot read the admin key's hash {}", file.display())]
    Read { file: PathBuf, source: io::Error },
    /// The hash file exists but does not contain a valid hash.
    #[error(
        "{} holds {found}, expected 64 lower-case hex digits: restore it, or start once with --reset-admin-api-key",
        file.display()
    )]
    Damaged { file: PathBuf, found: String },
    /// The key or its hash cannot be written.
    #[error("cannot write the admin key's file {}", file.display())]
    Write { file: PathBuf, source: io::Error },
    /// The operating system's random number generator failed.
    #[error("cannot get random bytes for an admin key")]
    Random(#[source] rand::rngs::SysError),
}

fn generate() -> Result<SecretString, AdminKeyError> {
    let mut bytes = [0_u8; 32];
    SysRng.try_fill_bytes(&mut bytes).map_err(AdminKeyError::Random)?;
    Ok(SecretString::from(hex::encode(bytes)))
}

fn read(file: &Path) -> Result<Option<KeyHash>, AdminKeyError> {
    let text = match ollin_text::read(file, limit::KEY) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(source) => return Err(AdminKeyError::Read { file: file.to_owned(), source }),
    };
    let text = ollin_text::key::trimmed(&text);
    let hash = KeyHash::from_hex(text);
    hash.map(Some).ok_or_else(|| AdminKeyError::Damaged { file: file.to_owned(), found: ollin_text::key::describe(text) })
}

/// Writes a file atomically. The file is readable only by its owner from the moment it is created.
fn write(file: &Path, text: &str) -> io::Result<()> {
    let directory = file.parent().unwrap_or(Path::new("."));
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    ollin_text::replace(file, 0o600, text.as_bytes())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use axum::http::HeaderValue;

    use super::*;

    fn stored(directory: &Path, reset: bool) -> AdminKeySource {
        AdminKeySource::Stored { data_directory: directory.to_owned(), reset }
    }

    fn new_key(key: &AdminKey) -> String {
        fs::read_to_string(key.new_key_file().expect("this start has made a key")).unwrap()
    }

    fn headers(name: &'static str, value: &str) -> HeaderMap {
        HeaderMap::from_iter([(axum::http::HeaderName::from_static(name), HeaderValue::from_str(value).unwrap())])
    }

    #[test]
    fn the_first_start_writes_the_admin_key_and_its_hash_to_private_files() {
        let directory = tempfile::tempdir().unwrap();
        let first = AdminKey::resolve(stored(directory.path(), false)).unwrap();
        let key = new_key(&first);
        let key_file = directory.path().join("admin/api_key");
        assert_eq!(fs::metadata(&key_file).unwrap().permissions().mode() & 0o777, 0o600);
        fs::remove_file(key_file).unwrap();
        assert_eq!(key.len(), 64);

        let file = directory.path().join("admin/api_key_hash");
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::metadata(file.parent().unwrap()).unwrap().permissions().mode() & 0o777, 0o700);
        assert!(!fs::read_to_string(&file).unwrap().contains(&key));

        let second = AdminKey::resolve(stored(directory.path(), false)).unwrap();
        assert!(second.new_key_file().is_none());
        assert!(second.admits(&headers("x-api-key", &key)));
        assert!(second.admits(&headers("authorization", &format!("Bearer {key}"))));
        assert!(second.admits(&headers("authorization", &format!("bearer \t{key}"))));
        assert!(second.admits(&headers("authorization", &key)), "the official server takes a bare key");
        assert!(!second.admits(&headers("x-api-key", "other")));
        assert!(!second.admits(&headers("authorization", &format!("Basic {key}"))));
        assert!(!second.admits(&HeaderMap::new()));
    }

    #[test]
    fn resetting_the_admin_key_accepts_the_new_key_and_rejects_the_old() {
        let directory = tempfile::tempdir().unwrap();
        let old = new_key(&AdminKey::resolve(stored(directory.path(), false)).unwrap());
        let new = AdminKey::resolve(stored(directory.path(), true)).unwrap();
        assert!(new.admits(&headers("x-api-key", &new_key(&new))));
        assert!(!new.admits(&headers("x-api-key", &old)));
    }

    #[test]
    fn a_corrupt_admin_key_hash_file_is_an_error_and_generates_no_new_key() {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir(directory.path().join("admin")).unwrap();
        fs::write(directory.path().join("admin/api_key_hash"), "abc").unwrap();
        let refused = AdminKey::resolve(stored(directory.path(), false)).unwrap_err();
        assert!(refused.to_string().contains("holds 3 hexadecimal digits"), "{refused}");
    }

    #[test]
    fn the_admin_key_hash_file_may_have_a_byte_order_mark_and_quotes() {
        let (file, hash) = (tempfile::NamedTempFile::new().unwrap(), KeyHash::of("key"));
        fs::write(file.path(), format!("\u{feff}\"{}\"\r\n", hex::encode(hash.0))).unwrap();
        assert_eq!(read(file.path()).unwrap(), Some(hash));
    }

    #[test]
    fn an_admin_key_hash_must_be_64_lower_case_hex_digits() {
        let hash = "ab".repeat(32);
        assert!(KeyHash::from_hex(&hash).is_some());
        for wrong in ["", &hash[1..], &hash.to_uppercase(), &format!("0x{}", &hash[2..]), &"zz".repeat(32)] {
            assert_eq!(KeyHash::from_hex(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_request_needs_no_credentials_when_the_admin_key_is_disabled() {
        let open = AdminKey::resolve(AdminKeySource::Disabled).unwrap();
        assert!(open.is_disabled() && open.admits(&HeaderMap::new()));
    }
}
