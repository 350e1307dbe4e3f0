//! The parameters and results of the admin port's JSON-RPC methods for votes.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use serde::Serialize;

use crate::view::decimal;

/// The values that one call of `nodeAdmin_setConfig` changes. A field is `None` if the call does not name it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VotePolicyChange {
    pub governance_payload: Option<Address>,
    pub slash_always: Option<BTreeSet<Address>>,
    pub slash_never: Option<BTreeSet<Address>>,
}

/// The choice of offences that `nodeAdmin_getSlashOffenses` lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffenceRounds {
    /// The offences of all recent rounds are listed.
    All,
    /// The offences that the current round votes on are listed.
    Current,
    /// The offences that the round with this number votes on are listed.
    One(u64),
}

/// An offence as `nodeAdmin_getSlashOffenses` returns it, with the official field names.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/slashing/types.ts`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SlashOffence {
    pub validator: Address,
    /// The penalty, in the smallest unit of the staking token.
    #[serde(serialize_with = "decimal::serialize")]
    pub amount: u128,
    /// The official node's number for the kind of offence.
    pub offense_type: u8,
    /// The slot of the offence. The official node gives an epoch here for other kinds of offence.
    #[serde(serialize_with = "decimal::serialize")]
    pub epoch_or_slot: u128,
}
