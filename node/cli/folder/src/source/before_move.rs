//! The record of how the nodes signed before the move. It has their database's password, so no host gets it.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::SourceFolder;

pub(super) const BEFORE_MOVE_FILE: &str = ".before-move.json";

/// The record, which is stored as JSON. Later releases must be able to read it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BeforeMove {
    /// Each attester with its coinbase, as `ollin cluster init` has copied them.
    pub copied_coinbases: BTreeSet<(Address, Address)>,
    /// The database URL with which each node was last seen running, or `None` if it signed without a database. The way back
    /// replaces it with the URL that the node is to get.
    pub databases: BTreeMap<String, Option<String>>,
    /// The URL by which the operator's machine has locked or unlocked the table.
    pub operator_url: Option<String>,
    /// The keys with which `ollin cluster migrate` has last seen each node.
    pub keys: BTreeMap<String, NodeKeys>,
    /// True from the delivery of a stopped node's files until the cluster is seen to be created.
    pub awaits_creation: bool,
    /// The attesters for which each node was last seen to be able to sign by itself. A node without any has no old keys.
    pub own_attesters: BTreeMap<String, BTreeSet<Address>>,
    /// The number of changes of `own_attesters`, by which the newest among this copy and the hosts' is found.
    pub own_attesters_version: u64,
}

/// The accounts in a node's keystores and variables.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeKeys {
    /// The coinbase of each attester.
    pub coinbases: BTreeMap<Address, Address>,
    pub publishers: BTreeSet<Address>,
    /// The accounts for which the node asks its companion.
    pub at_companion: BTreeSet<Address>,
}

impl SourceFolder {
    /// Returns the record, which is empty in a folder of release 0.6.0.
    ///
    /// # Errors
    /// If the file is damaged.
    pub fn before_move(&self) -> Result<BeforeMove> {
        let Some(file) = self.files.get(BEFORE_MOVE_FILE) else { return Ok(BeforeMove::default()) };
        // The parser's message may quote a password.
        serde_json::from_slice(file).ok().with_context(|| format!("{BEFORE_MOVE_FILE} is damaged: restore or delete it"))
    }

    /// Changes the record in memory.
    ///
    /// # Errors
    /// If the file is damaged.
    pub fn edit_before_move(&mut self, change: impl FnOnce(&mut BeforeMove)) -> Result<()> {
        let old = self.before_move()?;
        let mut new = old.clone();
        change(&mut new);
        if new != old {
            self.files.insert(BEFORE_MOVE_FILE.to_owned(), serde_json::to_vec_pretty(&new)?);
        }
        Ok(())
    }
}
