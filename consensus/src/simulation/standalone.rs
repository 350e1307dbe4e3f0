//! Runs the replicated state machine without Raft, by applying commands in log order.

use ollin_guard::Duty;
use ollin_protocol::signature::Signature;

use crate::primitives::rules::SupportedRules;
use crate::state::command::StateMachineReply;
use crate::state::entry::{EntryBody, LogEntry};
use crate::state::{EntryApplyError, ReplicatedState};

/// A standalone state machine with the rules of a released binary. It needs no disk, peers or clock.
#[derive(Debug, Default)]
pub struct StandaloneState {
    state: ReplicatedState,
}

impl StandaloneState {
    /// Applies `command` as the next log entry. The bytes are normally an encoded
    /// [`CommandEnvelope`](crate::state::command::CommandEnvelope), but need not be valid.
    ///
    /// # Errors
    /// [`EntryApplyError`] if a replica would halt at this entry. The state is left unchanged.
    pub fn apply(&mut self, command: Vec<u8>) -> Result<Option<StateMachineReply>, EntryApplyError> {
        let index = self.state.applied().map_or(1, |applied| applied.index + 1);
        let entry = LogEntry { term: 1, index, body: EntryBody::Command(command.into()) };
        Ok(self.state.apply_as(SupportedRules::RELEASED, &entry, None)?.map(|applied| applied.reply))
    }

    /// Returns the signature recorded for `duty`. Every leader releases this same signature, even if the signer is not
    /// deterministic (safety rule R18).
    pub fn recorded_signature(&self, duty: &Duty) -> Option<Signature> {
        self.state.signatures().of(duty).copied()
    }
}
