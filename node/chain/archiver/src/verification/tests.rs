//! Tests that chains from official nodes are verified from their blobs, and that a checkpoint with any one value changed is
//! rejected.

#[allow(
    dead_code,
    unreachable_pub,
    clippy::wildcard_enum_match_arm,
    reason = "shared by the vector tests, none of which needs all of it"
)]
#[path = "../../../../../consensus/aztec-protocol/tests/fixture/mod.rs"]
mod fixture;

use std::assert_matches;

use alloy_primitives::Address;
use fixture::{Fixture, bytes, checkpoint_header, fr, frs, genesis_settings, list, number, snapshot};
use ollin_protocol::blob::{blobs_from_fields, checkpoint_fields, decode_blob_input};
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::Genesis;
use ollin_protocol::tx::{ContractClass, ContractInstance};
use ollin_protocol::units::CheckpointNumber;
use serde_json::Value;
use tempfile::TempDir;

use super::*;
use crate::proposed::ProposedBlock;
use crate::record::{StoreBinding, StoredCheckpoint};
use crate::retention::tests::checkpoint;
use crate::store::ArchiverStore;
use crate::tip::TipState;
use crate::topic::LogTopic;
use crate::tx_position::TxPosition;

/// A test fixture with one chain recorded from official nodes, and an archiver store into which its checkpoints are synced.
struct Followed {
    chain: Value,
    store: ArchiverStore,
    directory: TempDir,
}

impl Followed {
    fn begin(name: &str) -> Self {
        let chain =
            list(&Fixture::open("state-chain.json").at("chains")).iter().find(|chain| chain["name"] == name).unwrap().clone();
        let known = Fixture::open("state.json").at("genesis");
        let funded = list(&known).iter().find(|genesis| genesis["archive"] == chain["genesis"]["archive"]).unwrap();
        let genesis = Genesis::new(&genesis_settings(&frs(&funded["fundedAddresses"]))).unwrap();
        Self::open(chain, tempfile::tempdir().unwrap(), &genesis)
    }

    fn open(chain: Value, directory: TempDir, genesis: &Genesis) -> Self {
        let binding = StoreBinding { chain_id: 1, rollup: Address::ZERO, rollup_version: 1, genesis_archive_root: Fr::ZERO };
        Self {
            chain,
            store: ArchiverStore::open(directory.path(), &binding, genesis, crate::DEFAULT_CACHE_BYTES).unwrap(),
            directory,
        }
    }

    fn reopen(self) -> Self {
        let genesis = self.store.genesis().clone();
        drop(self.store);
        Self::open(self.chain, self.directory, &genesis)
    }

    /// Returns the verification inputs and the blobs of the next checkpoint, as they would be read from L1.
    fn next(&self) -> Option<(CheckpointVerifier, Vec<Blob>)> {
        let last = self.store.last_checkpoint().unwrap();
        let next = last.as_ref().map_or(1, |last| last.number.get() + 1);
        let published = list(&self.chain["checkpoints"]).iter().find(|one| number(&one["checkpointNumber"]) == next)?;
        let parent = last.map_or_else(|| TipState::genesis(self.store.genesis()).chain, |last| last.state);
        let header = checkpoint_header(&published["header"]);
        let commitments = decode_blob_input(&bytes(&published["blobsInput"])).unwrap();
        let verification = CheckpointVerifier {
            inputs: CheckpointInputs {
                chain_id: fr(&self.chain["chainId"]).to_u64().unwrap(),
                rollup_version: fr(&self.chain["version"]).to_u64().unwrap(),
                checkpoint: CheckpointNumber::new(next),
                first_block: parent.next_block(),
                messages: frs(&published["l1ToL2Messages"]),
                previous_out_hashes: frs(&published["previousCheckpointOutHashesInEpoch"]),
                mana_limit: None,
                slot: header.slot,
                timestamp: header.timestamp,
                coinbase: header.coinbase,
                fee_recipient: header.fee_recipient,
                gas_fees: header.gas_fees,
            },
            args: ProposeArgs { archive: snapshot(&published["archive"]).root, fee_asset_price_modifier: 0, header },
            versioned_blob_hashes: commitments.iter().map(BlobCommitment::versioned_hash).collect(),
            commitments,
            is_proven: false,
            parent,
            executed: ProposedBlocks::default(),
            state: self.store.state().tip().unwrap(),
        };
        Some((verification, blobs(list(&published["blocks"]).iter().flat_map(|block| frs(&block["blobFields"])).collect())))
    }

    fn follow(&self) -> Vec<VerifiedBlock> {
        let mut all = Vec::new();
        while let Some((verification, blobs)) = self.next() {
            let VerifiedCheckpoint { built, blocks } = verification.verify(Some(&blobs)).unwrap();
            let is_empty = blocks.iter().all(|block| block.effects.is_empty());
            assert_eq!(verification.verify(None).is_ok(), is_empty, "only an empty one needs no blobs");
            let proven = CheckpointVerifier { is_proven: true, ..verification.clone() };
            assert_eq!(proven.verify(None).is_ok(), is_empty, "a proof does not make a checkpoint pass as empty");
            let CheckpointInputs { checkpoint: number, first_block, .. } = verification.inputs;
            let stored = StoredCheckpoint {
                first_block,
                block_header: built.last_block.header,
                state: built.state,
                ..checkpoint(number.get())
            };
            self.store.insert_checkpoint(&stored, &blocks).unwrap();
            all.extend(blocks);
        }
        assert_eq!(self.store.state().tip().unwrap().state().archive, snapshot(&self.chain["finalArchive"]));
        all
    }

