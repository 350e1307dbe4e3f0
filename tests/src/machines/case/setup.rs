//! The case that moves a provider's keystores from PostgreSQL to Ollin.

use alloy::primitives::{Address, B256};
use anyhow::{Result, ensure};
use ollin_dev_l1::DevAccount;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::drop_in::attester;
use crate::machines::OperatorSite;
use crate::machines::hosted_node::OWN_KEYS;
use crate::machines::site::old_keystore;

/// An encrypted key file, whose password is `test`.
pub(super) const KEY_FILE: &str = include_str!("../../../../node/duties/keystore/fixtures/v3.json");

/// Moves nodes with three keystores. One has a funding account and a delegator's coinbase, and one names an encrypted key file by a
/// path that exists only at the node.
pub(super) async fn provider_keystores(site: &OperatorSite) -> Result<()> {
    let key_file: Value = serde_json::from_str(KEY_FILE)?;
    let encrypted = DevAccount { address: Address::deserialize(&key_file["address"])?, private_key: B256::ZERO };
    let delegated = attester(1);
    let funder_of = |node| attester(200 + node);
    for (number, node) in (1..).zip(&site.nodes) {
        let mut second = old_keystore(&delegated, number);
        second["validators"][0]["coinbase"] = json!(Address::repeat_byte(0x55));
        second["fundingAccount"] = json!(funder_of(number).private_key);
        node.write_keystore("key2.json", &second)?;
        let mut third = old_keystore(&encrypted, number);
        third["validators"][0]["attester"] = json!({"path": format!("{OWN_KEYS}/v3/attester.json"), "password": "test"});
        node.write_keystore("key3.json", &third)?;
        node.write_keystore("v3/attester.json", &key_file)?;
    }
    let before = site.restart_nodes().await?;
    site.move_to_ollin().await?;

    for ((number, node), before) in (1..).zip(&site.nodes).zip(before) {
        let after = node.keystore().await?;
        ensure!(after.attesters.keys().eq(before.attesters.keys()), "node-{number} has other attesters");
        for (old, new) in before.attesters.values().zip(after.attesters.values()) {
            ensure!(
                new.coinbase == old.coinbase && new.publishers == old.publishers,
                "node-{number} had {old:?}, and has {new:?}"
            );
        }
        ensure!(
            after.funding_account == before.funding_account,
            "the move has started the idle funding account of node-{number}"
        );
    }
    site.wait_for_signatures(&delegated).await?;
    site.wait_for_signatures(&encrypted).await?;

    // The encrypted key file comes back with the keystores, or the folder would differ from the hosts after this case.
    site.folder.run("rm -r keys/*").await?;
    site.folder.apply("--fetch-keys").await.map(drop)
}
