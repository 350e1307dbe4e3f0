//! The replicated state machine. It holds the guard, the recorded signatures, the holders, the attempt ledger, the vote
//! policy, the members with their Raft ids, and the last applied log position.

pub mod attempt;
pub mod audit;
pub mod command;
pub(crate) mod drop_in;
pub(crate) mod entry;
pub(crate) mod holder;
mod holder_register;
pub(crate) mod lineage;
pub(crate) mod one_builder;
pub(crate) mod relayed;
pub(crate) mod rollup;
mod signature_register;
pub(crate) mod slot_quota;
pub(crate) mod submission;
pub(crate) mod votes;

use std::collections::VecDeque;

use ollin_guard::{Guard, GuardCommand, GuardReply, SetupPhase, SnapshotError, Usage};
use ollin_planted::{Fault, planted};
use ollin_protocol::official::Family;
use serde::{Deserialize, Serialize};

use crate::membership::RaftIdRegistry;
use crate::primitives::chain::{EntryHash, Position};
use crate::primitives::checksummed::{self, ChecksummedError};
use crate::primitives::incarnation::Incarnation;
use crate::primitives::rules::{RulesVersion, SupportedRules};
use crate::state::attempt::AttemptLedger;
use crate::state::audit::AuditTrail;
use crate::state::command::{Command, CommandBytesError, CommandEnvelope, ProposalId, StateMachineReply};
use crate::state::entry::{EntryBody, LogEntry, StoredMembership};
use crate::state::lineage::Lineage;
use crate::state::rollup::RollupParameters;
use crate::state::votes::VotePolicy;
use holder_register::HolderRegister;
use signature_register::SignatureRegister;

/// The number of satisfied demands to close slots that the state remembers. If a replica repeats a demand that has been
/// forgotten, the only cost is one more closing.
const MAX_SETTLED_DEMANDS: usize = 256;

/// The replicated state of the signing log. It is a pure function of the entries applied so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicatedState {
    rules: RulesVersion,
    applied: Option<Position>,
    membership: StoredMembership,
    guard: Guard,
    signatures: SignatureRegister,
    attempts: AttemptLedger,
    audit: AuditTrail,
    roster: RaftIdRegistry,
    settled: VecDeque<Incarnation>,
    lineage: Lineage,
    family: Option<Family>,
    holders: HolderRegister,
    vote_policy: VotePolicy,
    rollup: Option<RollupParameters>,
}

/// The state machine's reply to a command, with the id by which the process that proposed the command recognizes the reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedCommand {
    /// The process that proposed the command to Raft, and that process's sequence number for the command.
    pub origin: ProposalId,
    pub reply: StateMachineReply,
}

/// A fatal error from applying a log entry. The replica halts without applying the entry.
#[derive(Debug, thiserror::Error)]
pub enum EntryApplyError {
    /// The entry's index is not above the last applied index.
    #[error("entry {index} was applied already, up to {applied}")]
    Repeated { index: u64, applied: u64 },
    /// The state was built from different entries than the log holds, as the hash chain shows.
    #[error("entry {index} does not continue the hash chain of the applied entries")]
    Diverged { index: u64 },
    /// The entry raises the rules to a version that this replica does not support.
    #[error("entry {index} raises the rules to version {version}, this program supports {supported}: start one that supports it")]
    Rules { index: u64, version: RulesVersion, supported: SupportedRules },
    /// The entry's command cannot be decoded by this build.
    #[error("entry {index} cannot be applied")]
    Command {
        index: u64,
        #[source]
        source: CommandBytesError,
    },
}