    fn holds(&self, block: &VerifiedBlock) -> bool {
        let is_there = self.store.block(block.record.number()).unwrap().as_ref() == Some(&block.record);
        for (effect, index) in block.effects.iter().zip(0..) {
            let found = self.store.transaction(TxHash::new(effect.tx_hash)).unwrap();
            assert_eq!(found.map(|mined| (mined.index, mined.effect)), is_there.then(|| (index, effect.clone())));
            assert_eq!(self.store.block_of(TxHash::new(effect.tx_hash)).unwrap().is_some(), is_there);
            let place = TxPosition { block: block.record.number(), index };
            for (topic, count) in LogTopic::count_in(effect) {
                assert_eq!(self.store.positions_of(topic, place).next().transpose().unwrap(), is_there.then_some((place, count)));
            }
        }
        assert_eq!(self.store.block_by_archive(block.record.archive.root).unwrap().is_some(), is_there);
        is_there
    }

    /// Counts how many of the classes, and how many of the instances, that `blocks` publish are found in the store.
    fn contracts(&self, blocks: &[VerifiedBlock]) -> [usize; 2] {
        let effects = || blocks.iter().flat_map(|block| &block.effects);
        let logs = effects().flat_map(|effect| &effect.contract_class_logs);
        let classes = logs.filter_map(|log| ContractClass::from_log(log.contract_address, &log.fields).unwrap());
        let instances =
            effects().flat_map(|effect| &effect.private_logs).filter_map(|log| ContractInstance::from_log(log).unwrap());
        [
            classes.filter(|class| self.store.contract_class(class.id).unwrap().as_ref() == Some(class)).count(),
            instances.filter(|instance| self.store.contract_instance(instance.address).unwrap() == Some(*instance)).count(),
        ]
    }
}

fn blobs(block_fields: Vec<Fr>) -> Vec<Blob> {
    blobs_from_fields(&checkpoint_fields(block_fields).unwrap()).unwrap()
}

#[test]
fn recorded_official_chains_can_be_synced_unwound_and_synced_again() {
    for name in ["default-genesis", "local-network-genesis", "official-local-network"] {
        let followed = Followed::begin(name);
        let blocks = followed.follow();
        assert!(blocks.iter().all(|block| followed.holds(block)));
        followed.store.unwind_checkpoints(CheckpointNumber::new(0)).unwrap();
        assert!(!blocks.iter().any(|block| followed.holds(block)));
        assert_eq!((followed.contracts(&blocks), followed.follow().len()), ([0, 0], blocks.len()));
    }
}

#[test]
fn the_index_is_repaired_at_startup_after_an_older_release_added_or_unwound_blocks() {
    let [native, followed] = ["default-genesis"; 2].map(Followed::begin);
    let (blocks, whole) = (native.follow().len(), native.store.index_rows());
    followed.store.without_index(|| drop(followed.follow()));
    assert_eq!(followed.store.index_rows(), []);
    let followed = followed.reopen();
    assert_eq!(followed.store.index_rows(), whole);

    let unwind = |followed: &Followed| followed.store.unwind_checkpoints(CheckpointNumber::new(2)).unwrap();
    unwind(&followed);
    let shorter = followed.store.index_rows();
    assert!(whole.len() > shorter.len() + blocks, "the unwound blocks have logs");
    followed.store.without_index(|| drop(followed.follow()));
    let followed = followed.reopen();
    assert_eq!(followed.store.index_rows(), whole);
    followed.store.without_index(|| unwind(&followed));
    assert_eq!(followed.reopen().store.index_rows(), shorter);
}

#[test]
fn pruning_checkpoints_keeps_their_blocks_logs_and_contracts() {
    let followed = Followed::begin("official-local-network");
    let (blocks, store) = (followed.follow(), &followed.store);
    let (published, last) = (followed.contracts(&blocks), store.last_checkpoint().unwrap().unwrap().number);
    assert!(!published.contains(&0), "{published:?}");
    while !store.prune_history(last).unwrap() {}
    store.prune(last).unwrap();
    assert!(blocks.iter().all(|block| followed.holds(block)));
    assert_eq!(store.checkpoint(blocks[0].record.checkpoint).unwrap(), None);
    assert_eq!((followed.contracts(&blocks), store.history_from().unwrap()), (published, last));
}

