//! Derives an official node's keystore. Addresses stand for the keys that the replicas hold, and every other field stays.
//!
//! A node gets one file, because its loader drops the funding account when it merges several.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use alloy_primitives::Address;
use ollin_keystore::document::{
    Account, Accounts, FileAccounts, KeystoreDocument, SignerField, TableAccount, TableEntry, Validator, ValidatorFields,
};

use super::keys::{FolderKeys, file_name};
use super::node_files::{NODE_KEYS, RenderedNode};
use super::publishers::AccountOwners;

const KEYSTORE_FILE: &str = "keystore.json";
/// The most addresses that all entries together get by repeating the default publishers. Beyond it, those stand at the top level.
const MAX_REPEATED_PUBLISHERS: usize = 10_000;

/// A node that gets a keystore.
pub(super) struct KeystoreRecipient<'a> {
    pub(super) keys: &'a FolderKeys,
    pub(super) name: &'a str,
    pub(super) ssh: Option<&'a str>,
    /// The addresses that the node's login may use, or `None` for all.
    pub(super) allowed: Option<BTreeSet<Address>>,
    pub(super) holder: KeyHolder,
}

/// The place of the keys with which a node signs.
pub(super) enum KeyHolder {
    Replicas {
        signer_url: String,
    },
    /// The node has left the cluster, and gets the keys themselves.
    Node,
}

impl<'a> KeystoreRecipient<'a> {
    /// Adds the keystore and the files that it refers to. An entry without a publisher of this node gets the node's first one.
    pub(super) fn write(&self, owners: &AccountOwners, node: &mut RenderedNode) {
        let FolderKeys { keystores, table, senders, .. } = self.keys;
        let is_own = |key: &&TableAccount| self.owns(key, owners) && self.can_pay_with(key);
        let spare = table.publishers().find(is_own);
        node.lacks_publisher = spare.is_none();
        // The replicas let a funding account pay only publishers whose keys they hold.
        let holds_publishers = table.publishers().filter(is_own).all(|key| senders.contains(&key.address));
        let funder_among = |funders: Vec<&TableAccount>| {
            let usable = funders.into_iter().filter(|key| self.can_pay_with(key));
            let funder = usable.min_by_key(|key| !self.owns(key, owners))?;
            Some(Accounts::One(if holds_publishers { self.listed(funder) } else { funder.account.clone() }))
        };
        let mut document = self.top_level(owners);
        document.defaults.funding_account = funder_among(self.top_level_accounts(owners, |file| &file.funders));
        let entries = Vec::from_iter(table.entries.iter().filter(|entry| self.signs_for(entry)));
        let mut publishers_of = |entry: &TableEntry| {
            let mut publishers = Vec::from_iter(entry.publishers.iter().filter(is_own));
            if publishers.is_empty() {
                publishers.extend(spare);
            }
            node.publishers.extend(publishers.iter().map(|key| key.address));
            Accounts::of(publishers.into_iter().map(|key| self.listed(key)))
        };
        let with_defaults = Vec::from_iter(entries.iter().filter(|entry| entry.has_default_publishers));
        let mut defaults = with_defaults.first().and_then(|entry| publishers_of(entry));
        let default_count = defaults.as_ref().map_or(0, |list| list.items().len());
        if default_count > 1 && default_count * with_defaults.len() > MAX_REPEATED_PUBLISHERS {
            document.defaults.publisher = defaults.take();
        }
        for entry in entries {
            let attesters = Vec::from_iter(entry.attesters.iter().filter(|key| self.may_use(&key.address)));
            node.attesters.extend(attesters.iter().map(|key| key.address));
            let funders = entry.funders.iter().filter(|key| owners.get(&key.address).is_none_or(|owner| owner == self.name));
            let fields = ValidatorFields {
                publisher: if entry.has_default_publishers { defaults.clone() } else { publishers_of(entry) },
                funding_account: funder_among(funders.collect()),
                remote_signer: None,
                ..keystores.documents[&entry.file].validators[entry.index].fields.clone()
            };
            document
                .validators
                .push(Validator { attester: Accounts::List(attesters.into_iter().map(|key| self.held(key)).collect()), fields });
        }
        let mut own = keystores.clone();
        own.documents = [(KEYSTORE_FILE.into(), document)].into();
        let mut files = own.relocate(node.environment.get("KEY_STORE_DIRECTORY").map_or(NODE_KEYS, String::as_str));
        files.extend(own.files().map(|(path, contents)| (file_name(path), contents)));
        node.signing_files.extend(files.into_iter().map(|(name, contents)| (format!("{NODE_KEYS}/{name}"), contents)));
    }

