//! Merging of several keystore files into one keystore, and resolution of their accounts to keys.
//!
//! Source: npm @aztec/node-keystore 4.1.2, `src/loader.ts`. This module is stricter. It also detects duplicate attesters that
//! come from JSON V3 files or mnemonics. It rejects files that contradict each other, whereas the official loader uses the last
//! file's value.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use alloy_primitives::{Address, B256};
use ollin_protocol::field::Fr;
use reqwest::Url;

use super::bls::BlsSource;
use super::diagnostics::LoadDiagnostics;
use super::open::LocatedSigner;
use super::parse::MOVE_TO_BACKUP;
use super::purpose::KeystorePurpose;
use super::warning::KeystoreWarningCode;
use crate::attester::AttesterEntry;
use crate::document::entries::{Documents, FullEntry, LocatedAccount, entries, top_level, top_level_accounts};
use crate::document::{SignerAccess, SignerField};
use crate::fault::FieldLocation;
use crate::key_set::KeySet;
use crate::signer::Signer;

/// The attesters, publishers and BLS keys of all keystore files together.
#[derive(Default)]
pub(super) struct ResolvedKeys {
    pub(super) keys: KeySet,
    pub(super) bls: BTreeMap<Address, BlsSource>,
    places: BTreeMap<Address, FieldLocation>,
    /// The default publishers, once a validator has used them.
    default_publishers: Option<PublisherList>,
}

/// The addresses of a validator's publishers. A clone shares them.
#[derive(Clone)]
struct PublisherList {
    in_order: Arc<[Address]>,
    set: Arc<BTreeSet<Address>>,
}

/// Merges the files and resolves every account to a key or a remote signer.
pub(super) fn resolve(documents: &Documents, purpose: KeystorePurpose, reading: &mut LoadDiagnostics) -> ResolvedKeys {
    check_agreement(documents, reading);
    report_empty_publisher_lists(purpose, reading);
    let (mut default_publishers, mut funders) = (Vec::new(), Vec::new());
    for (_, accounts) in top_level_accounts(documents) {
        default_publishers.extend(resolve_publishers(accounts.publishers, purpose, reading));
        funders.extend(accounts.funders);
    }
    let mut resolved = ResolvedKeys::default();
    let entries = entries(documents);
    let is_empty = entries.is_empty();
    for entry in entries {
        resolved.add(entry, &default_publishers, purpose, reading);
    }
    let publishers = Arc::new(BTreeSet::from_iter(resolved.keys.publishers.keys().copied()));
    for funder in open_senders(funders, reading).iter().filter_map(Signer::sender_key) {
        resolved.keys.add_funder(funder, &publishers);
    }
    if let Some(path) = documents.keys().next().filter(|_| is_empty && reading.faults.is_empty()) {
        let (place, remedy) = (FieldLocation::file(path).key("validators"), "a replica without attesters has no duty");
        reading.fault(place.fault("is empty here and in all other files", "at least one validator", remedy));
    }
    resolved
}

fn report_empty_publisher_lists(purpose: KeystorePurpose, reading: &mut LoadDiagnostics) {
    for fault in std::mem::take(&mut reading.empty_publisher_lists) {
        match purpose {
            KeystorePurpose::Sequencing => reading.fault(fault),
            KeystorePurpose::Validating => {
                reading
                    .warn(KeystoreWarningCode::Publisher, format!("a replica with --sequencer refuses this keystore: {fault}"));
            }
            KeystorePurpose::Signing | KeystorePurpose::Listing => {}
        }
    }
}

/// Reports the files that contradict each other.
fn check_agreement(documents: &Documents, reading: &mut LoadDiagnostics) {
    let Some((first_path, first)) = documents.first_key_value() else { return };
    for (path, document) in documents.iter().filter(|(_, document)| document.schema_version != first.schema_version) {
        let found = format!("is {}, and {} in {}", document.schema_version, first.schema_version, first_path.display());
        reading.fault(FieldLocation::file(path).key("schemaVersion").fault(found, "one schema version in all files", ""));
    }
    let mut provers = documents.iter().filter(|(_, document)| document.prover.is_some()).map(|(path, _)| path);
    if let (Some(first), Some(second)) = (provers.next(), provers.next()) {
        let found = format!("is set, and in {} too", first.display());
        reading.fault(FieldLocation::file(second).key("prover").fault(found, "at most one prover in all files", MOVE_TO_BACKUP));
    }
    // The fault omits the URL, because a URL may contain credentials.
    let signer_difference = |one: &SignerField, other: &SignerField| {
        let meaning =
            |SignerAccess { remote_signer_url, cert_path, cert_pass }| (Url::parse(&remote_signer_url), cert_path, cert_pass);
        (meaning(one.access()) != meaning(other.access())).then(|| "differs from the value in another file".to_owned())
    };
    require_equal(&top_level(documents, "remoteSigner", |fields| &fields.remote_signer), signer_difference, reading);
    require_equal(
        &top_level(documents, "coinbase", |fields| &fields.coinbase),
        |one, other| difference::<Address>(one, other),
        reading,
    );
    let recipients = top_level(documents, "feeRecipient", |fields| &fields.fee_recipient);
    require_equal(&recipients, |one, other| difference::<B256>(one, other), reading);
}

