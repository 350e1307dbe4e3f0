//! Derives an official node's keystore. Addresses stand for the keys that the replicas hold, and every other field stays.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use anyhow::Result;
use serde_json::{Value, json};

use super::keys::{FolderKeys, addresses_of};
use super::node_files::{NODE_KEYS, RenderedNode};
use crate::merge::items;

/// The folder's keystores without the keys that the replicas hold.
pub(super) struct KeystoreTemplate(BTreeMap<String, (Value, Vec<TemplateEntry>)>);

/// An entry of a keystore's `validators`.
struct TemplateEntry {
    fields: Value,
    attesters: Vec<Address>,
    publishers: Vec<NodeAccount>,
}

#[derive(Clone)]
struct NodeAccount {
    /// The account's address, or the first one of a mnemonic.
    address: Address,
    /// The account as the node's keystore lists it.
    listed: Value,
}

/// A node that gets a keystore.
pub(super) struct KeystoreRecipient<'a> {
    pub(super) name: &'a str,
    /// The addresses that the node's login may use, or `None` for all.
    pub(super) allowed: Option<BTreeSet<Address>>,
    pub(super) signer_url: String,
}

impl KeystoreRecipient<'_> {
    fn may_use(&self, address: &Address) -> bool {
        self.allowed.as_ref().is_none_or(|allowed| allowed.contains(address))
    }

    /// Checks whether the node can pay with `account`. Login keys restrict only the keys that the replicas hold.
    fn can_pay_with(&self, account: &Value) -> bool {
        account.as_str().and_then(|text| text.parse().ok()).is_none_or(|address| self.may_use(&address))
    }
}

impl KeystoreTemplate {
    pub(super) fn new(keys: &FolderKeys) -> Result<Self> {
        let default_signer = keys.documents.values().find_map(|document| document.get("remoteSigner"));
        let defaults = node_accounts(&json!(keys.default_publishers()), default_signer, keys)?;
        let strip = |fields: &Value| -> Result<Value> {
            let funders = node_accounts(&fields["fundingAccount"], fields.get("remoteSigner").or(default_signer), keys)?;
            let kept = fields.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value));
            let kept = kept.filter(|(name, _)| !["validators", "attester", "publisher", "remoteSigner"].contains(name));
            let mut kept = json!(BTreeMap::from_iter(kept));
            kept["fundingAccount"] = funders.into_iter().map(|account| account.listed).collect();
            Ok(kept)
        };
        let mut files = BTreeMap::new();
        for (name, document) in &keys.documents {
            let mut entries = Vec::new();
            for entry in items(&document["validators"]) {
                let own = node_accounts(&entry["publisher"], entry.get("remoteSigner").or(default_signer), keys)?;
                let publishers = if entry["publisher"].is_null() { defaults.clone() } else { own };
                entries.push(TemplateEntry { fields: strip(&entry)?, attesters: addresses_of(&entry["attester"])?, publishers });
            }
            files.insert(name.clone(), (strip(document)?, entries));
        }
        Ok(Self(files))
    }

    /// Gives each publisher without an owner to the node that has the fewest in that entry, and then the fewest at all.
    pub(super) fn distribute(&self, recipients: &[KeystoreRecipient<'_>], owners: &mut BTreeMap<Address, String>) {
        for entry in self.entries() {
            for new in &entry.publishers {
                if owners.contains_key(&new.address) {
                    continue;
                }
                let users =
                    recipients.iter().filter(|recipient| entry.attesters.iter().any(|attester| recipient.may_use(attester)));
                let neediest = users.filter(|recipient| recipient.can_pay_with(&new.listed)).min_by_key(|recipient| {
                    let in_entry = entry.publishers.iter().filter_map(|account| owners.get(&account.address));
                    (
                        in_entry.filter(|owner| *owner == recipient.name).count(),
                        owners.values().filter(|owner| *owner == recipient.name).count(),
                    )
                });
                owners.extend(neediest.map(|recipient| (new.address, recipient.name.to_owned())));
            }
        }
    }

    /// Adds the keystore files of `recipient` to `node`. An entry without a publisher of this node gets the node's first one.
    pub(super) fn write(
        &self,
        recipient: &KeystoreRecipient<'_>,
        owners: &BTreeMap<Address, String>,
        node: &mut RenderedNode,
    ) -> Result<()> {
        let is_own = |account: &&NodeAccount| {
            owners.get(&account.address).is_some_and(|owner| owner == recipient.name) && recipient.can_pay_with(&account.listed)
        };
        let spare = self.entries().flat_map(|entry| &entry.publishers).find(is_own);
        node.lacks_publisher = spare.is_none();
        for (name, (fields, entries)) in &self.0 {
            let mut validators = Vec::new();
            for entry in entries {
                let attesters = Vec::from_iter(entry.attesters.iter().filter(|attester| recipient.may_use(attester)));
                if attesters.is_empty() {
                    continue;
                }
                let mut publishers = Vec::from_iter(entry.publishers.iter().filter(is_own));
                publishers.extend(spare.filter(|_| publishers.is_empty()));
                let mut validator = with_one_funder(&entry.fields, recipient);
                validator["attester"] = attesters.iter().map(ToString::to_string).collect();
                match publishers[..] {
                    [] => {}
                    // A mnemonic cannot stand in a list.
                    [only] => validator["publisher"] = only.listed.clone(),
                    _ => validator["publisher"] = publishers.iter().map(|account| account.listed.clone()).collect(),
                }
                node.attesters.extend(attesters);
                node.publishers.extend(publishers.iter().map(|account| account.address));
                validators.push(validator);
            }
            let mut document = with_one_funder(fields, recipient);
            // The file of another customer may hold that customer's secrets. Only its defaults apply to other files.
            if let Some(fields) = document.as_object_mut().filter(|_| validators.is_empty() && !entries.is_empty()) {
                fields.retain(|name, _| ["schemaVersion", "coinbase", "feeRecipient"].contains(&name.as_str()));
            }
            document["remoteSigner"] = json!(recipient.signer_url);
            document["validators"] = json!(validators);
            node.signing_files.insert(format!("{NODE_KEYS}/{name}"), serde_json::to_vec_pretty(&document)?);
        }
        Ok(())
    }

    fn entries(&self) -> impl Iterator<Item = &TemplateEntry> {
        self.0.values().flat_map(|(_, entries)| entries)
    }
}

