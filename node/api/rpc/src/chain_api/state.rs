//! The JSON-RPC methods that read the five world state trees as of a block, and return the Merkle witnesses that a wallet needs
//! for its proofs.

use ollin_protocol::field::{Fr, fields_to_bytes};
use ollin_protocol::genesis::public_data_slot;
use ollin_protocol::header::TreeSnapshot;
use ollin_protocol::units::BlockNumber;
use ollin_world_state::{BlockState, StateReadError, StateView, Tree};
use serde_json::{Value, json};

use super::{ChainApi, MAX_QUERY_ITEMS, json};
use crate::call::{MethodError, MethodResult, Params, list, result};

impl ChainApi {
    pub(super) fn get_world_state_sync_status(&self, _: &Params) -> MethodResult {
        let (tip, finalized) = (self.archiver.latest()?.state, self.archiver.view().borrow().tips.finalized.block);
        result(json!({
            "latestBlockNumber": tip.block(),
            "latestBlockHash": tip.leaf_node(Tree::Archive, tip.block().get())?,
            "finalizedBlockNumber": finalized,
            "oldestHistoricBlockNumber": self.archiver.state().oldest()?,
            // The five trees are always in sync, because they are written in one batch.
            "treesAreSynched": true,
        }))
    }

    pub(super) fn get_public_storage_at(&self, params: &Params) -> MethodResult {
        result(self.state(params)?.public_data(public_data_slot(params.get(1)?, params.get(2)?))?)
    }

    pub(super) fn find_leaves_indexes(&self, params: &Params) -> MethodResult {
        let id: usize = params.get(1)?;
        let unknown = || MethodError::Param { position: 1, message: format!("There is no tree {id}, only 0 to 4") };
        let (tree, leaves) = (*Tree::ALL.get(id).ok_or_else(unknown)?, params.items(2, MAX_QUERY_ITEMS)?);
        let state = self.state(params)?;
        list(leaves.into_iter().map(|leaf| {
            let Some(index) = state.find(tree, leaf)? else { return result(Value::Null) };
            let block = self.block_of_leaf(&state, tree, index)?;
            let hash = state.leaf_node(Tree::Archive, block.get())?;
            result(json!({ "l2BlockNumber": block, "l2BlockHash": hash, "data": index.to_string() }))
        }))
    }

    pub(super) fn get_nullifier_membership_witness(&self, params: &Params) -> MethodResult {
        let (state, nullifier) = (self.state(params)?, params.get(1)?);
        state.find(Tree::Nullifier, nullifier)?.map_or(Ok(None), |_| low_leaf(&state, Tree::Nullifier, nullifier))
    }

    pub(super) fn get_low_nullifier_membership_witness(&self, params: &Params) -> MethodResult {
        low_leaf(&self.state(params)?, Tree::Nullifier, params.get(1)?)
    }

    pub(super) fn get_public_data_witness(&self, params: &Params) -> MethodResult {
        low_leaf(&self.state(params)?, Tree::PublicData, params.get(1)?)
    }

    pub(super) fn get_note_hash_membership_witness(&self, params: &Params) -> MethodResult {
        membership(&self.state(params)?, Tree::NoteHash, params.get(1)?)
    }

    /// Returns the Merkle witness of a block hash in the archive tree.
    ///
    /// The first parameter names a reference block. The witness is for the archive as of the block before the reference block,
    /// because that is the root in the reference block's header.
    pub(super) fn get_block_hash_membership_witness(&self, params: &Params) -> MethodResult {
        let Some(parent) = self.require_block_number(params)?.previous() else { return Ok(None) };
        let state = self.state_at(parent)?;
        self.require_block_number(params)?;
        membership(&state, Tree::Archive, params.get(1)?)
    }

    pub(super) fn get_l1_to_l2_message_membership_witness(&self, params: &Params) -> MethodResult {
        let state = self.state(params)?;
        let Some(index) = state.find(Tree::L1ToL2Message, params.get(1)?)? else { return Ok(None) };
        result([index.to_string(), sibling_path(&state, Tree::L1ToL2Message, index)?])
    }

    /// Returns the world state after the block given by the first parameter.
    fn state(&self, params: &Params) -> Result<StateView, MethodError> {
        let state = self.state_at(self.require_block_number(params)?)?;
        // Resolve the parameter again. If it is a hash, a reorg since the first lookup may have put a different block at that
        // number.
        self.require_block_number(params).map(|_| state)
    }

    fn require_block_number(&self, params: &Params) -> Result<BlockNumber, MethodError> {
        if let Some(number) = self.resolve_block_number(params)? {
            return Ok(number);
        }
        Err(MethodError::Refused(format!(
            "Block hash {} not found when querying world state. \
             If the node API has been queried with anchor block hash possibly a reorg has occurred.",
            params.get::<Fr>(0)?
        )))
    }

    fn state_at(&self, block: BlockNumber) -> Result<StateView, MethodError> {
        match self.archiver.state_at(block) {
            Err(StateReadError::NotKept { newest, .. }) if block > newest => Err(MethodError::Refused(format!(
                "Queried block {block} not yet synced by the node (node is synced upto {newest})."
            ))),
            state => Ok(state?),
        }
    }

    /// Returns the block that added the leaf at `index` to `tree`. It searches the tree sizes in the block headers, because
    /// headers are kept longer than old states.
    fn block_of_leaf(&self, state: &StateView, tree: Tree, index: u32) -> Result<BlockNumber, MethodError> {
        if tree == Tree::Archive {
            return Ok(BlockNumber::new(index.into()));
        }
        self.first_block(state.block(), |header| {
            index < BlockState { state: header.state, archive: TreeSnapshot::default() }.of(tree).next_available_leaf_index
        })
    }
}

fn low_leaf(state: &StateView, tree: Tree, key: Fr) -> MethodResult {
    let Some((index, low)) = state.low_leaf(tree, key)? else { return Ok(None) };
    let leaf = low.value.map_or_else(|| json!({ "nullifier": low.key }), |value| json!({ "slot": low.key, "value": value }));
    result(json!({
        "index": index.to_string(),
        "leafPreimage": { "leaf": leaf, "nextKey": low.next_key, "nextIndex": low.next_index.to_string() },
        "siblingPath": sibling_path(state, tree, index)?,
    }))
}

/// Returns the Merkle membership witness of `leaf` in the official encoding, or a void result if the tree does not contain the
/// leaf.
///
/// Source: npm @aztec/foundation 4.1.2, `src/trees/membership_witness.ts`.
fn membership(state: &StateView, tree: Tree, leaf: Fr) -> MethodResult {
    let Some(index) = state.find(tree, leaf)? else { return Ok(None) };
    result(json::buffer(&fields_to_bytes(&[vec![Fr::from_u64(index.into())], state.path(tree, index)?].concat())))
}

/// Returns the sibling path of the leaf at `index`, in the official base64 encoding.
///
/// Source: npm @aztec/foundation 4.1.2, `src/trees/sibling_path.ts`.
fn sibling_path(state: &StateView, tree: Tree, index: u32) -> Result<String, StateReadError> {
    Ok(json::buffer(&[u32::from(tree.height()).to_be_bytes().to_vec(), fields_to_bytes(&state.path(tree, index)?)].concat()))
}
