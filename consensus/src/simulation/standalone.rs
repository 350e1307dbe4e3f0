//! Runs the replicated state machine without Raft, by applying commands in log order.

use ollin_guard::Duty;
use ollin_protocol::signature::Signature;

use crate::primitives::rules::SupportedRules;
use crate::state::command::StateMachineReply;
use crate::state::entry::{EntryBody, LogEntry};
use crate::state::{EntryApplyError, ReplicatedState};

/// The signing log's state machine on its own, without Raft, disk or clock. It supports only the rules versions of a released
/// binary, and not the test-only next version.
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

    /// Returns the first signature that the log recorded for `duty`. Only that signature is ever released, even if the signer
    /// would sign the same root differently the next time (safety rule R18).
    pub fn recorded_signature(&self, duty: &Duty) -> Option<Signature> {
        self.state.signatures().of(duty).copied()
    }
}
