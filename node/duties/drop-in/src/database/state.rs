//! The state that all connections to a replica's database port share.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::cache::StatementCache;
use super::schemas::NodeSchemas;
use crate::secrets::Secrets;
use crate::signing_service::SigningService;

const SCHEMAS_RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// The meanings of recent statements, and the schema version of each node.
pub(crate) struct DatabaseState {
    pub(super) statements: StatementCache,
    pub(super) schemas: NodeSchemas,
}

impl DatabaseState {
    /// Reads the schema file for the first time. An invalid file does not prevent the start, because running nodes sign without
    /// it. [`Self::refresh_forever`] reports the fault.
    pub(crate) fn open(schemas: NodeSchemas) -> Self {
        drop(schemas.refresh(None));
        Self { statements: StatementCache::new(), schemas }
    }

    /// Reloads the schema file every second, so that a node can be upgraded without restarting a replica.
    pub(crate) async fn refresh_forever(self: Arc<Self>, service: &SigningService, secrets: Option<&Secrets>) -> ! {
        loop {
            let (state, family) = (Arc::clone(&self), service.log.drop_in().family());
            if let Ok(Err(error)) = spawn_blocking(move || state.schemas.refresh(family)).await {
                service.activity.record_refusal("schema_file", &format!("{error}. The previous versions stay in effect"));
            } else if let Some(warning) = self.schemas.unknown_login_warning(secrets) {
                service.activity.record_refusal("schema_file", &warning);
            }
            sleep(SCHEMAS_RELOAD_INTERVAL).await;
        }
    }
}
