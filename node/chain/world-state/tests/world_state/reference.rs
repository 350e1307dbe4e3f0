//! Property tests that compare the world state, over random histories, with a simple model. The model holds all leaves in memory
//! and computes the roots directly from their definition.

use std::assert_matches;
use std::collections::BTreeMap;

use ollin_protocol::blob::{PublicDataWrite, TxEffect};
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::Genesis;
use ollin_protocol::header::{PartialState, StateReference, TreeSnapshot};
use ollin_protocol::tree::{Frontier, IndexedLeaf};
use ollin_protocol::units::BlockNumber;
use ollin_world_state::{ApplyEffectError, BlockSealError, BlockState, Fork, StateReadError, Tree};
use proptest::prelude::*;

use crate::database::Database;

#[derive(Clone, Debug)]
enum Step {
    /// The test builds one block from each list of transaction effects, and commits the blocks together.
    Checkpoint(Vec<Vec<TxEffect>>),
    /// The test unwinds this many blocks, if their states have not been pruned.
    Unwind(usize),
    /// The test prunes the states of all blocks except the newest block and this many before it.
    Prune(usize),
    /// The test starts building a block on a fork, and finishes it only after all other steps have run.
    Fork,
}

/// A simple in-memory implementation of the trees, against which the stored world state is compared. It holds every leaf by
/// index, including zero padding.
#[derive(Clone, Debug, Default)]
struct Model {
    messages: Vec<Fr>,
    note_hashes: Vec<Fr>,
    nullifiers: Vec<(Fr, Option<Fr>)>,
    public_data: Vec<(Fr, Option<Fr>)>,
    archive: Vec<Fr>,
}

impl Model {
    fn genesis(genesis: &Genesis) -> Self {
        let entries = |leaves: &[IndexedLeaf]| leaves.iter().map(|leaf| (leaf.key, leaf.value)).collect();
        Self {
            nullifiers: entries(genesis.nullifiers()),
            public_data: entries(genesis.public_data()),
            archive: vec![genesis.block_hash()],
            ..Self::default()
        }
    }

    fn begin_checkpoint(&mut self, messages: &[Fr]) {
        let padding = std::iter::repeat_n(Fr::ZERO, 1024 - messages.len());
        self.messages.extend(messages.iter().copied().chain(padding));
    }

    fn apply(&mut self, effect: &TxEffect) -> Result<(), Fr> {
        for (place, nullifier) in effect.nullifiers.iter().enumerate() {
            let is_known = self.nullifiers.iter().any(|(key, _)| key == nullifier);
            if is_known || effect.nullifiers[..place].contains(nullifier) {
                return Err(*nullifier);
            }
        }
        let size = self.note_hashes.len() + 64;
        self.note_hashes.extend(&effect.note_hashes);
        self.note_hashes.resize(size, Fr::ZERO);
        let size = self.nullifiers.len() + 64;
        self.nullifiers.extend(effect.nullifiers.iter().map(|nullifier| (*nullifier, None)));
        self.nullifiers.resize(size, (Fr::ZERO, None));
        for write in &effect.public_data_writes {
            match self.public_data.iter_mut().find(|(slot, _)| *slot == write.leaf_slot) {
                Some((_, value)) => *value = Some(write.value),
                None => self.public_data.push((write.leaf_slot, Some(write.value))),
            }
        }
        Ok(())
    }

    fn state(&self) -> BlockState {
        BlockState {
            state: StateReference {
                l1_to_l2_message: root(Tree::L1ToL2Message, &self.messages),
                partial: PartialState {
                    note_hash: root(Tree::NoteHash, &self.note_hashes),
                    nullifier: root(Tree::Nullifier, &linked(&self.nullifiers)),
                    public_data: root(Tree::PublicData, &linked(&self.public_data)),
                },
            },
            archive: root(Tree::Archive, &self.archive),
        }
    }
}

fn root(tree: Tree, leaves: &[Fr]) -> TreeSnapshot {
    let mut frontier = Frontier::new(tree.height());
    let (subtrees, rest) = leaves.as_chunks::<64>();
    subtrees.iter().for_each(|leaves| frontier.append_padded_subtree(6, leaves).unwrap());
    rest.iter().for_each(|leaf| frontier.append(*leaf).unwrap());
    frontier.snapshot()
}

