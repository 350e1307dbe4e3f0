//! Tests against golden vectors from the official world state, including whole chains rebuilt from their effects. See
//! `../protocol/fixtures/README.md`.

use std::assert_matches;

use ollin_protocol::blob::{PublicDataWrite, TxEffect};
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::{Genesis, GenesisSettings};
use ollin_protocol::header::TreeSnapshot;
use ollin_protocol::units::BlockNumber;
use ollin_world_state::{ApplyEffectError, BlockState, Fork, Tree};
use serde_json::Value;

use crate::database::Database;
use crate::fixture::*;

/// The address of a fee-paying contract that an official node started with `--local-network` funds at genesis, in addition to the
/// configured accounts.
const BANANA_FPC: &str = "0x099602ed42e355e5338ade3a9e314b3d15b6030b058a0c17c385f4a0f2d2b71a";

#[test]
fn the_world_state_reaches_the_same_roots_as_the_official_node() {
    let mut vectors = Fixture::open("state.json");
    vectors.each("genesis", |entry| {
        let genesis = Genesis::new(&genesis_settings(&frs(&entry["fundedAddresses"]))).unwrap();
        let stored = *Database::begin(&genesis).state().tip().unwrap().state();
        assert_eq!(stored, BlockState { state: state(&entry["state"]), archive: snapshot(&entry["archive"]) });
    });
    tree_operations(&mut vectors);
    duplicates(&mut vectors);
    vectors.finish_part();

    let mut vectors = Fixture::open("state-chain.json");
    for chain in list(&vectors.at("chains")) {
        let mut replay = Replay::begin(chain);
        let name = format!("chains {} (state)", text(&chain["name"]));
        vectors.entries(&name, list(&chain["checkpoints"]), |checkpoint| replay.follow(checkpoint));
        replay.look_back();
        replay.unwind_to_every_height();
        assert_eq!(replay.database.state().tip().unwrap().state().state, state(&chain["finalState"]));
    }
    vectors.finish_part();
}

/// Replays the tree insertions recorded from the official world state, and compares the resulting roots and sizes. Each insertion
/// is first applied as its own block, and then the insertions into one tree are applied together as a single block.
fn tree_operations(vectors: &mut Fixture) {
    let operations = vectors.at("treeOps");
    let database = Database::begin(&Genesis::default());
    let mut tip = database.state().tip().unwrap();
    vectors.entries("treeOps (all trees)", list(&operations), |operation| {
        if operation["tree"] == "ARCHIVE" {
            return;
        }
        let mut fork = tip.fork();
        let tree = operate(&mut fork, operation);
        let block = fork.seal().unwrap().close(Fr::from_u64(tip.block().get() + 1)).unwrap();
        assert_eq!(*block.state().of(tree), snapshot(&operation["after"]));
        tip = block.view();
    });
    let is_of = |tree: &'static str| list(&operations).iter().filter(move |operation| operation["tree"] == tree);
    let mut archive = database.state().tip().unwrap();
    for operation in is_of("ARCHIVE") {
        for leaf in frs(&operation["leaves"]) {
            archive = archive.fork().seal().unwrap().close(leaf).unwrap().view();
        }
        assert_eq!(archive.state().archive, snapshot(&operation["after"]));
    }
    for name in ["NULLIFIER_TREE", "PUBLIC_DATA_TREE", "L1_TO_L2_MESSAGE_TREE"] {
        let mut fork = database.state().fork().unwrap();
        let tree = is_of(name).map(|operation| operate(&mut fork, operation)).last().unwrap();
        let block = fork.seal().unwrap().close(Fr::from_u64(1)).unwrap();
        assert_eq!(*block.state().of(tree), snapshot(&is_of(name).next_back().unwrap()["after"]), "{name} in one block");
    }
}

