//! Finds the cluster's attesters that this replica cannot sign for. Either its keystore was not updated when an attester was
//! added, or a remote signer or the hardware module does not respond.

use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::Address;
use ollin_consensus::SigningLog;
use ollin_keystore::{Keystore, NativeDuties};
use tokio_util::sync::CancellationToken;

use crate::chain_handles::ChainHandles;
use crate::fitness::KeyCoverage;

/// The interval between health checks of the remote signers.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Polls the remote signers until `shutdown` is cancelled.
pub async fn watch(keystore: Arc<Keystore>, shutdown: CancellationToken) {
    let looks = async {
        loop {
            keystore.poll_signers().await;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::select! {
        () = shutdown.cancelled() => {}
        () = looks => {}
    }
}

/// The problems that prevent this replica from signing for the cluster's attesters.
#[derive(Debug, Default)]
pub struct SigningFaults {
    coverage: KeyCoverage,
    /// The attesters that this replica cannot sign for, each with the reason.
    pub of: Arc<[(Address, String)]>,
}

impl SigningFaults {
    /// Collects the current signing problems, ignoring released attesters. A witness needs no keys, so it never has any such
    /// problem.
    pub fn of(log: &SigningLog, chain: &ChainHandles) -> Self {
        if chain.is_witness {
            return Self::default();
        }
        let native_duties = if chain.archiver.is_some() { NativeDuties::Served } else { NativeDuties::NotServed };
        let faults = chain.keystore.attester_faults(log, native_duties);
        let coverage = match faults.native_faulty {
            0 => KeyCoverage::All,
            faulty if faulty == faults.native => KeyCoverage::None,
            _ if faults.lacks_keys => KeyCoverage::Some,
            _ => KeyCoverage::All,
        };
        Self { coverage, of: Arc::clone(&faults.reasons) }
    }

    /// Returns whether this replica can sign for all, some or none of the native attesters, for its health report.
    ///
    /// If only some remote signers are unresponsive, the result is still `All`, because they may be down for all replicas.
    /// Drop-in attesters are ignored, because their duties are signed by whichever replica receives the request.
    pub const fn signs(&self) -> KeyCoverage {
        self.coverage
    }
}
