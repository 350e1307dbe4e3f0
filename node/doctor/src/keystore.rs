//! Checks the keystore, by loading it as the replica does, and the remote signers that it names.

use alloy_primitives::Address;
use ollin_consensus::in_full;
use ollin_keystore::{AttesterEntry, Keystore, KeystoreError};

use crate::ailment::Ailment;
use crate::report::Line;
use crate::settings::Settings;

/// Checks the keystore and appends the results to `lines`. Returns its attesters, or an empty list if there is no usable
/// keystore.
pub(crate) async fn examine(settings: &Settings, lines: &mut Vec<Line>) -> Vec<AttesterEntry> {
    match settings.keystore.as_deref().map(Keystore::load) {
        None if settings.witness => lines.push(Line::ok("keystore", "a witness needs none")),
        None => lines.push(Line::ok("keystore", "none: the keys stay on the official nodes")),
        Some(Err(KeystoreError::Invalid { faults })) => {
            lines.extend(faults.iter().map(|fault| Ailment::KeystoreInvalid.found(fault)))
        }
        Some(Err(error)) => lines.push(Ailment::KeystoreUnreadable.found(in_full(&error))),
        Some(Ok(keystore)) => {
            let attesters: Vec<_> = keystore.attesters().cloned().collect();
            lines.push(Line::ok("keystore", format!("valid, with {} attester(s)", attesters.len())));
            lines.extend(keystore.warnings().iter().filter_map(|warning| match warning.code {
                "keystore_mode" => Some(Ailment::KeystoreExposed.found(&warning.message)),
                "keystore_recipient" if !settings.signs_only => Some(Ailment::FeesLost.found(&warning.message)),
                _ => None,
            }));
            // The chain id and rollup address are placeholders. That is safe because the doctor has no grant, so it cannot sign
            // anything.
            lines.extend(signers(&keystore.bind(settings.replica, 0, Address::ZERO, None), &attesters).await);
            return attesters;
        }
    }
    Vec::new()
}

async fn signers(keystore: &Keystore, attesters: &[AttesterEntry]) -> Vec<Line> {
    // Poll twice, because a remote signer counts as faulty only after two consecutive failed polls.
    keystore.look_at_signers().await;
    keystore.look_at_signers().await;
    let silent = |address| Some(Ailment::SignerSilent.found(format!("attester {address}: {}", keystore.signer_fault(address)?)));
    attesters.iter().filter_map(|attester| silent(&attester.address)).collect()
}
