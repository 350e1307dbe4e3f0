//! The commands that the signing log replicates, and the replies that applying them produces.

use alloy_primitives::Address;
use ollin_guard::{Duty, GuardCommand, GuardReply};
use ollin_protocol::official::Family;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{ReplicaId, SigningRoot, Slot};
use serde::{Deserialize, Serialize};

use crate::membership::{EnlistRefusal, EnlistToken};
use crate::primitives::checksummed::{self, ChecksummedError};
use crate::primitives::incarnation::{Incarnation, RaftId};
use crate::primitives::rules::RulesVersion;
use crate::state::add_rollup::RollupRefusal;
use crate::state::attempt::{AttemptRefusal, AttemptRequest, NonceOutcome};
use crate::state::drain::DrainRefusal;
use crate::state::holder::{DropInRefusal, HoldRefusal, HoldRequest, HolderToken, LoginName, NodeId};
use crate::state::proposal_stop::{ForeignAttestation, ProvisionalChange};
use crate::state::rollup::RollupParameters;
use crate::state::rollup_command::RollupCommand;
use crate::state::votes::{VotePolicy, VotePolicyRefusal};

/// The version of the command encoding. This build proposes and applies no other version.
const VERSION: u8 = 4;

/// The content of a log entry, which is a command and the id by which the proposing process recognizes the reply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandEnvelope {
    /// The process that proposed the command to Raft, and that process's sequence number for the command.
    pub origin: ProposalId,
    pub command: Command,
}

/// The unique id of a command that a process has proposed to Raft. The reply includes the id, so that a process never mistakes
/// the reply to another command for its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProposalId {
    pub process: Incarnation,
    /// A number that distinguishes the commands that one process proposes.
    pub sequence: u64,
}

/// A command for the signing log's state machine. The position of a variant is part of the log's format, so append new variants
/// and never reorder them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// The guard applies a command, such as a set-up step, a claim, or a new floor or watermark.
    Guard(GuardCommand),
    /// The ledger records an L1 transaction before it is sent.
    Attempt(AttemptRequest),
    /// The ledger records what happened to a publisher's nonce on L1.
    Outcome(NonceOutcome),
    /// The log reserves a new Raft id for a replica that is about to be added.
    ReserveId { replica: ReplicaId },
    /// A new store takes a reserved Raft id. No other store can take the id afterwards.
    Enlist {
        id: RaftId,
        /// The random token that identifies the store.
        token: EnlistToken,
    },
    /// The guard closes the slots that have already begun, because a replica may have lost claims for them (safety rule R7).
    Close {
        /// The slot up to which nothing is granted after this closing.
        slot: Slot,
        /// The processes whose demand to close slots this command satisfies.
        settles: Vec<Incarnation>,
    },
    /// The surviving replica of a cluster that permanently lost its quorum starts a new cluster (safety rule R12). `ollin cluster
    /// recover` writes this command into the survivor's log. The next entry makes the survivor the only member.
    Recover {
        /// The id of the cluster that is retired.
        retired: [u8; 16],
        /// The surviving replica, which gets a new Raft id.
        replica: ReplicaId,
        /// The random token that identifies the survivor's store.
        token: EnlistToken,
    },
    /// The rules version rises, with effect from the next entry (safety rule R13). The command changes nothing unless `version`
    /// is exactly one above the current version.
    Upgrade { version: RulesVersion },
    /// The log records a signature from a signer that may produce different signatures for the same root. Only the first
    /// signature of a duty is kept, and only that signature may be released (safety rule R18).
    RecordSignature {
        duty: Duty,
        /// The signed root. Nothing is recorded unless the duty is bound to this root.
        root: SigningRoot,
        signature: Signature,
    },
    /// The cluster declares, permanently, which family of official nodes it signs for. This command, `Hold`, `GiveBack` and
    /// `Update` need rules version 2.
    Family(Family),
    /// An official node claims a duty and becomes its holder. Both happen in one log entry, so that one entry decides a race
    /// between nodes.
    Hold(HoldRequest),
    /// A holder gives a duty back because it could not sign. The duty stays bound to its root, because the holder's signer may
    /// have signed anyway.
    GiveBack {
        duty: Duty,
        /// The lock token of the official node that gives the duty back. The command changes nothing if the current holder has
        /// another token.
        token: HolderToken,
    },
    /// An official node reports its signature, so the log records the signature and marks the duty as done. `RecordSignature`
    /// also records a signature but does not mark the duty, because the signer's response may never reach a node.
    Update {
        duty: Duty,
        /// The signed root. The command changes nothing unless the duty is bound to this root.
        root: SigningRoot,
        signature: Signature,
    },
    /// The vote policy takes the values that are set in this command, and keeps its other values. The command needs rules
    /// version 4.
    SetVotePolicy(VotePolicy),
    /// An official node claims a duty as with `Hold`, and the log also records its login. The command needs rules version 5.
    HoldWithLogin(HoldRequest, LoginName),
    /// The log records the rollup's parameters as the leader has read them from L1. The command needs rules version 5.
    RecordRollup(RollupParameters),
    /// The cluster starts to serve another rollup, with all unreleased attesters. This command and the following commands need
    /// rules version 6.
    AddRollup {
        rollup: Address,
        parameters: RollupParameters,
        /// The new rollup's floor, as a slot of the first rollup that includes the look-ahead.
        floor: Slot,
    },
    /// A rollup that `AddRollup` has added applies a command. Claims without this wrapper belong to the first rollup.
    OnRollup { rollup: Address, command: RollupCommand },
    /// An operator drains an official node, or undoes that.
    DrainNode { node: NodeId, drained: bool },
    /// Another signer has attested with a key, so the key begins no slot as a proposer (safety rule R29). This command and the
    /// following command need rules version 7.
    StopProposals(ForeignAttestation),
    /// An operator lets a stopped key propose again. `last_seen` must be the slot of the attestation that has stopped it.
    ResumeProposals { attester: Address, last_seen: Slot, reason: String },
    /// A stop that rests on one L1 endpoint begins or is refuted. This command needs rules version 9.
    ProvisionalStop(ProvisionalChange),
}

