//! Asks the other replicas which keys they can sign with, and answers their requests. Only addresses are sent.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::{B256, keccak256};
use futures::future::{join, join_all};
use ollin_consensus::{MemberKind, ServiceLink, SigningLog};
use ollin_keystore::{AttesterEntry, Keystore};
use ollin_link::{Encoded, Message, Service, ServiceId};
use ollin_protocol::units::ReplicaId;
use ollin_schema::view::KeyRole;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::key_comparison::{KeyComparison, KeyList};

const KEYS_SERVICE: Service<KeysRequest, Encoded> = Service::new(ServiceId::Keys);
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum size of another replica's list, which allows for over 40,000 keys.
const MAX_LIST_BYTES: usize = 1 << 20;

#[derive(Serialize, Deserialize)]
enum KeysRequest {
    /// The response is the hash of the response to `List`.
    Hash,
    /// The response is a [`KeyList`].
    List,
}

#[derive(Clone)]
struct HashedKeyList {
    keys: Arc<KeyList>,
    hash: B256,
}

/// Keeps `comparison` current, forever. A replica without a `keystore` only asks.
pub(crate) async fn run(log: SigningLog, keystore: Option<Arc<Keystore>>, comparison: watch::Sender<KeyComparison>) {
    let (link, requests) = log.link(KEYS_SERVICE);
    let mut latest = None;
    let mut read_own = || {
        let keystore = keystore.as_ref()?;
        let inputs = (*log.applied().borrow(), keystore.condition());
        latest.take_if(|(known, _): &mut (_, HashedKeyList)| *known != inputs);
        Some(latest.get_or_insert_with(|| (inputs, own_keys(keystore, &log))).1.clone())
    };
    let own = watch::Sender::new(read_own());
    let answer = requests.serve(|_, request| {
        let HashedKeyList { keys, hash } = own.borrow().clone()?;
        Some(Encoded(match request {
            KeysRequest::Hash => hash.to_message(),
            KeysRequest::List => KeyList::to_message(&keys),
        }))
    });
    let ask = async {
        let mut known = BTreeMap::new();
        loop {
            let full = log.leadership().members().into_iter().filter(|member| member.kind == MemberKind::Full);
            let members = BTreeSet::from_iter(full.map(|member| member.id));
            let others = members.iter().copied().filter(|id| *id != log.replica());
            let responses = join_all(others.map(|id| request_keys(&link, id, known.get(&id)))).await;
            own.send_replace(read_own());
            known = responses.into_iter().flatten().collect();
            known.extend(own.borrow().clone().map(|own| (log.replica(), own)));
            let lists = known.iter().map(|(id, list)| (*id, Arc::clone(&list.keys)));
            comparison.send_modify(|comparison| comparison.update(&members, lists, Instant::now()));
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    join(answer, ask).await;
}

/// Returns the keys of `replica`, which are transferred only if they differ from the `known` ones.
async fn request_keys(
    link: &ServiceLink<KeysRequest, Encoded>,
    replica: ReplicaId,
    known: Option<&HashedKeyList>,
) -> Option<(ReplicaId, HashedKeyList)> {
    let hash = B256::from_message(&link.ask(replica, &KeysRequest::Hash, REQUEST_TIMEOUT).await.ok()?.0)?;
    if let Some(known) = known.filter(|known| known.hash == hash) {
        return Some((replica, known.clone()));
    }
    Some((replica, decode_list(&link.ask_apart(replica, &KeysRequest::List, REQUEST_TIMEOUT).await.ok()?.0)?))
}

fn decode_list(bytes: &[u8]) -> Option<HashedKeyList> {
    if bytes.len() > MAX_LIST_BYTES {
        return None;
    }
    Some(HashedKeyList { keys: Arc::new(KeyList::from_message(bytes)?), hash: keccak256(bytes) })
}

/// Lists the attesters that can sign here, and the publishers that can pay for an attester of the cluster.
fn own_keys(keystore: &Keystore, log: &SigningLog) -> HashedKeyList {
    let in_use = BTreeSet::from_iter(crate::unreleased_attesters(log));
    let entries = Vec::from_iter(keystore.attesters());
    let able = entries.iter().filter(|entry| keystore.signer_fault(&entry.address).is_none());
    let mut keys = KeyList::from_iter(able.map(|entry| (KeyRole::Attester, entry.address)));
    let mut publishers = AttesterEntry::publishers_of(entries.iter().filter(|entry| in_use.contains(&entry.address)));
    publishers.retain(|publisher| !keystore.holds(publisher) && keystore.check_publisher(*publisher).is_ok());
    keys.extend(publishers.into_iter().map(|publisher| (KeyRole::Publisher, publisher)));
    HashedKeyList { hash: keccak256(keys.to_message()), keys: Arc::new(keys) }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;
    use ollin_fuzz::Fuzz;

    use super::*;

    #[test]
    fn a_list_of_keys_has_a_stable_encoding_and_a_fuzzed_one_survives_a_round_trip() {
        let encoded = KeyList::from([(KeyRole::Publisher, Address::repeat_byte(7))]).to_message().to_vec();
        assert_eq!(encoded, [[1, 1, 1, 20].as_slice(), &[7; 20]].concat());
        Fuzz::new("key-list").seeds([encoded]).run(|bytes| {
            let Some(list) = decode_list(bytes) else { return };
            assert_eq!(decode_list(&KeyList::to_message(&list.keys)).unwrap().keys, list.keys);
        });
    }
}
