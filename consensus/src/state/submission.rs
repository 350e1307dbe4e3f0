//! Typed wrappers that pair each command with the type of its reply, so that callers never handle a reply of the wrong kind.

use ollin_guard::{Claim, CommandRejection, Duty, GuardCommand, GuardReply, Verdict};
use ollin_protocol::official::Family;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{ReplicaId, SigningRoot};

use crate::membership::{EnlistRefusal, EnlistToken};
use crate::primitives::incarnation::RaftId;
use crate::primitives::rules::RulesVersion;
use crate::state::attempt::{AttemptRefusal, AttemptRequest, NonceOutcome};
use crate::state::command::{Command, StateMachineReply};
use crate::state::holder::{DropInRefusal, HoldRefusal, HoldRequest, HolderToken};
use crate::state::rollup::RollupParameters;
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

/// Builds the submission for any guard command other than a claim.
pub(crate) fn guard(command: GuardCommand) -> Submission<Result<(), CommandRejection>> {
    let read = |reply| match of_guard(reply)? {
        GuardReply::Done => Some(Ok(())),
        GuardReply::Rejected(rejection) => Some(Err(rejection)),
        GuardReply::Verdicts(_) => None,
    };
    Submission { command: Command::Guard(command), read }
}

pub(crate) fn signature(duty: Duty, root: SigningRoot, signature: Signature) -> Submission<()> {
    Submission { command: Command::RecordSignature { duty, root, signature }, read: |reply| of_guard(reply).map(drop) }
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

/// Builds the submission for an official node's claim, in the form that every replica can apply under the rules `version`.
pub(crate) fn hold(mut hold: HoldRequest, version: RulesVersion) -> Submission<Result<(), HoldRefusal>> {
    let read = |reply| if let StateMachineReply::Held(held) = reply { Some(held) } else { None };
    let command = match hold.take_login(version) {
        Some(login) => Command::HoldWithLogin(hold, login),
        None => Command::Hold(hold),
    };
    Submission { command, read }
}

pub(crate) fn give_back(duty: Duty, token: HolderToken) -> Submission<()> {
    Submission { command: Command::GiveBack { duty, token }, read: |reply| of_guard(reply).map(drop) }
}

pub(crate) fn update(duty: Duty, root: SigningRoot, signature: Signature) -> Submission<()> {
    Submission { command: Command::Update { duty, root, signature }, read: |reply| of_guard(reply).map(drop) }
}

pub(crate) fn vote_policy(change: VotePolicy) -> Submission<Result<(), VotePolicyRefusal>> {
    let read = |reply| if let StateMachineReply::VotePolicy(set) = reply { Some(set) } else { None };
    Submission { command: Command::SetVotePolicy(change), read }
}

pub(crate) fn rollup(parameters: RollupParameters) -> Submission<()> {
    Submission { command: Command::RecordRollup(parameters), read: |reply| of_guard(reply).map(drop) }
}

fn of_guard(reply: StateMachineReply) -> Option<GuardReply> {
    if let StateMachineReply::Guard(reply) = reply { Some(reply) } else { None }
}
