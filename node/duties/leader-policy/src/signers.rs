//! Finds the cluster's attesters that this replica cannot sign for. Either its keystore was not updated when an attester was
//! added, or a remote signer or the hardware module does not respond.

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
    /// The attesters that this replica cannot sign for, each with the reason. A fault of the hardware module is left out
    /// while another attester signs. It has a warning of its own, and must not make the replica unready.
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
        let (mut in_module, mut signs_for_some) = (Vec::new(), false);
        for (attester, state) in log.attesters().into_iter().filter(|(_, state)| state.released.is_none()) {
            // A missing key is not a problem for a drop-in attester, whose key may stay on the official nodes.
            let lack = match state.usage {
                Usage::Native if chain.archiver.is_none() => {
                    Some("it is native, and this replica was started without --sequencer")
                }
                Usage::Native if !chain.keystore.holds(&attester) => Some("its keystore holds no key of it"),
                Usage::Native | Usage::DropIn => None,
            };
            let publishers_fault = || (state.usage == Usage::Native).then(|| chain.keystore.publishers_fault(&attester))?;
            let module_fault = chain.keystore.attester_module_fault(&attester).or_else(publishers_fault);
            let fault = lack.map(str::to_owned).or_else(|| chain.keystore.signer_fault(&attester)).or(module_fault.clone());
            if state.usage == Usage::Native {
                faults.native += 1;
                faults.native_faulty += usize::from(fault.is_some());
                faults.lacks_keys |= lack.is_some() || module_fault.is_some();
            }
            signs_for_some |= fault.is_none();
            let list = if fault == module_fault { &mut in_module } else { &mut faults.of };
            list.extend(fault.map(|reason| (attester, reason)));
        }
        if !signs_for_some {
            faults.of.extend(in_module);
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
