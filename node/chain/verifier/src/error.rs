//! The reasons why the verifier cannot give a verdict.

use std::path::PathBuf;
use std::process::ExitStatus;

/// A failure of the verifier itself. It never means that a proof is invalid.
#[derive(Debug, thiserror::Error)]
pub enum VerifierError {
    #[error("cannot start {}: {error}", binary.display())]
    Start { binary: PathBuf, error: std::io::Error },
    #[error("cannot write the verifier's files in {}: {error}", directory.display())]
    Files { directory: PathBuf, error: std::io::Error },
    #[error("bb did not finish within {timeout_ms} ms")]
    Timeout { timeout_ms: u128 },
    #[error("bb failed with {status}; its last output was: {output}")]
    Failed { status: ExitStatus, output: String },
    #[error("bb has version {found}, expected {expected}")]
    Version { found: String, expected: &'static str },
    #[error("bb refuses a valid proof; its last output was: {output}")]
    RefusesValidProof { output: String },
    #[error("bb accepts an invalid proof")]
    AcceptsInvalidProof,
    #[error("bb or its setup points changed while it ran")]
    Changed,
    #[error("the verifier's last self-test failed: {reason}")]
    OutOfOrder { reason: String },
    #[error("too many proofs are waiting to be verified")]
    Busy,
}
