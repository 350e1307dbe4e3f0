//! The verifier's handle, which limits the number of `bb` processes and decides when an exit code can be trusted.

#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ollin_protocol::tx::Tx;
use tokio::sync::{Mutex, Semaphore};

use crate::call::VerifyCall;
use crate::error::VerifierError;
use crate::process::{Bb, VerifyExit};
use crate::self_test::{self, FileStamps};

/// The maximum number of wallets' proofs that are verified or waiting.
const MAX_WALLET_PROOFS: usize = 64;
/// The greatest age of a self-test that can confirm a refusal. A flood of bad proofs causes at most one self-test in this time.
const CONFIRMATION_MAX_AGE: Duration = Duration::from_secs(10);
/// The interval between the self-tests of a verifier that works.
const SELF_TEST_INTERVAL: Duration = Duration::from_secs(600);
/// The interval at which the files are checked for changes, and at which a failed self-test is repeated.
const MONITOR_INTERVAL: Duration = Duration::from_secs(5);

/// The settings of the verifier.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifierConfig {
    /// The path of `bb`, or of a script that starts it.
    pub binary: PathBuf,
    /// The maximum number of proofs that are verified at the same time.
    pub processes: usize,
    /// The number of threads of each `bb` process.
    pub threads: usize,
    /// The time after which a `bb` process is killed.
    pub timeout: Duration,
}

/// The origin of a proof, which decides its place in the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProofSource {
    /// A wallet sent the transaction. Anybody can do that, so the queue for these proofs is bounded here.
    Wallet,
    /// A peer or another replica sent the transaction. The caller limits how many of these it verifies at once.
    Peer,
    /// A proposed block lists the transaction. It goes before the others, because an attestation waits for it.
    Block,
}

/// The result of verifying a proof with a `bb` that is known to work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum ProofVerdict {
    /// `bb` accepted the proof.
    Valid,
    /// `bb` refused the proof, so the sender is at fault.
    Invalid,
}

/// The verifier's results since this process started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VerifierStatus {
    /// The number of valid proofs.
    pub accepted: u64,
    /// The number of invalid proofs.
    pub refused: u64,
    /// The number of proofs that got no verdict, because `bb` failed or the queue was full.
    pub unanswered: u64,
    /// The reason why the last self-test failed. While it is set, no proof gets a verdict.
    pub fault: Option<String>,
}

/// Verifies the proofs of transactions. Clones share the same processes and queue.
#[derive(Clone, Debug)]
pub struct Verifier(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    bb: Bb,
    wallet_queue: Semaphore,
    /// One permit for each process. Proofs that no block needs take one of these before they queue for `processes`, so that a
    /// block's proofs never wait behind more than one round of them.
    ordinary_turns: Semaphore,
    processes: Semaphore,
    /// The last self-test that passed. The lock is held during a self-test, so that concurrent proofs share it.
    passed: Mutex<PassedSelfTest>,
    status: parking_lot::Mutex<VerifierStatus>,
}

#[derive(Clone, Copy, Debug)]
struct PassedSelfTest {
    at: Instant,
    files: FileStamps,
}

impl Verifier {
    /// Empties `directory`, writes the setup points into it, and runs the first self-test.
    ///
    /// # Errors
    /// [`VerifierError`] if the self-test fails.
    pub async fn start(config: VerifierConfig, directory: &Path) -> Result<Self, VerifierError> {
        let (ordinary_turns, processes) = (Semaphore::new(config.processes), Semaphore::new(config.processes));
        let bb = Bb { config, directory: directory.to_owned() };
        // A killed replica leaves the files of the proofs that it was verifying.
        self_test::ignore_missing(std::fs::remove_dir_all(directory)).map_err(|error| bb.files_error(error))?;
        let passed = Mutex::new(PassedSelfTest { files: self_test::run(&bb).await?, at: Instant::now() });
        let (wallet_queue, status) = (Semaphore::new(MAX_WALLET_PROOFS), parking_lot::Mutex::default());
        Ok(Self(Arc::new(Inner { bb, wallet_queue, ordinary_turns, processes, passed, status })))
    }

