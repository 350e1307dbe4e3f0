//! Checks that a seed decides the proposers and the offsets of further rollups, on the real contracts.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

use alloy::primitives::{Address, U256};
use alloy::providers::{Provider, RootProvider};
use alloy::sol;
use ollin_dev_l1::{DevL1, NextRollup, Options, RollupProfile, start};

sol! {
    #[sol(rpc)]
    interface Rollup {
        function getProposerAt(uint256 timestamp) external returns (address);
        function getGenesisTime() external view returns (uint256);
        function setupEpoch() external;
    }
}

/// The slot in which a seeded L1 with slots of 12 s begins, an hour after the genesis.
const FIRST_SLOT: u64 = 300;

async fn seeded(seed: u64) -> (DevL1, RootProvider) {
    let l1 = start(Options { seed: Some(seed), ..Options::new(RollupProfile::Committee) }).await.unwrap();
    let provider = RootProvider::new_http(l1.info().rpc_url.clone());
    (l1, provider)
}

/// Returns the proposers of 24 slots. Each epoch is set up on L1 as its first checkpoint would do, which normally stores a new randao.
async fn proposers(seed: u64) -> Vec<Address> {
    let (l1, provider) = seeded(seed).await;
    l1.pause_mining().await.unwrap();
    let info = l1.info();
    let rollup = Rollup::new(info.rollup, &provider);
    let head = provider.get_block(Default::default()).await.unwrap().unwrap().header.timestamp;
    let first_slot = (head - info.genesis_time) / info.slot_duration;
    // The start takes some seconds, and longer on a busy machine.
    let later_slot = FIRST_SLOT + 20;
    assert!((FIRST_SLOT..later_slot).contains(&first_slot), "the chain is in slot {first_slot}");

    let mut proposers = Vec::new();
    for slot in later_slot..later_slot + 24 {
        let start_s = info.genesis_time + slot * info.slot_duration;
        let set_up = rollup.setupEpoch().from(info.publisher_keys[0].address).gas(3_000_000).send().await.unwrap();
        l1.leap_to(start_s).await.unwrap();
        assert!(provider.get_transaction_receipt(*set_up.tx_hash()).await.unwrap().unwrap().status());
        proposers.push(rollup.getProposerAt(U256::from(start_s)).call().await.unwrap());
    }
    assert!(info.validators.iter().all(|validator| proposers.contains(&validator.address)), "{proposers:?}");
    proposers
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs anvil and the contracts from npm"]
async fn two_l1s_name_the_same_proposers_with_one_seed_and_others_with_another() {
    let first = proposers(1).await;
    let (again, other) = tokio::join!(proposers(1), proposers(2));
    assert_eq!(first, again);
    assert_ne!(first, other);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs anvil and the contracts from npm"]
async fn the_seed_decides_the_offset_of_each_further_rollup() {
    let (l1, provider) = seeded(12 + 5).await;
    for offset_s in [5, 6] {
        let next = l1.deploy_rollup(NextRollup::default()).await.unwrap();
        assert_eq!(Rollup::new(next.rollup, &provider).getGenesisTime().call().await.unwrap(), U256::from(next.genesis_time));
        assert_eq!((next.genesis_time - l1.info().genesis_time) % 12, offset_s);
    }
}
