//! Merging of several keystore files into one keystore, and resolution of their accounts to keys.
//!
//! Source: npm @aztec/node-keystore 4.1.2, `src/loader.ts`. This module is stricter. It also detects duplicate attesters that
//! come from JSON V3 files or mnemonics. It rejects files that contradict each other, whereas the official loader uses the last
//! file's value.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use alloy_primitives::Address;
use ollin_protocol::field::Fr;

use super::account::{LocatedAccount, LocatedSigner};
use super::bls::BlsSource;
use super::diagnostics::LoadDiagnostics;
use super::document::{self, FeeRecipientField, MOVE_TO_BACKUP, ParsedFile, ValidatorEntry};
use super::purpose::KeystorePurpose;
use super::remote_signer::SignerSettings;
use super::warning::KeystoreWarningCode;
use crate::attester::AttesterEntry;
use crate::fault::FieldLocation;
use crate::json::Json;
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

/// The top-level defaults for validators, merged from all keystore files with schema version 2.
struct MergedDefaults {
    publishers: Vec<Signer>,
    coinbase: Option<Address>,
    /// The location of the default coinbase, for messages.
    coinbase_place: Option<FieldLocation>,
    fee_recipient: Option<Fr>,
}

/// Returns the default remote signer for accounts that specify none. A top-level `remoteSigner` in one file applies to all files,
/// so differing values are a fault.
pub(super) fn default_signer(files: &[(FieldLocation, Json)], reading: &mut LoadDiagnostics) -> Option<Rc<SignerSettings>> {
    let mut known: Option<Rc<SignerSettings>> = None;
    for (place, json) in files {
        let Some(signer) = document::signer(place, json, reading) else { continue };
        if known.as_ref().is_some_and(|known| !known.is_same(&signer)) {
            // The fault omits the URL, because a URL may contain credentials.
            let fault = "differs from the value in another file";
            reading.fault(place.key("remoteSigner").fault(
                fault,
                "one value in all files",
                "set it per validator, or in one file only",
            ));
        }
        known = Some(signer);
    }
    known
}