/// The result of applying a command to the replicated state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StateMachineReply {
    Guard(GuardReply),
    /// The recorded attempt's number at its nonce, or the reason why the ledger refused it.
    Attempt(Result<u32, AttemptRefusal>),
    /// The result of recording an L1 outcome in the attempt ledger.
    Outcome(Result<(), AttemptRefusal>),
    /// The Raft id that was reserved for a new member, or assigned to the survivor of a lost quorum.
    Reserved(RaftId),
    /// The result of a store's request to take a reserved Raft id.
    Enlisted(Result<(), EnlistRefusal>),
    /// The rules version in force after an `Upgrade` command.
    Upgraded(RulesVersion),
    /// The result of declaring the cluster's family of official nodes.
    Family(Result<(), DropInRefusal>),
    /// The result of an official node's claim. `Ok` means that the node may sign.
    Held(Result<(), HoldRefusal>),
    /// The result of changing the vote policy.
    VotePolicy(Result<(), VotePolicyRefusal>),
    RollupAdded(Result<(), RollupRefusal>),
    Drained(Result<(), DrainRefusal>),
}

/// An error from decoding a command in the log. The replica stops before it applies the entry.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommandBytesError {
    /// The command was written by another version of the state machine.
    #[error("command version {found}, this build applies version {VERSION}")]
    Version { found: u8 },
    /// The command is unknown to this build, or its bytes are damaged.
    #[error("not a command that this build knows")]
    Unknown(#[from] ChecksummedError),
}

impl CommandEnvelope {
    /// Encodes the envelope as a version byte followed by its postcard encoding.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        bytes.extend_from_slice(&checksummed::to_bytes(self));
        bytes
    }

    /// Decodes the output of [`CommandEnvelope::encode`].
    ///
    /// # Errors
    /// [`CommandBytesError`] for another version, an unknown command, truncated or trailing bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, CommandBytesError> {
        let Some((&version, body)) = bytes.split_first() else {
            return Err(ChecksummedError::Truncated { bytes: 0 }.into());
        };
        if version != VERSION {
            return Err(CommandBytesError::Version { found: version });
        }
        Ok(checksummed::from_bytes(body)?)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::primitives::incarnation::tests::incarnation;

    fn envelope() -> CommandEnvelope {
        let origin = ProposalId { process: incarnation(1, u64::MAX), sequence: 3 };
        CommandEnvelope { origin, command: Command::Guard(GuardCommand::RaiseFloor { slot: Slot::new(7) }) }
    }

    #[test]
    fn a_command_survives_encoding_and_decoding() {
        assert_eq!(CommandEnvelope::decode(&envelope().encode()), Ok(envelope()));
    }

    #[test]
    fn a_command_with_an_unknown_version_unknown_kind_or_wrong_length_is_refused() {
        let bytes = envelope().encode();
        let mut newer = bytes.clone();
        newer[0] = VERSION + 1;
        assert_eq!(CommandEnvelope::decode(&newer), Err(CommandBytesError::Version { found: VERSION + 1 }));
        for length in 0..bytes.len() {
            assert!(CommandEnvelope::decode(&bytes[..length]).is_err(), "cut at {length}");
        }
        let mut longer = bytes.clone();
        longer.push(0);
        assert!(CommandEnvelope::decode(&longer).is_err());
        let origin = checksummed::to_bytes(&envelope().origin);
        let mut unknown = vec![VERSION];
        unknown.extend_from_slice(&origin);
        unknown.push(99);
        assert_matches!(CommandEnvelope::decode(&unknown), Err(CommandBytesError::Unknown(_)));
    }
}
