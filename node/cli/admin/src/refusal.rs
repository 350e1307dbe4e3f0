//! Reports that a command failed or was refused, in the same format for every command.
//!
//! The message goes to standard error. With `--json`, the object `{"error": {"code", "message"}}` is also printed to standard
//! output.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::ExitCode;

use ollin_client::AdminError;
use ollin_console::address::AddressMistake;
use ollin_console::sandbox::Restriction;
use ollin_console::{errln, outln};
use ollin_schema::{CommandRefused, RefusalCode, RefusalExit};
use serde::Serialize;

/// The exit code of a command that has printed a negative result, such as an invalid file.
pub const EXIT_REFUSED: u8 = RefusalExit::Refused.code();

/// The refusal with which a command ends. Its code determines the exit code, unless the command has already changed something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CliError {
    refusal: CommandRefused,
    exit: RefusalExit,
}

#[derive(Serialize)]
struct JsonErrorOutput {
    error: CommandRefused,
}

impl CliError {
    pub fn new(code: RefusalCode, message: impl Into<String>) -> Self {
        CommandRefused::new(code, message).into()
    }

    /// Converts the error of a request. If the request has changed nothing, the message starts with `consequence`.
    pub(crate) fn of_request(error: AdminError, consequence: &str) -> Self {
        match error {
            AdminError::Refused(CommandRefused { code, message }) if code.exit() == RefusalExit::Refused => {
                Self::new(code, format!("{consequence}: {message}"))
            }
            AdminError::Refused(refusal) => refusal.into(),
            AdminError::Failed(error) => error.into(),
        }
    }

    pub(crate) fn is(&self, code: &RefusalCode) -> bool {
        self.refusal.code == *code
    }

    /// Appends a sentence to the message.
    pub(crate) fn with_advice(mut self, sentence: &str) -> Self {
        self.refusal.message += &format!(". {sentence}");
        self
    }

    /// Appends a sentence about what the command has already changed, and makes it exit as failed instead of refused.
    pub(crate) fn after_change(self, sentence: &str) -> Self {
        Self { exit: RefusalExit::Failed, ..self.with_advice(sentence) }
    }

    /// Prints the error and returns its exit code.
    pub fn report(&self, json: bool) -> ExitCode {
        let error = CommandRefused::new(self.refusal.code.clone(), ollin_console::secret::hide_arguments(&self.refusal.message));
        if self.is(&RefusalCode::Failed) {
            errln!("ollin: {}", error.message);
        } else {
            errln!("ollin: {error}");
        }
        if json && let Ok(text) = serde_json::to_string(&JsonErrorOutput { error }) {
            outln!("{text}");
        }
        ExitCode::from(self.exit.code())
    }
}

impl From<CommandRefused> for CliError {
    fn from(refusal: CommandRefused) -> Self {
        Self { exit: refusal.code.exit(), refusal }
    }
}

impl From<AdminError> for CliError {
    fn from(error: AdminError) -> Self {
        Self::of_request(error, "refused")
    }
}

impl From<AddressMistake> for CliError {
    fn from(mistake: AddressMistake) -> Self {
        Self::new(RefusalCode::Address, mistake.to_string())
    }
}

impl From<anyhow::Error> for CliError {
    /// Converts a general failure, such as an unreachable replica or an unreadable file, into an error with the code `failed`.
    /// A refusal keeps its own code.
    fn from(error: anyhow::Error) -> Self {
        if let Some(refusal) = error.downcast_ref::<CommandRefused>() {
            return refusal.clone().into();
        }
        let advice = Restriction::of_error(error.as_ref()).map(|restriction| format!("; {restriction}")).unwrap_or_default();
        Self::new(RefusalCode::Failed, format!("{error:#}{advice}"))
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
    Err(CliError::new(RefusalCode::OtherUser, what))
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
        assert!(CliError::from(error).refusal.message.contains("ReadWritePaths="));
    }

    #[test]
    fn a_request_with_an_unknown_outcome_is_not_reported_as_refused() {
        let reported = |code| {
            let error = CliError::from(AdminError::Refused(CommandRefused::new(code, "why")));
            (error.exit.code(), error.refusal.message)
        };
        assert_eq!(reported(RefusalCode::Exists), (3, "refused: why".to_owned()));
        assert_eq!(reported(RefusalCode::Unknown), (1, "why".to_owned()));
    }
}
