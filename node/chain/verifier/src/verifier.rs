//! The verifier's handle, which limits the number of `bb` processes and decides when an exit code can be trusted.

#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ollin_protocol::tx::Tx;
use tokio::sync::{Mutex, Semaphore};

use crate::call::VerifyCall;
use crate::error::VerifierError;
use crate::process::{Bb, Priority, VerifyExit};
use crate::self_test::{self, FileStamps};

/// The maximum number of wallets' proofs that are verified or waiting.
const MAX_WALLET_PROOFS: usize = 64;
/// The same limit for [`ProofSource::Query`]. It is separate and small, because one valid transaction can be queried again and again.
const MAX_QUERIED_PROOFS: usize = 8;
/// The greatest age of a self-test that can confirm a refusal. A flood of bad proofs causes at most one self-test in this time.
const CONFIRMATION_MAX_AGE: Duration = Duration::from_secs(10);
/// The interval between the self-tests of a verifier that works.
const SELF_TEST_INTERVAL: Duration = Duration::from_secs(600);
/// The interval at which the files are checked for changes, and at which a failed self-test is repeated.
const MONITOR_INTERVAL: Duration = Duration::from_secs(5);
/// The timeout for each `bb` process of the first self-test. That test also computes the setup points, often on a host that is
/// busy starting other services, and its failure keeps the replica from starting.
const FIRST_SELF_TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The settings of the verifier.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifierConfig {
    /// The path of `bb`, or of a script that starts it.
    pub binary: PathBuf,
    /// The maximum number of proofs that are verified at the same time.
    pub processes: usize,
    /// The number of threads of each `bb` process.
    pub threads: usize,
    /// The time after which a `bb` process is killed, except in the first self-test.
    pub timeout: Duration,
}

/// The origin of a proof, which decides its place in the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProofSource {
    /// A wallet sent the transaction. Anybody can do that, so the queue for these proofs is bounded here.
    Wallet,
    /// A wallet asks whether the transaction is valid, or a replica without a verifier offers it. These proofs have a short queue.
    Query,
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
    query_queue: Semaphore,
    /// Three stages with one permit for each process. A wallet's proof passes all three, a peer's the last two, and a block's only the
    /// last. A proof therefore never waits behind more than one round of less urgent proofs.
    stages: [Semaphore; 3],
    /// A lock that is held during a self-test, so that concurrent proofs share one.
    testing: Mutex<()>,
    passed: parking_lot::Mutex<PassedSelfTest>,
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
        let stages = std::array::from_fn(|_| Semaphore::new(config.processes));
        let first_config = VerifierConfig { timeout: FIRST_SELF_TEST_TIMEOUT, ..config.clone() };
        let bb = Bb { config: first_config, directory: directory.to_owned() };
        // A killed replica leaves the files of the proofs that it was verifying.
        self_test::ignore_missing(std::fs::remove_dir_all(directory)).map_err(|error| bb.files_error(error))?;
        let passed = PassedSelfTest { files: self_test::run(&bb).await?, at: Instant::now() }.into();
        let bb = Bb { config, ..bb };
        let (wallet_queue, query_queue) = (Semaphore::new(MAX_WALLET_PROOFS), Semaphore::new(MAX_QUERIED_PROOFS));
        let (testing, status) = (Mutex::default(), parking_lot::Mutex::default());
        Ok(Self(Arc::new(Inner { bb, wallet_queue, query_queue, stages, testing, passed, status })))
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
    pub async fn monitor(self) -> ! {
        loop {
            tokio::time::sleep(MONITOR_INTERVAL).await;
            // The failure is logged, and kept in the status.
            drop(self.repeat_self_test_if_due().await);
        }
    }

    async fn queue_and_verify(&self, tx: &Tx, source: ProofSource) -> Result<ProofVerdict, VerifierError> {
        let (queue, first_stage, priority) = match source {
            ProofSource::Wallet => (Some(&self.0.wallet_queue), 0, Priority::Low),
            ProofSource::Query => (Some(&self.0.query_queue), 0, Priority::Low),
            ProofSource::Peer => (None, 1, Priority::Low),
            ProofSource::Block => (None, 2, Priority::Normal),
        };
        let _place = queue.map(Semaphore::try_acquire).transpose().map_err(|_| VerifierError::Busy)?;
        let mut permits = Vec::new();
        for stage in &self.0.stages[first_stage..] {
            permits.push(stage.acquire().await);
        }
        let call = VerifyCall::of_transaction(tx);
        match self.verify_once(&call, priority).await {
            Err(error @ VerifierError::OutOfOrder { .. }) => Err(error),
            Err(error) => {
                tracing::warn!(hash = %tx.hash, %error, "a proof got no verdict, and is tried once more");
                self.verify_once(&call, priority).await
            }
            verdict => verdict,
        }
    }

    async fn verify_once(&self, call: &VerifyCall, priority: Priority) -> Result<ProofVerdict, VerifierError> {
        let files_before = self.require_self_test(Duration::MAX).await?;
        let exit = self.0.bb.verify(call, priority).await;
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
        if let Some(known) = self.last_self_test(max_age) {
            return known;
        }
        let this = self.clone();
        // The test runs in a task of its own. Otherwise a wallet could disconnect to abort it, and have it started again and again.
        let tested = tokio::spawn(async move {
            let _testing = this.0.testing.lock().await;
            match this.last_self_test(max_age) {
                Some(known) => known,
                None => this.run_self_test().await,
            }
        });
        tested.await.unwrap_or_else(|error| Err(VerifierError::OutOfOrder { reason: error.to_string() }))
    }

    async fn repeat_self_test_if_due(&self) -> Result<FileStamps, VerifierError> {
        let _testing = self.0.testing.lock().await;
        match self.last_self_test(SELF_TEST_INTERVAL) {
            Some(Ok(files)) => Ok(files),
            Some(Err(_)) | None => self.run_self_test().await,
        }
    }

    /// Returns the result of the last self-test, or `None` if it passed longer than `max_age` ago or on other files.
    fn last_self_test(&self, max_age: Duration) -> Option<Result<FileStamps, VerifierError>> {
        if let Some(reason) = self.status().fault {
            return Some(Err(VerifierError::OutOfOrder { reason }));
        }
        let PassedSelfTest { at, files } = *self.0.passed.lock();
        (at.elapsed() < max_age && files == FileStamps::read(&self.0.bb)).then_some(Ok(files))
    }

    /// Runs a self-test and records its result. The caller must hold the lock `testing`.
    async fn run_self_test(&self) -> Result<FileStamps, VerifierError> {
        let tested = self_test::run(&self.0.bb).await.map_err(|error| error.to_string());
        if let Ok(files) = tested {
            *self.0.passed.lock() = PassedSelfTest { at: Instant::now(), files };
        }
        let earlier_fault = std::mem::replace(&mut self.0.status.lock().fault, tested.as_ref().err().cloned());
        match (&tested, earlier_fault) {
            (Ok(_), Some(_)) => tracing::info!("the proof verifier works again"),
            (Err(reason), None) => tracing::error!(reason, "the proof verifier is broken: check BB_BINARY_PATH and the disk"),
            (Ok(_), None) | (Err(_), Some(_)) => {}
        }
        tested.map_err(|reason| VerifierError::OutOfOrder { reason })
    }
}
