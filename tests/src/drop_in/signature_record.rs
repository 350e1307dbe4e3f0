//! The file in which test nodes record each signature that they obtain through a cluster. The replicas' outlet records name no node,
//! and lack the signatures of keys that the nodes hold. `classes.mjs` writes the same lines.

use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::Path;

use alloy::primitives::{Address, FixedBytes};
use anyhow::{Context, Result};
use ollin_guard::Duty;
use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

use super::duty::TestDutyKind;

/// The name of the file in a cluster's directory.
pub(crate) const SIGNATURES_FILE: &str = "node-signatures.jsonl";

/// A signature that a node may send. The duty is given as in the node's database.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RecordedSignature {
    /// The node's login and the id that it states.
    pub(crate) node: String,
    /// True for a node of version 5 or 6, of which only one may build a slot.
    pub(crate) is_later_version: bool,
    pub(crate) rollup: Address,
    pub(crate) attester: Address,
    pub(crate) slot: u64,
    pub(crate) duty_type: String,
    pub(crate) block_index: i32,
    pub(crate) signature: FixedBytes<65>,
}

impl RecordedSignature {
    pub(super) fn append_to(&self, path: &Path) -> Result<()> {
        let line = serde_json::to_string(self)? + "\n";
        Ok(File::options().create(true).append(true).open(path)?.write_all(line.as_bytes())?)
    }

    /// Reads the signatures of the cluster in `directory`, in the order in which the nodes obtained them.
    pub(crate) fn read_all(directory: &Path) -> Result<Vec<Self>> {
        match std::fs::read_to_string(directory.join(SIGNATURES_FILE)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            text => Ok(text?.lines().map(serde_json::from_str).collect::<Result<_, _>>()?),
        }
    }

    pub(crate) fn duty(&self) -> Result<Duty> {
        use TestDutyKind::{Attestation, Block, Bundle, Checkpoint, GovernanceVote, SlashingVote};
        let kinds = [
            Block(self.block_index.try_into().unwrap_or_default()),
            Checkpoint,
            Attestation,
            Bundle,
            SlashingVote,
            GovernanceVote,
        ];
        let kind = kinds.into_iter().find(|kind| kind.name() == self.duty_type).context("an unknown type of duty")?;
        Ok(Duty { slot: Slot::new(self.slot), kind: kind.guarded(), attester: self.attester })
    }
}