    /// Returns the keystore without its validators and its funding account. The companion becomes the default signer, so the
    /// slashers and the prover name their own.
    fn top_level(&self, owners: &AccountOwners) -> KeystoreDocument {
        let keystores = &self.keys.keystores;
        let signer_url = match &self.holder {
            KeyHolder::Replicas { signer_url } => Some(signer_url),
            KeyHolder::Node => None,
        };
        let field = |keys: Vec<&TableAccount>| {
            // An attester's key must not reach a node as a slasher's or a prover's.
            let is_attester = |key: &TableAccount| self.keys.attesters.contains(&key.address);
            let is_withheld = |key: &TableAccount| signer_url.is_none() && is_attester(key) && !self.may_use(&key.address);
            let given = keys.into_iter().filter(|key| !is_withheld(key));
            Accounts::of(given.map(|key| if is_attester(key) { self.held(key) } else { key.account.clone() }))
        };
        let prover = keystores.documents.values().find_map(|document| document.prover.clone()).and_then(|mut prover| {
            *prover.accounts_mut() = field(self.top_level_accounts(owners, |file| &file.provers))?;
            Some(prover)
        });
        KeystoreDocument {
            schema_version: keystores.documents.values().map(|document| document.schema_version).max().unwrap_or_default(),
            validators: Vec::new(),
            defaults: ValidatorFields { remote_signer: signer_url.cloned().map(SignerField::Url), ..keystores.defaults() },
            slasher: field(self.top_level_accounts(owners, |file| &file.slashers)),
            prover,
        }
    }

    /// Returns the accounts of one top-level field that the node owns, or that nobody owns and that it may see.
    fn top_level_accounts(
        &self,
        owners: &AccountOwners,
        field: fn(&FileAccounts) -> &Vec<TableAccount>,
    ) -> Vec<&'a TableAccount> {
        let mut seen = BTreeSet::new();
        let all = self.keys.table.files.iter().flat_map(|(path, file)| field(file).iter().map(move |key| (path, key)));
        all.filter(|(path, key)| owners.get(&key.address).map_or_else(|| self.may_see(path), |owner| owner == self.name))
            .map(|(_, key)| key)
            .filter(|key| seen.insert(key.address))
            .collect()
    }

    /// Returns a sender as the node's keystore lists it.
    fn listed(&self, key: &TableAccount) -> Account {
        if self.keys.senders.contains(&key.address) { self.held(key) } else { key.account.clone() }
    }

    /// Returns a key of the replicas as the node's keystore lists it.
    fn held(&self, key: &TableAccount) -> Account {
        match self.holder {
            KeyHolder::Replicas { .. } => Account::Address(key.address),
            KeyHolder::Node => key.account.clone(),
        }
    }

    fn owns(&self, key: &TableAccount, owners: &AccountOwners) -> bool {
        owners.get(&key.address).is_some_and(|owner| owner == self.name)
    }

    fn may_use(&self, address: &Address) -> bool {
        self.allowed.as_ref().is_none_or(|allowed| allowed.contains(address))
    }

    fn signs_for(&self, entry: &TableEntry) -> bool {
        entry.attesters.iter().any(|attester| self.may_use(&attester.address))
    }

    /// Checks that a file is not another customer's, whose secrets it may hold.
    fn may_see(&self, file: &Path) -> bool {
        let entries = self.keys.table.entries_in(file);
        entries.is_empty() || entries.iter().any(|entry| self.signs_for(entry))
    }

    /// Checks whether the node can pay with a key. Login keys restrict only the keys that the replicas hold.
    fn can_pay_with(&self, key: &TableAccount) -> bool {
        self.keys.can_pay(key) && (!self.keys.senders.contains(&key.address) || self.may_use(&key.address))
    }

    fn has_name_of(&self, file: &Path) -> bool {
        let host = self.ssh.and_then(|ssh| ssh.rsplit('@').next());
        file.file_stem().is_some_and(|stem| stem == self.name || host.is_some_and(|host| stem == host))
    }
}

