//! Checks the keystore, by loading it as the replica does, and the remote signers that it names.

use alloy_primitives::Address;
use ollin_consensus::format_error_chain;
use ollin_keystore::{AttesterEntry, Keystore, KeystoreError, KeystorePurpose, KeystoreWarningCode};

use crate::diagnosis::Diagnosis;
use crate::report::CheckResult;
use crate::settings::DoctorSettings;

/// Checks the keystore and appends the results to `lines`. Returns its attesters, or an empty list if there is no usable
/// keystore.
pub(crate) async fn examine(settings: &DoctorSettings, lines: &mut Vec<CheckResult>) -> Vec<AttesterEntry> {
    let purpose = if settings.signs_only { KeystorePurpose::Signing } else { KeystorePurpose::Sequencing };
    match settings.keystore.as_deref().map(|path| Keystore::load_for(path, purpose)) {
        None if settings.witness => lines.push(CheckResult::ok("keystore", "a witness needs none")),
        None => lines.push(CheckResult::ok("keystore", "none: the keys stay on the official nodes")),
        Some(Err(KeystoreError::Invalid { faults })) => {
            lines.extend(faults.iter().map(|fault| Diagnosis::KeystoreInvalid.with_message(fault)))
        }
        Some(Err(error)) => lines.push(Diagnosis::KeystoreUnreadable.with_message(format_error_chain(&error))),
        Some(Ok(keystore)) => {
            let attesters: Vec<_> = keystore.attesters().cloned().collect();
            lines.push(CheckResult::ok("keystore", format!("valid, with {} attester(s)", attesters.len())));
            lines.extend(keystore.warnings().iter().chain(keystore.notes()).filter_map(|warning| match warning.code {
                KeystoreWarningCode::Mode => Some(Diagnosis::KeystoreExposed.with_message(&warning.message)),
                KeystoreWarningCode::Recipient if !settings.signs_only => {
                    Some(Diagnosis::FeesLost.with_message(&warning.message))
                }
                KeystoreWarningCode::Unused
                | KeystoreWarningCode::Publisher
                | KeystoreWarningCode::Coinbase
                | KeystoreWarningCode::Recipient => None,
            }));
            // The chain id and rollup address are placeholders. That is safe because the doctor has no grant, so it cannot sign
            // anything.
            lines.extend(signers(&keystore.bind(settings.replica, 0, Address::ZERO, None), &attesters).await);
            return attesters;
        }
    }
    Vec::new()
}

async fn signers(keystore: &Keystore, attesters: &[AttesterEntry]) -> Vec<CheckResult> {
    // Poll twice, because a remote signer counts as faulty only after two consecutive failed polls.
    keystore.poll_signers().await;
    keystore.poll_signers().await;
    let silent =
        |address| Some(Diagnosis::SignerSilent.with_message(format!("attester {address}: {}", keystore.signer_fault(address)?)));
    attesters.iter().filter_map(|attester| silent(&attester.address)).collect()
}