#[test]
fn verification_reuses_locally_executed_state_only_if_the_block_hash_matches() {
    let followed = Followed::begin("official-local-network");
    let (verification, blobs) = followed.next().unwrap();
    let first = |executed| CheckpointVerifier { executed, ..verification.clone() }.verify(Some(&blobs)).unwrap().blocks.remove(0);
    let block = first(ProposedBlocks::default());
    for (hash, is_reused) in [(block.record.hash, true), (Fr::ZERO, false)] {
        let (record, mut executed) = (StoredBlock { hash, ..block.record.clone() }, ProposedBlocks::default());
        executed.push(ProposedBlock { record, effects: block.effects.clone(), state: Arc::clone(&block.state) });
        assert_eq!(Arc::ptr_eq(&first(executed).state, &block.state), is_reused);
    }
}

#[test]
fn verifying_a_tampered_checkpoint_header_reports_the_mismatching_value() {
    let followed = Followed::begin("official-local-network");
    let (verification, blobs) = followed.next().unwrap();
    let named = |change: fn(&mut CheckpointVerifier)| {
        let mut changed = verification.clone();
        change(&mut changed);
        match changed.verify(Some(&blobs)).map(drop) {
            Err(VerificationError::Fault(CheckpointFault::Mismatch { what, .. })) => what,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(named(|changed| changed.args.archive = Fr::from_u64(1)), "the archive after it");
    assert_eq!(named(|changed| changed.args.header.last_archive_root = Fr::ZERO), "the archive before it");
    assert_eq!(named(|changed| changed.args.header.blobs_hash = Fr::ZERO), "the hash of its blobs");
    assert_eq!(named(|changed| changed.args.header.in_hash = Fr::ZERO), "the hash of its messages");
    assert_eq!(named(|changed| changed.args.header.epoch_out_hash = Fr::ZERO), "the epoch's out hash");
    assert_eq!(named(|changed| changed.args.header.timestamp += 1), "its timestamp");
    assert_eq!(named(|changed| changed.args.header.total_mana_used = Fr::from_u64(1)), "its mana");
    assert_eq!(named(|changed| changed.versioned_blob_hashes[0].0[9] ^= 1), "its blobs");
    // These values are part of the block header, so changing them shows up as a different hash of the block headers.
    let covering = "the hash of its block headers";
    assert_eq!(named(|changed| changed.args.header.block_headers_hash = Fr::ZERO), covering);
    assert_eq!(named(|changed| changed.inputs.coinbase = Address::ZERO), covering);
    assert_eq!(named(|changed| changed.inputs.gas_fees.fee_per_l2_gas += 1), covering);
    assert_eq!(named(|changed| changed.inputs.chain_id = 1), covering);
    // The messages come from the inbox, and the header must match them.
    assert_eq!(named(|changed| changed.inputs.messages = vec![Fr::from_u64(1)]), "the hash of its messages");
    let inputs = CheckpointInputs { checkpoint: CheckpointNumber::new(2), ..verification.inputs.clone() };
    assert_matches!(
        CheckpointVerifier { inputs, ..verification }.verify(None),
        Err(VerificationError::Fault(CheckpointFault::Execution { .. }))
    );
}

#[test]
fn verifying_a_tampered_block_reports_the_mismatching_value() {
    const OTHER: Fr = Fr::from_u64(999);
    let followed = Followed::begin("official-local-network");
    let (verification, published) = followed.next().unwrap();
    let says = |words: &str, change: fn(&mut Vec<DecodedBlock>)| {
        let mut blocks = verification.decode(&published).unwrap();
        change(&mut blocks);
        let changed = blobs(blocks.iter().flat_map(|block| block.to_fields().unwrap()).collect());
        let fault = verification.verify(Some(&changed)).map(drop).unwrap_err().to_string();
        assert!(fault.contains(words), "{words}: {fault}");
    };
    says("block 1 of checkpoint 1 is wrong: the note hash tree is", |blocks| blocks[0].end.note_hash_root = OTHER);
    says("the nullifier tree", |blocks| blocks[0].transactions[0].nullifiers[0] = OTHER);
    says("is already present", |blocks| blocks[0].transactions[0].nullifiers[0] = Fr::from_u64(1));
    says("the public data tree", |blocks| blocks[0].transactions[0].public_data_writes[0].value = OTHER);
    says("the hash of its block headers", |blocks| blocks[0].transactions[0].transaction_fee = OTHER);
    says("its number is 7", |blocks| blocks[0].end.marker.block_number = BlockNumber::new(7));
    says("its timestamp is 7", |blocks| blocks[0].end.marker.timestamp = 7);
    says("the archive before it", |blocks| blocks[0].end.last_archive_root = OTHER);
    says("the size of the message tree", |blocks| blocks[0].end.state.l1_to_l2_message_size = 0);
    says("the root of the message tree", |blocks| blocks[0].end.l1_to_l2_message_root = Some(OTHER));
    says("its mana", |blocks| blocks[0].end.state.total_mana_used += 1);
    says("do not decode", Vec::clear);
    says("only the first one of a checkpoint may be empty", |blocks| {
        let mut end = BlockEnd { l1_to_l2_message_root: None, ..blocks[0].end };
        end.marker.num_txs = 0;
        blocks.push(DecodedBlock { transactions: Vec::new(), end });
    });
}
