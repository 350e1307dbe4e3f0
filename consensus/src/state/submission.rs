//! Typed wrappers that pair each command with the type of its reply, so that callers never handle a reply of the wrong kind.

use alloy_primitives::Address;
use ollin_guard::{Claim, CommandRejection, GuardCommand, GuardReply, Verdict};
use ollin_protocol::official::Family;
use ollin_protocol::units::{ReplicaId, Slot};

use crate::membership::{EnlistRefusal, EnlistToken};
use crate::primitives::incarnation::RaftId;
use crate::primitives::rules::RulesVersion;
use crate::state::add_rollup::RollupRefusal;
use crate::state::attempt::{AttemptRefusal, AttemptRequest, NonceOutcome};
use crate::state::command::{Command, StateMachineReply};
use crate::state::drain::DrainRefusal;
use crate::state::holder::{DropInRefusal, HoldRefusal, HoldRequest, NodeId};
use crate::state::rollup::RollupParameters;
use crate::state::rollup_command::RollupCommand;
use crate::state::rollup_state::RollupKey;
use crate::state::votes::{VotePolicy, VotePolicyRefusal};

/// A command whose reply is converted to a `T`.
pub(crate) struct Submission<T> {
    pub(crate) command: Command,
    /// The function that extracts the typed result. It returns `None` if the reply belongs to another kind of command.
    pub(crate) read: fn(StateMachineReply) -> Option<T>,
}

pub(crate) fn claims(claims: Vec<Claim>) -> Submission<Result<Vec<Verdict>, CommandRejection>> {
    let read = |reply| match of_guard(reply)? {
        GuardReply::Verdicts(verdicts) => Some(Ok(verdicts)),
        GuardReply::Rejected(rejection) => Some(Err(rejection)),
        GuardReply::Done => None,
    };
    Submission { command: Command::Guard(GuardCommand::Claim(claims)), read }
}

/// Builds the submission for a command that a guard applies, other than a claim.
pub(crate) fn guard(command: Command) -> Submission<Result<(), CommandRejection>> {
    let read = |reply| match of_guard(reply)? {
        GuardReply::Done => Some(Ok(())),
        GuardReply::Rejected(rejection) => Some(Err(rejection)),
        GuardReply::Verdicts(_) => None,
    };
    Submission { command, read }
}

pub(crate) fn attempt(request: AttemptRequest) -> Submission<Result<u32, AttemptRefusal>> {
    let read = |reply| if let StateMachineReply::Attempt(number) = reply { Some(number) } else { None };
    Submission { command: Command::Attempt(request), read }
}

pub(crate) fn outcome(outcome: NonceOutcome) -> Submission<Result<(), AttemptRefusal>> {
    let read = |reply| if let StateMachineReply::Outcome(recorded) = reply { Some(recorded) } else { None };
    Submission { command: Command::Outcome(outcome), read }
}

pub(crate) fn reservation(replica: ReplicaId) -> Submission<RaftId> {
    let read = |reply| if let StateMachineReply::Reserved(id) = reply { Some(id) } else { None };
    Submission { command: Command::ReserveId { replica }, read }
}

pub(crate) fn enlistment(id: RaftId, token: EnlistToken) -> Submission<Result<(), EnlistRefusal>> {
    let read = |reply| if let StateMachineReply::Enlisted(taken) = reply { Some(taken) } else { None };
    Submission { command: Command::Enlist { id, token }, read }
}

/// Builds the submission for an `Upgrade` command. Its result is the rules version in force afterwards.
pub(crate) fn upgrade(version: RulesVersion) -> Submission<RulesVersion> {
    let read = |reply| if let StateMachineReply::Upgraded(version) = reply { Some(version) } else { None };
    Submission { command: Command::Upgrade { version }, read }
}

pub(crate) fn family(family: Family) -> Submission<Result<(), DropInRefusal>> {
    let read = |reply| if let StateMachineReply::Family(declared) = reply { Some(declared) } else { None };
    Submission { command: Command::Family(family), read }
}

/// Builds the submission for an official node's claim.
pub(crate) fn hold(key: RollupKey, mut hold: HoldRequest) -> Submission<Result<(), HoldRefusal>> {
    let read = |reply| if let StateMachineReply::Held(held) = reply { Some(held) } else { None };
    let login = hold.take_login();
    Submission { command: RollupCommand::Hold(hold, login).on(key), read }
}

/// Builds the submission for a rollup's command that is never refused, such as recording a signature.
pub(crate) fn record(key: RollupKey, command: RollupCommand) -> Submission<()> {
    Submission { command: command.on(key), read: |reply| of_guard(reply).map(drop) }
}

pub(crate) fn vote_policy(change: VotePolicy) -> Submission<Result<(), VotePolicyRefusal>> {
    let read = |reply| if let StateMachineReply::VotePolicy(set) = reply { Some(set) } else { None };
    Submission { command: Command::SetVotePolicy(change), read }
}

pub(crate) fn add_rollup(rollup: Address, parameters: RollupParameters, floor: Slot) -> Submission<Result<(), RollupRefusal>> {
    let read = |reply| if let StateMachineReply::RollupAdded(added) = reply { Some(added) } else { None };
    Submission { command: Command::AddRollup { rollup, parameters, floor }, read }
}

pub(crate) fn drain_node(node: NodeId, drained: bool) -> Submission<Result<(), DrainRefusal>> {
    let read = |reply| if let StateMachineReply::Drained(recorded) = reply { Some(recorded) } else { None };
    Submission { command: Command::DrainNode { node, drained }, read }
}

pub(crate) fn stop(command: Command) -> Submission<()> {
    Submission { command, read: |reply| of_guard(reply).map(drop) }
}

fn of_guard(reply: StateMachineReply) -> Option<GuardReply> {
    if let StateMachineReply::Guard(reply) = reply { Some(reply) } else { None }
}