fn operate(fork: &mut Fork, operation: &Value) -> Tree {
    match text(&operation["tree"]) {
        "NOTE_HASH_TREE" => {
            // `end_transaction` is not called, because the official operations append without padding.
            frs(&operation["leaves"]).into_iter().for_each(|leaf| fork.append_note_hash(leaf).unwrap());
            Tree::NoteHash
        }
        "L1_TO_L2_MESSAGE_TREE" => {
            let leaves = if text(&operation["leavesRule"]).contains("zero") { 0 } else { 1024 };
            fork.begin_checkpoint(&(1..=leaves).map(Fr::from_u64).collect::<Vec<_>>()).unwrap();
            Tree::L1ToL2Message
        }
        "NULLIFIER_TREE" => {
            fork.apply(&TxEffect { nullifiers: frs(&operation["nullifiers"]), ..TxEffect::default() }).unwrap();
            Tree::Nullifier
        }
        "PUBLIC_DATA_TREE" => {
            let write = |write: &Value| PublicDataWrite { leaf_slot: fr(&write["leafSlot"]), value: fr(&write["value"]) };
            let public_data_writes = list(&operation["writes"]).iter().map(write).collect();
            fork.apply(&TxEffect { public_data_writes, ..TxEffect::default() }).unwrap();
            Tree::PublicData
        }
        other => panic!("an operation on {other}"),
    }
}

/// Checks that the duplicate nullifiers that the official world state rejected are rejected here too. Each nullifier is parsed
/// from the official error message in the fixture.
fn duplicates(vectors: &mut Fixture) {
    let texts = vectors.at("nullifierDuplicates");
    let names: Vec<Value> = texts.as_object().unwrap().keys().cloned().map(Value::String).collect();
    vectors.entries("nullifierDuplicates", &names, |name| {
        let official = text(&texts[text(name)]);
        let digits = official.split("0x").nth(1).unwrap();
        let refused: Fr = digits[..64].parse().unwrap();
        let effect = |nullifiers: &[Fr]| TxEffect { nullifiers: nullifiers.to_vec(), ..TxEffect::default() };
        let database = Database::begin(&Genesis::default());
        let mut fork = database.state().fork().unwrap();
        let mut nullifiers = vec![refused];
        match text(name) {
            "existing" => {
                fork.apply(&effect(&[refused])).unwrap();
                fork = fork.seal().unwrap().close(Fr::from_u64(1)).unwrap().fork();
            }
            "sameBatch" => nullifiers.push(refused),
            "prefilled" => assert!(fork.has_nullifier(refused).unwrap()),
            other => panic!("a duplicate that is {other}"),
        }
        let before = fork.savepoint();
        let error = fork.apply(&effect(&nullifiers)).unwrap_err();
        assert_matches!(error, ApplyEffectError::DuplicateNullifier(nullifier) if nullifier == refused);
        assert_eq!(fork.savepoint(), before, "a refused transaction left something");
    });
}

/// A block from the test vectors, with its inputs and the expected state after it.
struct Block {
    messages: Option<Vec<Fr>>,
    effects: Vec<TxEffect>,
    hash: Fr,
    after: BlockState,
}

struct Replay {
    database: Database,
    genesis: Genesis,
    blocks: Vec<Block>,
}

impl Replay {
    fn begin(chain: &Value) -> Self {
        let settings = match list(&chain["genesis"]["prefilledPublicData"]) {
            [] => GenesisSettings::default(),
            _ => {
                GenesisSettings { test_accounts: true, sponsored_fpc: true, prefund_addresses: vec![BANANA_FPC.parse().unwrap()] }
            }
        };
        let genesis = Genesis::new(&settings).unwrap();
        assert_eq!(*genesis.state(), state(&chain["genesis"]["state"]));
        Self { database: Database::begin(&genesis), genesis, blocks: Vec::new() }
    }

    /// Builds and commits the blocks of a checkpoint, and then reopens the database.
    fn follow(&mut self, checkpoint: &Value) {
        let first = self.blocks.len();
        for (index, block) in list(&checkpoint["blocks"]).iter().enumerate() {
            self.blocks.push(Block {
                messages: (index == 0).then(|| frs(&checkpoint["l1ToL2Messages"])),
                effects: list(&block["txs"]).iter().map(|tx| tx_effect(&tx["effect"])).collect(),
                hash: fr(&block["blockHash"]),
                after: BlockState { state: state(&block["header"]["state"]), archive: snapshot(&block["archive"]) },
            });
        }
        self.build(first);
        self.database.reopen(&self.genesis);
    }

