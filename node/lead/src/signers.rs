//! Attesters of the cluster for whom this replica could not sign: its keystore was forgotten when one was added, or a remote signer is
//! silent.

use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::Address;
use ollin_consensus::SigningLog;
use ollin_guard::Usage;
use ollin_keystore::Keystore;
use tokio_util::sync::CancellationToken;

use crate::chain::Chain;
use crate::fitness::Signs;

/// Pause between two looks at the remote signers.
const EVERY: Duration = Duration::from_secs(5);

/// Asks the remote signers until `shutdown`.
pub async fn watch(keystore: Arc<Keystore>, shutdown: CancellationToken) {
    let looks = async {
        loop {
            keystore.look_at_signers().await;
            tokio::time::sleep(EVERY).await;
        }
    };
    tokio::select! {
        () = shutdown.cancelled() => {}
        () = looks => {}
    }
}

/// What keeps a replica from signing for the cluster's attesters.
#[derive(Debug, Default)]
pub struct Faults {
    /// Native attesters, and how many of them this replica cannot sign for.
    native: usize,
    native_faulty: usize,
    lacks_keys: bool,
    /// Each with its reason.
    pub of: Vec<(Address, String)>,
}

impl Faults {
    /// As of now; those that were released are nobody's business any more. A witness has no keys, and needs none.
    pub fn of(log: &SigningLog, chain: &Chain) -> Self {
        let mut faults = Self::default();
        if chain.is_witness {
            return faults;
        }
        for (attester, state) in log.attesters().into_iter().filter(|(_, state)| state.released.is_none()) {
            // The key of a drop-in attester may stay on the official nodes.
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

    /// For the report to the others. One remote signer of many that is silent moves nobody: it may be silent to all. Nor does the signer of
    /// a drop-in attester, whose duties are signed where they are asked for.
    pub fn signs(&self) -> Signs {
        match self.native_faulty {
            0 => Signs::All,
            faulty if faulty == self.native => Signs::None,
            _ if self.lacks_keys => Signs::Some,
            _ => Signs::All,
        }
    }
}
