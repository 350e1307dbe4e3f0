//! The file `publishers.txt`, which says which node uses each account that sends L1 transactions.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use alloy_primitives::Address;
use anyhow::{Context, Result, ensure};
use ollin_keystore::document::{Accounts, KeystoreTable, TableAccount};
use ollin_text::comma_separated;

use super::keys::file_name;
use super::{AppliedFolder, PUBLISHERS_FILE, RenderedCluster, SourceFolder, UNFUNDED_FILE};

const HEADER: &str =
    "# The node that pays with each account. Two nodes must not share a publisher, because each chooses its own nonces.";

/// The name in a line whose account all nodes share.
const ALL_NODES: &str = "*";

/// The node that uses each account.
pub(super) type AccountOwners = BTreeMap<Address, String>;

impl SourceFolder {
    /// Makes a publisher for each node that has none, and adds it to every entry of the keystores.
    ///
    /// # Errors
    /// If the folder is invalid, or does not have the keys.
    pub async fn make_publishers(&mut self) -> Result<()> {
        let folder = self.description.keys.clone().context("--make-publishers needs the keystore in this folder")?;
        let mut made = Vec::new();
        for (node, _) in self.render().await?.nodes.into_iter().filter(|(_, node)| node.lacks_publisher) {
            let key = TableAccount::of_private_key(&rand::random()).context("no key could be made: try again")?;
            self.assign_account(&node, key.address);
            self.files.entry(UNFUNDED_FILE.to_owned()).or_default().extend(format!("{node} {}\n", key.address).bytes());
            made.push(key);
        }
        if made.is_empty() {
            return Ok(());
        }
        let mut keystores = self.keystores()?;
        let entries = keystores.table()?.entries;
        // The default list grows in one place, because a copy in each entry could take the folder past its limit.
        let defaults = keystores.documents.values_mut().rev().find_map(|document| document.defaults.publisher.as_mut());
        let has_defaults = defaults.is_some();
        if let Some(list) = defaults {
            *list = Accounts::List(list.items().iter().chain(made.iter().map(|key| &key.account)).cloned().collect());
        }
        let validators = keystores.documents.values_mut().flat_map(|document| &mut document.validators).zip(entries);
        for (validator, entry) in validators.filter(|(_, entry)| !(has_defaults && entry.has_default_publishers)) {
            let accounts = entry.publishers.iter().chain(&made).map(|key| key.account.clone());
            validator.fields.publisher = Some(Accounts::List(accounts.collect()));
        }
        self.files.extend(keystores.files().map(|(path, contents)| (format!("{folder}/{}", file_name(path)), contents)));
        Ok(())
    }

    /// Returns a request to fund each publisher that was made since the last call of [`Self::clear_funding_requests`].
    pub fn funding_requests(&self) -> Vec<String> {
        let request = |(node, address)| format!("{node} has the new publisher {address}: send it ether before the node uses it");
        ollin_text::lines(&self.text(UNFUNDED_FILE)).filter_map(|line| line.split_once(' ')).map(request).collect()
    }

    /// Notes that a finished command reports the requests.
    pub fn clear_funding_requests(&mut self) {
        self.files.remove(UNFUNDED_FILE);
    }

    /// Gives each node the accounts in its own earlier files, which `nodes` names. An account of several nodes gets no owner here.
    pub(super) fn assign_old_accounts(&mut self, tables: &[KeystoreTable], nodes: &BTreeMap<PathBuf, String>) {
        let mut users = BTreeMap::<Address, BTreeSet<&String>>::new();
        let mut note = |file: &PathBuf, keys: &[TableAccount]| {
            keys.iter().for_each(|key| users.entry(key.address).or_default().extend(nodes.get(file)));
        };
        for table in tables {
            let defaults =
                BTreeSet::from_iter(table.files.values().flat_map(|file| &file.default_publishers).map(|key| key.address));
            for entry in &table.entries {
                if !entry.has_default_publishers {
                    let own = entry.publishers.iter().filter(|key| !defaults.contains(&key.address));
                    note(&entry.file, &Vec::from_iter(own.cloned()));
                }
                note(&entry.file, &entry.funders);
            }
            for (path, file) in &table.files {
                [&file.default_publishers, &file.funders, &file.slashers, &file.provers].iter().for_each(|keys| note(path, keys));
            }
        }
        for (address, users) in users {
            if let [node] = Vec::from_iter(users)[..] {
                self.assign_account(node, address);
            }
        }
    }

