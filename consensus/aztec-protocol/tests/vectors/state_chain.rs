//! Rebuilds whole chains that the official checkpoint builder and an official node produced, and compares the results with the
//! recorded values. See `fixtures/README.md`.

use std::assert_matches;

use ollin_protocol::blob::{Blob, blob_commitments_hash, decode_checkpoint, encode_blob_input, fields_from_blobs};
use ollin_protocol::chain::{
    BlockContent, BuiltBlock, BuiltCheckpoint, ChainState, CheckpointBuildError, CheckpointBuilder, CheckpointInputs,
    build_checkpoint,
};
use ollin_protocol::field::Fr;
use ollin_protocol::hash::SpongeBlob;
use ollin_protocol::header::{BlockHeader, CheckpointHeader};
use ollin_protocol::units::{BlockNumber, CheckpointNumber};
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::fixture::*;

#[test]
fn rebuilt_checkpoints_equal_those_that_the_official_node_built() {
    let mut vectors = Fixture::open("state-chain.json");
    let chains = vectors.at("chains");
    for chain in list(&chains) {
        let mut replay = Replay::new(chain);
        let name = format!("chains {}", text(&chain["name"]));
        vectors.entries(&name, list(&chain["checkpoints"]), |checkpoint| replay.checkpoint(checkpoint));
        assert_eq!(replay.state.archive(), snapshot(&chain["finalArchive"]));
        assert_eq!(replay.state.state_reference(), state(&chain["finalState"]));
    }
    vectors.finish(&[]);
}

/// The state of a test that rebuilds a recorded chain from its messages and effects. Each checkpoint is built on the state that
/// the previous checkpoint produced.
struct Replay {
    chain_id: u64,
    rollup_version: u64,
    state: ChainState,
    commitments_hash: Option<Fr>,
}

impl Replay {
    fn new(chain: &Value) -> Self {
        let genesis = &chain["genesis"];
        let before = ChainState::genesis_with(state(&genesis["state"]).partial);
        assert_eq!(before.state_reference(), state(&genesis["state"]));
        assert_eq!(before.archive(), snapshot(&genesis["archive"]));
        Self {
            chain_id: fr(&chain["chainId"]).to_u64().unwrap(),
            rollup_version: fr(&chain["version"]).to_u64().unwrap(),
            state: before,
            commitments_hash: None,
        }
    }

    fn checkpoint(&mut self, expected: &Value) {
        let (inputs, blocks) = (self.inputs(expected), list(&expected["blocks"]));
        let contents: Vec<BlockContent> = blocks.iter().map(content).collect();
        let built = build_checkpoint(&self.state, inputs.clone(), &contents).unwrap();
        assert_eq!(built.blocks().count(), blocks.len());
        built.blocks().zip(blocks).for_each(|(block, expected)| compare_block(block, expected));
        compare_header(&built, expected);
        self.compare_blobs(&built, expected);
        assert_eq!(contents_of(&built.blobs), contents, "what is read from the blobs is what was written");
        self.refusals(&inputs, &contents, &built);
        self.state = built.state;
    }

    fn inputs(&self, expected: &Value) -> CheckpointInputs {
        let header = checkpoint_header(&expected["header"]);
        CheckpointInputs {
            chain_id: self.chain_id,
            rollup_version: self.rollup_version,
            checkpoint: CheckpointNumber::new(number(&expected["checkpointNumber"])),
            first_block: BlockNumber::new(number(&expected["blocks"][0]["blockNumber"])),
            slot: header.slot,
            timestamp: header.timestamp,
            coinbase: header.coinbase,
            fee_recipient: header.fee_recipient,
            gas_fees: header.gas_fees,
            mana_limit: Some(header.total_mana_used.to_u64().unwrap().into()),
            messages: frs(&expected["l1ToL2Messages"]),
            previous_out_hashes: frs(&expected["previousCheckpointOutHashesInEpoch"]),
        }
    }

    fn compare_blobs(&mut self, built: &BuiltCheckpoint, expected: &Value) {
        let blocks = list(&expected["blocks"]).iter().flat_map(|block| frs(&block["blobFields"]));
        let fields: Vec<Fr> = blocks.chain([fr(&expected["checkpointEndMarker"])]).collect();
        assert_eq!(built.blob_fields, fields);
        assert_eq!(fields.len(), count(&expected["numBlobFields"]));
        let mut sponge = SpongeBlob::new();
        sponge.absorb(&fields).unwrap();
        assert_eq!(sponge.squeeze(), fr(&expected["blobFieldsHash"]));

        assert_eq!(built.blobs.len(), list(&expected["blobs"]).len());
        for ((blob, commitment), expected) in built.blobs.iter().zip(&built.commitments).zip(list(&expected["blobs"])) {
            assert_eq!(commitment.as_bytes().to_vec(), bytes(&expected["commitment"]));
            assert_eq!(commitment.versioned_hash(), word(&expected["versionedHash"]));
            assert_eq!(Sha256::digest(blob.as_bytes()).to_vec(), bytes(&expected["dataSha256"]));
        }
        assert_eq!(encode_blob_input(&built.commitments).unwrap(), bytes(&expected["blobsInput"]));
        let previous = self.commitments_hash.filter(|_| expected["firstCheckpointOfEpoch"] == false);
        self.commitments_hash = blob_commitments_hash(previous, &built.commitments);
        assert_eq!(self.commitments_hash, Some(fr(&expected["blobCommitmentsHashAfter"])));
    }

