//! Turns the result of a command into its exit code, and refuses a directory that belongs to another user.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::ExitCode;

pub use ollin_client::CliError;
use ollin_schema::{RefusalCode, RefusalExit};

/// The exit code of a command that has printed a negative result, such as an invalid file.
pub const EXIT_REFUSED: u8 = RefusalExit::Refused.code();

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
