//! Errors from exporting, parsing and importing an interchange file.

use std::str::FromStr;

use alloy_primitives::Address;
use ollin_units::Slot;

use super::{FORMAT, MAX_BYTES, VERSION};
use crate::{Duty, SetupPhase, Usage};

/// A risk that blocks an import unless the operator explicitly accepts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display(rename_all = "snake_case")]
pub enum ImportRisk {
    /// An attester was not released, so the exporting cluster may still be signing for it.
    Unreleased,
    /// An attester's key has signed outside of the exporting cluster.
    Frozen,
}

impl FromStr for ImportRisk {
    type Err = UnknownImportRisk;

    fn from_str(text: &str) -> Result<Self, UnknownImportRisk> {
        match text {
            "unreleased" => Ok(Self::Unreleased),
            "frozen" => Ok(Self::Frozen),
            other => Err(UnknownImportRisk { found: other.to_owned() }),
        }
    }
}

/// An error from parsing the name of an import risk that the operator accepts. The valid names are `unreleased` and `frozen`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{found} cannot be accepted, expected unreleased or frozen")]
pub struct UnknownImportRisk {
    found: String,
}

/// The reason that a cluster's signing history cannot be exported.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExportRefusal {
    /// The cluster's setup is not complete, so it has never granted a duty.
    #[error("the signing log is {phase}, nothing was signed yet: export after the cluster was created")]
    NotOpen { phase: SetupPhase },
    /// The requested attester was never added to this cluster.
    #[error("attester {attester} is not bound to this cluster")]
    Unbound { attester: Address },
}

/// The reason that an interchange file cannot be imported. No part of the file is imported.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImportRefusal {
    /// The file is for a different chain or rollup, so its history gives this cluster no protection.
    #[error(
        "the file is of rollup {rollup} on chain {chain_id}, this cluster is for rollup {bound_rollup} on chain {bound_chain_id}"
    )]
    OtherRollup { chain_id: u64, rollup: Address, bound_chain_id: u64, bound_rollup: Address },
    /// The file holds an attester that this cluster does not sign for.
    #[error("the file holds attester {attester}, which is not in this cluster's keystore: export only the attesters that move")]
    Unbound { attester: Address },
    /// The attester has a different mode (native or drop-in) in the exporting cluster, which has not released it.
    #[error(
        "attester {attester} was bound as {exported} by the cluster that wrote the file, here it is {bound}: bind it as {exported}, or \
         release it there and export again"
    )]
    OtherUsage {
        attester: Address,
        /// The attester's mode in the exporting cluster.
        exported: Usage,
        /// The attester's mode in the importing cluster.
        bound: Usage,
    },
    /// The exporting cluster has not released the attester and may still be signing for it.
    #[error(
        "attester {attester} was not released by the cluster that wrote the file, which may still sign: release it there and \
         export again, or accept `unreleased` if that cluster is gone for good"
    )]
    Unreleased { attester: Address },
    /// The attester's key has signed outside the exporting cluster, and the operator has not accepted that risk.
    #[error("the key of attester {attester} has signed elsewhere: find that signer first, then accept `frozen`")]
    Frozen { attester: Address },
}

/// An error from parsing or validating an interchange file.
#[derive(Debug, thiserror::Error)]
pub enum InterchangeError {
    /// The file is larger than any export can be.
    #[error("an interchange file of {bytes} bytes, expected at most {MAX_BYTES}")]
    TooLarge { bytes: usize },
    /// The file is not JSON, or a field is missing, unknown or of the wrong type.
    #[error("not an interchange file")]
    Shape(#[from] serde_json::Error),
    /// The file's `format` field does not identify it as an interchange file.
    #[error("format is {found:?}, expected {FORMAT:?}")]
    Format { found: String },
    /// The file has a format version that this build does not support.
    #[error("interchange version {found}, this binary reads {VERSION}")]
    Version { found: u64 },
    /// The file was changed or damaged after it was written.
    #[error("checksum is {found}, the contents have {computed}: the file was changed after it was written")]
    Checksum { found: String, computed: String },
    #[error("{duty} is listed twice")]
    Repeated { duty: Duty },
    #[error("attester {attester} is listed twice")]
    RepeatedAttester { attester: Address },
    /// A block proposal lacks its block index, or a duty of another kind has a block index.
    #[error("{kind} must have {} index", if *indexed { "no" } else { "an" })]
    Index {
        /// The duty kind, as written in the file.
        kind: ollin_units::DutyName,
        /// True if the file gives a block index for the duty.
        indexed: bool,
    },
    #[error("the file lists no attester")]
    NoAttesters,
    #[error("{duty} is of an attester that the file does not list")]
    UnlistedAttester { duty: Duty },
    /// A duty's slot is above its attester's stop line, so the stop line must be wrong.
    #[error("{duty} is above its attester's stop line {stop_line}")]
    BeyondStopLine { duty: Duty, stop_line: Slot },
    /// The evidence in an attester's `frozen` field belongs to a different attester, or is above the attester's stop line.
    #[error("the evidence about {duty} is of another attester or above the stop line")]
    MisplacedEvidence {
        /// The duty that was signed outside the exporting cluster.
        duty: Duty,
    },
    /// The file's top-level stop line is not the highest of its attesters' stop lines.
    #[error("the file's stop line is {found}, but the highest stop line of its attesters is {computed}")]
    StopLine { found: Slot, computed: Slot },
}
