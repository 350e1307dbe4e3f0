//! Runs the proof verifier's self-test.

use ollin_console::{path, sandbox};
use ollin_verifier::{Verifier, VerifierConfig};

use crate::check_code::CheckCode;
use crate::report::CheckResult;

/// Runs the self-test in a temporary folder, because the running replica may be using its own.
pub(crate) async fn examine(config: &VerifierConfig) -> CheckResult {
    let tested = match tempfile::tempdir() {
        Ok(directory) => Verifier::start(config.clone(), &directory.path().join("bb")).await.map_err(|error| error.to_string()),
        Err(error) => Err(format!(
            "cannot make a temporary folder for the self-test: {error}{}",
            sandbox::advice(&std::env::temp_dir(), &error)
        )),
    };
    match tested {
        Ok(_) => {
            CheckResult::ok("proofs", format!("{} accepts a valid proof and refuses an invalid one", config.binary.display()))
        }
        Err(reason) => CheckCode::VerifierBroken.with_message(format!("{reason}{}", path::sought_in(&config.binary))),
    }
}
