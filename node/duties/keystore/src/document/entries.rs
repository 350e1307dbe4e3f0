//! Applies the defaults of a folder of keystores. The replica's loader and the commands' table both begin with the result.
//!
//! Source: npm @aztec/node-keystore 4.1.2, `src/loader.ts`. A top-level field applies to all files, and the last file's value wins.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use alloy_primitives::Address;

use super::{Account, Accounts, KeystoreDocument, Prover, SignerField, ValidatorFields};
use crate::fault::FieldLocation;

/// Keystore files by their paths.
pub(crate) type Documents = BTreeMap<PathBuf, KeystoreDocument>;

/// An entry of `validators`, with the defaults applied.
pub(crate) struct FullEntry<'a> {
    pub(crate) place: FieldLocation,
    /// The entry's position in its file.
    pub(crate) index: usize,
    pub(crate) attesters: Vec<LocatedAccount>,
    /// The coinbase, with the place at which it is written. Without one, each attester gets its own rewards.
    pub(crate) coinbase: Option<(FieldLocation, Address)>,
    pub(crate) fee_recipient: Option<&'a String>,
    /// The entry's own publishers, or `None` if the top-level publishers of all files pay for it.
    pub(crate) publishers: Option<Vec<LocatedAccount>>,
    pub(crate) funders: Vec<LocatedAccount>,
}

/// The accounts at the top level of a file.
pub(crate) struct TopLevelAccounts {
    pub(crate) publishers: Vec<LocatedAccount>,
    pub(crate) funders: Vec<LocatedAccount>,
    pub(crate) slashers: Vec<LocatedAccount>,
    pub(crate) provers: Vec<LocatedAccount>,
}

/// An account that names its remote signer, if it has one.
pub(crate) struct LocatedAccount {
    /// The place of the account's L1 key.
    pub(crate) place: FieldLocation,
    pub(crate) account: Account,
    /// The place at which the remote signer is written.
    pub(crate) signer_place: FieldLocation,
}

type LocatedSignerField<'a> = (FieldLocation, &'a SignerField);

/// Returns the value of a top-level field in each file that has it.
pub(crate) fn top_level<'a, T: 'a>(
    documents: &'a Documents,
    name: &str,
    field: impl Fn(&'a ValidatorFields) -> &'a Option<T>,
) -> Vec<(FieldLocation, &'a T)> {
    let values = documents.iter().filter_map(|(path, document)| Some((path, field(&document.defaults).as_ref()?)));
    values.map(|(path, value)| (FieldLocation::file(path).key(name), value)).collect()
}

/// Returns the entries of all files, in their order.
pub(crate) fn entries(documents: &Documents) -> Vec<FullEntry<'_>> {
    let (default_signer, default_coinbase) = (default_signer(documents), default_coinbase(documents));
    let default_recipient = default_recipient(documents);
    let mut entries = Vec::new();
    for (path, document) in documents {
        for (index, validator) in document.validators.iter().enumerate() {
            let (place, own) = (FieldLocation::file(path).key("validators").index(index), &validator.fields);
            let own_signer = own.remote_signer.as_ref().map(|signer| (place.key("remoteSigner"), signer));
            let locate = |name, accounts| locate(&place.key(name), accounts, own_signer.as_ref().or(default_signer.as_ref()));
            let coinbase = own.coinbase.as_ref().map(|text| (place.key("coinbase"), text)).or_else(|| default_coinbase.clone());
            entries.push(FullEntry {
                index,
                attesters: locate("attester", Some(&validator.attester)),
                coinbase: coinbase.and_then(|(place, text)| Some((place, text.parse().ok()?))),
                fee_recipient: own.fee_recipient.as_ref().or(default_recipient),
                publishers: own.publisher.as_ref().map(|accounts| locate("publisher", Some(accounts))),
                funders: locate("fundingAccount", own.funding_account.as_ref()),
                place,
            });
        }
    }
    entries
}

pub(crate) fn top_level_accounts(documents: &Documents) -> Vec<(&Path, TopLevelAccounts)> {
    let signer = default_signer(documents);
    let mut files = Vec::new();
    for (path, document) in documents {
        let locate = |name, accounts| locate(&FieldLocation::file(path).key(name), accounts, signer.as_ref());
        let accounts = TopLevelAccounts {
            publishers: locate("publisher", document.defaults.publisher.as_ref()),
            funders: locate("fundingAccount", document.defaults.funding_account.as_ref()),
            slashers: locate("slasher", document.slasher.as_ref()),
            provers: locate("prover", document.prover.as_ref().map(Prover::accounts)),
        };
        files.push((path.as_path(), accounts));
    }
    files
}

pub(super) fn default_coinbase(documents: &Documents) -> Option<(FieldLocation, &String)> {
    top_level(documents, "coinbase", |fields| &fields.coinbase).pop()
}

pub(super) fn default_recipient(documents: &Documents) -> Option<&String> {
    top_level(documents, "feeRecipient", |fields| &fields.fee_recipient).pop().map(|(_, text)| text)
}

pub(super) fn default_signer(documents: &Documents) -> Option<LocatedSignerField<'_>> {
    top_level(documents, "remoteSigner", |fields| &fields.remote_signer).pop()
}

/// Returns the accounts of the field at `field`. Those that are only an address get `signer`.
pub(super) fn locate(
    field: &FieldLocation,
    accounts: Option<&Accounts>,
    signer: Option<&LocatedSignerField<'_>>,
) -> Vec<LocatedAccount> {
    let locate_one = |(index, account): (usize, &Account)| {
        let item = if matches!(accounts, Some(Accounts::List(_))) { field.index(index) } else { field.clone() };
        let place = if matches!(account, Account::WithBls { .. }) { item.key("eth") } else { item };
        let signer = signer.filter(|_| matches!(account.eth(), Account::Address(_)));
        let signer_place = signer.map_or(&place, |(place, _)| place).clone();
        LocatedAccount { place, account: account.with_signer(signer.map(|(_, signer)| *signer)), signer_place }
    };
    accounts.into_iter().flat_map(Accounts::items).enumerate().map(locate_one).collect()
}
