use alloy_primitives::U160;
use serde_json::{Value, json};

use super::*;

const HOST: HostName = HostName::Replica(1);

fn address(number: u16) -> Address {
    U160::from(number).into()
}

fn files(list: &[(&str, &str)]) -> Files {
    list.iter().map(|(path, text)| ((*path).to_owned(), (*text).into())).collect()
}

/// Returns a host's files with one keystore, which has `fields` and one entry for `attesters`.
fn keys(attesters: impl Iterator<Item = u16>, mut fields: Value) -> Files {
    fields["schemaVersion"] = json!(2);
    fields["validators"] = json!([{ "attester": Vec::from_iter(attesters.map(address)) }]);
    files(&[("keys/a.json", &fields.to_string())])
}

fn at_one_host(changes: Vec<Change>) -> Changes {
    Changes(changes.into_iter().map(|change| (change, [HOST].into())).collect())
}

#[test]
fn a_lost_default_coinbase_is_named_beside_the_attesters_and_publishers_that_come_and_go() {
    let old = keys(1..=2, json!({ "coinbase": address(7), "publisher": address(8) }));
    let new = keys(2..=3, json!({ "publisher": address(9) }));
    let expected = [
        Change::Coinbase { attester: address(2), old: address(7), new: address(2) },
        Change::AttesterAdded { attester: address(3), coinbase: address(3) },
        Change::AttesterRemoved { attester: address(1) },
        Change::PublisherRemoved { address: address(8) },
        Change::PublisherAdded { address: address(9) },
    ];
    assert_eq!(key_changes(&HOST, &old, &new).unwrap(), expected);
}

#[test]
fn the_coinbases_of_1500_keys_are_counted_in_the_text_and_listed_in_json() {
    let [old, new] = [7_000, 8_000].map(|coinbase| keys(1..=1_500, json!({ "coinbase": address(coinbase) })));
    let changes = at_one_host(key_changes(&HOST, &old, &new).unwrap());
    let text = changes.to_string();
    assert!(text.lines().count() < 10 && text.contains("1500 changed coinbases"), "{text}");
    assert!([7_000, 8_000].iter().all(|coinbase| text.contains(&address(*coinbase).to_string())), "{text}");
    let last = json!({ "change": "coinbase", "attester": address(1_500), "old": address(7_000), "new": address(8_000), "hosts": [HOST] });
    assert_eq!(json!(changes)[1_499], last);
}

#[test]
fn changed_settings_logins_and_signers_are_named_without_their_secrets() {
    let [old, new] = ["hidden-1", "hidden-2"].map(|secret| {
        let mut all = keys(1..=1, json!({ "remoteSigner": format!("http://signer.test/{secret}") }));
        all.extend(files(&[
            (".env", &format!("SAME=1\nOF_REPLICA={secret}")),
            ("companion/companion.env", &format!("OF_COMPANION={secret}")),
            ("docker-compose.override.yml", &format!("services:\n  \"node\":\n    environment:\n      OF_NODE: \"{secret}\"\n")),
            ("cluster/secrets", &format!("node-1 {secret}\n{secret}\n")),
        ]));
        all
    });
    let changes = at_one_host([setting_changes(&old, &new), key_changes(&HOST, &old, &new).unwrap()].concat());
    for shown in [changes.to_string(), json!(changes).to_string()] {
        assert!(["OF_REPLICA", "OF_COMPANION", "OF_NODE", "node-1", "signer"].iter().all(|name| shown.contains(name)), "{shown}");
        assert!(!shown.contains("hidden") && !shown.contains("SAME"), "{shown}");
    }
}

#[test]
fn only_a_lower_version_is_called_older() {
    let text = |old: &str, new: &str| release_change(Some(old.to_owned()), Some(new.to_owned())).to_string();
    assert_eq!(text("0.9.0", "0.10.0"), "from 0.9.0 to 0.10.0");
    assert_eq!(text("0.6.0", "0.6.0"), "another build of version 0.6.0");
    assert!(text("0.10.0", "0.9.1").contains("older"));
}
