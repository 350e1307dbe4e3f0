//! The replicated state machine. For each rollup it holds the guard, the recorded signatures and the holders. It also holds the
//! attempt ledger, the vote policy, the drained nodes, the stopped proposers, the members with their Raft ids, and the last
//! applied log position.

pub(crate) mod add_rollup;
pub(crate) mod all_rollups;
pub mod attempt;
pub mod audit;
pub mod command;
pub(crate) mod drain;
pub(crate) mod drop_in;
pub(crate) mod entry;
pub(crate) mod holder;
mod holder_register;
pub(crate) mod lineage;
pub(crate) mod one_builder;
pub(crate) mod proposal_stop;
pub(crate) mod relayed;
pub(crate) mod replay;
pub(crate) mod rollup;
pub(crate) mod rollup_command;
pub(crate) mod rollup_state;
mod signature_register;
mod size_budget;
pub(crate) mod slot_quota;
mod snapshot;
pub(crate) mod submission;
pub(crate) mod votes;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use alloy_primitives::Address;
use ollin_guard::{Guard, GuardCommand, GuardReply, SetupPhase, Usage};
use ollin_planted::{Fault, planted};
use ollin_protocol::official::Family;

use crate::membership::RaftIdRegistry;
use crate::primitives::chain::{EntryHash, Position};
use crate::primitives::incarnation::Incarnation;
use crate::primitives::rules::{RulesVersion, SupportedRules};
use crate::state::attempt::AttemptLedger;
use crate::state::audit::AuditTrail;
use crate::state::command::{Command, CommandBytesError, CommandEnvelope, ProposalId, StateMachineReply};
use crate::state::entry::{EntryBody, LogEntry, StoredMembership};
use crate::state::holder::NodeId;
use crate::state::lineage::Lineage;
use crate::state::proposal_stop::ProposalStop;
use crate::state::rollup_state::{RollupKey, RollupState};
use crate::state::votes::VotePolicy;
use signature_register::SignatureRegister;

pub use snapshot::StateBytesError;

/// The number of satisfied demands to close slots that the state remembers. If a replica repeats a demand that has been
/// forgotten, the only cost is one more closing.
const MAX_SETTLED_DEMANDS: usize = 256;

/// The replicated state of the signing log. It is a pure function of the entries applied so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicatedState {
    rules: RulesVersion,
    applied: Option<Position>,
    membership: StoredMembership,
    /// The rollup that the cluster was created for. Its slots are the cluster's unit of time (safety rule R31).
    first: RollupState,
    /// The rollups that were added to the open cluster, oldest first.
    later: Vec<RollupState>,
    attempts: AttemptLedger,
    audit: AuditTrail,
    roster: RaftIdRegistry,
    settled: VecDeque<Incarnation>,
    lineage: Lineage,
    family: Option<Family>,
    vote_policy: VotePolicy,
    drained: BTreeSet<NodeId>,
    proposal_stops: BTreeMap<Address, ProposalStop>,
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
                let reply = self.apply_to_all_rollups(command, index);
                #[cfg(any(test, feature = "next-rules"))]
                self.raise_floor_after_claim(command, index);
                StateMachineReply::Guard(reply)
            }
            Command::Attempt(request) => {
                let bundle_root = request.bundle_duty().and_then(|duty| self.first.guard.bound(&duty)).map(|bound| bound.root);
                StateMachineReply::Attempt(self.check_votes(request).and_then(|()| self.attempts.record(request, bundle_root)))
            }
            Command::SetVotePolicy(change) => StateMachineReply::VotePolicy(self.set_vote_policy(change)),
            Command::Outcome(outcome) => StateMachineReply::Outcome(self.attempts.record_outcome(outcome)),
            Command::ReserveId { replica } => StateMachineReply::Reserved(self.roster.reserve(*replica, index)),
            Command::Enlist { id, token } => StateMachineReply::Enlisted(self.roster.enlist(*id, *token)),
            Command::Close { slot, settles } => {
                // There is nothing to close before the log is open, because nothing was granted yet.
                let open = self.first.guard.phase() == SetupPhase::Open;
                // The look-ahead depends on the family, so it is added here and not by the proposer. A new leader may propose
                // `Close` before it has applied the entry that declares the family.
                let close = GuardCommand::Close { slot: self.with_lookahead(*slot, Usage::Native) };
                let reply = if open { self.apply_to_all_rollups(&close, index) } else { GuardReply::Done };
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
                self.first.record_signature(duty, root, signature);
                StateMachineReply::Guard(GuardReply::Done)
            }
            Command::Family(family) => StateMachineReply::Family(self.declare(*family)),
            Command::Hold(hold) => StateMachineReply::Held(self.hold(RollupKey::First, hold, index)),
            Command::HoldWithLogin(hold, _) if self.rules < RulesVersion::LOGINS_AND_TIME => {
                StateMachineReply::Held(self.hold(RollupKey::First, hold, index))
            }
            Command::HoldWithLogin(hold, login) => {
                StateMachineReply::Held(self.hold(RollupKey::First, &hold.clone().with_login(login.clone()), index))
            }
            Command::RecordRollup(parameters) => {
                self.record_parameters(RollupKey::First, parameters);
                StateMachineReply::Guard(GuardReply::Done)
            }
            Command::GiveBack { duty, token } => {
                self.first.holders.give_back(duty, token);
                StateMachineReply::Guard(GuardReply::Done)
            }
            Command::Update { duty, root, signature } => {
                self.first.update(duty, root, signature);
                StateMachineReply::Guard(GuardReply::Done)
            }
            Command::AddRollup { rollup, parameters, floor } => {
                StateMachineReply::RollupAdded(self.add_rollup(*rollup, parameters, *floor, index))
            }
            Command::OnRollup { rollup, command } => self.execute_on_rollup(*rollup, command, index),
            Command::DrainNode { node, drained } => StateMachineReply::Drained(self.drain_node(node, *drained)),
            Command::StopProposals(cause) => {
                self.stop_proposals(cause, index);
                StateMachineReply::Guard(GuardReply::Done)
            }
            Command::ProvisionalStop(change) => {
                self.change_provisional_stop(change, index);
                StateMachineReply::Guard(GuardReply::Done)
            }
            Command::ResumeProposals { attester, last_seen, reason } => {
                let resumed = self.resume_proposals(*attester, *last_seen, reason, index);
                StateMachineReply::Guard(resumed.map_or_else(GuardReply::Rejected, |()| GuardReply::Done))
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
        let Some(slot) = self.first.guard.highest_slot().and_then(|highest| highest.get().checked_sub(BEHIND)) else { return };
        let slot = ollin_protocol::units::Slot::new(slot);
        if self.first.guard.floor() < Some(slot) {
            self.audit.apply(&mut self.first.guard, &GuardCommand::RaiseFloor { slot }, index);
        }
    }

    pub fn rules(&self) -> RulesVersion {
        self.rules
    }

    /// Returns the first rollup's guard, which binds each duty to at most one signing root.
    pub fn guard(&self) -> &Guard {
        &self.first.guard
    }

    /// Returns the first recorded signature of each bound duty of the first rollup (safety rule R18).
    pub(crate) fn signatures(&self) -> &SignatureRegister {
        &self.first.signatures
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
}

#[cfg(test)]
mod tests;