    /// Checks that the builder rejects the checkpoint when one of its inputs is made invalid.
    fn refusals(&self, inputs: &CheckpointInputs, contents: &[BlockContent], built: &BuiltCheckpoint) {
        let twice = CheckpointBuilder::begin(&built.state, inputs.clone());
        assert_matches!(twice, Err(CheckpointBuildError::Order { .. }), "a checkpoint was built twice");
        let next_block = CheckpointInputs { first_block: built.state.next_block(), ..inputs.clone() };
        let skipped = CheckpointBuilder::begin(&self.state, next_block);
        assert_matches!(skipped, Err(CheckpointBuildError::Order { .. }), "a block was built on the wrong height");
        let with_empty = [contents, &[BlockContent::empty(*built.state.partial())]].concat();
        let with_empty = build_checkpoint(&self.state, inputs.clone(), &with_empty);
        assert_matches!(with_empty, Err(CheckpointBuildError::EmptyBlock { .. }), "a later block was empty");
        if let Some(less) = inputs.mana_limit.and_then(|mana| mana.checked_sub(1)) {
            let scarce = CheckpointInputs { mana_limit: Some(less), ..inputs.clone() };
            let scarce = build_checkpoint(&self.state, scarce, contents);
            assert_matches!(scarce, Err(CheckpointBuildError::Mana { .. }), "more mana than allowed was used");
        }
        let stored = postcard::to_vec(&built.state).unwrap();
        assert_eq!(postcard::from_bytes::<ChainState>(&stored).unwrap(), built.state);
        let readable = serde_json::to_string(&built.state).unwrap();
        assert_eq!(serde_json::from_str::<ChainState>(&readable).unwrap(), built.state);
    }
}

/// Reads a block's content from a golden vector of the official software. The roots of the trees that transactions write are
/// copied from the recorded header, because this crate does not compute them.
fn content(block: &Value) -> BlockContent {
    let header = block_header(&block["header"]);
    let effect = |tx: &Value| {
        let effect = tx_effect(&tx["effect"]);
        assert_eq!(u64::from(effect.to_fields().unwrap().marker.num_blob_fields), number(&tx["numBlobFields"]));
        effect
    };
    BlockContent {
        effects: list(&block["txs"]).iter().map(effect).collect(),
        mana: header.total_mana_used.to_u64().unwrap(),
        state: header.state.partial,
    }
}

fn compare_block(block: &BuiltBlock, expected: &Value) {
    assert_eq!(block.header, block_header(&expected["header"]));
    assert_eq!(block.header.to_bytes().to_vec(), bytes(&expected["headerBytes"]));
    assert_eq!(BlockHeader::from_bytes(&block.header.to_bytes()).unwrap(), block.header);
    assert_eq!(block.hash, fr(&expected["blockHash"]));
    assert_eq!(block.archive, snapshot(&expected["archive"]));
    assert_eq!(usize::from(block.num_txs), list(&expected["txs"]).len());
}

fn compare_header(built: &BuiltCheckpoint, expected: &Value) {
    assert_eq!(built.header, checkpoint_header(&expected["header"]));
    assert_eq!(built.header.to_bytes().to_vec(), bytes(&expected["headerBytes"]));
    assert_eq!(CheckpointHeader::from_bytes(&built.header.to_bytes()).unwrap(), built.header);
    assert_eq!(built.header.hash(), fr(&expected["headerHash"]));
    assert_eq!(built.out_hash, fr(&expected["checkpointOutHash"]));
    assert_eq!(built.last_block.archive, snapshot(&expected["archive"]));
    assert_eq!(built.state.archive(), built.last_block.archive);
}

/// Decodes the content of each block from a checkpoint's blobs.
fn contents_of(blobs: &[Blob]) -> Vec<BlockContent> {
    let decoded = decode_checkpoint(&fields_from_blobs(blobs).unwrap()).unwrap();
    decoded.blocks.into_iter().map(|block| BlockContent::try_from(block).unwrap()).collect()
}
