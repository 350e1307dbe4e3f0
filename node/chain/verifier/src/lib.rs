//! Verifies the proofs of transactions with the official `bb` program, which gets the same files and arguments as from an official node.
//!
//! One proof goes through these steps:
//!
//! 1. [`Verifier::verify`] waits for a free process. The [`ProofSource`] decides how long the queue may be, and who goes first.
//! 2. The `call` module encodes the proof with its public inputs, and chooses the verification key.
//! 3. The `process` module writes both to a temporary folder, and runs `bb` once, with a timeout.
//! 4. `bb` exits with 1 both for a bad proof and for its own faults, such as damaged setup points. The `self_test` module therefore
//!    confirms that `bb` accepts a valid proof before that exit code becomes [`ProofVerdict::Invalid`].
//!
//! Anything else is a [`VerifierError`], which says nothing about the proof. No verdict is remembered: a transaction's hash does not
//! cover its proof, so a remembered refusal would let anybody block another person's transaction.

mod call;
mod error;
mod process;
mod self_test;
mod verifier;

pub use error::VerifierError;
pub use verifier::{ProofSource, ProofVerdict, Verifier, VerifierConfig, VerifierStatus};
