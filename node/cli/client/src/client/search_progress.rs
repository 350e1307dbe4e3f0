//! Sends the requests that search for other signers, and shows the progress of that search.

use std::time::Duration;

use ollin_console::errln;
use ollin_schema::view::SearchProgress;
use ollin_schema::{ClusterCreated, CreateRequest, DutiesRequest, DutiesResponse};

use super::AdminClient;
use crate::error::CliError;

/// The interval between reports. A command that is answered sooner prints none.
const REPORT_INTERVAL: Duration = Duration::from_secs(3);

impl AdminClient {
    pub async fn duties_with_progress(&self, request: &DutiesRequest) -> Result<DutiesResponse, CliError> {
        Ok(self.with_search_progress(self.duties(request)).await?)
    }

    /// Creates the cluster, and prints the progress and the warnings.
    pub async fn create_with_progress(&self, request: &CreateRequest) -> Result<ClusterCreated, CliError> {
        let created = self.with_search_progress(self.create(request)).await;
        let created = created.map_err(|error| CliError::of_request(error, "no cluster was created"))?;
        for warning in &created.warnings {
            errln!("warning: {warning}");
        }
        Ok(created)
    }

    /// Waits for `request`, and meanwhile prints to standard error how many checkpoints the replica has read.
    pub(super) async fn with_search_progress<T>(&self, request: impl Future<Output = T>) -> T {
        let report = async {
            loop {
                tokio::time::sleep(REPORT_INTERVAL).await;
                // If the replica cannot be reached, the request itself reports that.
                let Ok(status) = self.status().await else { continue };
                for SearchProgress { rollup, read, total } in status.search_progress {
                    errln!("searching rollup {rollup} for other signers: {read} of {total} checkpoints read");
                }
            }
        };
        tokio::select! {
            response = request => response,
            never = report => never,
        }
    }
}
