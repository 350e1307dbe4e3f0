//! How a command says that it did not do what it was asked: in words on standard error, and with `--json` as one object on standard
//! output, `{"error": {"code", "message"}}`, the same for every command.

use std::fs;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::ExitCode;

use serde::Serialize;

/// Exit code of what could not be done, or whose outcome is not known.
pub const FAILED: u8 = 1;
/// Exit code of what a rule forbids: nothing was changed.
pub const REFUSED: u8 = 3;
/// Exit code of a wait that took too long: what was done stays done, and the command may be given again.
pub const TOO_LONG: u8 = 4;

/// Codes of answers that say nothing about what was done.
const UNKNOWN: [&str; 5] = ["unknown", "halted", "stopping", "not_elected", "raft"];

/// What was not done, and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Refusal {
    /// For programs.
    pub code: String,
    /// For a person: what is wrong, and what to do.
    pub message: String,
    #[serde(skip)]
    exit: u8,
}

#[derive(Serialize)]
struct Envelope<'a> {
    error: &'a Refusal,
}

impl Refusal {
    /// A replica's refusal, by its code.
    pub fn of(code: impl Into<String>, message: impl Into<String>) -> Self {
        let code = code.into();
        let exit = if UNKNOWN.contains(&code.as_str()) { FAILED } else { REFUSED };
        Self { code, message: message.into(), exit }
    }

    /// Something that took too long.
    pub fn too_long(message: impl Into<String>) -> Self {
        Self { code: "too_long".to_owned(), message: message.into(), exit: TOO_LONG }
    }

    /// The same with one more sentence.
    pub(crate) fn and(self, sentence: &str) -> Self {
        Self { message: format!("{}. {sentence}", self.message), ..self }
    }

    /// Prints it, and returns its exit code.
    pub fn report(&self, json: bool) -> ExitCode {
        let error = &Self { message: ollin_text::secret::hide_arguments(&self.message), ..self.clone() };
        match self.code.as_str() {
            "failed" => eprintln!("ollin: {}", error.message),
            code => eprintln!("ollin: {} ({code})", error.message),
        }
        if json && let Ok(text) = serde_json::to_string(&Envelope { error }) {
            // Standard error has it, should nobody read this.
            let _ = writeln!(std::io::stdout(), "{text}");
        }
        ExitCode::from(self.exit)
    }
}

impl From<anyhow::Error> for Refusal {
    /// No replica answers, a file cannot be read.
    fn from(error: anyhow::Error) -> Self {
        Self { code: "failed".to_owned(), message: format!("{error:#}"), exit: FAILED }
    }
}

/// Refuses to go on where this user may not even see whether `directory` is there: it would count as missing. `command`: for the remedy.
pub fn require_access(directory: &Path, command: &str) -> Result<(), Refusal> {
    if !matches!(fs::metadata(directory), Err(error) if error.kind() == ErrorKind::PermissionDenied) {
        return Ok(());
    }
    let nearest = directory.ancestors().find_map(|above| fs::metadata(above).ok());
    let owner = nearest.and_then(|nearest| nix::unistd::User::from_uid(nearest.uid().into()).ok().flatten());
    let name = owner.map_or_else(|| "USER".to_owned(), |owner| owner.name);
    let what = format!(
        "this user may not look into {}: give the command as the one that the replica runs as, `sudo -u {name} ollin {command} ...`",
        directory.display()
    );
    Err(Refusal::of("other_user", what))
}

/// The exit code of a command's outcome, printed if it is a refusal.
pub fn exit(json: bool, outcome: Result<ExitCode, Refusal>) -> ExitCode {
    outcome.unwrap_or_else(|refusal| refusal.report(json))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_may_have_been_done_is_no_refusal() {
        for (code, exit) in
            [("unknown", FAILED), ("not_elected", FAILED), ("raft", FAILED), ("exists", REFUSED), ("unreachable", REFUSED)]
        {
            assert_eq!(Refusal::of(code, "").exit, exit, "{code}");
        }
        assert_eq!((Refusal::too_long("").exit, Refusal::from(anyhow::anyhow!("x")).exit), (TOO_LONG, FAILED));
    }
}
