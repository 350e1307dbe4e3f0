//! The JSON requests and responses of the admin port's `/duties` endpoint.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_protocol::official::Family;
use ollin_protocol::units::Slot;
use serde::{Deserialize, Serialize};

use crate::admin::CreateRequest;
use crate::risk::AcceptedRisk;
use crate::view::{AttesterChanged, AttestersChanged, DutiesImported, DutyList, MissedDuties, RollupAdded};

/// A request to query or transfer duties, or to change the attesters that the cluster signs for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "snake_case", deny_unknown_fields)]
pub enum DutiesRequest {
    /// The request lists the duties that are bound in the signing log.
    List {
        /// The attester whose duties are listed, or `None` for all attesters.
        attester: Option<Address>,
        /// The slot whose duties are listed, or `None` for all slots.
        slot: Option<Slot>,
        /// The maximum number of duties to return.
        limit: usize,
        /// The rollup, or `None` for the cluster's first.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        rollup: Option<Address>,
    },
    /// The request exports the signing history as an interchange file, which another cluster can import.
    Export {
        /// The attesters to export. An empty list selects all attesters.
        attesters: Vec<Address>,
        /// The rollup, or `None` for the cluster's first.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        rollup: Option<Address>,
    },
    /// The request imports signing history from an interchange file. This must happen before the cluster is created.
    Import {
        /// The contents of the interchange file.
        file: String,
        /// The codes of the import's safety checks that the operator overrides, such as `unreleased` and `frozen`.
        accept: Vec<AcceptedRisk>,
        /// The details of the official nodes that will perform the imported attesters' duties. If it is set, the cluster binds
        /// exactly the file's attesters, in drop-in mode.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        drop_in: Option<DropInRequest>,
        /// True to return the response that the import would give, without changing anything.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        dry_run: bool,
    },
    /// The request makes all checks of a creation for official nodes, and changes nothing. Unlike the dry run of an import, it works
    /// before the rules are raised, and checks that they can be.
    TryCreation {
        order: CreateRequest,
        /// The interchange file that would be imported first, or `None` if the nodes have no database.
        file: Option<String>,
        /// The schema version of the nodes' database.
        schema_version: Option<i32>,
    },
    /// The request returns the response that [`Self::ReleaseAttesters`] would give now, and releases nothing.
    TryRelease { attesters: BTreeSet<Address> },
    /// The request lists the missed duties.
    Missed {
        /// The rollup, or `None` for the cluster's first.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        rollup: Option<Address>,
    },
    /// The request adds an attester for the cluster to sign for.
    AddAttester {
        attester: Address,
        /// The stop line of the attester's previous cluster, if it had one. This is the last slot in which that cluster may sign.
        after: Option<Slot>,
        /// The details of the official nodes, if the attester is to be bound as drop-in.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        drop_in: Option<DropInRequest>,
        /// The codes of the safety refusals that the operator overrides when adding a drop-in attester. They are `unheard` (the
        /// key's signing history is unknown) and `at_work` (the key is in use elsewhere).
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        accept: Vec<AcceptedRisk>,
    },
    /// The request releases an attester, so that the cluster stops signing for it.
    ReleaseAttester {
        attester: Address,
        /// The last slot in which the cluster may sign for the attester. Defaults to the current slot.
        last_slot: Option<Slot>,
    },
    /// The request adds several attesters, and skips those that are bound already.
    AddAttesters(AddAttestersRequest),
    /// The request releases several attesters, and skips those that are released already.
    ReleaseAttesters {
        attesters: BTreeSet<Address>,
        /// The last slot in which the cluster may sign for the attesters. Defaults to the current slot.
        last_slot: Option<Slot>,
    },
    /// The request unfreezes an attester. The operator thereby confirms that its key is no longer in use elsewhere.
    Unfreeze {
        attester: Address,
        /// The last slot in which the key signed elsewhere, as far as the operator knows.
        last_seen: Slot,
        /// The operator's explanation, which is stored in the audit record.
        reason: String,
    },
    /// The request adds a rollup, on which the cluster then signs for all its unreleased attesters.
    AddRollup {
        rollup: Address,
        /// The codes of the safety refusals that the operator overrides. The request needs `unheard`, because the attesters'
        /// signing history on that rollup is unknown.
        #[serde(default)]
        accept: Vec<AcceptedRisk>,
    },
}

/// A request to add several attesters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AddAttestersRequest {
    /// The attesters that the operator has named. The request is refused if one of them is released.
    pub attesters: BTreeSet<Address>,
    /// The attesters of a keystore. Released ones are skipped, because a keystore often keeps their keys.
    pub keystore: BTreeSet<Address>,
    /// The stop line of each attester that a previous signer has handed over.
    pub after: BTreeMap<Address, Slot>,
    /// The details of the official nodes, if the attesters are to be bound as drop-in.
    pub drop_in: Option<DropInRequest>,
    /// The codes of the safety refusals that the operator overrides.
    pub accept: Vec<AcceptedRisk>,
}

/// The details of the official nodes for which attesters are to be bound as drop-in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DropInRequest {
    /// The family of the official nodes (4.x, or versions 5 and 6), if the operator specified it.
    pub family: Option<Family>,
    /// The schema version of the PostgreSQL database that the official nodes used before Ollin. It is checked against the version
    /// that their family uses.
    pub schema_version: Option<i32>,
    /// The L1 chain id and rollup address in the interchange file that supplied the attester's stop line. The request is refused
    /// if they differ from the cluster's.
    pub after_of: Option<(u64, Address)>,
}

/// The response to a [`DutiesRequest`], with one variant for each kind of request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(clippy::large_enum_variant, reason = "one at a time")]
pub enum DutiesResponse {
    List(DutyList),
    /// The response holds the contents of the exported interchange file.
    Exported(String),
    Imported(DutiesImported),
    /// The cluster could be created now.
    CreationTried {},
    Missed(MissedDuties),
    RollupAdded(RollupAdded),
    Added(AttesterChanged),
    Released(AttesterChanged),
    AttestersAdded(AttestersChanged),
    AttestersReleased(AttestersChanged),
    /// The attester was unfrozen, and may sign again after the given slot.
    Unfrozen(AttesterChanged),
    /// The attester, whose proposals alone were stopped, may propose again at once. The slot is the floor that it had before.
    ProposalsResumed(AttesterChanged),
}