/// Returns the leaf hashes of an indexed tree, with each key linked to the next greater key.
fn linked(entries: &[(Fr, Option<Fr>)]) -> Vec<Fr> {
    let is_padding = |index: usize, key: Fr| index > 0 && key.is_zero();
    let present = entries.iter().enumerate().filter(|(index, (key, _))| !is_padding(*index, *key));
    let places: BTreeMap<Fr, usize> = present.map(|(index, (key, _))| (*key, index)).collect();
    let node = |(index, (key, value)): (usize, &(Fr, Option<Fr>))| {
        if is_padding(index, *key) {
            return Fr::ZERO;
        }
        let next = places.range(*key..).nth(1).map_or((Fr::ZERO, 0), |(key, index)| (*key, u32::try_from(*index).unwrap()));
        IndexedLeaf { key: *key, value: *value, next_key: next.0, next_index: next.1 }.hash()
    };
    entries.iter().enumerate().map(node).collect()
}

fn transaction() -> impl Strategy<Value = TxEffect> {
    let few = |values: std::ops::Range<u64>, count| prop::collection::vec(values.prop_map(Fr::from_u64), 0..count);
    // The ranges are small, so that slots are overwritten and nullifiers are often adjacent and sometimes equal.
    let write = (120..150u64, 0..3u64)
        .prop_map(|(slot, value)| PublicDataWrite { leaf_slot: Fr::from_u64(slot), value: Fr::from_u64(value) });
    (few(1..50, 4), few(126..400, 4), prop::collection::vec(write, 0..5)).prop_map(
        |(note_hashes, nullifiers, public_data_writes)| TxEffect {
            note_hashes,
            nullifiers,
            public_data_writes,
            ..TxEffect::default()
        },
    )
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => prop::collection::vec(prop::collection::vec(transaction(), 0..3), 1..4).prop_map(Step::Checkpoint),
        2 => (0..5usize).prop_map(Step::Unwind),
        1 => (0..5usize).prop_map(Step::Prune),
        2 => Just(Step::Fork),
    ]
}

/// The database under test, together with the expected contents of the trees after every block since genesis.
struct History {
    database: Database,
    chain: Vec<(Model, BlockState)>,
    oldest: usize,
    forks: Vec<(usize, BlockState, Fork)>,
    /// A counter that gives each block a unique hash, even if it replaces an unwound block.
    blocks_built: u64,
}

impl History {
    fn tip(&self) -> usize {
        self.chain.len() - 1
    }

    fn step(&mut self, step: &Step) {
        match step {
            Step::Checkpoint(blocks) => self.checkpoint(blocks),
            Step::Unwind(count) => {
                let to = self.tip().saturating_sub(*count).max(self.oldest);
                self.database.unwind(number(to));
                self.chain.truncate(to + 1);
            }
            Step::Prune(kept) => {
                self.oldest = self.tip().saturating_sub(*kept).max(self.oldest);
                self.database.prune(number(self.oldest));
            }
            Step::Fork => self.forks.push((self.tip(), self.chain[self.tip()].1, self.database.state().fork().unwrap())),
        }
    }

    fn checkpoint(&mut self, blocks: &[Vec<TxEffect>]) {
        let mut fork = self.database.state().fork().unwrap();
        let mut closed = Vec::new();
        for (index, effects) in blocks.iter().enumerate() {
            self.blocks_built += 1;
            let mut model = self.chain[self.tip()].0.clone();
            if index == 0 {
                let messages = [Fr::from_u64(self.blocks_built)];
                fork.begin_checkpoint(&messages).unwrap();
                model.begin_checkpoint(&messages);
            }
            fill(&mut fork, &mut model, effects);
            let hash = Fr::from_u64(1000 + self.blocks_built);
            model.archive.push(hash);
            let block = fork.seal().unwrap().close(hash).unwrap();
            let expected = model.state();
            assert_eq!(*block.state(), expected);
            self.chain.push((model, expected));
            fork = block.fork();
            closed.push(block);
        }
        self.database.commit(&closed);
    }

