//! Asks a replica whether a step that cannot be undone would succeed now. No request here changes anything.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use anyhow::anyhow;
use ollin_schema::view::AttestersChanged;
use ollin_schema::{CreateRequest, DutiesRequest, DutiesResponse, RefusalCode};

use super::{AdminClient, AdminError, MEMBERS_TIMEOUT};
use crate::retry::{Repetition, Retries};

/// The proof that a replica has tried the creation, and would accept it.
#[must_use]
pub struct CreationTried(());

impl AdminClient {
    /// Tries raising the rules, importing `file` if there is one, and the creation.
    pub async fn try_creation(
        &self,
        order: CreateRequest,
        file: Option<String>,
        schema_version: Option<i32>,
    ) -> Result<CreationTried, AdminError> {
        let request = DutiesRequest::TryCreation { order, file, schema_version };
        // A busy replica may miss a greeting, as it may when the rules are raised.
        let retries = Retries::new(Repetition::Harmless).also_after(RefusalCode::Sealed).with_timeout(MEMBERS_TIMEOUT);
        self.with_search_progress(self.command::<DutiesResponse>("/duties", &request, retries)).await.map(|_| CreationTried(()))
    }

    /// Asks the leader what a release of `attesters` would return now.
    pub async fn try_release(&self, attesters: BTreeSet<Address>) -> Result<AttestersChanged, AdminError> {
        let DutiesResponse::AttestersReleased(released) = self.duties(&DutiesRequest::TryRelease { attesters }).await? else {
            return Err(anyhow!("the replica did not answer with the attesters' last slots").into());
        };
        Ok(released)
    }
}
