//! Reports that a command failed or was refused, in the same format for every command.
//!
//! The message goes to standard error. With `--json`, the object `{"error": {"code", "message"}}` is also printed to standard
//! output.

use std::fmt;
use std::process::ExitCode;

use ollin_console::address::AddressMistake;
use ollin_console::sandbox::Restriction;
use ollin_console::{errln, outln};
use ollin_schema::{CommandRefused, RefusalCode, RefusalExit};

use crate::client::AdminError;

/// The refusal with which a command ends. Its code determines the exit code, unless the command has already changed something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CliError {
    refusal: CommandRefused,
    exit: RefusalExit,
}

impl CliError {
    pub fn new(code: RefusalCode, message: impl Into<String>) -> Self {
        CommandRefused::new(code, message).into()
    }

    /// Converts the error of a request. If the request has changed nothing, the message starts with `consequence`.
    pub fn of_request(error: AdminError, consequence: &str) -> Self {
        match error {
            AdminError::Refused(CommandRefused { code, message }) if code.exit() == RefusalExit::Refused => {
                Self::new(code, format!("{consequence}: {message}"))
            }
            AdminError::Refused(refusal) => refusal.into(),
            AdminError::Failed(error) => error.into(),
        }
    }

    pub fn is(&self, code: &RefusalCode) -> bool {
        self.refusal.code == *code
    }

    /// Appends a sentence to the message.
    #[must_use]
    pub fn with_advice(mut self, sentence: &str) -> Self {
        self.refusal.message += &format!(". {sentence}");
        self
    }

    /// Appends a sentence about what the command has already changed, and makes it exit as failed instead of refused.
    #[must_use]
    pub fn after_change(self, sentence: &str) -> Self {
        Self { exit: RefusalExit::Failed, ..self.with_advice(sentence) }
    }

    /// Returns the object that `--json` prints.
    pub fn to_json(&self) -> String {
        serde_json::json!({ "error": self.without_secrets() }).to_string()
    }

    fn without_secrets(&self) -> CommandRefused {
        CommandRefused::new(self.refusal.code.clone(), ollin_console::secret::hide_arguments(&self.refusal.message))
    }

    /// Prints the error and returns its exit code.
    pub fn report(&self, json: bool) -> ExitCode {
        let error = self.without_secrets();
        if self.is(&RefusalCode::Failed) {
            errln!("ollin: {}", error.message);
        } else {
            errln!("ollin: {error}");
        }
        if json {
            outln!("{}", self.to_json());
        }
        ExitCode::from(self.exit.code())
    }
}

impl fmt::Display for CliError {
    /// Writes the message without its code.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.refusal.message)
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

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;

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
