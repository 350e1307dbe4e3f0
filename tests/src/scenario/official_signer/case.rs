//! The cases of the `official-signer` scenario. Each is a list of steps that runs against both PostgreSQL and Ollin.

use self::NodeDeviation::{DefaultIdleTimeout, KeysOnNode, NoHa, NoRetention, OtherRollup, SharedId, TwoAttesters};
use self::SignerPayload::{Attestation, Block, Bundle, Checkpoint, OtherAttestation, OtherBlock, OtherCheckpoint, Stale};
use self::SignerStep::{Begin, CleanUp, Fault, Finish, Harm, Migrate, Race, Sign, Start, Unsent, WholeSlot};
use super::server::BackendFault::{Backup, Crash, FailOver, Freeze, PowerCut, Restart, Restore, Revive, Split, WakeAlone};

/// The index of the first of the two official signers in a test case. Against Ollin, it connects to the leader.
const A: usize = 0;
/// The index of the second of the two official signers in a test case. Against Ollin, it connects to a follower.
const B: usize = 1;

/// One step of a test case. If a step uses a node that has not been started, that node starts with the settings from the manual.
#[derive(Clone, Copy, Debug)]
pub(super) enum SignerStep {
    /// The node with this index starts, or restarts, with these deviations from the settings in the manual.
    Start(usize, &'static [NodeDeviation]),
    Sign(usize, SignerPayload),
    /// The node with this index signs the payload, but its signature is never sent or used.
    Unsent(usize, SignerPayload),
    /// The node with this index claims the duty with an `INSERT`, and then stalls before it requests the signature.
    Begin(usize, SignerPayload),
    Finish(usize),
    /// The named fault is injected the next time that the node with this index signs. The names are defined by `faults` in the
    /// test script `classes.mjs`.
    Fault(usize, &'static str),
    /// The node with this index deletes the database rows of its own unfinished duties, regardless of their age.
    CleanUp(usize),
    /// Ten nodes request the same duty at once, with this many different payloads among them.
    Race(usize),
    /// One node signs all of a proposer's duties at once.
    WholeSlot,
    Migrate(&'static str),
    Harm(super::server::BackendFault),
}

#[derive(Clone, Copy, Debug)]
pub(super) enum SignerPayload {
    Attestation,
    OtherAttestation,
    Block,
    OtherBlock,
    Checkpoint,
    OtherCheckpoint,
    Bundle,
    /// The payload is an attestation for a slot that ended long before the cluster was created.
    Stale,
}

/// A deviation of a node's configuration from the settings in the manual.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeDeviation {
    KeysOnNode,
    NoHa,
    SharedId,
    OtherRollup,
    NoRetention,
    DefaultIdleTimeout,
    TwoAttesters,
}

/// The cases that compare the responses of PostgreSQL and Ollin. Each has a name, its steps, the expected responses from
/// PostgreSQL, and those from Ollin if they are meant to differ.
pub(super) const SIDE_BY_SIDE: &[(&str, &[SignerStep], &str, Option<&str>)] = &[
    ("sign, and again", &[Sign(A, Block), Sign(A, Block), Sign(B, Block)], "signs, 2 x already signed", None),
    ("other data", &[Sign(B, Block), Sign(A, OtherBlock)], "signs, other data", None),
    ("ten nodes, one hash", &[Race(1)], "9 x already signed, signs", None),
    ("ten nodes, ten hashes", &[Race(10)], "9 x other data, signs", None),
    ("all six kinds at once", &[WholeSlot], "7 x signs", None),
    ("signer fails, same data", &[Fault(A, "signerFails"), Sign(A, Block), Sign(B, Block)], "error, signs", None),
    ("slow signer", &[Start(B, &[]), Begin(A, Block), Begin(B, Block), Finish(A), Finish(B)], "signs, already signed", None),
    ("clean-ups", &[Sign(A, Block), CleanUp(A), Start(B, &[]), Sign(B, OtherBlock)], "signs, other data", None),
    ("migrations up", &[Migrate("up")], "0 applied", None),
    // Ollin keeps a duty bound to its first root, even if that root was never signed.
    (
        "signer fails, other data",
        &[Fault(A, "signerFails"), Sign(A, Block), Sign(B, OtherBlock)],
        "error, signs",
        Some("error, other data"),
    ),
    // Ollin lets every node sign an attestation for the bound root, and refuses any other root.
    (
        "an attestation, twice and with other data",
        &[Sign(A, Attestation), Sign(B, Attestation), Sign(B, OtherAttestation)],
        "signs, already signed, other data",
        Some("2 x signs, other data"),
    ),
    // Ollin refuses this duty, because its slot is below the signing log's floor.
    ("a slot long over", &[Sign(A, Stale)], "signs", Some("refused")),
    // Ollin recognises the holder by its lock token, so the node can retry an insert whose response was lost.
    ("lost answer", &[Fault(A, "answerLost"), Sign(A, Block)], "gives up", Some("signs")),
    // Ollin lets another node replace an unresponsive holder, but only to sign the same root.
    ("dead holder", &[Begin(A, Block), Sign(B, Block)], "gives up", Some("signs")),
    // Ollin accepts an update that carries a valid signature, even with a wrong lock token.
    ("wrong token", &[Fault(A, "wrongToken"), Sign(A, Block), Sign(B, Block)], "signs, gives up", Some("signs, already signed")),
    // Ollin never deletes duties, so neither the clean-up by another rollup's node nor a down migration succeeds.
    ("another rollup", &[Start(A, &[OtherRollup])], "starts", Some("does not start")),
    ("migrations down and up", &[Migrate("down"), Migrate("up")], "2 x 1 applied", Some("error, 0 applied")),
];

const KEYS_A: SignerStep = Start(A, &[KeysOnNode]);
const KEYS_B: SignerStep = Start(B, &[KeysOnNode]);

/// The steps for each row of the manual's table "Two nodes want different blocks". The expected results are read from that table.
pub(super) const DIFFERENT_BLOCKS: &[(&str, &[SignerStep])] = &[
    (
        "failover while a node signs (PostgreSQL: to a standby that lags)",
        &[KEYS_A, KEYS_B, Harm(Backup), Begin(A, Block), Harm(FailOver), Finish(A), Sign(B, OtherBlock)],
    ),
    (
        "failover after a node has signed (likewise)",
        &[KEYS_A, KEYS_B, Harm(Backup), Sign(A, Block), Harm(FailOver), Sign(B, OtherBlock)],
    ),
    (
        "a slow signer, and the node's own clean-up",
        &[KEYS_A, KEYS_B, Begin(A, Block), CleanUp(A), Sign(B, OtherBlock), Finish(A)],
    ),
    (
        "two nodes with one id",
        &[KEYS_A, Start(B, &[KeysOnNode, SharedId]), Begin(A, Block), CleanUp(B), Sign(B, OtherBlock), Finish(A)],
    ),
    ("a node of another rollup starts", &[KEYS_A, KEYS_B, Sign(A, Block), Start(A, &[OtherRollup]), Sign(B, OtherBlock)]),
    ("old duties are cleaned too early", &[KEYS_A, Sign(A, Block), Start(B, &[KeysOnNode, NoRetention]), Sign(B, OtherBlock)]),
    ("`migrate-ha-db down`, then `up`", &[KEYS_A, KEYS_B, Sign(A, Block), Migrate("down"), Migrate("up"), Sign(B, OtherBlock)]),
    ("a node with HA off", &[KEYS_A, Start(B, &[KeysOnNode, NoHa]), Sign(A, Block), Sign(B, OtherBlock)]),
    ("a node with HA off, and the signer port in use", &[Start(B, &[NoHa]), Sign(A, Block), Sign(B, OtherBlock)]),
    ("two primaries, or a deposed leader", &[KEYS_A, Harm(Split), KEYS_B, Sign(B, Block), Harm(WakeAlone), Sign(A, OtherBlock)]),
    (
        "all servers are restored from a backup",
        &[KEYS_A, KEYS_B, Harm(Backup), Sign(A, Block), Harm(Restore), Sign(B, OtherBlock)],
    ),
];

/// The steps for each row of the manual's table "A duty is at stake". The expected results are read from that table.
pub(super) const AT_STAKE: &[(&str, &[SignerStep])] = &[
    ("a node dies before it signs an attestation", &[Begin(A, Attestation), Sign(B, Attestation)]),
    ("the same node restarts and tries again", &[Begin(A, Attestation), Start(A, &[]), Sign(A, Attestation)]),
    ("the answer to an insert is lost", &[Fault(B, "answerLost"), Sign(B, Attestation)]),
    (
        "the server dies between insert and update",
        &[Begin(A, Attestation), Harm(Crash), Finish(A), Harm(Revive), Sign(B, Attestation)],
    ),
    (
        "the server dies while one of two attesters has signed",
        &[Start(A, &[TwoAttesters]), Begin(A, Attestation), Harm(Crash), Finish(A)],
    ),
    ("the server freezes; the node has another replica's address first", &[Start(B, &[]), Harm(Freeze), Sign(B, Attestation)]),
    ("the server freezes; the node has its address first", &[Start(A, &[]), Harm(Freeze), Sign(A, Attestation)]),
    ("the server dies and comes back between duties", &[Start(A, &[]), Harm(Crash), Harm(Revive), Sign(A, Attestation)]),
    (
        "the same without `VALIDATOR_HA_POOL_IDLE_TIMEOUT_MS`",
        &[Start(A, &[DefaultIdleTimeout]), Harm(Crash), Harm(Revive), Sign(A, Attestation)],
    ),
    ("an orderly restart without that setting", &[Start(A, &[DefaultIdleTimeout]), Harm(Restart), Sign(A, Attestation)]),
    ("a node dies after the update of an attestation, before it sends", &[Unsent(A, Attestation), Sign(B, Attestation)]),
    ("a node claims a block and stalls; the other has another block", &[Begin(A, Block), Sign(B, OtherBlock)]),
    ("the winner dies after its first block; the other has another block", &[Unsent(A, Block), Sign(B, OtherBlock)]),
    ("the winner collects no attestations; the other has another checkpoint", &[Unsent(A, Checkpoint), Sign(B, OtherCheckpoint)]),
    (
        "a node without peers wins block and attestation",
        &[Unsent(A, Block), Unsent(A, Attestation), Sign(B, OtherBlock), Sign(B, Attestation)],
    ),
    ("the winner's publisher has no funds; the other wants its last signature", &[Unsent(A, Bundle), Sign(B, Bundle)]),
    (
        "a checkpoint is out, and the insert of its proposer's attestation is not answered",
        &[Sign(A, Checkpoint), Fault(A, "answerLost"), Sign(A, Attestation)],
    ),
    (
        "a checkpoint is out, and the signer fails at its proposer's attestation",
        &[Sign(A, Checkpoint), Fault(A, "signerFails"), Sign(A, Attestation)],
    ),
    ("all servers lose power and come back", &[Start(A, &[]), Harm(PowerCut), Sign(A, Attestation)]),
    ("a node's signer fails; the other has another block", &[Fault(A, "signerFails"), Sign(A, Block), Sign(B, OtherBlock)]),
];
