//! Reads from L1 what has become of the transactions that exceeded the cap on one transaction (safety rule R35).

use std::time::Instant;

use alloy_primitives::Address;
use futures::future::try_join_all;
use ollin_keystore::{NonceFate, SpendingLedger, UnsettledNonce};
use ollin_l1::L1Error;

use super::PortsL1;

/// Updates the ledger's unsettled nonces of `account`. A checkpoint waits for this, so all requests go out at once.
pub(super) async fn settle(l1: &dyn PortsL1, ledger: &SpendingLedger, account: Address) -> Result<(), L1Error> {
    let unsettled = ledger.unsettled_nonces(account);
    let receipts = unsettled.iter().map(|one| try_join_all(one.transactions.iter().map(|hash| l1.paid_fee_wei(*hash))));
    let (sent, paid_fees) = tokio::try_join!(l1.transaction_count(account), try_join_all(receipts))?;
    for (UnsettledNonce { nonce, .. }, paid) in unsettled.iter().zip(paid_fees) {
        let fate = match paid.into_iter().flatten().max() {
            Some(fee_wei) => NonceFate::Mined { fee_wei },
            None if *nonce < sent.count => NonceFate::MinedAtUnknownFee,
            None => NonceFate::Unmined,
        };
        ledger.record_fate(account, *nonce, fate, Instant::now());
    }
    Ok(())
}
