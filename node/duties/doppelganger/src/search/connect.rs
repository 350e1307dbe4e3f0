//! Reads the constants that the search needs from a rollup, and tells a release that lacks them from an endpoint that fails.

use ollin_l1::{L1, L1Error, RollupBasics};
use ollin_protocol::field::Fr;

/// Returns a client that can read the rollup's checkpoints, or `None` if the rollup's release lacks the functions for that.
///
/// # Errors
/// [`L1Error`] if L1 cannot be read, gives a malformed answer, or reverts a call that an endpoint can answer.
pub(super) async fn connect(rollup: &RollupBasics) -> Result<Option<L1>, L1Error> {
    match L1::from_basics(rollup.clone()).await {
        Err(error) if !rollup.is_readable() && is_caused_by_release(rollup, &error).await => Ok(None),
        connected => connected.map(Some),
    }
}

/// Checks whether an error from reading the rollup's constants comes from its release, and not from a faulty endpoint.
async fn is_caused_by_release(rollup: &RollupBasics, error: &L1Error) -> bool {
    // A release with another storage layout may hold any words in the place of the circuits.
    if rollup.circuits().iter().any(|word| Fr::from_be_bytes(&word.0).is_err()) {
        return true;
    }
    error.is_revert_or_missing_contract() && endpoints_agree_on_revert(rollup).await
}

/// Checks whether most endpoints revert when asked for the rollup's constants, and none returns them. An endpoint that is down
/// confirms nothing.
async fn endpoints_agree_on_revert(rollup: &RollupBasics) -> bool {
    let reverts = |endpoint: RollupBasics| async move {
        match L1::from_basics(endpoint).await {
            Ok(_) => Ok(false),
            Err(error) if error.is_revert_or_missing_contract() => Ok(true),
            Err(error) => Err(error),
        }
    };
    let responses = rollup.query_each_endpoint(reverts).await;
    let count = |reverted: bool| responses.iter().filter(|response| response.answer == Some(reverted)).count();
    count(false) == 0 && count(true) > responses.len() / 2
}
