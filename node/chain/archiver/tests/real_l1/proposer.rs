//! A proposer for tests. It builds, signs and publishes one valid or deliberately wrong checkpoint, using the well-known
//! development keys.

use std::time::Duration;

use alloy::consensus::BlobTransactionSidecar;
use alloy::eips::Encodable2718;
use alloy::eips::eip4844::Blob as WireBlob;
use alloy::network::{EthereumWallet, NetworkTransactionBuilder, TransactionBuilder, TransactionBuilder4844};
use alloy::primitives::{Address, B256, keccak256};
use alloy::rpc::types::TransactionRequest;
use alloy::signers::SignerSync;
use alloy::signers::local::PrivateKeySigner;
use ollin_archiver::ArchiverHandle;
use ollin_dev_l1::{DevAccount, DevL1};
use ollin_l1::{L1, L1ClientConfig, L1Head, L1Receipt};
use ollin_protocol::attestations::{CommitteeAttestations, CommitteeEntry, attestations_and_signers_message};
use ollin_protocol::blob::{self, BlobCommitment, TxEffect};
use ollin_protocol::chain::{BlockContent, BuiltCheckpoint, CheckpointInputs, build_checkpoint};
use ollin_protocol::field::Fr;
use ollin_protocol::header::GasFees;
use ollin_protocol::invalidation::Invalidation;
use ollin_protocol::multicall::{BundledCall, encode_aggregate3};
use ollin_protocol::propose::{ProposeArgs, ProposeCall, RawProposeCall};
use ollin_protocol::signature::{RawSignature, Signature, eip191};
use ollin_protocol::units::{SigningRoot, Slot};

/// The way in which the test proposer publishes a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PublishMode {
    /// The checkpoint is published as the protocol requires.
    Honest,
    /// The transaction calls the rollup directly instead of through Multicall3.
    Direct,
    /// A contract assembles the `propose` call, so the call does not appear in the transaction's calldata.
    Assembled,
    /// The checkpoint states this value as its archive root. L1 accepts any value.
    WithArchive(B256),
    /// The blobs contain an extra transaction that the checkpoint's state roots do not account for.
    WithTransaction,
    /// The checkpoint's header has a wrong hash of its blocks' headers. L1 cannot detect this.
    WrongHeaders,
    /// The checkpoint has only the proposer's attestation. L1 accepts it.
    OneAttestation,
    /// The proposer's signature is used in place of every member's attestation. L1 accepts it.
    WrongAttestations,
    /// The header has a fee that L1 rejects.
    WrongFee,
}

pub(crate) struct PublishedCheckpoint {
    pub(crate) built: BuiltCheckpoint,
    pub(crate) slot: Slot,
    pub(crate) receipt: L1Receipt,
}

/// A test proposer that can publish checkpoints as any attester of a development L1.
pub(crate) struct Proposer<'a> {
    pub(crate) l1: &'a L1,
    pub(crate) dev: &'a DevL1,
    pub(crate) archiver: ArchiverHandle,
    /// If set, the test proposer waits for a slot in which this attester is the proposer. With `None`, it publishes in any slot.
    pub(crate) only: Option<Address>,
}

pub(crate) fn l1_config(dev: &DevL1) -> L1ClientConfig {
    let info = dev.info();
    L1ClientConfig {
        rpc_urls: vec![info.rpc_url.clone()],
        trace_urls: Vec::new(),
        consensus_urls: Vec::new(),
        blob_file_store_urls: vec![info.blob_url.clone()],
        registry: info.registry,
        rollup_version: None,
        expected_chain_id: Some(info.chain_id),
        ethereum_slot_duration: info.ethereum_slot_duration,
        // The timeout is long because anvil loads the KZG trusted setup when the first blob arrives.
        request_timeout: Duration::from_secs(20),
    }
}

