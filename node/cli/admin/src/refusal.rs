//! Reports that a command failed or was refused, in the same format for every command.
//!
//! The message goes to standard error. With `--json`, the object `{"error": {"code", "message"}}` is also printed to standard
//! output.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::ExitCode;

use ollin_console::address::AddressMistake;
use ollin_console::sandbox::Restriction;
use ollin_console::{errln, outln};
use serde::Serialize;

/// The exit code of a command that failed, or whose outcome is unknown.
pub const EXIT_FAILED: u8 = 1;
/// The exit code of a command that was refused and changed nothing.
pub const EXIT_REFUSED: u8 = 3;
/// The exit code of a command that timed out while waiting. Completed steps stay in effect, and the command can be run again.
pub const EXIT_TIMED_OUT: u8 = 4;

/// The error codes from a replica that leave it unknown whether the request took effect.
const UNKNOWN_OUTCOME_CODES: [&str; 5] = ["unknown", "halted", "stopping", "not_elected", "raft"];

/// The error of a command that failed, was refused or timed out. It determines the exit code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CliError {
    /// The machine-readable error code, such as `failed` or `too_long`.
    pub code: String,
    /// The human-readable description of what is wrong and what to do about it.
    pub message: String,
    #[serde(skip)]
    exit: u8,
}

#[derive(Serialize)]
struct JsonErrorOutput<'a> {
    error: &'a CliError,
}

impl CliError {
    /// Creates an error from a code and a message. The exit code is `EXIT_REFUSED`, or `EXIT_FAILED` if the code means that the
    /// outcome is unknown.
    pub fn new(code: impl Into<String>, message: impl Into<String>) -> Self {
        let code = code.into();
        let exit = if UNKNOWN_OUTCOME_CODES.contains(&code.as_str()) { EXIT_FAILED } else { EXIT_REFUSED };
        Self { code, message: message.into(), exit }
    }

    /// Creates the error for a command that gave up waiting. Its code is `too_long`, and its exit code is `EXIT_TIMED_OUT`.
    pub fn timed_out(message: impl Into<String>) -> Self {
        Self { code: "too_long".to_owned(), message: message.into(), exit: EXIT_TIMED_OUT }
    }

    /// Appends a sentence to the message.
    pub(crate) fn with_advice(self, sentence: &str) -> Self {
        Self { message: format!("{}. {sentence}", self.message), ..self }
    }

    /// Appends a sentence about what the command has already changed, and makes it exit as failed instead of refused.
    pub(crate) fn after_change(self, sentence: &str) -> Self {
        Self { exit: EXIT_FAILED, ..self.with_advice(sentence) }
    }

    /// Prints the error and returns its exit code.
    pub fn report(&self, json: bool) -> ExitCode {
        let error = &Self { message: ollin_console::secret::hide_arguments(&self.message), ..self.clone() };
        match self.code.as_str() {
            "failed" => errln!("ollin: {}", error.message),
            code => errln!("ollin: {} ({code})", error.message),
        }
        if json && let Ok(text) = serde_json::to_string(&JsonErrorOutput { error }) {
            outln!("{text}");
        }
        ExitCode::from(self.exit)
    }
}

impl From<AddressMistake> for CliError {
    fn from(mistake: AddressMistake) -> Self {
        Self::new("address", mistake.to_string())
    }
}

impl From<anyhow::Error> for CliError {
    /// Converts a general failure, such as an unreachable replica or an unreadable file, into an error with the code `failed`.
    fn from(error: anyhow::Error) -> Self {
        let advice = Restriction::of_error(error.as_ref()).map(|restriction| format!("; {restriction}")).unwrap_or_default();
        Self { code: "failed".to_owned(), message: format!("{error:#}{advice}"), exit: EXIT_FAILED }
    }
}

/// Refuses to continue if the current user lacks permission to check whether `directory` exists. The directory would otherwise be
/// mistaken for missing. `command` is the subcommand that the error message suggests running with `sudo`.
pub fn require_access(directory: &Path, command: &str) -> Result<(), CliError> {
    if !matches!(fs::metadata(directory), Err(error) if error.kind() == ErrorKind::PermissionDenied) {
        return Ok(());
    }
    let nearest = directory.ancestors().find_map(|above| fs::metadata(above).ok());
    let owner = nearest.and_then(|nearest| nix::unistd::User::from_uid(nearest.uid().into()).ok().flatten());
    let name = owner.map_or_else(|| "USER".to_owned(), |owner| owner.name);
    let what = format!(
        "this user may not access {}: run the command as the user that the replica runs as, `sudo -u {name} ollin {command} ...`",
        directory.display()
    );
    Err(CliError::new("other_user", what))
}

/// Returns the exit code for a command's result, and prints the error if there is one.
pub fn exit(json: bool, outcome: Result<ExitCode, CliError>) -> ExitCode {
    outcome.unwrap_or_else(|refusal| refusal.report(json))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_on_a_read_only_file_system_names_the_setting_of_systemd() {
        let error = anyhow::Error::new(std::io::Error::from(ErrorKind::ReadOnlyFilesystem)).context("/backup cannot be written");
        assert!(CliError::from(error).message.contains("ReadWritePaths="));
    }

    #[test]
    fn an_error_with_an_uncertain_outcome_exits_as_failed_rather_than_refused() {
        for (code, exit) in [
            ("unknown", EXIT_FAILED),
            ("not_elected", EXIT_FAILED),
            ("raft", EXIT_FAILED),
            ("exists", EXIT_REFUSED),
            ("unreachable", EXIT_REFUSED),
        ] {
            assert_eq!(CliError::new(code, "").exit, exit, "{code}");
        }
        assert_eq!((CliError::timed_out("").exit, CliError::from(anyhow::anyhow!("x")).exit), (EXIT_TIMED_OUT, EXIT_FAILED));
    }
}