    /// Checks that the stored state after each unpruned block matches the in-memory reference trees, and that pruned and future
    /// blocks cannot be read.
    fn check(&self) {
        let state = self.database.state();
        for (height, (model, expected)) in self.chain.iter().enumerate() {
            let view = match state.at(number(height)) {
                Ok(view) => view,
                Err(error) => {
                    assert!(height < self.oldest && matches!(error, StateReadError::NotKept { .. }), "{error}");
                    continue;
                }
            };
            assert_eq!((height >= self.oldest, view.state()), (true, expected));
            for slot in (0..150).step_by(7).map(Fr::from_u64) {
                let value = model.public_data.iter().find(|(key, _)| *key == slot).and_then(|(_, value)| *value);
                assert_eq!(view.public_data(slot).unwrap(), value.unwrap_or_default());
            }
            for note_hash in (1..50).step_by(5).map(Fr::from_u64) {
                let place =
                    model.note_hashes.iter().position(|leaf| *leaf == note_hash).map(|place| u32::try_from(place).unwrap());
                assert_eq!(view.find(Tree::NoteHash, note_hash).unwrap(), place);
            }
            let last = u64::from(expected.state.partial.note_hash.next_available_leaf_index);
            assert_eq!(view.leaf_node(Tree::NoteHash, last).unwrap(), Fr::ZERO);
        }
        assert_matches!(state.at(number(self.chain.len())), Err(StateReadError::NotKept { .. }));
    }

    /// Finishes the blocks that `Step::Fork` started and left open. Each must either build correctly on its original parent
    /// block, or report that the parent was unwound or pruned.
    fn finish_forks(&mut self) {
        let effects = [TxEffect {
            nullifiers: vec![Fr::from_u64(401), Fr::from_u64(125_000)],
            public_data_writes: vec![PublicDataWrite { leaf_slot: Fr::from_u64(151), value: Fr::from_u64(1) }],
            ..TxEffect::default()
        }];
        for (height, base, mut fork) in std::mem::take(&mut self.forks) {
            let is_there = height >= self.oldest && self.chain.get(height).is_some_and(|(_, state)| *state == base);
            if is_there {
                let mut model = self.chain[height].0.clone();
                fill(&mut fork, &mut model, &effects);
                assert_eq!(*fork.seal().unwrap().state(), model.state().state);
            } else {
                assert_matches!(fork.apply(&effects[0]), Err(ApplyEffectError::Read(StateReadError::BlockGone { .. })));
                assert_matches!(fork.seal(), Err(BlockSealError::Read(StateReadError::BlockGone { .. })));
            }
        }
    }
}

/// Applies `effects` both to the fork under test and to `model`, the in-memory reference trees. The fork also gets extra writes
/// that are undone, which must leave no trace.
fn fill(fork: &mut Fork, model: &mut Model, effects: &[TxEffect]) {
    for effect in effects {
        let mark = fork.savepoint();
        let _ = fork.apply(effect);
        fork.write_public_data(Fr::from_u64(121), Fr::from_u64(99));
        fork.undo(mark);
        match (fork.apply(effect), model.apply(effect)) {
            (Ok(()), Ok(())) => {}
            (Err(ApplyEffectError::DuplicateNullifier(found)), Err(expected)) => assert_eq!(found, expected),
            (found, expected) => panic!("{found:?}, expected {expected:?}"),
        }
    }
}

fn number(height: usize) -> BlockNumber {
    BlockNumber::new(u64::try_from(height).unwrap())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]
    #[test]
    fn the_world_state_matches_a_reference_model_after_any_sequence_of_operations(steps in prop::collection::vec(step(), 1..12)) {
        let genesis = Genesis::default();
        let model = Model::genesis(&genesis);
        let state = model.state();
        let database = Database::begin(&genesis);
        let mut history = History { database, chain: vec![(model, state)], oldest: 0, forks: Vec::new(), blocks_built: 0 };
        for step in &steps {
            history.step(step);
            history.check();
        }
        history.finish_forks();
        history.database.reopen(&genesis);
        history.check();
    }
}
