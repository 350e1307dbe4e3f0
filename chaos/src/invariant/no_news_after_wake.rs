//! Checks that a replica that resumes after a pause sends only signatures and transactions that some replica has already sent.

use crate::{Emission, Emitted, OutletHistory, Violation, Wake};

/// Checks that a replica that resumed after a pause sent nothing new. `wake` names the replica and the time window to check.
///
/// Each of its signatures (by duty and root) and transactions (by hash) must have left some replica before.
pub fn no_news_after_wake(history: &OutletHistory, wake: Wake) -> Vec<Violation> {
    let window = wake.woke_at_ms..=wake.until_ms.unwrap_or(u64::MAX);
    let after = history
        .emissions
        .iter()
        .filter(|emission| emission.origin.replica == wake.replica && window.contains(&emission.origin.time_ms));
    after
        .filter(|emission| {
            !history.emissions.iter().any(|before| before.origin.precedes(&emission.origin) && same(before, emission))
        })
        .map(|emission| Violation::NewAfterWake { origin: emission.origin.clone(), emitted: emission.emitted })
        .collect()
}

fn same(before: &Emission, after: &Emission) -> bool {
    match (&before.emitted, &after.emitted) {
        (Emitted::Signature(before), Emitted::Signature(after)) => (before.key, before.root) == (after.key, after.root),
        (Emitted::Transaction(before), Emitted::Transaction(after)) => before.hash == after.hash,
        (Emitted::Signature(_), Emitted::Transaction(_)) | (Emitted::Transaction(_), Emitted::Signature(_)) => false,
    }
}
