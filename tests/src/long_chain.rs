//! Publishes a long, valid and proven chain on the development L1 much faster than its slots would pass.
//!
//! Mining is paused, and each checkpoint gets one L1 block at the start of the next slot, so L1's clock ends up hours ahead.
//! Replicas can read such a chain, but not extend it. The rollup's check of blobs is turned off, because L1 would need seconds to
//! verify each blob. The checkpoints still name their real blobs, which the caller must serve.

use std::collections::BTreeMap;
use std::sync::Arc;

use alloy::primitives::{Address, B256, Bytes, U256, keccak256};
use alloy::signers::SignerSync;
use alloy::signers::local::PrivateKeySigner;
use alloy::sol_types::SolCall;
use anyhow::{Context, Result, ensure};
use ollin_protocol::attestations::{CommitteeAttestations, CommitteeEntry, attestations_and_signers_message};
use ollin_protocol::blob::{TxEffect, encode_blob_input};
use ollin_protocol::chain::{BlockContent, BuiltCheckpoint, ChainState, CheckpointInputs, build_checkpoint};
use ollin_protocol::field::Fr;
use ollin_protocol::hash::sha256_pair;
use ollin_protocol::header::GasFees;
use ollin_protocol::propose::{ProposeArgs, ProposeCall, RawProposeCall};
use ollin_protocol::signature::{RawSignature, Signature, eip191};
use ollin_protocol::units::{CheckpointNumber, SigningRoot, Slot};
use ollin_world_state::{WorldState, column_families, table_options};
use rocksdb::{DB, Options, WriteBatch};
use serde_json::{Value, json};

use crate::chain::HOSTILE_PUBLISHER;
use crate::rpc::{Rpc, quantity};
use crate::world::World;

alloy::sol! {
    function getPendingCheckpointNumber() external returns (uint64);
    function getManaMinFeeAt(uint256 timestamp, bool inFeeAsset) external returns (uint128);
}

/// The storage slot of the rollup contract's `checkBlob` flag.
const CHECK_BLOB_SLOT: &str = "0x4";
/// The number of L1 blocks after which the development L1 calls a change final.
const BLOCKS_UNTIL_FINAL: u64 = 3;
/// The number of transactions in every second checkpoint. The other checkpoints are empty.
const TRANSACTIONS_PER_CHECKPOINT: u64 = 4;

/// A chain that has been published.
#[derive(Debug)]
pub struct LongChain {
    /// The blobs of the checkpoints with transactions, by versioned hash.
    pub blobs: BTreeMap<B256, Vec<u8>>,
    /// The archive root after the last checkpoint.
    pub archive: B256,
}

impl LongChain {
    /// Publishes `length` checkpoints on an L1 that has none yet, and whose committee has one member. Mining stays paused.
    ///
    /// # Errors
    /// When L1 does not answer, or does not accept a checkpoint.
    pub async fn publish(world: &World, length: u64) -> Result<Self> {
        let (facts, l1) = (world.l1_info(), Rpc::new(world.l1_info().rpc_url.as_str())?.with_long_timeout());
        let attester = PrivateKeySigner::from_bytes(&facts.validators.first().context("no validator")?.private_key)?;
        world.l1().pause_mining().await?;
        l1.call::<Value>("anvil_setStorageAt", json!([facts.rollup, CHECK_BLOB_SLOT, B256::ZERO])).await?;
        l1.call::<Value>("anvil_setBalance", json!([HOSTILE_PUBLISHER, U256::from(u128::MAX)])).await?;
        l1.call::<Value>("anvil_impersonateAccount", json!([HOSTILE_PUBLISHER])).await?;
        let now = world.clock().slot_at(world.chain().head_timestamp().await?).context("L1 is before the first slot")?;
        let (mut builder, mut blobs) = (ChainBuilder::new(world)?, BTreeMap::new());
        for number in 1..=length {
            let (slot, timestamp) = (now + 1 + number, world.clock().slot_start(now + 1 + number));
            let fee = read(&l1, facts.rollup, getManaMinFeeAtCall { timestamp: U256::from(timestamp), inFeeAsset: true }).await?;
            let built = builder.build(number, slot, fee)?;
            let data = Bytes::from(sign(&built, &attester)?.encode());
            let request = json!([{"from": HOSTILE_PUBLISHER, "to": facts.rollup, "data": data, "gas": quantity(3_000_000)}]);
            l1.call::<Value>("evm_setNextBlockTimestamp", json!([timestamp])).await?;
            l1.call::<B256>("eth_sendTransaction", request).await?;
            l1.call::<Value>("evm_mine", json!([])).await?;
            ensure!(
                read(&l1, facts.rollup, getPendingCheckpointNumberCall {}).await? == number,
                "L1 refused checkpoint {number}"
            );
            if built.last_block.num_txs > 0 {
                let hashes = built.commitments.iter().map(|commitment| commitment.versioned_hash());
                blobs.extend(hashes.zip(built.blobs.iter().map(|blob| blob.as_bytes().to_vec())));
            }
        }
        // An old chain is proven and final, so a replica also prunes old world states while it reads. The tips share one word.
        let tips = B256::from((U256::from(length) << 128_usize) | U256::from(length));
        l1.call::<Value>("anvil_setStorageAt", json!([facts.rollup, keccak256("aztec.stf.storage"), tips])).await?;
        for _ in 0..BLOCKS_UNTIL_FINAL {
            l1.call::<Value>("evm_mine", json!([])).await?;
        }
        Ok(Self { blobs, archive: builder.chain.archive().root.to_word() })
    }
}

