//! Reads from L1 what has become of the transactions that exceeded the cap on one transaction (safety rule R35).

use std::time::Instant;

use alloy_primitives::Address;
use futures::future::try_join_all;
use ollin_keystore::{NonceFate, SpendingLedger, UnsettledNonce};
use ollin_l1::L1Error;

use super::PortsL1;

/// Updates the ledger's unsettled nonces of `account`.
pub(super) async fn settle(l1: &dyn PortsL1, ledger: &SpendingLedger, account: Address) -> Result<(), L1Error> {
    let count = l1.transaction_count(account).await?.count;
    let record = async |unsettled: UnsettledNonce| {
        ledger.record_fate(account, unsettled.nonce, fate(l1, &unsettled, count).await?, Instant::now());
        Ok(())
    };
    try_join_all(ledger.unsettled_nonces(account).into_iter().map(record)).await.map(drop)
}

/// Returns the fate of a nonce whose account has sent `count` transactions.
async fn fate(l1: &dyn PortsL1, unsettled: &UnsettledNonce, count: u64) -> Result<NonceFate, L1Error> {
    // The newest transaction offers the most, so it is usually the mined one.
    for hash in unsettled.transactions.iter().rev() {
        if let Some(fee_wei) = l1.paid_fee_wei(*hash).await? {
            return Ok(NonceFate::Mined { fee_wei });
        }
    }
    Ok(if unsettled.nonce < count { NonceFate::MinedAtUnknownFee } else { NonceFate::Unmined })
}