/// An error from decoding or validating a snapshot of the replicated state.
#[derive(Debug, thiserror::Error)]
pub enum StateBytesError {
    /// The bytes are damaged, have another format version, or do not encode a state.
    #[error(transparent)]
    Seal(#[from] ChecksummedError),
    /// The guard's part of the snapshot is invalid.
    #[error("the guard's state was refused")]
    Guard(#[from] SnapshotError),
    /// The audit records do not hash to the stored head of the audit trail.
    #[error("the audit records do not form a valid hash chain")]
    Audit,
    /// A signature is recorded for a duty that is not bound.
    #[error("a signature is recorded for a duty that is not bound")]
    Signatures,
    /// A holder's record names a message hash that its duty is not bound to, or the same message hash is recorded for two duties.
    #[error("a holder is recorded for a root that is not bound")]
    Holders,
    /// No sequence of commands could have produced the attempt ledger.
    #[error("the attempts break a rule of the ledger")]
    Attempts,
    /// No sequence of reservations and membership changes could have produced the registry of Raft ids.
    #[error("the Raft ids contradict the members")]
    Roster,
    /// The snapshot uses a rules version that this binary does not support.
    #[error("a state under version {version} of the rules, this program supports {supported}: start one that supports it")]
    Rules { version: RulesVersion, supported: SupportedRules },
    /// The snapshot's list of retired clusters is impossible. For example, it names a retirement after the last applied entry.
    #[error("the retired clusters are newer than the state")]
    Lineage,
    /// The membership was set by an entry that is newer than the last applied entry.
    #[error("the members are newer than the state")]
    Membership,
    /// The bytes are not the canonical encoding of the state, or a list exceeds its size limit.
    #[error("not in canonical form")]
    NotCanonical,
}

impl StateBytesError {
    /// Checks whether the snapshot was refused because it needs another release, rather than because it is damaged.
    pub(crate) fn is_of_other_version(&self) -> bool {
        matches!(self, Self::Seal(ChecksummedError::Version { .. }) | Self::Rules { .. })
    }
}

/// The serialized form of the replicated state, without the checksum header. From rules version 2 on, a snapshot appends the
/// family of official nodes and the duties' holders to this struct. From version 4 on, it also appends the vote policy, and
/// from version 5 on the holders' logins and the rollup's parameters. Under earlier versions it omits these parts, so that
/// earlier releases can still read it.
#[derive(Serialize, Deserialize)]
struct SerializedState {
    /// The rules version. It comes first so that a binary that does not support it can stop before decoding the rest.
    rules: RulesVersion,
    applied: Option<Position>,
    membership: StoredMembership,
    guard: Vec<u8>,
    signatures: SignatureRegister,
    attempts: AttemptLedger,
    audit: AuditTrail,
    roster: RaftIdRegistry,
    settled: VecDeque<Incarnation>,
    lineage: Lineage,
}

impl ReplicatedState {
    /// Applies the next log entry, and returns its reply or `None` if it has no command. `known` is the log's own position for
    /// this entry, and its chain hash must match the hash that the state computes.
    ///
    /// # Errors
    /// [`EntryApplyError`]. The state is unchanged, and no later entry may be applied.
    pub(crate) fn apply(&mut self, entry: &LogEntry, known: Option<Position>) -> Result<Option<AppliedCommand>, EntryApplyError> {
        self.apply_as(SupportedRules::BUILD, entry, known)
    }

    /// Applies the next log entry like `apply`, for a replica that supports only the rules versions in `supported`.
    pub(crate) fn apply_as(
        &mut self,
        supported: SupportedRules,
        entry: &LogEntry,
        known: Option<Position>,
    ) -> Result<Option<AppliedCommand>, EntryApplyError> {
        if let Some(applied) = self.applied
            && entry.index <= applied.index
            && !planted(Fault::AppliedTwice)
        {
            return Err(EntryApplyError::Repeated { index: entry.index, applied: applied.index });
        }
        let before = self.applied.map_or(EntryHash::default(), |applied| applied.chain);
        let position = Position { term: entry.term, index: entry.index, chain: entry.chain_after(before) };
        if known.is_some_and(|known| known != position) && !planted(Fault::AppliedOnOtherHistory) {
            return Err(EntryApplyError::Diverged { index: entry.index });
        }
        let answer = match &entry.body {
            EntryBody::Blank => None,
            EntryBody::Command(bytes) if planted(Fault::UnknownCommandSkipped) && CommandEnvelope::decode(bytes).is_err() => None,
            EntryBody::Membership(membership) => {
                self.roster.apply_membership(&self.membership.membership, membership, entry.index);
                let set_by = Some((entry.term, entry.index));
                self.membership = StoredMembership { set_by, membership: membership.clone() };
                None
            }
            EntryBody::Command(bytes) => {
                let decoded = CommandEnvelope::decode(bytes);
                let CommandEnvelope { origin, command } =
                    decoded.map_err(|source| EntryApplyError::Command { index: entry.index, source })?;
                if let Command::Upgrade { version } = command
                    && version == self.rules.next()
                    && !supported.includes(version)
                    && !planted(Fault::UnknownVersionApplied)
                {
                    return Err(EntryApplyError::Rules { index: entry.index, version, supported });
                }
                Some(AppliedCommand { origin, reply: self.execute(&command, entry.index) })
            }
        };
        self.applied = Some(position);
        Ok(answer)
    }

    fn execute(&mut self, command: &Command, index: u64) -> StateMachineReply {
        match command {
            Command::Guard(command) => {
                let reply = self.audit.apply(&mut self.guard, command, index);
                #[cfg(any(test, feature = "next-rules"))]
                self.raise_floor_after_claim(command, index);
                self.signatures.forget(self.guard.watermark());
                self.holders.forget(self.guard.watermark());
                StateMachineReply::Guard(reply)
            }
            Command::Attempt(request) => {
                let bundle_root = request.bundle_duty().and_then(|duty| self.guard.bound(&duty)).map(|bound| bound.root);
                StateMachineReply::Attempt(self.check_votes(request).and_then(|()| self.attempts.record(request, bundle_root)))
            }
            Command::SetVotePolicy(change) => StateMachineReply::VotePolicy(self.set_vote_policy(change)),
            Command::Outcome(outcome) => StateMachineReply::Outcome(self.attempts.record_outcome(outcome)),
            Command::ReserveId { replica } => StateMachineReply::Reserved(self.roster.reserve(*replica, index)),
            Command::Enlist { id, token } => StateMachineReply::Enlisted(self.roster.enlist(*id, *token)),
            Command::Close { slot, settles } => {
                // There is nothing to close before the log is open, because nothing was granted yet.
                let open = self.guard.phase() == SetupPhase::Open;
                // The look-ahead depends on the family, so it is added here and not by the proposer. A new leader may propose
                // `Close` before it has applied the entry that declares the family.
                let close = GuardCommand::Close { slot: self.with_lookahead(*slot, Usage::Native) };
                let reply = if open { self.audit.apply(&mut self.guard, &close, index) } else { GuardReply::Done };
                self.settled.extend(settles.iter().copied());
                self.settled.drain(..self.settled.len().saturating_sub(MAX_SETTLED_DEMANDS));
                StateMachineReply::Guard(reply)
            }
            Command::Upgrade { version } => {
                if *version == self.rules.next() {
                    self.rules = *version;
                }
                StateMachineReply::Upgraded(self.rules)
            }
            Command::RecordSignature { duty, root, signature } => {
                self.signatures.record(&self.guard, duty, root, signature);
                StateMachineReply::Guard(GuardReply::Done)
            }
            Command::Family(family) => StateMachineReply::Family(self.declare(*family)),
            Command::Hold(hold) => StateMachineReply::Held(self.hold(hold, index)),
            Command::HoldWithLogin(hold, _) if self.rules < RulesVersion::LOGINS_AND_TIME => {
                StateMachineReply::Held(self.hold(hold, index))
            }
            Command::HoldWithLogin(hold, login) => {
                StateMachineReply::Held(self.hold(&hold.clone().with_login(login.clone()), index))
            }
            Command::RecordRollup(parameters) => {
                self.record_rollup(parameters);
                StateMachineReply::Guard(GuardReply::Done)
            }
            Command::GiveBack { duty, token } => {
                self.holders.give_back(duty, token);
                StateMachineReply::Guard(GuardReply::Done)
            }
            Command::Update { duty, root, signature } => {
                self.update(duty, root, signature);
                StateMachineReply::Guard(GuardReply::Done)
            }
            Command::Recover { retired, replica, token } => {
                self.lineage.retire(*retired, index);
                let id = self.roster.reserve(*replica, index);
                // This cannot fail, because the id was just reserved and no other store can have taken it.
                drop(self.roster.enlist(id, *token));
                StateMachineReply::Reserved(id)
            }
        }
    }

    /// Raises the floor to two slots below the highest bound slot after each claim. This happens only under `RulesVersion::NEXT`,
    /// a version that exists for tests, so that they can observe which rules version a replica applies.
    #[cfg(any(test, feature = "next-rules"))]
    fn raise_floor_after_claim(&mut self, command: &GuardCommand, index: u64) {
        const BEHIND: u64 = 2;
        if self.rules < RulesVersion::NEXT || !matches!(command, GuardCommand::Claim(_)) {
            return;
        }
        let Some(slot) = self.guard.highest_slot().and_then(|highest| highest.get().checked_sub(BEHIND)) else { return };
        let slot = ollin_protocol::units::Slot::new(slot);
        if self.guard.floor() < Some(slot) {
            self.audit.apply(&mut self.guard, &GuardCommand::RaiseFloor { slot }, index);
        }
    }

    pub fn rules(&self) -> RulesVersion {
        self.rules
    }

    /// Returns the guard, which binds each duty to at most one signing root.
    pub fn guard(&self) -> &Guard {
        &self.guard
    }

    /// Returns the first recorded signature of each bound duty (safety rule R18).
    pub(crate) fn signatures(&self) -> &SignatureRegister {
        &self.signatures
    }

    pub fn attempts(&self) -> &AttemptLedger {
        &self.attempts
    }

    pub fn audit(&self) -> &AuditTrail {
        &self.audit
    }

    /// Returns the processes whose demands to close slots were most recently satisfied.
    pub(crate) fn settled(&self) -> &VecDeque<Incarnation> {
        &self.settled
    }

    /// Returns the retired clusters that this cluster replaces.
    pub(crate) fn lineage(&self) -> &Lineage {
        &self.lineage
    }

    pub(crate) fn applied(&self) -> Option<Position> {
        self.applied
    }

    pub(crate) fn membership(&self) -> &StoredMembership {
        &self.membership
    }

    pub(crate) fn roster(&self) -> &RaftIdRegistry {
        &self.roster
    }

    /// Encodes the state with a version and a checksum. Equal states give equal bytes.
    pub fn encode(&self) -> Vec<u8> {
        let record = SerializedState {
            rules: self.rules,
            applied: self.applied,
            membership: self.membership.clone(),
            guard: self.guard.encode(),
            signatures: self.signatures.clone(),
            attempts: self.attempts.clone(),
            audit: self.audit.clone(),
            roster: self.roster.clone(),
            settled: self.settled.clone(),
            lineage: self.lineage.clone(),
        };
        if self.rules < RulesVersion::DROP_IN {
            checksummed::encode(&record)
        } else if self.rules < RulesVersion::VOTES {
            checksummed::encode(&(record, self.family, &self.holders))
        } else if self.rules < RulesVersion::LOGINS_AND_TIME {
            checksummed::encode(&(record, self.family, &self.holders, &self.vote_policy))
        } else {
            checksummed::encode(&(record, self.family, &self.holders, &self.vote_policy, self.holders.logins(), self.rollup))
        }
    }

    /// Reads the rules version of an encoded state, even if this binary does not support that version.
    ///
    /// # Errors
    /// [`ChecksummedError`] if the bytes are damaged or do not encode a state.
    pub(crate) fn rules_of(bytes: &[u8]) -> Result<RulesVersion, ChecksummedError> {
        checksummed::decode_first_field(bytes)
    }

    /// Decodes and validates the output of [`ReplicatedState::encode`].
    ///
    /// # Errors
    /// [`StateBytesError`] if the bytes are damaged, have an unsupported version, or hold a state that no sequence of commands
    /// could produce.
    pub fn decode(bytes: &[u8]) -> Result<Self, StateBytesError> {
        let version = Self::rules_of(bytes)?;
        if !SupportedRules::BUILD.includes(version) {
            return Err(StateBytesError::Rules { version, supported: SupportedRules::BUILD });
        }
        let (record, family, holders, vote_policy, rollup): (SerializedState, _, _, _, _) = if version < RulesVersion::DROP_IN {
            (checksummed::decode(bytes)?, None, HolderRegister::default(), VotePolicy::default(), None)
        } else if version < RulesVersion::VOTES {
            let (record, family, holders) = checksummed::decode(bytes)?;
            (record, family, holders, VotePolicy::default(), None)
        } else if version < RulesVersion::LOGINS_AND_TIME {
            let (record, family, holders, vote_policy) = checksummed::decode(bytes)?;
            (record, family, holders, vote_policy, None)
        } else {
            let (record, family, mut holders, vote_policy, logins, rollup) = checksummed::decode(bytes)?;
            HolderRegister::restore_logins(&mut holders, logins);
            (record, family, holders, vote_policy, rollup)
        };
        if !record.attempts.is_consistent() {
            return Err(StateBytesError::Attempts);
        }
        if !record.audit.is_consistent() {
            return Err(StateBytesError::Audit);
        }
        if !record.roster.is_consistent(&record.membership.membership) {
            return Err(StateBytesError::Roster);
        }
        if !record.lineage.is_consistent(record.applied.map(|applied| applied.index)) {
            return Err(StateBytesError::Lineage);
        }
        let guard = Guard::decode(&record.guard)?;
        if !record.signatures.is_consistent(&guard) {
            return Err(StateBytesError::Signatures);
        }
        if !holders.is_consistent(&guard, family) {
            return Err(StateBytesError::Holders);
        }
        let SerializedState { rules, applied, membership, signatures, attempts, audit, roster, settled, lineage, guard: _ } =
            record;
        if membership.set_by > applied.map(|applied| (applied.term, applied.index)) {
            return Err(StateBytesError::Membership);
        }
        let state = Self {
            rules,
            applied,
            membership,
            guard,
            signatures,
            attempts,
            audit,
            roster,
            settled,
            lineage,
            family,
            holders,
            vote_policy,
            rollup,
        };
        // Equal states must have equal bytes on every replica. Compare with a fresh encoding, because postcard accepts repeated
        // keys and overlong numbers.
        if state.settled.len() > MAX_SETTLED_DEMANDS || state.vote_policy.check_size().is_err() || state.encode() != bytes {
            return Err(StateBytesError::NotCanonical);
        }
        Ok(state)
    }
}

#[cfg(test)]
mod tests;