    /// Verifies a transaction's proof against its public inputs. Dropping the future kills its `bb` process.
    ///
    /// # Errors
    /// [`VerifierError`] if there is no verdict. The transaction must then be treated neither as valid nor as its sender's fault.
    pub async fn verify(&self, tx: &Tx, source: ProofSource) -> Result<ProofVerdict, VerifierError> {
        let verdict = self.queue_and_verify(tx, source).await;
        let status = &mut *self.0.status.lock();
        let (count, result) = match verdict {
            Ok(ProofVerdict::Valid) => (&mut status.accepted, "accepted"),
            Ok(ProofVerdict::Invalid) => (&mut status.refused, "refused"),
            Err(_) => (&mut status.unanswered, "unanswered"),
        };
        *count = count.saturating_add(1);
        metrics::counter!("ollin_proofs_total", "result" => result).increment(1);
        verdict
    }

    /// Returns the counts of verdicts, and the current fault.
    pub fn status(&self) -> VerifierStatus {
        self.0.status.lock().clone()
    }

    /// Repeats the self-test forever: every ten minutes, after a change of the files, and every few seconds while it fails.
    pub async fn monitor(self) -> Infallible {
        loop {
            tokio::time::sleep(MONITOR_INTERVAL).await;
            // The failure is logged, and kept in the status.
            drop(self.refresh_self_test(&mut *self.0.passed.lock().await, SELF_TEST_INTERVAL).await);
        }
    }

    async fn queue_and_verify(&self, tx: &Tx, source: ProofSource) -> Result<ProofVerdict, VerifierError> {
        let _place = match source {
            ProofSource::Wallet => Some(self.0.wallet_queue.try_acquire().map_err(|_| VerifierError::Busy)?),
            ProofSource::Peer | ProofSource::Block => None,
        };
        let _turn = if source == ProofSource::Block { None } else { Some(self.0.ordinary_turns.acquire().await) };
        let _process = self.0.processes.acquire().await;
        let call = VerifyCall::of_transaction(tx);
        match self.verify_once(&call).await {
            Err(error @ VerifierError::OutOfOrder { .. }) => Err(error),
            Err(error) => {
                tracing::warn!(hash = %tx.hash, %error, "a proof got no verdict, and is tried once more");
                self.verify_once(&call).await
            }
            verdict => verdict,
        }
    }

    async fn verify_once(&self, call: &VerifyCall) -> Result<ProofVerdict, VerifierError> {
        let files_before = self.require_self_test(Duration::MAX).await?;
        let exit = self.0.bb.verify(call).await;
        let max_age = if matches!(exit, Ok(VerifyExit::Accepted)) { Duration::MAX } else { CONFIRMATION_MAX_AGE };
        // A self-test that had to repair the points shows nothing about the call before it.
        if self.require_self_test(max_age).await? != files_before {
            return Err(VerifierError::Changed);
        }
        Ok(if exit? == VerifyExit::Accepted { ProofVerdict::Valid } else { ProofVerdict::Invalid })
    }

    /// Makes sure that a self-test has passed within `max_age` on the current files. After a failed self-test it returns an error at
    /// once, so that callers do not wait for a `bb` that hangs.
    async fn require_self_test(&self, max_age: Duration) -> Result<FileStamps, VerifierError> {
        let require_no_fault = || self.status().fault.map_or(Ok(()), |reason| Err(VerifierError::OutOfOrder { reason }));
        require_no_fault()?;
        let mut passed = self.0.passed.lock().await;
        require_no_fault()?;
        self.refresh_self_test(&mut passed, max_age).await
    }

    /// Runs a self-test, unless the last one passed within `max_age` on the current files.
    async fn refresh_self_test(&self, passed: &mut PassedSelfTest, max_age: Duration) -> Result<FileStamps, VerifierError> {
        let earlier_fault = self.status().fault;
        if earlier_fault.is_none() && passed.at.elapsed() < max_age && passed.files == FileStamps::read(&self.0.bb) {
            return Ok(passed.files);
        }
        let tested = self_test::run(&self.0.bb).await.map_err(|error| error.to_string());
        self.0.status.lock().fault = tested.as_ref().err().cloned();
        match (&tested, earlier_fault) {
            (Ok(_), Some(_)) => tracing::info!("the proof verifier works again"),
            (Err(reason), None) => tracing::error!(reason, "the proof verifier is broken: check BB_BINARY_PATH and the disk"),
            (Ok(_), None) | (Err(_), Some(_)) => {}
        }
        *passed = PassedSelfTest { files: tested.map_err(|reason| VerifierError::OutOfOrder { reason })?, at: Instant::now() };
        Ok(passed.files)
    }
}
