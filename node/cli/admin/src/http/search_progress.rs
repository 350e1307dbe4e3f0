//! Shows the progress of the search for other signers while a command waits for it.

use std::time::Duration;

use ollin_console::errln;
use ollin_schema::view::SearchProgress;

use super::fetch_status;
use crate::cli::AdminAccess;

/// The interval between reports. A command that is answered sooner prints none.
const REPORT_INTERVAL: Duration = Duration::from_secs(3);

/// Waits for `request`, and meanwhile prints to standard error how many checkpoints the replica has read.
pub(crate) async fn with_search_progress<T>(admin: &AdminAccess, request: impl Future<Output = T>) -> T {
    let report = async {
        loop {
            tokio::time::sleep(REPORT_INTERVAL).await;
            // If the replica cannot be reached, the request itself reports that.
            let Ok(status) = fetch_status(admin).await else { continue };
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
