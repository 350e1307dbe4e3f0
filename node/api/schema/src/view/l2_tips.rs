//! The four tips of the L2 chain: proposed, checkpointed, proven and finalized.

use alloy_primitives::B256;
use ollin_protocol::units::{BlockNumber, CheckpointNumber};
use serde::ser::SerializeStruct;
use serde::{Deserialize, Serialize, Serializer};

/// The tips of the L2 chain, as returned by `node_getL2Tips`.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/block/l2_block_source.ts`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct L2Tips {
    /// The latest known block, whether or not it has been published on L1.
    pub proposed: BlockRef,
    /// The latest checkpoint with a proof on L1.
    pub proven: CheckpointTip,
    /// The latest proven checkpoint that an L1 reorg can no longer undo.
    pub finalized: CheckpointTip,
    /// The latest checkpoint published on L1.
    pub checkpointed: CheckpointTip,
}

/// A reference to an L2 block by number and hash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockRef {
    pub number: BlockNumber,
    /// The hash of the block's header.
    pub hash: B256,
}

/// A reference to a checkpoint by number and hash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckpointRef {
    pub number: CheckpointNumber,
    /// The hash of the checkpoint's header.
    pub hash: B256,
}

/// A chain tip at the end of a checkpoint.
///
/// Its JSON has two forms side by side. The top-level `number` and `hash` are what Aztec's operator guide reads
/// (`.result.proven.number`). `block` and `checkpoint` are what the official node 4.1.2 returns, and the official client ignores
/// the top-level fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct CheckpointTip {
    /// The checkpoint's last block.
    pub block: BlockRef,
    pub checkpoint: CheckpointRef,
}

impl Serialize for CheckpointTip {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut tip = serializer.serialize_struct("CheckpointTip", 4)?;
        tip.serialize_field("number", &self.block.number)?;
        tip.serialize_field("hash", &self.block.hash)?;
        tip.serialize_field("block", &self.block)?;
        tip.serialize_field("checkpoint", &self.checkpoint)?;
        tip.end()
    }
}
