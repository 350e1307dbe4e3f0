//! The keys that the provider gains and releases.

use std::collections::BTreeSet;
use std::ops::Range;

use alloy::primitives::Address;
use anyhow::{Context, Result, ensure};
use futures::StreamExt;
use ollin_dev_l1::DevAccount;

use super::provider::{NODES, Provider, YearFixture};
use super::{GAINED_KEYS, RELEASED_KEYS};
use crate::clock::now_ms;
use crate::drop_in::{TestDuty, TestDutyKind, attesters, keystore};
use crate::wait::until_ok;

/// The number of attestations that are requested at once when every key gets a duty.
const PARALLEL_ATTESTATIONS: usize = 4;

impl Provider<'_, '_> {
    /// Adds keys to the replicas' keystore, without any command to the cluster.
    pub(super) async fn gain_keys(&mut self) -> Result<()> {
        self.fixture.stream.stop_node(&self.rollup, NODES[0]).await?;
        let asked_ms = now_ms();
        self.fixture.cluster.write_keystore(&keystore(&attesters(0..GAINED_KEYS.end)))?;
        self.use_new_keys(GAINED_KEYS, asked_ms).await
    }

    /// Starts the stopped first node with keys that the cluster could admit since `asked_ms`, and gives the keys duties. Then
    /// restarts the second node, so that it loads them too.
    async fn use_new_keys(&mut self, numbers: Range<usize>, asked_ms: u64) -> Result<()> {
        let new = attesters(numbers);
        self.keys.extend(new.clone());
        self.start_node(self.settings(NODES[0])).await?;
        let new = addresses(&new);
        let read_floors = async || {
            let listed = self.duty_list(self.rollup.address()).await?.attesters;
            let floors: Vec<u64> =
                listed.iter().filter(|key| new.contains(&key.address)).filter_map(|key| Some(key.floor?.get())).collect();
            ensure!(floors.len() == new.len(), "{} of {} new keys have a floor", floors.len(), new.len());
            Ok(BTreeSet::from_iter(floors))
        };
        let floors = until_ok("the admission of the new keys", read_floors).await?;
        for floor in floors {
            self.check_floor(&format!("the {} keys that the cluster admits by itself", new.len()), floor, asked_ms);
        }
        self.fixture.stream.keys.replace(self.keys.clone());
        self.fixture.stream.stop_node(&self.rollup, NODES[1]).await?;
        self.start_node(self.settings(NODES[1])).await
    }

    /// Releases keys with one command. They stay in the replicas' keystore, and the nodes go on requesting their duties.
    pub(super) async fn release_keys(&mut self) -> Result<()> {
        let released = addresses(&attesters(RELEASED_KEYS));
        let slot_being_built = self.rollup.clock.slot_now() + 1;
        let words: Vec<String> = released.iter().map(ToString::to_string).collect();
        self.run(&["attester", "release"].into_iter().chain(words.iter().map(String::as_str)).collect::<Vec<_>>()).await?;
        let listed = self.duty_list(self.rollup.address()).await?.attesters;
        let shown: BTreeSet<Address> = listed.iter().filter(|key| key.released.is_some()).map(|key| key.address).collect();
        self.outcome.check(format!("one command releases {} keys", shown.len()), shown == released);

        let last_slot = listed.iter().filter_map(|key| key.released).min().context("no key is released")?;
        self.outcome.check(format!("the release after slot {last_slot} cuts no slot short"), last_slot.get() >= slot_being_built);
        self.rollup.wait_for_slot(last_slot.get()).await?;
        self.keys.retain(|key| !released.contains(&key.address));
        Ok(())
    }

    /// Requests an attestation for every key that the provider ever had, because the committees reach only some of them.
    pub(super) async fn attest_with_every_key(&mut self) -> Result<()> {
        let (YearFixture { stream, .. }, clock) = (self.fixture, self.rollup.clock);
        let node = &stream.nodes_of(&self.rollup).remove(0);
        let attest = |key: DevAccount| async move {
            stream.sign(node, &TestDuty::new(&key, clock.slot_now() + 1, TestDutyKind::Attestation)).await.then_some(key.address)
        };
        let results = futures::stream::iter(attesters(0..GAINED_KEYS.end)).map(attest).buffer_unordered(PARALLEL_ATTESTATIONS);
        let signed: BTreeSet<Address> = results.filter_map(std::future::ready).collect().await;
        self.outcome.check(
            format!("at the end of the year, {} of {} keys sign: all but the released ones", signed.len(), GAINED_KEYS.end),
            signed == addresses(&self.keys),
        );
        Ok(())
    }
}

fn addresses(keys: &[DevAccount]) -> BTreeSet<Address> {
    keys.iter().map(|key| key.address).collect()
}
