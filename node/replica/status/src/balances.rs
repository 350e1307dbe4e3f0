//! The balances of the accounts that pay for L1 transactions. They need calls to L1, so a task of its own reads them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use alloy_primitives::Address;
use ollin_consensus::SigningLog;
use ollin_leader_policy::ChainHandles;
use ollin_schema::view::{ClusterStatus, NativePublisher, PublisherBalance, StatusWarning, WarningCode};
use ollin_text::counted;
use tokio::sync::watch;

use crate::publishers;

/// The balance below which a publisher needs ether. It is 0.1 ether, the minimum that the operators' guide recommends.
const LOW_BALANCE_WEI: u128 = 100_000_000_000_000_000;
/// The interval at which a replica that builds blocks reads its publishers' balances.
const NATIVE_POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The number of slots between two reads of the balances of official nodes' publishers, for each 500 of them.
const OFFICIAL_POLL_SLOTS: usize = 8;
/// The maximum number of official nodes' publishers in the status and the metrics. There may be one for each of 1,500 attesters.
const MAX_LISTED: usize = 16;

/// The latest balances, in wei.
#[derive(Default)]
pub(crate) struct Balances {
    native: BTreeMap<Address, u128>,
    /// The transaction counts on L1 of the native publishers that the log has not used yet.
    unused_counts: BTreeMap<Address, u64>,
    /// The accounts for which this replica signs the transactions of official nodes, poorest first.
    official: Vec<PublisherBalance>,
}

/// Reads the balances of the publishers of a replica that builds blocks, forever. Does nothing on any other replica.
pub(crate) async fn watch_native(chain: Option<ChainHandles>, log: SigningLog, balances: watch::Sender<Balances>) {
    let Some(ChainHandles { l1, archiver: Some(_), keystore, .. }) = chain else { return std::future::pending().await };
    let l1 = l1.wait().await;
    loop {
        let publishers = BTreeSet::from_iter(keystore.publishers());
        balances.send_modify(|balances| balances.native.retain(|address, _| publishers.contains(address)));
        for publisher in publishers {
            let Ok(balance) = l1.balance(publisher).await else { continue };
            let balance_wei = balance.saturating_to();
            balances.send_modify(|balances| {
                // An account's nonce changes only together with its balance.
                if balances.native.insert(publisher, balance_wei) != Some(balance_wei) {
                    balances.unused_counts.remove(&publisher);
                }
            });
            let is_counted = balances.borrow().unused_counts.contains_key(&publisher);
            if !is_counted
                && log.publisher_state(publisher).next_nonce.is_none()
                && let Ok(count) = l1.transaction_count(publisher).await
            {
                balances.send_modify(|balances| balances.unused_counts.extend([(publisher, count)]));
            }
        }
        tokio::time::sleep(NATIVE_POLL_INTERVAL).await;
    }
}

/// Reads the balances of the accounts that the keystore holds for official nodes, forever.
pub(crate) async fn watch_official(chain: Option<ChainHandles>, log: SigningLog, balances: watch::Sender<Balances>) {
    let Some(ChainHandles { rollup: l1, keystore, .. }) = chain else { return std::future::pending().await };
    let mut ticker = l1.slot_ticker();
    loop {
        let accounts = keystore.node_publishers(&log);
        let read =
            l1.balances(&accounts).await.inspect_err(|error| tracing::debug!(%error, "cannot read the publishers' balances"));
        let Ok(found) = read else {
            ticker.next_slot().await;
            continue;
        };
        let mut official = Vec::from_iter(
            accounts
                .iter()
                .zip(found)
                .map(|(address, wei)| PublisherBalance { address: *address, balance_wei: wei.saturating_to() }),
        );
        official.sort_by_key(|publisher| publisher.balance_wei);
        balances.send_modify(|balances| balances.official = official);
        for _ in 0..OFFICIAL_POLL_SLOTS * (1 + accounts.len() / 500) {
            ticker.next_slot().await;
            if keystore.node_publishers(&log) != accounts {
                break;
            }
        }
    }
}

