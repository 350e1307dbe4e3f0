//! What an operator asks about duties, over one path of the admin port: a JSON document each way.

use alloy_primitives::Address;
use ollin_protocol::official::Family;
use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

use crate::view::{AttesterMoved, DutiesImported, DutyList, MissedDuties};

/// A question about duties, or a change of whom the cluster signs for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "snake_case", deny_unknown_fields)]
pub enum DutiesRequest {
    /// What is bound.
    List {
        /// Of one attester only.
        attester: Option<Address>,
        /// In one slot only.
        slot: Option<Slot>,
        /// At most so many duties.
        limit: usize,
    },
    /// The interchange file.
    Export {
        /// Of these attesters; of all if empty.
        attesters: Vec<Address>,
    },
    /// Take over an interchange file, before the cluster is created.
    Import {
        /// The file's text.
        file: String,
        /// Doubts that the operator has settled: `unreleased`, `frozen`.
        accept: Vec<String>,
        /// Bind the file's attesters for official nodes, and no others.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        drop_in: Option<DropInOrder>,
        /// Answer as the import would, and change nothing.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        dry_run: bool,
    },
    /// What was missed.
    Missed {},
    /// Sign for another attester from now on.
    AddAttester {
        /// Its address.
        attester: Address,
        /// The stop line of its former cluster, if it had one.
        after: Option<Slot>,
        /// Bind it for official nodes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        drop_in: Option<DropInOrder>,
        /// Refusals of a drop-in attester that the operator takes upon itself: `unheard`, `at_work`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        accept: Vec<String>,
    },
    /// Give an attester up.
    ReleaseAttester {
        /// Its address.
        attester: Address,
        /// The last slot in which it may sign; the present one if absent.
        last_slot: Option<Slot>,
    },
    /// Answer the evidence that froze an attester: the second holder of its key is gone.
    Unfreeze {
        /// Its address.
        attester: Address,
        /// The slot of its last signature elsewhere that the operator knows of.
        last_seen: Slot,
        /// Why, for the audit.
        reason: String,
    },
}

/// What is known of the official nodes for which attesters are to be bound.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DropInOrder {
    /// Their family, as the operator names it.
    pub family: Option<Family>,
    /// The schema of the table that they have signed by.
    pub schema_version: Option<i32>,
    /// The L1 chain and the rollup of the file whose stop line is given.
    pub after_of: Option<(u64, Address)>,
}

/// The answer to a [`DutiesRequest`], variant for variant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(clippy::large_enum_variant, reason = "one at a time")]
pub enum DutiesAnswer {
    /// What is bound.
    List(DutyList),
    /// The interchange file's text.
    Exported(String),
    /// What was taken over.
    Imported(DutiesImported),
    /// What was missed.
    Missed(MissedDuties),
    /// The attester that came.
    Added(AttesterMoved),
    /// The attester that went.
    Released(AttesterMoved),
    /// The attester that signs again, after the slot.
    Unfrozen(AttesterMoved),
}
