//! Prices the next attempt at a nonce, within the fee caps and the publisher's balance. This module does no IO.

use alloy::eips::eip4844::DATA_GAS_PER_BLOB;
use alloy::primitives::U256;
use ollin_consensus::{AttemptContent, AttemptRequest, Fees};
use ollin_l1::SendError;

use super::PublishStepError;
use crate::fees::{FeeCaps, L1GasPrices, next_fees_for};
use crate::job::PublishJob;

/// The gas limit that is assumed for the next checkpoint. After Ethereum's fork Amsterdam, the first of an epoch uses up to
/// 1,340,000 gas, and its limit has margins for six blobs.
const NEXT_CHECKPOINT_GAS: u64 = 2_100_000;
/// The number of blobs that is assumed for the next checkpoint, which is the most that a transaction can carry.
const NEXT_CHECKPOINT_BLOBS: usize = 6;

/// The facts from which the next attempt at one nonce gets its fees.
pub(super) struct Pricing {
    pub(super) nonce: u64,
    pub(super) market: L1GasPrices,
    /// The fees of the attempts that are recorded at the nonce.
    pub(super) earlier: Vec<Fees>,
    /// The balance of the job's publisher, in wei.
    pub(super) balance: U256,
    /// True if the attester has more than one publisher account.
    pub(super) has_other_account: bool,
}

impl Pricing {
    /// Returns the request for an attempt with this content, or an error if the caps or the balance allow none.
    pub(super) fn request(
        &self,
        job: &PublishJob,
        content: AttemptContent,
        gas_limit: u64,
        caps: &FeeCaps,
    ) -> Result<AttemptRequest, PublishStepError> {
        let Self { nonce, ref market, ref earlier, balance, has_other_account } = *self;
        let request = |fees| AttemptRequest { slot: job.slot, publisher: job.publisher, nonce, content, gas_limit, fees };
        let blobs = match content {
            AttemptContent::Bundle { .. } | AttemptContent::Calls(_) => job.blobs.blobs().len(),
            AttemptContent::Cancellation => 1,
            AttemptContent::PlainCancellation => 0,
        };
        let wanted = request(next_fees_for(gas_limit, market, earlier, caps)?);
        if job.bundle.is_none() {
            require_funds_for_next_checkpoint(&wanted, balance)?;
        }
        let Err(poor) = require_funds(&wanted, blobs, balance) else { return Ok(wanted) };
        // The account cannot pay the full offer. If the attester has another account, fail so that it is tried. Otherwise cut the
        // margin for rising prices down to what the balance covers.
        if has_other_account {
            return Err(poor.into());
        }
        let affordable = caps.affordable_with(balance, market, gas_limit, DATA_GAS_PER_BLOB, blobs);
        let least = next_fees_for(gas_limit, market, earlier, &affordable).map(request).map_err(|_| poor)?;
        require_funds(&least, blobs, balance)?;
        Ok(least)
    }
}

/// Adds the job's votes to the request for a bundle, if the balance and the cap on a transaction's fee cover the additional gas.
/// The fees stay those of the bundle alone, so that votes never lower what the checkpoint offers.
pub(super) fn add_votes(bundle: AttemptRequest, job: &PublishJob, caps: &FeeCaps, balance: U256) -> AttemptRequest {
    let Some((calls, gas_limit)) = job.with_votes else { return bundle };
    let with_votes = AttemptRequest { content: AttemptContent::Calls(calls), gas_limit, ..bundle };
    let is_under_cap = u128::from(gas_limit).saturating_mul(bundle.fees.max_fee_per_gas) <= caps.transaction_wei;
    if is_under_cap && require_funds(&with_votes, job.blobs.blobs().len(), balance).is_ok() {
        return with_votes;
    }
    tracing::warn!(slot = %job.slot, "the votes are left out, because the publisher's balance or fee cap covers only the checkpoint");
    bundle
}

/// Checks that `balance` covers an attempt without a checkpoint, and then the next checkpoint at twice the attempt's fees. The
/// checkpoint must offer that much if it has to replace the attempt.
fn require_funds_for_next_checkpoint(request: &AttemptRequest, balance: U256) -> Result<(), SendError> {
    let both = AttemptRequest { gas_limit: request.gas_limit.saturating_add(2 * NEXT_CHECKPOINT_GAS), ..*request };
    require_funds(&both, 1 + 2 * NEXT_CHECKPOINT_BLOBS, balance)
}

/// Checks that `balance` covers the attempt's maximum cost. An attempt that no mempool would accept must not be recorded, because
/// the next attempt would then have to double its fees.
fn require_funds(request: &AttemptRequest, blobs: usize, balance: U256) -> Result<(), SendError> {
    let of_gas = U256::from(request.gas_limit) * U256::from(request.fees.max_fee_per_gas);
    let of_blob = U256::from(DATA_GAS_PER_BLOB) * U256::from(request.fees.max_fee_per_blob_gas);
    let needed = of_gas + of_blob * U256::from(blobs);
    if balance >= needed {
        return Ok(());
    }
    let said = format!("{} has {balance} wei, the next attempt may cost {needed}: refill it", request.publisher);
    Err(SendError::InsufficientFunds(said))
}

#[cfg(test)]
mod tests {
    use alloy::primitives::Address;
    use ollin_protocol::units::Slot;

    use super::*;

    #[test]
    fn sending_votes_requires_enough_balance_left_for_a_replacement_checkpoint() {
        let request = |gas_limit, wei| AttemptRequest {
            slot: Slot::new(9),
            publisher: Address::ZERO,
            nonce: 0,
            content: AttemptContent::Cancellation,
            gas_limit,
            fees: Fees { max_priority_fee_per_gas: wei, max_fee_per_gas: wei, max_fee_per_blob_gas: wei },
        };
        let (votes, checkpoint) = (request(200_000, 10), request(NEXT_CHECKPOINT_GAS, 20));
        let of_votes = U256::from(10 * (200_000 + DATA_GAS_PER_BLOB));
        for balance in (1..100_u64).map(|millions| U256::from(millions * 1_000_000)) {
            let leaves_enough = require_funds(&checkpoint, NEXT_CHECKPOINT_BLOBS, balance.saturating_sub(of_votes)).is_ok();
            assert_eq!(require_funds_for_next_checkpoint(&votes, balance).is_ok(), leaves_enough, "{balance}");
        }
    }
}