/// Reports each value that `difference` tells from the first.
fn require_equal<T>(
    values: &[(FieldLocation, &T)],
    difference: impl Fn(&T, &T) -> Option<String>,
    reading: &mut LoadDiagnostics,
) {
    for (place, value) in values {
        if let Some(found) = difference(value, values[0].1) {
            reading.fault(place.fault(found, "one value in all files", "set it per validator, or in one file only"));
        }
    }
}

fn difference<T: std::str::FromStr + PartialEq + std::fmt::Display>(one: &str, other: &str) -> Option<String> {
    let (one, other) = (one.parse::<T>().ok()?, other.parse::<T>().ok()?);
    (one != other).then(|| format!("is {one}, and {other} in another file"))
}

/// Opens the accounts that pay for L1 transactions.
fn resolve_publishers(accounts: Vec<LocatedAccount>, purpose: KeystorePurpose, reading: &mut LoadDiagnostics) -> Vec<Signer> {
    if purpose == KeystorePurpose::Signing {
        return open_senders(accounts, reading);
    }
    let earlier_skipped = reading.skipped_files.len();
    let accounts: Vec<_> = accounts.into_iter().flat_map(|account| account.resolve(reading)).collect();
    if accounts.is_empty() {
        // Without any of these publishers, nobody would pay, or the attesters would pay instead.
        reading.fail_for_files_skipped_after(earlier_skipped);
    }
    check_publishers(accounts, purpose, reading)
}

/// Opens accounts that only official nodes use. A node may hold such a key itself, so an account that cannot be opened on this
/// host is skipped with a warning.
fn open_senders(accounts: Vec<LocatedAccount>, reading: &mut LoadDiagnostics) -> Vec<Signer> {
    let (mut keys, mut skipped) = (Vec::new(), Vec::new());
    for account in accounts {
        let (earlier_faults, earlier_skipped) = (reading.faults.len(), reading.skipped_files.len());
        for LocatedSigner { place, signer, .. } in account.resolve(reading) {
            match signer {
                Signer::Deterministic(_) | Signer::InModule(_) => keys.push(signer),
                Signer::Remote(_) => skipped.push(place.fault("has its key at a remote signer", "a key on this host", "")),
            }
        }
        reading.fail_for_files_skipped_after(earlier_skipped);
        skipped.extend(reading.faults.drain(earlier_faults..));
        // An attester that uses the same certificate must not be left out without a fault.
        reading.certificates.forget_faults();
    }
    for fault in skipped {
        reading.warn(KeystoreWarningCode::Publisher, format!("no transaction is signed for this account: {fault}"));
        reading.skipped_senders.push(fault);
    }
    keys
}

/// Reports the accounts that would pay for L1 transactions but are at a remote signer, which is not used for transactions.
/// Returns all the accounts.
fn check_publishers(accounts: Vec<LocatedSigner>, purpose: KeystorePurpose, reading: &mut LoadDiagnostics) -> Vec<Signer> {
    for LocatedSigner { place, .. } in accounts.iter().filter(|account| matches!(account.signer, Signer::Remote(_))) {
        let remedy = "remote signers are not used for transactions: name an account under `publisher` whose key is on this host or in a hardware module";
        if purpose == KeystorePurpose::Sequencing {
            let expected = "a key on this host for the account that pays on L1";
            reading.fault(place.fault("has its key at a remote signer", expected, remedy));
        } else {
            let message = format!("{place} cannot pay on L1, so a replica with --sequencer refuses this keystore: {remedy}");
            reading.warn(KeystoreWarningCode::Publisher, message);
        }
    }
    accounts.into_iter().map(|account| account.signer).collect()
}