    /// Builds the recorded blocks from index `first` on, and commits them to the test database together.
    fn build(&self, first: usize) {
        let mut fork = self.database.state().fork().unwrap();
        let mut closed = Vec::new();
        for block in &self.blocks[first..] {
            if let Some(messages) = &block.messages {
                fork.begin_checkpoint(messages).unwrap();
            }
            block.effects.iter().for_each(|effect| fork.apply(effect).unwrap());
            let sealed = fork.seal().unwrap();
            assert_eq!(*sealed.state(), block.after.state);
            closed.push(sealed.close(block.hash).unwrap());
            fork = closed.last().unwrap().fork();
            assert_eq!(*fork.parent().state(), block.after);
        }
        self.database.commit(&closed);
    }

    /// Checks that the state after each replayed block can still be read, and is unaffected by later blocks.
    fn look_back(&self) {
        let mut values = std::collections::BTreeMap::new();
        for (number, block) in (1..).map(BlockNumber::new).zip(&self.blocks) {
            let view = self.database.state().at(number).unwrap();
            assert_eq!((view.block(), *view.state()), (number, block.after));
            let writes = block.effects.iter().flat_map(|effect| &effect.public_data_writes);
            values.extend(writes.map(|write| (write.leaf_slot, write.value)));
            for (slot, value) in &values {
                assert_eq!(view.public_data(*slot).unwrap(), *value);
            }
            let hash_place = view.find(Tree::Archive, block.hash).unwrap().unwrap();
            assert_eq!(u64::from(hash_place), number.get());
            leads_to_the_root(&view, Tree::Archive, hash_place);
            for (tree, value) in [
                (Tree::PublicData, values.keys().next()),
                (Tree::NoteHash, block.effects.iter().flat_map(|effect| &effect.note_hashes).last()),
                (Tree::Nullifier, block.effects.iter().flat_map(|effect| &effect.nullifiers).last()),
            ] {
                let Some(value) = value else { continue };
                leads_to_the_root(&view, tree, view.find(tree, *value).unwrap().unwrap());
                let before = self.database.state().at(number.previous().unwrap()).unwrap();
                assert!(tree == Tree::PublicData || before.find(tree, *value).unwrap().is_none(), "found before its block");
            }
        }
    }

    /// Unwinds the replayed chain to each earlier block in turn and rebuilds it from there. The database must end up with the
    /// same rows each time.
    fn unwind_to_every_height(&self) {
        let whole = self.database.rows();
        for height in (0..self.blocks.len()).rev() {
            let block = BlockNumber::new(u64::try_from(height).unwrap());
            self.database.unwind(block);
            let expected = height.checked_sub(1).map_or_else(
                || BlockState { state: *self.genesis.state(), archive: self.genesis.archive() },
                |last| self.blocks[last].after,
            );
            let tip = self.database.state().tip().unwrap();
            assert_eq!((tip.block(), *tip.state()), (block, expected));
            self.build(height);
            assert!(self.database.rows() == whole, "other rows after block {block} was the tip again");
        }
    }
}

fn leads_to_the_root(view: &ollin_world_state::StateView, tree: Tree, index: u32) {
    let mut node = view.leaf_node(tree, index.into()).unwrap();
    for (level, sibling) in view.path(tree, index).unwrap().into_iter().enumerate() {
        let pair = if index.checked_shr(u32::try_from(level).unwrap()).unwrap_or(0) & 1 == 0 {
            [node, sibling]
        } else {
            [sibling, node]
        };
        node = ollin_protocol::hash::poseidon2_hash(&pair);
    }
    let TreeSnapshot { root, .. } = *view.state().of(tree);
    assert_eq!(node, root, "the path of leaf {index} of the {tree:?} tree");
}
