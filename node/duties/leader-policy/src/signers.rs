//! Finds the cluster's attesters that this replica cannot sign for. Either its keystore was not updated when an attester was
//! added, or a remote signer does not respond.

use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::Address;
use ollin_consensus::SigningLog;
use ollin_guard::Usage;
use ollin_keystore::Keystore;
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
    /// The number of the cluster's native attesters that have not been released.
    native: usize,
    native_faulty: usize,
    lacks_keys: bool,
    /// The attesters that this replica cannot sign for, each with the reason.
    pub of: Vec<(Address, String)>,
}

impl SigningFaults {
    /// Collects the current signing problems, ignoring released attesters. A witness needs no keys, so it never has any such
    /// problem.
    pub fn of(log: &SigningLog, chain: &ChainHandles) -> Self {
        let mut faults = Self::default();
        if chain.is_witness {
            return faults;
        }
        for (attester, state) in log.attesters().into_iter().filter(|(_, state)| state.released.is_none()) {
            // A missing key is not a problem for a drop-in attester, whose key may stay on the official nodes.
            let lack = match state.usage {
                Usage::Native if chain.archiver.is_none() => {
                    Some("it is native, and this replica was started without --sequencer")
                }
                Usage::Native if !chain.keystore.holds(&attester) => Some("its keystore holds no key of it"),
                Usage::Native | Usage::DropIn => None,
            };
            let fault = lack.map(str::to_owned).or_else(|| chain.keystore.signer_fault(&attester));
            if state.usage == Usage::Native {
                faults.native += 1;
                faults.native_faulty += usize::from(fault.is_some());
                faults.lacks_keys |= lack.is_some();
            }
            faults.of.extend(fault.map(|reason| (attester, reason)));
        }
        faults
    }

    /// Returns whether this replica can sign for all, some or none of the native attesters, for its health report.
    ///
    /// If only some remote signers are unresponsive, the result is still `All`, because they may be down for all replicas.
    /// Drop-in attesters are ignored, because their duties are signed by whichever replica receives the request.
    pub fn signs(&self) -> KeyCoverage {
        match self.native_faulty {
            0 => KeyCoverage::All,
            faulty if faulty == self.native => KeyCoverage::None,
            _ if self.lacks_keys => KeyCoverage::Some,
            _ => KeyCoverage::All,
        }
    }
}
