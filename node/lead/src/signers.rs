//! Attesters of the cluster for whom this replica could not sign: its keystore was forgotten when one was added, or a remote signer is
//! silent.

use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::Address;
use ollin_consensus::SigningLog;
use ollin_keystore::Keystore;
use tokio_util::sync::CancellationToken;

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
    attesters: usize,
    lacks_keys: bool,
    /// Each with its reason.
    pub of: Vec<(Address, String)>,
}

impl Faults {
    /// As of now; those that were released are nobody's business any more. A witness has no keys, and needs none.
    pub fn of(log: &SigningLog, keystore: &Keystore) -> Self {
        if keystore.attesters().next().is_none() {
            return Self::default();
        }
        let bound = log.attesters().into_iter().filter(|(_, state)| state.released.is_none()).map(|(attester, _)| attester);
        let mut faults = Self::default();
        for attester in bound {
            faults.attesters += 1;
            let is_here = keystore.holds(&attester);
            faults.lacks_keys |= !is_here;
            let lacks = || "its keystore holds no key of it".to_owned();
            let fault = if is_here { keystore.signer_fault(&attester) } else { Some(lacks()) };
            faults.of.extend(fault.map(|reason| (attester, reason)));
        }
        faults
    }

    /// For the report to the others. One remote signer of many that is silent moves nobody: it may be silent to all.
    pub fn signs(&self) -> Signs {
        match self.of.len() {
            0 => Signs::All,
            faulty if faulty == self.attesters => Signs::None,
            _ if self.lacks_keys => Signs::Some,
            _ => Signs::All,
        }
    }
}
