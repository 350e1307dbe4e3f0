//! Tests that read one chain through endpoints that imitate the limits of real providers and clients.

use std::assert_matches;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use alloy::primitives::{Address, B256};
use ollin_dev_l1::{DevL1, Prover, RollupProfile};
use ollin_doppelganger::RECENT_SLOTS;
use ollin_l1::{BeaconEndpoint, BlobFetchError, L1, L1ClientConfig, LogCheck, SendError};
use ollin_protocol::blob::{BLOB_BYTES, Blob};
use ollin_protocol::units::{CheckpointNumber, L1BlockNumber};
use url::Url;

use crate::proposer::{Proposer, PublishMode, l1_config, until};
use crate::provider::{KEY, Limit, start_http_mock, start_proxy};
use crate::{MAX_WAIT, Running, dev_l1};

/// A development L1 on which one inbox message and one checkpoint were published a few blocks ago.
struct LimitsFixture {
    dev: DevL1,
    block: L1BlockNumber,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the development L1"]
async fn archiver_sync_handles_the_range_rate_and_history_limits_of_l1_providers() {
    let chain = LimitsFixture::make().await;
    chain.ranges_are_divided().await;
    chain.a_rate_limit_costs_no_progress().await;
    chain.pruned_logs_are_not_taken_for_none().await;
    chain.transactions_need_no_index().await;
    chain.refusals_are_quoted_without_the_key().await;
    chain.sources_of_blobs_say_what_they_lack().await;
    chain.other_clients_are_understood().await;
}

impl LimitsFixture {
    async fn make() -> Self {
        let dev = dev_l1(RollupProfile::Demo, Prover::Off).await;
        let (l1, directory) = (L1::connect(l1_config(&dev)).await.unwrap(), tempfile::tempdir().unwrap());
        let archiver = Running::start(directory.path(), &l1);
        archiver.at_checkpoint(0).await;
        dev.send_inbox_message(B256::with_last_byte(1), B256::with_last_byte(2), B256::with_last_byte(3)).await.unwrap();
        let published =
            Proposer { l1: &l1, dev: &dev, archiver: archiver.handle.clone(), only: None }.publish(PublishMode::Honest).await;
        archiver.stop().await;
        let block = published.receipt.block;
        // Wait until the chain is longer than the widest range limit on log queries in these tests.
        let later = block.saturating_add(3).max(l1.constants().l1_start_block.saturating_add(12));
        until("later blocks", MAX_WAIT, async || l1.block_at(later).await.unwrap()).await;
        Self { dev, block }
    }

    fn direct(&self) -> &Url {
        &self.dev.info().rpc_url
    }

    fn config(&self, urls: &[&Url]) -> L1ClientConfig {
        L1ClientConfig { rpc_urls: urls.iter().copied().cloned().collect(), ..l1_config(&self.dev) }
    }

    async fn through(&self, urls: &[&Url]) -> L1 {
        L1::connect(self.config(urls)).await.unwrap()
    }

    /// Searches L1 for the development validators' recent attestations. Returns the number found, and a flag that is true if the
    /// search may have missed some.
    async fn heard(&self, urls: &[&Url]) -> (usize, bool) {
        let keys: BTreeSet<Address> = self.dev.info().validators.iter().map(|one| one.address).collect();
        let heard = crate::recent_use(self.config(urls), &keys, RECENT_SLOTS).await;
        (heard.attestations.len(), !heard.uncertain.is_empty())
    }

    /// Checks that the archiver and the search for other signers find the checkpoint through `urls`. Returns the archiver's client.
    async fn is_followed(&self, urls: &[&Url]) -> L1 {
        let (l1, directory) = (self.through(urls).await, tempfile::tempdir().unwrap());
        let archiver = Running::start(directory.path(), &l1);
        archiver.at_checkpoint(1).await;
        assert_eq!(archiver.handle.message_tree(CheckpointNumber::new(2)).unwrap().leaves.len(), 1);
        archiver.stop().await;
        assert_eq!(self.heard(urls).await, (1, false));
        l1
    }

    /// Checks that log queries are split to fit the range limits of Alchemy's free plan, QuickNode's trial and Besu.
    async fn ranges_are_divided(&self) {
        for (blocks, code, status) in [(10, -32600, 400), (5, -32614, 413), (1, -32005, 200)] {
            let (url, account) = start_proxy(self.direct(), Limit::Range { blocks, code, status }).await;
            let l1 = self.is_followed(&[&url]).await;
            assert!(account.refused.swap(0, Ordering::Relaxed) > 0);
            l1.messages_sent(self.block.saturating_sub(blocks), self.block, LogCheck::Trust).await.unwrap();
            assert_eq!(account.refused.load(Ordering::Relaxed), 0, "the limit is remembered");
            assert!(
                !format!("{:?}", l1.endpoints()).contains("too many blocks"),
                "a refused range is no failure of the endpoint"
            );
        }
    }

