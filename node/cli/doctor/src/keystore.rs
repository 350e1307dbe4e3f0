//! Checks the keystore, by loading it as the replica does, and the remote signers and the hardware module that hold
//! its keys.

use std::collections::BTreeSet;
use std::path::Path;

use alloy_primitives::Address;
use ollin_consensus::format_error_chain;
use ollin_keystore::{
    AttesterEntry, BareAddresses, HardwareModule, Keystore, KeystoreError, KeystorePurpose, KeystoreWarningCode, ModuleSettings,
};
use ollin_text::counted;

use crate::check_code::CheckCode;
use crate::report::CheckResult;
use crate::settings::DoctorSettings;

/// The remedy for a remote signer that runs, and whose certificate is refused.
const TRUST_REMEDY: &str = "give the signer a valid certificate for the name in its URL; put that certificate or its authority \
    into a PEM file that the replica can read, name the file in NODE_EXTRA_CA_CERTS, and restart the replica";

/// Checks the keystore and appends the results to `lines`. Returns its attesters, or an empty list if there is no usable
/// keystore.
pub(crate) async fn examine(settings: &DoctorSettings, lines: &mut Vec<CheckResult>) -> Vec<AttesterEntry> {
    let purpose = if settings.signs_only { KeystorePurpose::Signing } else { KeystorePurpose::Sequencing };
    let bare_addresses = BareAddresses::for_module(settings.hardware_module.as_ref());
    match settings.keystore.as_deref().map(|path| Keystore::load_for(path, purpose, bare_addresses)) {
        None if settings.witness => lines.push(CheckResult::ok("keystore", "a witness needs none")),
        None => lines.push(CheckResult::ok("keystore", "none: the keys stay on the official nodes")),
        Some(Err(KeystoreError::Invalid { faults })) => {
            lines.extend(faults.iter().map(|fault| CheckCode::KeystoreInvalid.with_message(fault)))
        }
        Some(Err(error)) => lines.push(CheckCode::KeystoreUnreadable.with_message(format_error_chain(&error))),
        Some(Ok(keystore)) => {
            let attesters: Vec<_> = keystore.attesters().cloned().collect();
            lines.push(CheckResult::ok("keystore", format!("valid, with {}", counted(attesters.len(), "attester"))));
            lines.extend(keystore.warnings().iter().chain(keystore.notes()).filter_map(|warning| match warning.code {
                KeystoreWarningCode::Mode => Some(CheckCode::KeystoreExposed.with_message(&warning.message)),
                KeystoreWarningCode::Recipient if !settings.signs_only => {
                    Some(CheckCode::FeesLost.with_message(&warning.message))
                }
                KeystoreWarningCode::CertificateExpires => {
                    Some(CheckCode::SignerCertificateExpires.with_message(&warning.message))
                }
                KeystoreWarningCode::CertificateInvalid => Some(CheckCode::SignerCertificateDates.with_message(&warning.message)),
                KeystoreWarningCode::Unused
                | KeystoreWarningCode::Publisher
                | KeystoreWarningCode::Coinbase
                | KeystoreWarningCode::Recipient => None,
            }));
            if let Some(module) = settings.hardware_module.clone() {
                lines.push(hardware_module(module, &settings.data_directory, &keystore.module_accounts()).await);
            }
            // The chain id and rollup address are placeholders. That is safe because the doctor has no grant, so it cannot sign
            // anything.
            lines.extend(signers(&keystore.bind(settings.replica, 0, Address::ZERO, None), &attesters).await);
            return attesters;
        }
    }
    Vec::new()
}

/// Logs in to the token, and checks that the keys of `accounts` sign.
async fn hardware_module(settings: ModuleSettings, data_directory: &Path, accounts: &BTreeSet<Address>) -> CheckResult {
    let faulty = |message: String| CheckCode::ModuleFaulty.with_message(message).concerning(accounts.clone());
    let data_directory = data_directory.to_owned();
    let list = move || {
        HardwareModule::start(settings, Some(&data_directory)).map(|module| (module.client().wait_for_addresses(), module))
    };
    let (addresses, module) = match tokio::task::spawn_blocking(list).await.unwrap_or_else(|error| Err(error.into())) {
        Ok((Ok(addresses), module)) => (addresses, module),
        Ok((Err(fault), _)) => return faulty(format_error_chain(&*fault)),
        Err(error) => return faulty(error.to_string()),
    };
    if !accounts.is_subset(&addresses) {
        let lacking = ollin_text::comma_separated(accounts.difference(&addresses));
        return CheckCode::ModuleLacksKey
            .with_message(format!("the token has no pair of keys for {lacking}"))
            .concerning(accounts - &addresses);
    }
    for account in accounts {
        if let Err(fault) = module.client().check_key(*account).await {
            return faulty(format!("the key of {account} does not sign: {fault}"));
        }
    }
    CheckResult::ok("keystore", format!("the hardware module signs with {}", counted(accounts.len(), "key")))
}

async fn signers(keystore: &Keystore, attesters: &[AttesterEntry]) -> Vec<CheckResult> {
    // Poll twice, because a remote signer counts as faulty only after two consecutive failed polls.
    keystore.poll_signers().await;
    keystore.poll_signers().await;
    let silent = |address: &Address| {
        let message = format!("attester {address}: {}", keystore.signer_fault(address)?);
        let result = CheckCode::SignerSilent.with_message(message).concerning([*address]);
        Some(if keystore.distrusts_signer(address) { CheckResult { cure: Some(TRUST_REMEDY), ..result } } else { result })
    };
    attesters.iter().filter_map(|attester| silent(&attester.address)).collect()
}
