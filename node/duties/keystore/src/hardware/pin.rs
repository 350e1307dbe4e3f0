//! The file with a token's PIN. A token locks itself after a few wrong PINs, so each version of the file is refused at most once,
//! and a login that fails for an unclear reason is repeated ever more slowly.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cryptoki::error::RvError;
use cryptoki::types::AuthPin;
use ollin_text::limit;
use zeroize::Zeroizing;

use super::ModuleError;
use super::error::{SESSION_ERRORS, standard_name};

/// The file in the data directory that holds the version of the PIN's file that the token has refused.
const REFUSAL_RECORD: &str = "refused-pin";

pub(super) struct PinFile {
    path: PathBuf,
    /// The file that tells later processes about a refusal.
    record: Option<PathBuf>,
    refused: Option<FileVersion>,
    /// The PIN of the last successful login. It stands in for a file that can no longer be read.
    accepted: Option<(AuthPin, FileVersion)>,
    failure: Option<LoginFailure>,
}

/// A failed login that the token may or may not have counted as a wrong PIN.
struct LoginFailure {
    version: FileVersion,
    code: RvError,
    at: Instant,
    wait: Duration,
}

/// The modification time of the PIN's file. Unlike a hash, it reveals nothing about the PIN.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct FileVersion(String);

impl PinFile {
    pub(super) fn new(path: PathBuf, data_directory: Option<&Path>) -> Self {
        Self {
            path,
            record: data_directory.map(|directory| directory.join(REFUSAL_RECORD)),
            refused: None,
            accepted: None,
            failure: None,
        }
    }

    /// Returns the PIN, unless the token has refused this version of the file, or its next try is not due yet.
    pub(super) fn read(&self) -> Result<(AuthPin, FileVersion), ModuleError> {
        let (pin, version) = read(&self.path).or_else(|error| self.accepted.clone().ok_or(ModuleError::PinFile(error)))?;
        let recorded = self.record.as_ref().and_then(|record| ollin_text::read(record, limit::PIN).ok()).map(FileVersion);
        if [&self.refused, &recorded].into_iter().flatten().any(|refused| *refused == version) {
            return Err(ModuleError::PinRefused);
        }
        let failure = self.failure.as_ref().filter(|failure| failure.version == version && failure.at.elapsed() < failure.wait);
        failure.map_or(Ok((pin, version)), |failure| Err(failure.error()))
    }

    /// Returns the reason why the next start could not read the file, if there is one.
    pub(super) fn fault(&self) -> Option<ModuleError> {
        read(&self.path).err().map(ModuleError::PinFile)
    }

    fn has_worked(&self, version: &FileVersion) -> bool {
        self.accepted.as_ref().is_some_and(|(_, accepted)| accepted == version)
    }

    pub(super) fn record_success(&mut self, pin: AuthPin, version: FileVersion) {
        self.accepted = Some((pin, version));
        self.failure = None;
    }

    /// Records a login that has failed without a clear refusal. The likelier a wrong PIN is, the longer the next try waits.
    pub(super) fn record_failure(&mut self, version: FileVersion, code: RvError) -> ModuleError {
        let is_device_fault = SESSION_ERRORS.contains(&code);
        let [first_wait, longest_wait] = match (self.has_worked(&version), is_device_fault) {
            (true, true) => [4, 20],
            (true, false) => [15, 600],
            (false, true) => [30, 300],
            (false, false) => [300, 3600],
        }
        .map(Duration::from_secs);
        let earlier = self.failure.take().filter(|earlier| earlier.version == version);
        let wait = earlier.map_or(first_wait, |earlier| (earlier.wait * 2).clamp(first_wait, longest_wait));
        self.failure.insert(LoginFailure { version, code, at: Instant::now(), wait }).error()
    }

    pub(super) fn record_refusal(&mut self, version: FileVersion) {
        if let Some(record) = &self.record {
            // The record is removed first, because `ollin doctor` may have written it as another user.
            drop(fs::remove_file(record));
            if let Err(error) = fs::write(record, &version.0) {
                tracing::warn!(file = %record.display(), %error, "the refused PIN cannot be noted, so the next start tries it again");
            }
        }
        self.refused = Some(version);
    }
}

impl LoginFailure {
    fn error(&self) -> ModuleError {
        ModuleError::LoginFailed { code: standard_name(self.code), wait_s: self.wait.as_secs() }
    }
}

fn read(path: &Path) -> io::Result<(AuthPin, FileVersion)> {
    let metadata = fs::metadata(path)?;
    if !metadata.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let bytes = Zeroizing::new(ollin_text::read_bytes(path, limit::PIN)?);
    let text = Zeroizing::new(ollin_text::decode(&bytes)?.into_owned());
    let pin = text.trim();
    if pin.is_empty() || pin.contains(['\r', '\n']) {
        return Err(io::Error::other(if pin.is_empty() { "it is empty" } else { "it has several lines" }));
    }
    Ok((AuthPin::from(pin), FileVersion(format!("{}.{:09}\n", metadata.mtime(), metadata.mtime_nsec()))))
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use secrecy::ExposeSecret;

    use super::*;

    #[test]
    fn a_refused_pin_is_withheld_also_after_a_restart_until_its_file_is_written_again() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("pin");
        fs::write(&path, "1111").unwrap();
        fs::File::open(&path).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        let start = |data_directory: &Path| PinFile::new(path.clone(), Some(data_directory));
        let (mut recorded, mut unrecorded) = (start(directory.path()), start(&directory.path().join("missing")));
        unrecorded.record_refusal(unrecorded.read().unwrap().1);
        recorded.record_refusal(recorded.read().unwrap().1);
        let files = [recorded, unrecorded, start(directory.path())];
        assert!(files.iter().all(|file| matches!(file.read(), Err(ModuleError::PinRefused))));
        fs::write(&path, "2222").unwrap();
        assert!(files.iter().all(|file| file.read().is_ok()));
    }

    #[test]
    fn an_unclear_failure_delays_a_new_pin_for_long_and_a_pin_that_has_worked_briefly() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), "1111").unwrap();
        let mut pin_file = PinFile::new(file.path().to_owned(), None);
        let (pin, version) = pin_file.read().unwrap();
        let fail = |pin_file: &mut PinFile, code| {
            pin_file.record_failure(version.clone(), code);
            let Err(ModuleError::LoginFailed { wait_s, .. }) = pin_file.read() else { panic!("the PIN is tried again at once") };
            wait_s
        };
        assert_eq!([RvError::UserTypeInvalid; 2].map(|code| fail(&mut pin_file, code)), [300, 600]);
        pin_file.record_success(pin, version.clone());
        assert_eq!([RvError::DeviceError; 5].map(|code| fail(&mut pin_file, code)), [4, 8, 16, 20, 20]);
    }

    #[test]
    fn an_editors_additions_are_dropped_and_a_file_that_is_no_pin_costs_no_try() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let pin_in = |bytes: &[u8]| {
            fs::write(file.path(), bytes).unwrap();
            read(file.path()).ok().map(|(pin, _)| pin.expose_secret().to_owned())
        };
        for text in ["user:a b", "user:a b\n", "\u{feff}user:a b \r\n\r\n"] {
            assert_eq!(pin_in(text.as_bytes()).as_deref(), Some("user:a b"));
        }
        for bytes in [&b""[..], b" \n", b"# the PIN\r1111", b"1\x002\x00", &[b'1'; 2000]] {
            assert_eq!(pin_in(bytes), None);
        }
    }
}