impl Balances {
    /// Describes the publishers from which this replica can send its own transactions.
    pub(crate) fn native_publishers(&self, log: &SigningLog, chain: Option<&ChainHandles>) -> Vec<NativePublisher> {
        let Some(ChainHandles { archiver: Some(_), keystore, landing, .. }) = chain else { return Vec::new() };
        let official = BTreeSet::from_iter(self.official.iter().map(|publisher| publisher.address));
        let native = keystore.publishers().into_iter().filter(|address| !official.contains(address));
        native.map(|address| publishers::describe(log, landing, address, self.unused_counts.get(&address).copied())).collect()
    }

    /// Adds the balances, one warning for the native publishers that need ether, and advice for those of official nodes.
    pub(crate) fn add_to(&self, status: &mut ClusterStatus) {
        let native = self.native.iter().map(|(&address, &balance_wei)| PublisherBalance { address, balance_wei });
        status.publishers.extend(native.clone());
        let official = BTreeSet::from_iter(self.official.iter().map(|publisher| publisher.address));
        let poor = Vec::from_iter(native.filter(|one| one.balance_wei < LOW_BALANCE_WEI && !official.contains(&one.address)));
        if let Some(PublisherBalance { address, balance_wei }) = poor.iter().min_by_key(|publisher| publisher.balance_wei) {
            let mut message = format!("publisher {address} holds {balance_wei} wei, less than 0.1 ether: send it ether");
            if poor.len() > 1 {
                message += &format!(". `ollin doctor` lists all {} such publishers", poor.len());
            }
            status.warnings.push(StatusWarning { code: WarningCode::PublisherBalance, message });
        }
        // The richest is listed too, because an alert fires if no publisher can pay.
        let (poorest, rest) = self.official.split_at(self.official.len().min(MAX_LISTED - 1));
        status.publishers.extend(poorest.iter().chain(rest.last()).filter(|one| !self.native.contains_key(&one.address)));
        let low = self.official.partition_point(|publisher| publisher.balance_wei < LOW_BALANCE_WEI);
        if let Some(PublisherBalance { address, .. }) = self.official[..low].first() {
            let message = format!(
                "official nodes have {} with less than 0.1 ether, such as {address}: send ether, because a node \
                 that cannot pay loses its slot",
                counted(low, "publisher")
            );
            status.advice.push(StatusWarning { code: WarningCode::PublisherBalance, message });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_1500_publishers_the_poorest_and_the_richest_are_listed_and_low_balances_are_only_advice() {
        let publisher = |number: u128| PublisherBalance { address: Address::ZERO, balance_wei: number * LOW_BALANCE_WEI / 100 };
        let mut status = ClusterStatus::default();
        Balances { official: (0..1_500).map(publisher).collect(), ..Balances::default() }.add_to(&mut status);
        assert_eq!(status.publishers, Vec::from_iter((0..15).chain([1_499]).map(publisher)));
        assert!(status.warnings.is_empty() && status.advice[0].message.contains("100 publishers"));
    }

    #[test]
    fn many_poor_native_publishers_cause_one_warning_that_names_the_poorest() {
        let balance = |number: u8| (Address::repeat_byte(number), u128::from(200 - number) * LOW_BALANCE_WEI / 100);
        let mut status = ClusterStatus::default();
        Balances { native: (1..=200).map(balance).collect(), ..Balances::default() }.add_to(&mut status);
        let [warning] = &status.warnings[..] else { panic!("{} warnings", status.warnings.len()) };
        assert!(warning.message.starts_with(&format!("publisher {} holds 0 wei", Address::repeat_byte(200))), "{warning:?}");
        assert!(warning.message.contains("all 100 such") && status.publishers.len() == 200, "{warning:?}");
    }
}