/// Merges the parsed files and resolves every account to a key or a remote signer.
pub(super) fn resolve(mut documents: Vec<ParsedFile>, purpose: KeystorePurpose, reading: &mut LoadDiagnostics) -> ResolvedKeys {
    check_versions(&documents, reading);
    report_empty_publisher_lists(purpose, reading);
    let mut provers = documents.iter().filter(|document| document.has_prover);
    if let (Some(first), Some(second)) = (provers.next(), provers.next()) {
        let found = format!("is set, and in {} too", first.place.path().display());
        reading.fault(second.place.key("prover").fault(found, "at most one prover in all files", MOVE_TO_BACKUP));
    }
    let first = documents.first().map(|document| document.place.clone());
    let mut resolved = ResolvedKeys::default();
    let funders = documents.iter_mut().flat_map(|document| std::mem::take(&mut document.funders)).collect();
    let (shared, validators) = merge_defaults(documents, purpose, reading);
    let is_empty = validators.is_empty();
    for validator in validators {
        resolved.add(validator, &shared, purpose, reading);
    }
    let publishers = Arc::new(BTreeSet::from_iter(resolved.keys.publishers.keys().copied()));
    for funder in open_senders(funders, reading).iter().filter_map(Signer::sender_key) {
        resolved.keys.add_funder(funder, &publishers);
    }
    if let Some(place) = first.filter(|_| is_empty && reading.faults.is_empty()) {
        let remedy = "a replica without attesters has no duty";
        reading.fault(place.key("validators").fault("is empty here and in all other files", "at least one validator", remedy));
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

fn check_versions(documents: &[ParsedFile], reading: &mut LoadDiagnostics) {
    let Some(first) = documents.first() else { return };
    for document in documents.iter().filter(|document| document.version != first.version) {
        let found = format!("is {}, and {} in {}", document.version, first.version, first.place.path().display());
        reading.fault(document.place.key("schemaVersion").fault(found, "one schema version in all files", ""));
    }
}

/// Merges the files' defaults and returns them with all validators. Default publishers are concatenated. The default coinbase and
/// fee recipient must be equal in all files that set them.
fn merge_defaults(
    documents: Vec<ParsedFile>,
    purpose: KeystorePurpose,
    reading: &mut LoadDiagnostics,
) -> (MergedDefaults, Vec<ValidatorEntry>) {
    let mut shared = MergedDefaults { publishers: Vec::new(), coinbase: None, coinbase_place: None, fee_recipient: None };
    let mut validators = Vec::new();
    for document in documents {
        validators.extend(document.validators);
        let defaults = document.defaults;
        shared.publishers.extend(resolve_publishers(defaults.publishers, purpose, reading));
        if let Some((place, coinbase)) = defaults.coinbase {
            set_or_check_equal(&mut shared.coinbase, &place, coinbase, reading);
            shared.coinbase_place = Some(place);
        }
        if let Some((place, recipient)) = defaults.fee_recipient {
            set_or_check_equal(&mut shared.fee_recipient, &place, recipient, reading);
        }
    }
    (shared, validators)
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

fn set_or_check_equal<T: Copy + PartialEq + std::fmt::Display>(
    known: &mut Option<T>,
    place: &FieldLocation,
    value: T,
    reading: &mut LoadDiagnostics,
) {
    match known {
        Some(known) if *known != value => {
            let found = format!("is {value}, and {known} in another file");
            reading.fault(place.fault(found, "one value in all files", "set it per validator, or in one file only"));
        }
        Some(_) | None => *known = Some(value),
    }
}

impl ResolvedKeys {
    fn add(
        &mut self,
        validator: ValidatorEntry,
        shared: &MergedDefaults,
        purpose: KeystorePurpose,
        reading: &mut LoadDiagnostics,
    ) {
        let ValidatorEntry { place, attesters, coinbase, publishers, fee_recipient, funders } = validator;
        let attesters: Vec<_> = attesters.into_iter().flat_map(|account| account.resolve(reading)).collect();
        let payers = match publishers {
            Some(own) => self.add_publishers(&resolve_publishers(own, purpose, reading)),
            None if !shared.publishers.is_empty() || purpose == KeystorePurpose::Signing => {
                let defaults = self.default_publishers.take().unwrap_or_else(|| self.add_publishers(&shared.publishers));
                self.default_publishers.insert(defaults).clone()
            }
            None => self.add_publishers(&check_publishers(attesters.clone(), purpose, reading)),
        };
        let recipient = match (fee_recipient, shared.fee_recipient) {
            (FeeRecipientField::Given(recipient), _) | (FeeRecipientField::Absent, Some(recipient)) => recipient,
            (FeeRecipientField::Absent, None) => {
                let remedy = "put the address of your Aztec account there, or 0x and 64 zeros";
                reading.fault(place.key("feeRecipient").fault("is missing", "an Aztec address", remedy));
                return;
            }
            (FeeRecipientField::Faulty, _) => return,
        };
        if recipient == Fr::ZERO {
            let message =
                format!("{} is zero, which loses nothing: Aztec pays the fees to the coinbase", place.key("feeRecipient"));
            reading.note(KeystoreWarningCode::Recipient, message);
        }
        for funder in open_senders(funders, reading).iter().filter_map(Signer::sender_key) {
            self.keys.add_funder(funder, &payers.set);
        }
        let coinbase_place = coinbase.map(|_| place.key("coinbase")).or_else(|| shared.coinbase_place.clone());
        let coinbase = coinbase.or(shared.coinbase);
        if let Some(place) = coinbase_place.filter(|_| coinbase == Some(Address::ZERO)) {
            report_zero_coinbase(&place, purpose, reading);
        }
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