/// Gives each publisher without an owner to the node that has the fewest in that entry, and then the fewest accounts at all.
pub(super) fn distribute_publishers(keys: &FolderKeys, recipients: &[KeystoreRecipient<'_>], owners: &mut AccountOwners) {
    // Release 0.6.0 gave a node a mnemonic's whole range if the replicas did not hold it, and listed only its first address.
    if recipients.iter().all(|recipient| keys.table.publishers().any(|key| recipient.owns(key, owners))) {
        for key in keys.table.publishers().filter(|key| !keys.senders.contains(&key.address)) {
            if let Some(owner) = owners.get(&key.first_of_range).cloned() {
                owners.entry(key.address).or_insert(owner);
            }
        }
    }
    let mut totals = count_by_owner(owners.keys(), owners);
    let mut usable = count_by_owner(keys.table.publishers().filter(|key| keys.can_pay(key)).map(|key| &key.address), owners);
    let mut served_by_defaults = BTreeSet::new();
    for entry in &keys.table.entries {
        let signers = Vec::from_iter(recipients.iter().filter(|recipient| recipient.signs_for(entry)));
        if entry.has_default_publishers && !served_by_defaults.insert(Vec::from_iter(signers.iter().map(|signer| signer.name))) {
            continue;
        }
        let mut in_entry =
            count_by_owner(entry.publishers.iter().filter(|key| keys.can_pay(key)).map(|key| &key.address), owners);
        for new in entry.publishers.iter() {
            if owners.contains_key(&new.address) {
                continue;
            }
            let users = signers.iter().filter(|signer| signer.can_pay_with(new)).map(|signer| signer.name);
            let Some(neediest) = users.min_by_key(|name| (in_entry.get(*name), usable.contains_key(*name), totals.get(*name)))
            else {
                continue;
            };
            owners.insert(new.address, neediest.to_owned());
            for counts in [&mut in_entry, &mut usable, &mut totals] {
                *counts.entry(neediest.to_owned()).or_default() += 1;
            }
        }
    }
}

/// Counts how many of `accounts` each node owns. A node that owns none is absent.
fn count_by_owner<'a>(accounts: impl Iterator<Item = &'a Address>, owners: &AccountOwners) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for owner in accounts.filter_map(|address| owners.get(address)) {
        *counts.entry(owner.clone()).or_default() += 1;
    }
    counts
}

/// Divides the funding accounts without an owner, if there are several, among the nodes that have none. A node first gets the one
/// in a file that is named after it. A single such account stays with all those nodes.
pub(super) fn distribute_funders(keys: &FolderKeys, recipients: &[KeystoreRecipient<'_>], owners: &mut AccountOwners) {
    let funders =
        Vec::from_iter(keys.table.files.iter().flat_map(|(path, file)| file.funders.iter().map(move |key| (path, key))));
    if BTreeSet::from_iter(funders.iter().map(|(_, key)| key.address).filter(|address| !owners.contains_key(address))).len() < 2 {
        return;
    }
    let mut pairs = Vec::from_iter(recipients.iter().flat_map(|recipient| funders.iter().map(move |funder| (recipient, funder))));
    pairs.sort_by_key(|(recipient, (path, _))| !recipient.has_name_of(path));
    let mut served = BTreeSet::from_iter(funders.iter().filter_map(|(_, key)| owners.get(&key.address).cloned()));
    for (recipient, (path, key)) in pairs {
        let is_wanted = !served.contains(recipient.name) && !owners.contains_key(&key.address);
        if is_wanted && recipient.may_see(path) && recipient.can_pay_with(key) {
            owners.insert(key.address, recipient.name.to_owned());
            served.insert(recipient.name.to_owned());
        }
    }
}