/// Reports a coinbase of zeros, with which L1 reverts every checkpoint (`Rollup__InvalidCoinbase`). It is only a warning where
/// the coinbase is not used.
fn report_zero_coinbase(place: &FieldLocation, purpose: KeystorePurpose, reading: &mut LoadDiagnostics) {
    let remedy = "L1 refuses every checkpoint with a coinbase of zeros: write your own address, or leave the field out to pay the attester";
    let fault = place.fault("is zero", "the address that receives the rewards", remedy);
    match purpose {
        KeystorePurpose::Sequencing | KeystorePurpose::Validating if reading.faults.contains(&fault) => {}
        KeystorePurpose::Sequencing | KeystorePurpose::Validating => reading.fault(fault),
        KeystorePurpose::Signing | KeystorePurpose::Listing => reading.warn(KeystoreWarningCode::Coinbase, fault.to_string()),
    }
}

impl ResolvedKeys {
    fn add(&mut self, entry: FullEntry<'_>, defaults: &[Signer], purpose: KeystorePurpose, reading: &mut LoadDiagnostics) {
        let FullEntry { place, attesters, coinbase, publishers, fee_recipient, funders, .. } = entry;
        let is_faulty = attesters.is_empty();
        let attesters: Vec<_> = attesters.into_iter().flat_map(|account| account.resolve(reading)).collect();
        let payers = match publishers {
            Some(own) => self.add_publishers(&resolve_publishers(own, purpose, reading)),
            None if !defaults.is_empty() || purpose == KeystorePurpose::Signing => {
                let list = self.default_publishers.take().unwrap_or_else(|| self.add_publishers(defaults));
                self.default_publishers.insert(list).clone()
            }
            None => self.add_publishers(&check_publishers(attesters.clone(), purpose, reading)),
        };
        if fee_recipient.is_none() && !is_faulty {
            let remedy = "put the address of your Aztec account there, or 0x and 64 zeros";
            reading.fault(place.key("feeRecipient").fault("is missing", "an Aztec address", remedy));
        }
        let Some(recipient) = fee_recipient.and_then(|text| Fr::from_be_bytes(&text.parse::<B256>().ok()?.0).ok()) else {
            return;
        };
        if recipient == Fr::ZERO {
            let message =
                format!("{} is zero, which loses nothing: Aztec pays the fees to the coinbase", place.key("feeRecipient"));
            reading.note(KeystoreWarningCode::Recipient, message);
        }
        for funder in open_senders(funders, reading).iter().filter_map(Signer::sender_key) {
            self.keys.add_funder(funder, &payers.set);
        }
        if let Some((place, Address::ZERO)) = &coinbase {
            report_zero_coinbase(place, purpose, reading);
        }
        let coinbase = coinbase.map(|(_, coinbase)| coinbase);
        for attester in attesters {
            let address = attester.signer.address();
            let entry = AttesterEntry {
                address,
                coinbase: coinbase.unwrap_or(address),
                names_coinbase: coinbase.is_some(),
                fee_recipient: recipient,
                publishers: Arc::clone(&payers.in_order),
            };
            self.add_attester(entry, attester, reading);
        }
    }

    /// Adds the keys of `payers`, and returns their addresses without repetitions.
    fn add_publishers(&mut self, payers: &[Signer]) -> PublisherList {
        for key in payers.iter().filter_map(Signer::sender_key) {
            self.keys.publishers.entry(key.address()).or_insert(key);
        }
        let mut set = BTreeSet::new();
        let in_order = payers.iter().map(Signer::address).filter(|address| set.insert(*address)).collect();
        PublisherList { in_order, set: Arc::new(set) }
    }

    /// Adds an attester, or records a validation error if it is listed twice. A second entry is either a mistake, or would give
    /// one attester two sets of reward and fee recipients.
    fn add_attester(&mut self, entry: AttesterEntry, attester: LocatedSigner, reading: &mut LoadDiagnostics) {
        let address = entry.address;
        if let Some(known) = self.places.get(&address) {
            let found = format!("is the attester {address}, which is {known} already");
            reading.fault(attester.place.fault(found, "each attester once in all files", MOVE_TO_BACKUP));
            return;
        }
        self.bls.extend(attester.bls.map(|bls| (address, bls)));
        self.places.insert(address, attester.place);
        self.keys.attesters.insert(address, (entry, attester.signer));
    }
}
