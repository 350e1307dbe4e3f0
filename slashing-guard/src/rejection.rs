//! The reasons for which the guard rejects a whole command.

use alloy_primitives::Address;
use ollin_units::{SigningRoot, Slot};
use serde::{Deserialize, Serialize};

use crate::{Duty, SetupPhase};

/// The reason that the guard rejected a command. The state is unchanged, and every replica computes the same rejection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum CommandRejection {
    /// The command is not allowed in the current setup phase. The order is `Bind`, optionally `Import`, `Open`, and then all
    /// other commands.
    #[error("command out of order: the signing log is {phase}")]
    OutOfOrder { phase: SetupPhase },
    /// The `Bind` command lists no attester.
    #[error("a binding needs at least one attester")]
    NoAttesters,
    /// The cluster would have more than [`crate::limit::MAX_ATTESTERS`] attesters.
    #[error("{count} attesters, expected at most {limit}")]
    TooManyAttesters { count: usize, limit: usize },
    /// The cluster does not sign for this attester.
    #[error("attester {attester} is not bound to this cluster")]
    Unbound { attester: Address },
    /// The attester has already been added to the cluster.
    #[error("attester {attester} is bound already")]
    AlreadyBound { attester: Address },
    /// The attester was permanently released from this cluster.
    #[error("attester {attester} was released after slot {last_slot}, irrevocably")]
    Released {
        attester: Address,
        /// The last slot in which the attester may be granted duties.
        last_slot: Slot,
    },
    /// The attester cannot be released after `last_slot`, because it has a duty bound in a later slot.
    #[error("attester {attester} has a duty bound in slot {bound_slot}, cannot be released after slot {last_slot}")]
    BoundLater {
        attester: Address,
        /// The highest slot in which the attester has a bound duty.
        bound_slot: Slot,
        /// The slot that the rejected command gave as the attester's last.
        last_slot: Slot,
    },
    /// Two imported records give different roots for the same duty.
    #[error("import gives {duty} two roots: {first} and {second}")]
    ImportConflict {
        duty: Duty,
        /// The root in the import's first record for this duty.
        first: SigningRoot,
        /// The conflicting root in a later record for the same duty.
        second: SigningRoot,
    },
    /// The import has more than [`crate::limit::MAX_IMPORTED_DUTIES`] records.
    #[error("{count} imported records, expected at most {limit}")]
    ImportTooLarge { count: usize, limit: usize },
    /// The command has no claims, or more than [`crate::limit::MAX_CLAIMS`].
    #[error("{count} claims in one command, expected 1 to {limit}")]
    ClaimCount { count: usize, limit: usize },
    /// A claim has no duties, or more than [`crate::limit::MAX_CLAIM_DUTIES`].
    #[error("{count} duties in claim {claim}, expected 1 to {limit}")]
    DutyCount {
        /// The index of the claim within the command.
        claim: usize,
        count: usize,
        limit: usize,
    },
    /// A claim's payload is empty, or larger than [`crate::limit::MAX_PAYLOAD_BYTES`].
    #[error("payload of {bytes} bytes in claim {claim}, expected 1 to {limit}")]
    PayloadSize {
        /// The index of the claim within the command.
        claim: usize,
        bytes: usize,
        limit: usize,
    },
    /// The total size of the command's payloads exceeds [`crate::limit::MAX_COMMAND_PAYLOAD_BYTES`].
    #[error("payloads of {bytes} bytes in one command, expected at most {limit}")]
    CommandPayloadSize { bytes: usize, limit: usize },
    /// A claim contains duties with different slots or kinds, which cannot share a signing root.
    #[error("claim {claim} mixes {first} with {other}")]
    MixedBatch {
        /// The index of the claim within the command.
        claim: usize,
        /// The claim's first duty, against which its other duties are compared.
        first: Duty,
        /// A duty whose slot or kind differs from that of the claim's first duty.
        other: Duty,
    },
    /// The command could take the number of stored duties over its limit. Raising the watermark frees space.
    #[error("{live} duties are live and {asked} more were asked for, expected at most {limit}")]
    Full {
        /// The number of bound duties that the guard currently stores.
        live: usize,
        /// The number of duties in the command that are not bound yet.
        asked: usize,
        limit: usize,
    },
    /// A signature was reported as foreign, but it is over the root that this cluster bound for the duty. It is therefore not
    /// evidence of another signer.
    #[error("{duty} is bound to the reported root")]
    NotForeign { duty: Duty },
    /// A signature was reported as foreign, but its slot is at or below the floor, where the guard's records may be incomplete.
    /// It is therefore not evidence of another signer.
    #[error("{duty} is not above the floor {floor}: no evidence of a foreign signer")]
    NoEvidence {
        duty: Duty,
        /// The cluster's or the attester's floor, whichever is higher.
        floor: Slot,
    },
    /// The `Unfreeze` command names an attester that is not frozen.
    #[error("attester {attester} is not frozen")]
    NotFrozen { attester: Address },
    /// The reason in an `Unfreeze` command is blank or too long.
    #[error("the reason has {bytes} bytes, expected 1 to {limit}")]
    Reason { bytes: usize, limit: usize },
    /// An imported duty is in a slot above the import's stop line. That contradicts the stop line, so it cannot be used as the
    /// cluster's floor.
    #[error("import has {duty}, above its stop line {stop_line}")]
    ImportBeyondStopLine { duty: Duty, stop_line: Slot },
    /// The `Unfreeze` command does not name the slot of the latest foreign signature. Whoever else holds the key may have signed
    /// again since the operator checked.
    #[error(
        "the last signature elsewhere with the key of {attester} is of slot {slot}, not {answered}: if you did not know of it, find what still \
         signs, and stop that first"
    )]
    OtherEvidence {
        attester: Address,
        /// The slot of the latest known signature from outside this cluster.
        slot: Slot,
        /// The slot that the operator gave in the `Unfreeze` command (`last_seen`) as that of the latest foreign signature.
        answered: Slot,
    },
    /// The cluster would have more than [`crate::limit::MAX_KNOWN_ATTESTERS`] attesters, including released attesters.
    #[error("{count} attesters including the released ones, expected at most {limit}: add further keys to another cluster")]
    TooManyKnownAttesters { count: usize, limit: usize },
}