    pub(super) fn assign_account(&mut self, node: &str, address: Address) {
        let file = self.files.entry(PUBLISHERS_FILE.to_owned()).or_insert_with(|| HEADER.into());
        file.truncate(file.trim_ascii_end().len());
        file.extend(format!("\n{node} {address}\n").bytes());
    }

    /// Returns the accounts that belong to one node.
    pub(super) fn account_owners(&self) -> Result<AccountOwners> {
        Ok(self.account_lines()?.into_iter().filter(|(_, node)| node != ALL_NODES).collect())
    }

    /// Writes a line for each of `owners` that has none.
    pub(super) fn add_account_lines(&mut self, owners: &AccountOwners) -> Result<()> {
        let lines = self.account_lines()?;
        for (address, node) in owners {
            match lines.get(address) {
                Some(name) => ensure!(
                    name != ALL_NODES,
                    "{PUBLISHERS_FILE} gives {address} to all nodes, but a publisher or one of several funding accounts needs one \
                     node: write a node's name in place of `{ALL_NODES}`"
                ),
                None => self.assign_account(node, *address),
            }
        }
        Ok(())
    }

    /// Returns the name in each account's line.
    pub(super) fn account_lines(&self) -> Result<AccountOwners> {
        let mut owners = AccountOwners::new();
        for (number, line) in (1..).zip(trimmed_lines(&self.text(PUBLISHERS_FILE))) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let (node, address) = parse_line(line)
                .with_context(|| format!("correct line {number} of {PUBLISHERS_FILE}: expected `NODE ADDRESS`"))?;
            // A node that was taken out of cluster.toml may still run, so its accounts stay reserved.
            let was_listed = self.has_login(node) || self.root.join(node).join("companion").is_dir();
            ensure!(
                self.description.nodes.contains_key(node) || node == ALL_NODES || was_listed,
                "line {number} of {PUBLISHERS_FILE} names {}, expected one of {}: correct the name, or delete the line if that node \
                 is gone",
                ollin_console::secret::hide(node),
                comma_separated(self.description.nodes.keys())
            );
            ensure!(
                owners.insert(address, node.to_owned()).is_none_or(|other| other == node),
                "{PUBLISHERS_FILE} lists {address} twice: remove one line"
            );
        }
        Ok(owners)
    }
}

impl RenderedCluster {
    /// Returns a warning for each node whose generated keystore has no publisher.
    pub fn publisher_warnings(&self) -> Vec<String> {
        let lacking = self.nodes.iter().filter(|(_, node)| node.lacks_publisher).map(|(name, _)| name);
        lacking
            .map(|name| format!("{name} has no publisher of its own: `ollin cluster apply --make-publishers` makes one"))
            .collect()
    }
}

impl AppliedFolder {
    /// Returns the node that has got each account.
    pub fn account_owners(&self) -> BTreeMap<Address, String> {
        let lines = self.texts.get(PUBLISHERS_FILE).into_iter().flat_map(|text| trimmed_lines(text));
        lines
            .filter(|line| !line.starts_with('#'))
            .filter_map(parse_line)
            .map(|(node, address)| (address, node.to_owned()))
            .collect()
    }
}

fn trimmed_lines(text: &str) -> impl Iterator<Item = &str> {
    ollin_text::lines(text).map(str::trim)
}

fn parse_line(line: &str) -> Option<(&str, Address)> {
    let (node, address) = line.trim().split_once(char::is_whitespace)?;
    Some((node, address.trim().parse().ok()?))
}