    async fn a_rate_limit_costs_no_progress(&self) {
        let (url, account) = start_proxy(self.direct(), Limit::Range { blocks: 1, code: -32600, status: 400 }).await;
        account.limited_at.store(6, Ordering::Relaxed);
        let l1 = self.through(&[&url]).await;
        let shown = l1.checkpoints_proposed(self.block.saturating_sub(7), self.block, LogCheck::Trust).await;
        assert_eq!(shown.unwrap().events.len(), 1);
        assert!(format!("{:?}", l1.endpoints()).contains("HTTP 429"));
    }

    async fn pruned_logs_are_not_taken_for_none(&self) {
        let (pruned, _) = start_proxy(self.direct(), Limit::LogsFrom(self.block.get() + 1)).await;
        assert_eq!(self.heard(&[&pruned]).await, (0, true));
        assert_eq!(self.heard(&[&pruned, self.direct()]).await, (1, false));
        self.is_followed(&[&pruned, self.direct()]).await;
    }

    /// Checks the errors reported when a blob source lacks a blob. One mock imitates a Lighthouse beacon node that stores too
    /// little data to rebuild blobs. The other imitates an S3 bucket that the client may not list. Both require an API key in the
    /// query string.
    async fn sources_of_blobs_say_what_they_lack(&self) {
        let (kept, lost) = (Blob::from_bytes(&[0; BLOB_BYTES]).unwrap().versioned_hash().unwrap(), B256::repeat_byte(1));
        let file =
            snap::raw::Encoder::new().compress_vec(format!(r#"{{"blob":"0x{}"}}"#, "00".repeat(BLOB_BYTES)).as_bytes()).unwrap();
        let store =
            start_http_mock(move |asked| if asked.contains(&kept.to_string()) { (200, file.clone()) } else { (403, Vec::new()) })
                .await;
        let url =
            start_http_mock(|_| (400, br#"{"code":400,"message":"Insufficient data columns to reconstruct blobs"}"#.to_vec()))
                .await;
        let consensus_urls = vec![BeaconEndpoint { url, headers: Default::default() }];
        let l1 = L1::connect(L1ClientConfig { consensus_urls, blob_file_store_urls: vec![store], ..l1_config(&self.dev) })
            .await
            .unwrap();
        let error = l1.blobs(&l1.block_at(self.block).await.unwrap().unwrap(), &[lost, kept]).await.unwrap_err();
        assert_matches!(&error, BlobFetchError::Missing { missing, .. } if *missing == [lost]);
        let said = error.to_string();
        assert!(said.contains("Insufficient data columns") && said.contains("--semi-supernode") && !said.contains(KEY), "{said}");
    }

    async fn other_clients_are_understood(&self) {
        let client =
            async |method, answer| self.through(&[&start_proxy(self.direct(), Limit::Answers(method, answer)).await.0]).await;
        assert!(client("eth_config", r#"{"result":{"current":{"precompiles":{"P256VERIFY":"0x100"}}}}"#).await.has_osaka().await);
        assert!(!client("eth_config", r#"{"error":{"code":-32601,"message":"no such method"}}"#).await.has_osaka().await);
        let history = r#"{"result":{"oldestBlock":"0x1","gasUsedRatio":[0.5],"baseFeePerBlobGas":["0x1","0x77"]}}"#;
        let geth = client("eth_feeHistory", history).await.market_fees().await.unwrap();
        assert_eq!(geth.blob_base_fee_wei, 0x77, "the next block's, where eth_blobBaseFee tells the head's");
        let erigon =
            client("eth_sendRawTransaction", r#"{"error":{"code":-32000,"message":"existing txn with same hash"}}"#).await;
        assert_matches!(erigon.send_raw(&[3]).await, Err(SendError::AlreadyKnown));
    }

    async fn transactions_need_no_index(&self) {
        self.is_followed(&[&start_proxy(self.direct(), Limit::NoIndex).await.0]).await;
    }

    async fn refusals_are_quoted_without_the_key(&self) {
        let (url, account) = start_proxy(self.direct(), Limit::Range { blocks: 0, code: -32600, status: 200 }).await;
        let l1 = self.through(&[&url]).await;
        let said = l1.messages_sent(self.block, self.block, LogCheck::Trust).await.unwrap_err().to_string();
        assert!(said.contains("too many blocks") && !said.contains(KEY), "{said}");
        account.is_spent.store(true, Ordering::Relaxed);
        for _ in 0..20 {
            let said = l1.head().await.unwrap_err().to_string();
            assert!(said.contains("HTTP 402: Payment Required") && !said.contains(KEY), "{said}");
        }
        assert!(account.refused.load(Ordering::Relaxed) < 15, "an endpoint whose credits are spent is left alone");
    }
}
