//! Signatures that are recorded before they leave (safety rule R18).

use std::time::Instant;

use ollin_guard::Duty;
use ollin_planted::{Fault, planted};
use ollin_protocol::units::SigningRoot;

use super::SigningLog;
use super::error::CommandError;
use super::propose::elapsed_ms;
use crate::command::Command;
use crate::grant::Grant;
use crate::runtime;
use crate::signature::{RecordedSignature, UnrecordedSignature};
use crate::state::State;

impl SigningLog {
    /// The signature that is recorded for a granted duty, as far as this replica has applied the log. Where there is one, nobody signs
    /// again.
    pub fn recorded_signature(&self, grant: &Grant) -> Option<RecordedSignature> {
        recorded(&self.inner.state.read(), grant.duty(), grant.root())
    }

    /// Records a signature, and returns the one that may leave: the first that was recorded for the duty, which may be another.
    ///
    /// # Errors
    /// [`CommandError`]. After [`CommandError::Unknown`] it may still be recorded: nothing leaves; claim the duty again, and look.
    pub async fn record_signature(
        &self,
        unrecorded: UnrecordedSignature,
        deadline: Instant,
    ) -> Result<RecordedSignature, CommandError> {
        let started = runtime::now();
        let UnrecordedSignature { duty, root, signature } = unrecorded;
        let outcome = self.command(Command::RecordSignature { duty, root, signature }, deadline).await;
        if planted(Fault::SignatureUnrecorded) {
            return Ok(RecordedSignature(signature));
        }
        outcome?;
        let held = recorded(&self.inner.state.read(), &duty, &root);
        held.ok_or_else(|| CommandError::Unknown { waited_ms: elapsed_ms(started) })
    }
}

/// From the own state, and only while the duty is bound to that very root.
fn recorded(state: &State, duty: &Duty, root: &SigningRoot) -> Option<RecordedSignature> {
    state.guard().bound(duty).filter(|bound| bound.root == *root)?;
    state.signatures().of(duty).copied().map(RecordedSignature)
}
