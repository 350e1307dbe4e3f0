//! Tests the verifier with a script that fails in place of `bb`. The scenario `proofs` runs the real program.

use std::assert_matches;

use futures::future::join_all;
use futures::poll;
use tempfile::TempDir;

use super::*;
use crate::call::tests::recorded_transactions;

struct FaultyBb(TempDir);

impl FaultyBb {
    fn new(behaviour: &str) -> Self {
        let bb = Self(tempfile::tempdir().unwrap());
        bb.behave(behaviour);
        bb
    }

    fn behave(&self, behaviour: &str) {
        std::fs::write(self.0.path().join("behaviour"), behaviour).unwrap();
    }

    async fn start(&self) -> Result<Verifier, VerifierError> {
        self.start_with_timeout(Duration::from_secs(60)).await
    }

    async fn start_with_timeout(&self, timeout: Duration) -> Result<Verifier, VerifierError> {
        let binary = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/faulty-bb");
        let config = VerifierConfig { binary, processes: 1, threads: 1, timeout };
        Verifier::start(config, &self.0.path().join("bb")).await
    }
}

fn transaction() -> Tx {
    recorded_transactions().remove(0)
}

/// Makes the last self-test too old to confirm a refusal.
fn age_self_test(verifier: &Verifier) {
    verifier.0.passed.lock().at -= CONFIRMATION_MAX_AGE;
}

#[tokio::test]
async fn verifier_startup_fails_with_the_reason_if_the_bb_binary_fails_its_self_test() {
    for (behaviour, reason) in [
        ("accepts-everything", "accepts an invalid proof"),
        ("refuses-everything", "refuses a valid proof"),
        ("other-version", "version 5.0.0, expected 4.1.2"),
        ("missing", "exit status: 127"),
    ] {
        let error = FaultyBb::new(behaviour).start().await.unwrap_err().to_string();
        assert!(error.contains(reason), "{behaviour}: {error}");
    }
}

#[tokio::test]
async fn an_invalid_proof_verdict_is_not_cached_and_every_outcome_is_counted() {
    let (bb, tx) = (FaultyBb::new("invalid"), transaction());
    let verifier = bb.start().await.unwrap();
    assert_eq!(verifier.verify(&tx, ProofSource::Wallet).await.unwrap(), ProofVerdict::Invalid);
    bb.behave("valid");
    assert_eq!(verifier.verify(&tx, ProofSource::Wallet).await.unwrap(), ProofVerdict::Valid);
    bb.behave("dies");
    assert_matches!(verifier.verify(&tx, ProofSource::Wallet).await, Err(VerifierError::Failed { .. }));
    assert_eq!(verifier.status(), VerifierStatus { accepted: 1, refused: 1, unanswered: 1, fault: None });
}

#[tokio::test]
async fn proof_verification_fails_after_the_bb_binary_breaks_until_a_self_test_passes() {
    for behaviour in ["refuses-everything", "missing"] {
        let (bb, tx) = (FaultyBb::new("valid"), transaction());
        let verifier = bb.start().await.unwrap();
        age_self_test(&verifier);
        bb.behave(behaviour);
        assert_matches!(verifier.verify(&tx, ProofSource::Peer).await, Err(VerifierError::OutOfOrder { .. }), "{behaviour}");
        bb.behave("valid");
        assert!(verifier.verify(&tx, ProofSource::Peer).await.is_err());
        verifier.repeat_self_test_if_due().await.unwrap();
        assert_eq!(verifier.verify(&tx, ProofSource::Peer).await.unwrap(), ProofVerdict::Valid);
    }
}

#[tokio::test]
async fn deleted_trusted_setup_files_are_restored_without_rejecting_a_valid_proof() {
    let (bb, tx) = (FaultyBb::new("loses-points"), transaction());
    let verifier = bb.start().await.unwrap();
    assert_eq!(verifier.verify(&tx, ProofSource::Block).await.unwrap(), ProofVerdict::Valid);
    std::fs::remove_dir_all(bb.0.path().join("bb")).unwrap();
    assert_eq!(verifier.verify(&tx, ProofSource::Block).await.unwrap(), ProofVerdict::Valid);
}

#[tokio::test]
async fn proof_verification_times_out_if_the_bb_process_hangs() {
    let bb = FaultyBb::new("hangs");
    let verifier = bb.start_with_timeout(Duration::from_millis(100)).await.unwrap();
    assert!(verifier.verify(&transaction(), ProofSource::Block).await.unwrap_err().to_string().contains("did not finish"));
}

#[tokio::test]
async fn the_first_self_test_may_take_longer_than_a_proof() {
    assert_eq!(FaultyBb::new("valid").start_with_timeout(Duration::ZERO).await.unwrap().status().fault, None);
}

#[tokio::test]
async fn wallet_proofs_have_a_bounded_queue_and_yield_to_block_and_peer_proofs() {
    for urgent in [ProofSource::Block, ProofSource::Peer] {
        let (bb, tx) = (FaultyBb::new("valid"), transaction());
        let verifier = bb.start().await.unwrap();
        let sources = [ProofSource::Wallet; MAX_WALLET_PROOFS].into_iter().chain([ProofSource::Query; MAX_QUERIED_PROOFS]);
        let mut wallets: Vec<_> = sources.map(|source| Box::pin(verifier.verify(&tx, source))).collect();
        // The only process is taken, so that no proof ends before all are queued.
        let process = verifier.0.stages[2].acquire().await;
        for wallet in &mut wallets {
            assert!(poll!(wallet).is_pending());
        }
        for source in [ProofSource::Wallet, ProofSource::Query] {
            assert_matches!(verifier.verify(&tx, source).await, Err(VerifierError::Busy));
        }
        drop(process);
        tokio::select! {
            biased;
            verdict = verifier.verify(&tx, urgent) => assert_eq!(verdict.unwrap(), ProofVerdict::Valid),
            _ = join_all(wallets) => panic!("{urgent:?} waited for all wallets"),
        }
        assert_eq!(verifier.status().accepted, 2, "only the first wallet's proof goes before that of a {urgent:?}");
    }
}

#[tokio::test]
async fn a_verifier_self_test_completes_even_if_its_caller_is_cancelled() {
    let bb = FaultyBb::new("valid");
    let verifier = bb.start().await.unwrap();
    age_self_test(&verifier);
    assert!(poll!(Box::pin(verifier.require_self_test(CONFIRMATION_MAX_AGE))).is_pending());
    // Yielding lets the self-test's task take the lock, which it gives back at its end.
    tokio::task::yield_now().await;
    drop(verifier.0.testing.lock().await);
    assert!(verifier.last_self_test(CONFIRMATION_MAX_AGE).is_some_and(|result| result.is_ok()));
}
