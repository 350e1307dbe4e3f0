//! Names the keys of the folder that stay at a remote signer. The operator must not switch that signer off after the move.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_keystore::document::{KeystoreTable, TableAccount};
use ollin_text::{comma_separated, counted};
use url::Url;

use super::RenderedCluster;

/// The number of addresses that a notice names.
const SHOWN: usize = 5;

/// The keys at one remote signer.
#[derive(Clone, Default)]
pub struct RemoteKeys {
    /// The attesters, for which the replicas ask the signer.
    attesters: BTreeSet<Address>,
    /// The publishers and funding accounts, for which the nodes keep asking the signer themselves.
    senders: BTreeSet<Address>,
}

pub(super) fn remote_keys(table: &KeystoreTable) -> BTreeMap<String, RemoteKeys> {
    let mut by_signer = BTreeMap::<_, RemoteKeys>::new();
    for (origin, address) in table.attesters().filter_map(|(key, _)| at_signer(key)) {
        by_signer.entry(origin).or_default().attesters.insert(address);
    }
    for (origin, address) in table.publishers().chain(table.funders()).filter_map(at_signer) {
        let keys = by_signer.entry(origin).or_default();
        keys.senders.extend(Some(address).filter(|address| !keys.attesters.contains(address)));
    }
    by_signer
}

/// Returns the origin of a key's signer, and the key's address. The rest of the URL may hold a secret.
fn at_signer(key: &TableAccount) -> Option<(String, Address)> {
    Some((Url::parse(&key.account.signer()?.remote_signer_url).ok()?.origin().ascii_serialization(), key.address))
}

impl RenderedCluster {
    /// Returns a sentence for each remote signer that the replicas or the nodes will still need.
    pub fn remote_signer_notices(&self) -> Vec<String> {
        let notice = |origin: &str, keys: &BTreeSet<Address>, noun: &str, user: &str| {
            let more = if keys.len() > SHOWN { " and others" } else { "" };
            let (count, listed) = (counted(keys.len(), noun), comma_separated(keys.iter().take(SHOWN)));
            (!keys.is_empty()).then(|| {
                format!(
                    "The remote signer at {origin} keeps {count} ({listed}{more}), so {user} must reach it. To switch it off, see \
                     docs/move.md#keep-or-leave-web3signer."
                )
            })
        };
        let notices = self.remote_keys.iter().flat_map(|(origin, keys)| {
            [
                notice(origin, &keys.attesters, "attester key", "every replica"),
                notice(origin, &keys.senders, "publisher key", "the nodes"),
            ]
        });
        notices.flatten().collect()
    }
}
