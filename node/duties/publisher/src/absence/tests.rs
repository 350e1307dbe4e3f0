//! Tests the absence checks against several mock endpoints, each with its own view of L1.

use ollin_consensus::{AttemptContent, AttemptRequest, Fees};
use ollin_protocol::units::Slot;

use super::*;
use crate::mock_endpoint::{MockAccount, PUBLISHER, TRANSACTION, endpoint, l1};

const NONCE: u64 = 3;

const MINED: MockAccount = MockAccount { count: NONCE + 1, has_receipt: true, balance: 0 };
const SPENT_BY_ANOTHER: MockAccount = MockAccount { count: NONCE + 1, has_receipt: false, balance: 0 };
const UNSPENT: MockAccount = MockAccount { count: NONCE, has_receipt: false, balance: 0 };

fn dead() -> String {
    format!("http://{}", ollin_ports::free_address().unwrap())
}

fn attempt() -> RecordedAttempt {
    let request = AttemptRequest {
        slot: Slot::new(9),
        publisher: PUBLISHER,
        nonce: NONCE,
        content: AttemptContent::Cancellation,
        gas_limit: 1,
        fees: Fees { max_priority_fee_per_gas: 1, max_fee_per_gas: 1, max_fee_per_blob_gas: 1 },
    };
    RecordedAttempt { number: 0, request, holds_blobs: false, root: None }
}

/// Asks the mock endpoints at `urls` which transaction spent the test's nonce. The inner result is our attempt if it did.
/// Otherwise it is the highest nonce that someone else's transactions have spent.
async fn spender(urls: &[&String]) -> Result<Result<RecordedAttempt, u64>, Disagreement> {
    let (open, hashes) = ([attempt()], [(attempt(), TRANSACTION)]);
    let sought = SpenderQuery { publisher: PUBLISHER, nonce: NONCE, open: &open, hashes: &hashes, signatures_vary: false };
    Ok(match sought.query_all(&l1(urls).await).await? {
        Spender::Ours(attempt, _) => Ok(*attempt),
        Spender::Others { up_to } => Err(up_to),
    })
}

#[tokio::test]
async fn a_nonce_counts_as_spent_by_an_unknown_transaction_only_if_no_endpoint_disagrees() {
    let (hides, shows, lags) = (endpoint(SPENT_BY_ANOTHER).await, endpoint(MINED).await, endpoint(UNSPENT).await);
    assert_eq!(spender(&[&hides, &shows]).await, Ok(Ok(attempt())), "one endpoint was believed");
    assert_eq!(spender(&[&hides, &hides, &shows]).await, Ok(Ok(attempt())));
    let disagreement = Disagreement { gone: vec![hides.clone()], not_gone: vec![lags.clone()], silent: Vec::new() };
    assert_eq!(spender(&[&hides, &lags]).await, Err(disagreement));
}

#[tokio::test]
async fn consecutive_nonces_spent_by_unknown_transactions_are_found_in_one_check() {
    let further = |by| endpoint(MockAccount { count: NONCE + 1 + by, ..SPENT_BY_ANOTHER });
    assert_eq!(spender(&[&further(4).await, &further(2).await]).await, Ok(Err(NONCE + 2)), "as far as all see it");
}

#[tokio::test]
async fn a_mined_attempt_counts_as_reorged_out_only_if_no_endpoint_disagrees() {
    let (hides, shows, lags) = (endpoint(UNSPENT).await, endpoint(MINED).await, endpoint(SPENT_BY_ANOTHER).await);
    for other in [&shows, &lags] {
        let l1 = l1(&[&hides, other]).await;
        let disagreement = confirm_gone(&l1, PUBLISHER, NONCE, TRANSACTION).await.expect_err("one endpoint was believed");
        assert_eq!((disagreement.gone, disagreement.not_gone), (vec![hides.clone()], vec![other.clone()]));
    }
    assert_eq!(confirm_gone(&l1(&[&hides, &hides]).await, PUBLISHER, NONCE, TRANSACTION).await, Ok(()));
}

#[tokio::test]
async fn a_nonce_is_unspent_only_if_no_endpoint_says_otherwise() {
    let (unspent, spent) = (endpoint(UNSPENT).await, endpoint(SPENT_BY_ANOTHER).await);
    assert_eq!(confirm_unspent(&l1(&[&unspent, &unspent]).await, PUBLISHER, NONCE).await, Ok(()));
    let disagreement =
        confirm_unspent(&l1(&[&unspent, &spent]).await, PUBLISHER, NONCE).await.expect_err("one endpoint was believed");
    assert_eq!((disagreement.gone, disagreement.not_gone), (vec![unspent], vec![spent]));
}

#[tokio::test]
async fn a_nonce_check_waits_for_a_majority_of_endpoints_and_times_out_only_if_none_disagrees() {
    let (up, down) = (endpoint(SPENT_BY_ANOTHER).await, dead());
    assert_eq!(spender(&[&up]).await, Ok(Err(NONCE)));
    assert_eq!(spender(&[&up, &up, &down]).await, Ok(Err(NONCE)));
    let disagreement = spender(&[&up, &down]).await.unwrap_err();
    assert_eq!((&disagreement.gone, &disagreement.silent), (&vec![up], &vec![down]));
    let since = Instant::now();
    let dispute = Dispute { disagreement, since };
    assert!(
        dispute.is_blocking(since + UNRESPONSIVE_TIMEOUT / 2) && !dispute.is_blocking(since + UNRESPONSIVE_TIMEOUT),
        "the dead one is waited for in vain"
    );
    let not_gone = vec!["another".to_owned()];
    let contradicted = Dispute { disagreement: Disagreement { not_gone, ..dispute.disagreement.clone() }, ..dispute };
    assert!(contradicted.is_blocking(since + UNRESPONSIVE_TIMEOUT), "who contradicts may be right");
}
