//! The commands that the signing log applies to the guard, and the guard's replies.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_units::{SigningRoot, Slot};
use serde::{Deserialize, Serialize};

use crate::{Binding, CommandRejection, Duty, ForeignSignature, Sighting, Usage, Verdict};

/// A command in the signing log that the guard applies to its state.
///
/// The position of a variant is part of the log's format: append, never reorder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GuardCommand {
    /// The first setup command, which sets the cluster's chain, rollup and attesters. It is accepted only once.
    Bind(Binding),
    /// A setup command that imports the signing history of an earlier signer, either completely or not at all. It is accepted at
    /// most once, between `Bind` and `Open`. The stop line becomes the initial floor, which `Open` cannot lower.
    Import {
        /// The duties and the root that was signed for each. No duty may be in a slot above `stop_line`.
        records: Vec<(Duty, SigningRoot)>,
        /// The last slot that the earlier signer may have signed in.
        stop_line: Slot,
    },
    /// The last setup command, after which claims for slots above `floor` can be granted. It is accepted only once.
    Open {
        /// The initial floor. If an import's stop line is higher, the stop line is used instead.
        floor: Slot,
    },
    /// A request to bind duties to signing roots. Each duty gets its own verdict.
    Claim(Vec<Claim>),
    /// A command that raises the floor, so that no new duty is bound at or below `slot`. Duties that are already bound there can
    /// still be granted again. A slot below the current floor has no effect.
    RaiseFloor { slot: Slot },
    /// A command that raises the watermark to `slot` and deletes the records at or below it. The slot is capped at the highest
    /// bound slot minus [`crate::limit::KEEP_SLOTS`]. The floor is raised to at least the watermark. A slot below the current
    /// watermark has no effect.
    RaiseWatermark {
        /// The requested watermark. The guard uses a lower slot if this one is too close to the highest bound slot.
        slot: Slot,
    },
    /// A command that deletes the payloads at or below `slot` and keeps their roots. The slot is capped at the highest bound slot
    /// minus [`crate::limit::KEEP_PAYLOAD_SLOTS`].
    DropPayloads {
        /// The last slot whose payloads should be deleted. The guard uses a lower slot if this one is too close to the highest
        /// bound slot.
        slot: Slot,
    },
    /// A command that adds an attester to an open cluster, with its own floor.
    AddAttester {
        /// The attester's address. An attester that was released cannot be added again.
        attester: Address,
        /// The attester's mode (native or drop-in), which can never be changed.
        usage: Usage,
        /// The attester's own floor. None of its duties is bound at or below this slot.
        floor: Slot,
    },
    /// A command that permanently stops signing for an attester after `last_slot`, so that another signer can take over its key.
    ReleaseAttester {
        attester: Address,
        /// The last slot in which the attester may still be granted duties.
        last_slot: Slot,
    },
    /// A report of a verified signature by one of the cluster's attesters, over a root that the guard has not bound to that duty.
    /// The key must be in use elsewhere, so the guard freezes the attester.
    Foreign {
        /// The duty that was signed outside this cluster.
        duty: Duty,
        /// The root that was signed outside this cluster.
        root: SigningRoot,
        /// The place where the signature was observed.
        seen: Sighting,
    },
    /// A command that stops all grants at or below `slot`, even for duties that are already bound. It is used when the log may
    /// have lost claims (safety rule R7). The floor is raised to at least `slot`. A slot below the current closed slot has no
    /// effect.
    Close { slot: Slot },
    /// An operator's command that lets a frozen attester sign again in slots above `floor`. At or below `floor` the attester is
    /// granted nothing, not even duties that are already bound.
    Unfreeze {
        attester: Address,
        /// The last slot in which the key may have signed outside this cluster. The guard raises it to the slot of the foreign
        /// signature that froze the attester, or of the attester's latest bound duty, if either is higher.
        floor: Slot,
        /// The slot of the latest foreign signature that the operator knows of. The command is rejected if the guard's latest
        /// evidence is for another slot, because the other copy of the key may then still be signing.
        last_seen: Slot,
        /// The operator's explanation for the audit trail, 1 to [`crate::limit::MAX_REASON_BYTES`] bytes long.
        reason: String,
    },
    /// A command that adds several attesters as `AddAttester` does, either all or none. Released attesters do not count toward
    /// [`crate::limit::MAX_ATTESTERS`] here. This command and the following commands need rules version 6.
    AddAttesters { attesters: BTreeSet<Address>, usage: Usage, floor: Slot },
    /// A command that releases several attesters as `ReleaseAttester` does, either all or none.
    ReleaseAttesters { attesters: BTreeSet<Address>, last_slot: Slot },
    /// A command that freezes an attester for evidence that the guard of another rollup has accepted. The evidence is not checked
    /// again, and its slot must be converted into this rollup's slots (safety rule R31).
    Freeze(ForeignSignature),
}

/// A request to bind one or more duties to a signing root.
///
/// Several duties form a batch, in which they have the same slot and kind and differ only in the attester. The payload is stored
/// once for the batch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The mode of the claim, native or drop-in. It must match the mode of each duty's attester.
    pub usage: Usage,
    /// The duties to bind, which must all have the same slot and kind.
    pub duties: Vec<Duty>,
    /// The signing root to bind every duty to.
    pub root: SigningRoot,
    /// The payload from which `root` was computed. The guard stores it without parsing or hashing it.
    pub payload: Vec<u8>,
}

impl Claim {
    /// Creates a claim in native mode, for a payload that Ollin built itself.
    pub const fn native(duties: Vec<Duty>, root: SigningRoot, payload: Vec<u8>) -> Self {
        Self { usage: Usage::Native, duties, root, payload }
    }
}

/// The result of applying a command to the guard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GuardReply {
    /// A command other than a claim was applied.
    Done,
    /// A `Claim` command was applied. There is one verdict for each duty, in the order of the claims and of the duties within
    /// each claim.
    Verdicts(Vec<Verdict>),
    /// The command was rejected, and the state is unchanged.
    Rejected(CommandRejection),
}