/// Polls `condition` until it returns a value. Panics after `limit`.
pub(crate) async fn until<T>(what: &str, limit: Duration, mut condition: impl AsyncFnMut() -> Option<T>) -> T {
    let deadline = tokio::time::Instant::now() + limit;
    loop {
        if let Some(value) = condition().await {
            return value;
        }
        assert!(tokio::time::Instant::now() < deadline, "waited {limit:?} for {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

impl Proposer<'_> {
    /// Waits for a slot that has just begun, and builds a checkpoint and its L1 transaction in the given `manner`. Returns the
    /// calldata, the blobs, the checkpoint and the slot.
    pub(crate) async fn bundle(&self, manner: PublishMode) -> (Vec<u8>, Vec<blob::Blob>, BuiltCheckpoint, Slot) {
        let (slot, head) = self.fresh_slot().await;
        let committee = self.l1.committee(slot).await.unwrap();
        let proposer = self.l1.proposer(slot).await.unwrap().expect("a committee");
        assert!(committee.contains(&proposer));
        let built = self.build(slot, &head, proposer).await;
        let (mut header, mut blobs, mut commitments) = (built.header, built.blobs.clone(), built.commitments.clone());
        match manner {
            PublishMode::WithTransaction => {
                (blobs, commitments) = blobs_with_transaction(&built);
                let hashes: Vec<_> = commitments.iter().map(BlobCommitment::versioned_hash).collect();
                header.blobs_hash = blob::blobs_hash(&hashes);
            }
            PublishMode::WrongHeaders => header.block_headers_hash = Fr::from_u64(7),
            PublishMode::WrongFee => header.gas_fees.fee_per_l2_gas += 1,
            PublishMode::Honest
            | PublishMode::Direct
            | PublishMode::Assembled
            | PublishMode::WithArchive(_)
            | PublishMode::OneAttestation
            | PublishMode::WrongAttestations => {}
        }
        let args = ProposeArgs { archive: built.last_block.archive.root, fee_asset_price_modifier: 0, header };
        let call = self.sign(manner, args, &committee, proposer, blob::encode_blob_input(&commitments).unwrap());
        let calldata = if manner == PublishMode::Direct {
            call.encode()
        } else if manner == PublishMode::Assembled {
            call.encode().into_iter().map(|byte| !byte).collect()
        } else {
            let invalidation = self.archiver.view().borrow().invalidation().map(Invalidation::encode);
            let calls = invalidation.into_iter().chain([encode(&call, manner)]);
            let bundled = |calldata| BundledCall { target: self.l1.contracts().rollup, allow_failure: true, calldata };
            encode_aggregate3(&calls.map(bundled).collect::<Vec<_>>())
        };
        (calldata, blobs, built, slot)
    }

    /// Publishes a checkpoint and waits until it is mined. Test machines are sometimes slow, so a missed slot is retried in a
    /// later slot.
    pub(crate) async fn publish(&self, manner: PublishMode) -> PublishedCheckpoint {
        for _ in 0..3 {
            let (calldata, blobs, built, slot) = self.bundle(manner).await;
            // Use the last publisher key, because a replica in the same test would use the first key.
            let publisher = self.dev.info().publisher_keys.last().unwrap();
            if ![PublishMode::Direct, PublishMode::Assembled].contains(&manner) {
                let timestamp = self.l1.schedule().slot_start(slot);
                let simulated = self.l1.simulate_bundle(publisher.address, &calldata, timestamp).await;
                let head = self.l1.head().await.unwrap();
                if simulated.is_err() && self.l1.schedule().slot_at(head.timestamp) != Some(slot) {
                    continue;
                }
                let simulated = simulated.unwrap();
                // Check only the order of magnitude, because a successful proposal may use a little under 200,000 gas.
                assert!((100_000..1_000_000).contains(&simulated.gas), "{simulated:?}");
            }
            let contracts = self.l1.contracts();
            let to = if manner == PublishMode::Assembled {
                self.dev.install_inverter().await.unwrap()
            } else if manner == PublishMode::Direct {
                contracts.rollup
            } else {
                contracts.multicall
            };
            let raw = self.transaction(publisher, to, calldata, &blobs).await;
            let hash = self.l1.send_raw(&raw).await.unwrap();
            let receipt = until("the receipt", Duration::from_secs(10), async || self.l1.receipt(hash).await.unwrap()).await;
            let mined = self.l1.block_at(receipt.block).await.unwrap().unwrap();
            if receipt.checkpoint_proposed {
                return PublishedCheckpoint { built, slot, receipt };
            }
            assert_ne!(self.l1.schedule().slot_at(mined.timestamp), Some(slot), "not taken in its slot: {receipt:?}");
        }
        panic!("three slots missed");
    }

    /// Waits for a slot that began less than two seconds ago and has no checkpoint yet.
    async fn fresh_slot(&self) -> (Slot, L1Head) {
        let schedule = self.l1.schedule();
        // With four attesters and 12 s slots, a given attester is the proposer once in 48 s on average, but may have to wait for
        // minutes.
        let max_wait = Duration::from_secs(if self.only.is_some() { 600 } else { 40 });
        until("a fresh slot", max_wait, async || {
            let head = self.l1.head().await.unwrap();
            let slot = schedule.slot_at(head.timestamp)?;
            let view = self.archiver.view().borrow().clone();
            let is_free = view.tip.slot.is_none_or(|tip| tip < slot) && view.synced_at.is_some_and(|at| at.hash == head.hash);
            let is_fresh = is_free && head.timestamp < schedule.slot_start(slot) + 2;
            let is_wanted = is_fresh && (self.only.is_none() || self.l1.proposer(slot).await.unwrap() == self.only);
            is_wanted.then_some((slot, head))
        })
        .await
    }

    async fn build(&self, slot: Slot, head: &L1Head, proposer: Address) -> BuiltCheckpoint {
        let schedule = self.l1.schedule();
        let view = self.archiver.view().borrow().clone();
        let checkpoint = view.tip.checkpoint.next().unwrap();
        let next = head.timestamp + 1;
        let proposable =
            self.l1.can_propose(head.hash, next, view.tip.archive_root(), proposer, view.invalidation()).await.unwrap();
        assert_eq!((proposable.slot, proposable.checkpoint), (slot, checkpoint));
        let constants = self.l1.constants();
        let inputs = CheckpointInputs {
            chain_id: constants.chain_id,
            rollup_version: constants.rollup_version,
            checkpoint,
            first_block: view.tip.block.next().unwrap(),
            slot,
            timestamp: schedule.slot_start(slot),
            coinbase: proposer,
            fee_recipient: Fr::from_u64(5),
            gas_fees: GasFees {
                fee_per_da_gas: 0,
                fee_per_l2_gas: self.l1.mana_min_fee(head.hash, next, view.invalidation()).await.unwrap(),
            },
            mana_limit: Some(constants.mana_limit),
            messages: self.archiver.messages(checkpoint).unwrap().expect("a sealed tree"),
            previous_out_hashes: view.tip.previous_out_hashes(schedule.epoch_of(slot)),
        };
        let chain = &view.tip.chain;
        build_checkpoint(chain, inputs, &[BlockContent::empty(*chain.partial())]).unwrap()
    }

    fn sign(
        &self,
        manner: PublishMode,
        args: ProposeArgs,
        committee: &[Address],
        proposer: Address,
        blob_input: Vec<u8>,
    ) -> ProposeCall {
        let unsigned = ProposeCall {
            args,
            attestations: Default::default(),
            signers: Vec::new(),
            signature: Default::default(),
            blob_input,
        };
        let root = RawProposeCall::decode(&encode(&unsigned, manner)).unwrap().attestation_root();
        let entry = |member: &Address| {
            if manner == PublishMode::OneAttestation && *member != proposer {
                return CommitteeEntry::Unsigned(*member);
            }
            let signer = if manner == PublishMode::WrongAttestations { proposer } else { *member };
            CommitteeEntry::Signed(self.signature(signer, &root))
        };
        let entries: Vec<_> = committee.iter().map(entry).collect();
        let signers: Vec<_> = committee
            .iter()
            .zip(&entries)
            .filter(|(_, entry)| matches!(entry, CommitteeEntry::Signed(_)))
            .map(|(member, _)| *member)
            .collect();
        let attestations = CommitteeAttestations::pack(&entries);
        let message = attestations_and_signers_message(&attestations, &signers);
        let signature = self.signature(proposer, &eip191(keccak256(message)));
        let signature = RawSignature::from_packed65(&signature.to_packed65());
        ProposeCall { attestations, signers, signature, ..unsigned }
    }

    fn signature(&self, attester: Address, root: &SigningRoot) -> Signature {
        let account = self.dev.info().validators.iter().find(|account| account.address == attester).expect("one of ours");
        let signature = signer(account).sign_hash_sync(root.get()).unwrap();
        Signature::new(signature.r().into(), signature.s().into(), if signature.v() { 28 } else { 27 }).unwrap()
    }

    async fn transaction(&self, publisher: &DevAccount, to: Address, calldata: Vec<u8>, blobs: &[blob::Blob]) -> Vec<u8> {
        let wire = blobs.iter().map(|blob| WireBlob::from_slice(blob.as_bytes())).collect();
        let sidecar = BlobTransactionSidecar::try_from_blobs_with_settings(wire, blob::kzg_settings()).unwrap();
        let market = self.l1.market_fees().await.unwrap();
        let mut request = TransactionRequest::default()
            .with_chain_id(self.l1.constants().chain_id)
            .with_nonce(self.l1.transaction_count(publisher.address).await.unwrap())
            .with_from(publisher.address)
            .with_to(to)
            .with_input(calldata)
            .with_gas_limit(2_000_000)
            .with_max_priority_fee_per_gas(market.priority_fee_wei)
            .with_max_fee_per_gas(market.base_fee_wei * 2 + market.priority_fee_wei);
        request.set_max_fee_per_blob_gas(market.blob_base_fee_wei * 2);
        request.set_blob_sidecar(sidecar.into());
        request.build(&EthereumWallet::from(signer(publisher))).await.unwrap().encoded_2718()
    }
}

fn encode(call: &ProposeCall, manner: PublishMode) -> Vec<u8> {
    let mut calldata = call.encode();
    if let PublishMode::WithArchive(word) = manner {
        calldata[4..36].copy_from_slice(word.as_slice());
    }
    calldata
}

fn signer(account: &DevAccount) -> PrivateKeySigner {
    PrivateKeySigner::from_bytes(&account.private_key).unwrap()
}

/// Returns the blobs and commitments of `built` with an extra transaction inserted into its block.
fn blobs_with_transaction(built: &BuiltCheckpoint) -> (Vec<blob::Blob>, Vec<BlobCommitment>) {
    let decoded = blob::decode_checkpoint(&built.blob_fields).unwrap();
    let mut block = decoded.blocks.into_iter().next().unwrap();
    let effect = TxEffect { tx_hash: Fr::from_u64(1), nullifiers: vec![Fr::from_u64(200)], ..TxEffect::default() };
    block.transactions = vec![effect.to_fields().unwrap()];
    block.end.marker.num_txs = 1;
    let fields = blob::checkpoint_fields(block.to_fields().unwrap()).unwrap();
    let blobs = blob::blobs_from_fields(&fields).unwrap();
    let commitments = blobs.iter().map(|blob| blob.commitment().unwrap()).collect();
    (blobs, commitments)
}
