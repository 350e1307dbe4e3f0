//! Asks a replica whether a step that cannot be undone would succeed now. No request here changes anything.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use anyhow::anyhow;
use ollin_schema::view::AttestersChanged;
use ollin_schema::{CreateRequest, DutiesRequest, DutiesResponse, RefusalCode};

use super::{AdminClient, AdminError, MEMBERS_TIMEOUT};
use crate::retry::{Repetition, Retries};

/// The result of a trial that was not refused.
#[must_use]
pub enum Trial<T> {
    Passed(T),
    /// The replica runs release 0.7.0 or an earlier one, so nothing was tried.
    Unsupported,
}

impl AdminClient {
    /// Tries raising the rules, importing `file` if there is one, and the creation.
    pub async fn try_creation(
        &self,
        order: CreateRequest,
        file: Option<String>,
        schema_version: Option<i32>,
    ) -> Result<Trial<()>, AdminError> {
        let request = DutiesRequest::TryCreation { order, file, schema_version };
        // A busy replica may miss a greeting, as it may when the rules are raised.
        let retries = Retries::new(Repetition::Harmless).also_after(RefusalCode::Sealed).with_timeout(MEMBERS_TIMEOUT);
        trial(self.with_search_progress(self.command::<DutiesResponse>("/duties", &request, retries)).await.map(drop))
    }

    /// Asks the leader what a release of `attesters` would return now.
    pub async fn try_release(&self, attesters: BTreeSet<Address>) -> Result<Trial<AttestersChanged>, AdminError> {
        trial(self.duties(&DutiesRequest::TryRelease { attesters }).await.and_then(|response| {
            let DutiesResponse::AttestersReleased(released) = response else {
                return Err(anyhow!("the replica did not answer with the attesters' last slots").into());
            };
            Ok(released)
        }))
    }
}

fn trial<T>(outcome: Result<T, AdminError>) -> Result<Trial<T>, AdminError> {
    match outcome {
        Err(AdminError::Refused(refusal)) if refusal.code == RefusalCode::Malformed => Ok(Trial::Unsupported),
        outcome => outcome.map(Trial::Passed),
    }
}
