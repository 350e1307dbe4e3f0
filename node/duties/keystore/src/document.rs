//! Keystores as data, which the loader opens, and which the commands compare, merge and write. Nothing here can sign.
//!
//! A [`KeystoreDocument`] is one file as it is written. A [`KeystoreFolder`] holds the documents that a node reads together, with
//! the files that they refer to. Its [`KeystoreTable`] says what they mean, with every default applied and every address known.
//!
//! The loader's parser makes the documents. Like the official one it refuses unknown fields, so writing a document loses no field.
//! The types hold secrets, and therefore do not implement `Debug`.

mod account;
mod coinbase_text;
pub(crate) mod entries;
mod folder;
mod merge;
mod references;
mod table;
#[cfg(test)]
mod tests;

pub use account::{Account, Accounts, MnemonicRange, Secret, SignerAccess, SignerField};
pub use folder::{KeystoreFolder, attester_addresses};
pub use references::REFERENCED_FOLDER;
use serde::Serialize;
pub use table::{FileAccounts, KeystoreTable, TableAccount, TableEntry};

/// The content of a keystore file.
#[derive(Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct KeystoreDocument {
    pub schema_version: u64,
    pub validators: Vec<Validator>,
    /// The top-level fields. They apply to the validators of all files in a folder.
    #[serde(flatten)]
    pub defaults: ValidatorFields,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slasher: Option<Accounts>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prover: Option<Prover>,
}

/// An entry of `validators`.
#[derive(Clone, PartialEq, Eq, Serialize)]
pub struct Validator {
    pub attester: Accounts,
    #[serde(flatten)]
    pub fields: ValidatorFields,
}

/// The fields that both a validator and a whole file may have.
#[derive(Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ValidatorFields {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub coinbase: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fee_recipient: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote_signer: Option<SignerField>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub publisher: Option<Accounts>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub funding_account: Option<Accounts>,
}

/// The field `prover`, which only official nodes use.
#[derive(Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Prover {
    Plain(Accounts),
    WithId { id: String, publisher: Accounts },
}

impl KeystoreDocument {
    /// Formats the document, with its fields in alphabetical order.
    pub fn to_bytes(&self) -> Vec<u8> {
        format!("{:#}", serde_json::json!(self)).into_bytes()
    }

    /// Removes the publishers and the funding accounts.
    pub fn remove_senders(&mut self) {
        for fields in self.fields_mut() {
            fields.publisher = None;
            fields.funding_account = None;
        }
    }

    fn fields_mut(&mut self) -> impl Iterator<Item = &mut ValidatorFields> {
        self.validators.iter_mut().map(|validator| &mut validator.fields).chain([&mut self.defaults])
    }

    /// Returns the fields outside `validators` that hold accounts.
    fn top_level_accounts_mut(&mut self) -> impl Iterator<Item = &mut Accounts> {
        self.defaults.senders_mut().chain(&mut self.slasher).chain(self.prover.as_mut().map(Prover::accounts_mut))
    }

    fn for_each_account_field(&mut self, mut change: impl FnMut(&mut Accounts)) {
        self.top_level_accounts_mut().for_each(&mut change);
        for validator in &mut self.validators {
            change(&mut validator.attester);
            validator.fields.senders_mut().for_each(&mut change);
        }
    }
}

impl ValidatorFields {
    fn senders_mut(&mut self) -> impl Iterator<Item = &mut Accounts> {
        self.publisher.iter_mut().chain(&mut self.funding_account)
    }
}

impl Prover {
    const fn accounts(&self) -> &Accounts {
        let (Self::Plain(accounts) | Self::WithId { publisher: accounts, .. }) = self;
        accounts
    }

    pub const fn accounts_mut(&mut self) -> &mut Accounts {
        let (Self::Plain(accounts) | Self::WithId { publisher: accounts, .. }) = self;
        accounts
    }
}