/// The state on which the next checkpoint is built.
struct ChainBuilder<'a> {
    world: &'a World,
    db: Arc<DB>,
    trees: WorldState,
    chain: ChainState,
    /// The out hashes of the current epoch's checkpoints.
    out_hashes: Vec<Fr>,
}

impl<'a> ChainBuilder<'a> {
    fn new(world: &'a World) -> Result<Self> {
        let (mut options, genesis) = (Options::default(), world.l1_info().funded.genesis());
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let families = column_families(&table_options(8 << 20));
        let db = Arc::new(DB::open_cf_descriptors(&options, world.directory().join("long-chain"), families)?);
        let (trees, chain) = (WorldState::open(Arc::clone(&db), &genesis)?, ChainState::genesis_with(genesis.state().partial));
        Ok(Self { world, db, trees, chain, out_hashes: Vec::new() })
    }

    /// Builds checkpoint `number` with one block. Its slot must follow the previous checkpoint's slot.
    fn build(&mut self, number: u64, slot: u64, fee_per_l2_gas: u128) -> Result<BuiltCheckpoint> {
        let (facts, count) = (self.world.l1_info(), number % 2 * TRANSACTIONS_PER_CHECKPOINT);
        let effects: Vec<_> = (0..count).map(|index| transfer(number, index)).collect();
        let mut fork = self.trees.fork()?;
        fork.begin_checkpoint(&[])?;
        effects.iter().try_for_each(|effect| fork.apply(effect))?;
        let sealed = fork.seal()?;
        if slot.is_multiple_of(facts.epoch_duration) {
            self.out_hashes.clear();
        }
        let inputs = CheckpointInputs {
            chain_id: facts.chain_id,
            rollup_version: facts.rollup_version,
            checkpoint: CheckpointNumber::new(number),
            first_block: self.chain.next_block(),
            slot: Slot::new(slot),
            timestamp: self.world.clock().slot_start(slot),
            coinbase: HOSTILE_PUBLISHER,
            fee_recipient: Fr::ZERO,
            gas_fees: GasFees { fee_per_da_gas: 0, fee_per_l2_gas },
            mana_limit: None,
            messages: Vec::new(),
            previous_out_hashes: self.out_hashes.clone(),
        };
        let content = BlockContent { effects, mana: count * 500_000, state: sealed.state().partial };
        let (built, mut batch) = (build_checkpoint(&self.chain, inputs, &[content])?, WriteBatch::default());
        self.trees.commit(&[sealed.close(built.last_block.hash)?], &mut batch)?;
        self.db.write(batch)?;
        self.chain = built.state.clone();
        self.out_hashes.push(built.out_hash);
        Ok(built)
    }
}

/// Returns the effect of a transaction that is shaped like a private transfer.
fn transfer(checkpoint: u64, index: u64) -> TxEffect {
    let tx_hash = sha256_pair(Fr::from_u64(checkpoint), Fr::from_u64(index));
    let mut fields = (0..).map(|place| sha256_pair(tx_hash, Fr::from_u64(place)));
    let mut take = |count| fields.by_ref().take(count).collect::<Vec<_>>();
    TxEffect { tx_hash, note_hashes: take(2), nullifiers: take(3), private_logs: vec![take(16), take(16)], ..TxEffect::default() }
}

/// Returns the `propose` call for `built`, attested and signed by the committee's only member.
fn sign(built: &BuiltCheckpoint, attester: &PrivateKeySigner) -> Result<ProposeCall> {
    let signature = |root: &SigningRoot| -> Result<Signature> {
        let signature = attester.sign_hash_sync(root.get())?;
        Ok(Signature::new(signature.r().into(), signature.s().into(), if signature.v() { 28 } else { 27 })?)
    };
    let mut call = ProposeCall {
        args: ProposeArgs { archive: built.last_block.archive.root, fee_asset_price_modifier: 0, header: built.header },
        attestations: CommitteeAttestations::default(),
        signers: vec![attester.address()],
        signature: RawSignature::default(),
        blob_input: encode_blob_input(&built.commitments)?,
    };
    let attestation = signature(&RawProposeCall::decode(&call.encode())?.attestation_root())?;
    call.attestations = CommitteeAttestations::pack(&[CommitteeEntry::Signed(attestation)]);
    let bundle_root = eip191(keccak256(attestations_and_signers_message(&call.attestations, &call.signers)));
    call.signature = RawSignature::from_packed65(&signature(&bundle_root)?.to_packed65());
    Ok(call)
}

async fn read<C: SolCall>(l1: &Rpc, to: Address, call: C) -> Result<C::Return> {
    let returned: Bytes = l1.call("eth_call", json!([{"to": to, "data": Bytes::from(call.abi_encode())}, "latest"])).await?;
    Ok(C::abi_decode_returns(&returned)?)
}