/// Returns `fields` with the first funding account that the node may use. An official node takes only one.
fn with_one_funder(fields: &Value, recipient: &KeystoreRecipient<'_>) -> Value {
    let mut fields = fields.as_object().cloned().unwrap_or_default();
    let funders = items(&fields.remove("fundingAccount").unwrap_or_default());
    fields.extend(
        funders.into_iter().find(|funder| recipient.can_pay_with(funder)).map(|funder| ("fundingAccount".to_owned(), funder)),
    );
    Value::Object(fields)
}

/// Converts the accounts that send L1 transactions. An attester is left out, because it must not pay (safety rule R35).
fn node_accounts(field: &Value, signer: Option<&Value>, keys: &FolderKeys) -> Result<Vec<NodeAccount>> {
    let mut accounts = Vec::new();
    for item in items(field) {
        let addresses = addresses_of(&item)?;
        if addresses.iter().any(|address| keys.senders.contains(address) || keys.attesters.contains(address)) {
            let held = addresses.into_iter().filter(|address| keys.senders.contains(address));
            accounts.extend(held.map(|address| NodeAccount { address, listed: json!(address.to_string()) }));
        } else if let Some(&address) = addresses.first() {
            let is_bare_address = item.as_str().is_some_and(|text| text.parse::<Address>().is_ok());
            // The companion becomes the default signer, so this account must name its own.
            let with_signer = signer.filter(|_| is_bare_address).map(|signer| {
                let mut account = if signer.is_object() { signer.clone() } else { json!({ "remoteSignerUrl": signer }) };
                account["address"] = item.clone();
                account
            });
            accounts.push(NodeAccount { address, listed: with_signer.unwrap_or(item) });
        }
    }
    Ok(accounts)
}
