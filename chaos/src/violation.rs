//! The violations that the oracles can find in the outlet records of a run.

use alloy_primitives::B256;
use ollin_guard::Duty;
use ollin_protocol::units::{SigningRoot, Slot};

use crate::{AttemptKey, DutyKey, Emitted, LineOrigin};

/// A broken invariant, with the outlet record lines that prove it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// Two different roots were signed for one duty, which violates S1.
    #[error("S1: {key} has two roots: {first} from {first_origin}, {second} from {second_origin}")]
    TwoRoots { key: DutyKey, first: SigningRoot, first_origin: LineOrigin, second: SigningRoot, second_origin: LineOrigin },
    /// A deterministic signer produced two different signatures for one root, which violates S1.
    #[error("S1: {key} has two signatures of one root, from {first_origin} and {second_origin}")]
    TwoSignatures { key: DutyKey, first_origin: LineOrigin, second_origin: LineOrigin },
    /// A bundle was sent to L1 before its root was signed, which violates S2.
    #[error("S2: {attempt} of slot {slot} from {origin} carries bundle {root}, which nobody had signed")]
    UnsignedBundle { attempt: AttemptKey, slot: Slot, root: SigningRoot, origin: LineOrigin },
    /// A proposer signed a slot's bundle before its own checkpoint or attestation, which violates S2.
    #[error("S2: {key} was signed by {origin} before the attester's {missing} of the slot")]
    Premature { key: DutyKey, missing: ollin_guard::DutyKind, origin: LineOrigin },
    /// One attempt was sent as two different transactions, which violates S4.
    #[error("S4: {attempt} left as {first} from {first_origin} and as {second} from {second_origin}")]
    TwoTransactions { attempt: AttemptKey, first: B256, first_origin: LineOrigin, second: B256, second_origin: LineOrigin },
    /// One transaction was sent as two different attempts, which violates S4.
    #[error("S4: transaction {hash} left as {first} from {first_origin} and as {second} from {second_origin}")]
    TwoAttempts { hash: B256, first: AttemptKey, first_origin: LineOrigin, second: AttemptKey, second_origin: LineOrigin },
    /// Two outlet record lines for the same transaction differ in slot or root, which violates S4.
    #[error("S4: {attempt} is described in two ways, by {first_origin} and {second_origin}")]
    TwoDescriptions { attempt: AttemptKey, first_origin: LineOrigin, second_origin: LineOrigin },
    /// A later attempt at a nonce is for an earlier slot, so a transaction was created for a past slot. This violates S4.
    #[error("S4: {later} is for slot {later_slot}, after attempt {earlier} for slot {earlier_slot}")]
    SlotFell { earlier: u32, earlier_slot: Slot, later: AttemptKey, later_slot: Slot },
    /// L1 has a checkpoint of ours whose attestation root no replica recorded signing, which violates S4.
    #[error("S4: checkpoint of slot {slot} on L1 has attestation root {root}, which is not recorded for the slot")]
    UnrecordedCheckpoint { slot: Slot, root: SigningRoot },
    /// L1 has a checkpoint of ours whose bundle root no replica recorded signing, which violates S4.
    #[error("S4: checkpoint of slot {slot} on L1 has bundle root {root}, which is not recorded for the slot")]
    UnrecordedBundle { slot: Slot, root: SigningRoot },
    /// A checkpoint reached L1 in a transaction that no outlet record lists for its slot, rollup and bundle, which violates S4.
    #[error("S4: checkpoint of slot {slot} on L1 came by transaction {hash}, which is not recorded for this slot and bundle")]
    UnrecordedTransaction { slot: Slot, hash: B256 },
    /// L1 has two checkpoints for one slot, which violates S4.
    #[error("S4: slot {slot} has two checkpoints on L1, by transactions {first} and {second}")]
    TwoCheckpoints { slot: Slot, first: B256, second: B256 },
    /// A replica gossiped a signature that no keystore had released, which violates R4.
    #[error("R4: {origin} gossiped a signature of root {root} for {key}, which no keystore had released")]
    UnreleasedGossip { key: DutyKey, root: SigningRoot, origin: LineOrigin },
    /// A replica gossiped a signature too early or too late for its slot, which violates R4.
    #[error("R4: {origin} gossiped {key} outside the slot's window, which lasts from {from_ms} ms to {until_ms} ms")]
    GossipOutsideWindow { key: DutyKey, from_ms: u64, until_ms: u64, origin: LineOrigin },
    /// Two official nodes of version 5 or 6 signed blocks or the checkpoint of the same slot, which violates R28.
    #[error("R28: {second} signed the {duty}, and {first} builds that slot")]
    TwoBuilders { duty: Duty, first: String, second: String },
    /// An official node of version 5 or 6 signed a block after its slot's checkpoint, which violates R28.
    #[error("R28: {node} signed the {duty} after the slot's checkpoint")]
    BlockAfterCheckpoint { duty: Duty, node: String },
    /// A replica that resumed after a pause emitted a signature or transaction that no replica had emitted before.
    #[error("wake: {origin} emitted something new after its pause: {emitted}")]
    NewAfterWake { origin: LineOrigin, emitted: Emitted },
}
