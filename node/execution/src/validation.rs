//! The validators whose verdict depends on the state and on the block.
//!
//! Source: npm @aztec/p2p 4.1.2, `src/msg_validators/tx_validator`.

use std::collections::BTreeSet;

use ollin_protocol::genesis::fee_juice_balance_slot;
use ollin_protocol::header::GasFees;
use ollin_protocol::tx::{Expiry, Gas, KernelEnd, KernelOutput};
use ollin_protocol::units::BlockNumber;
use ollin_world_state::{Fork, ReadError, Tree};

use crate::invalid::{Invalid, Reasons};

/// What every transaction without public calls costs.
pub(crate) const FIXED_GAS: Gas = Gas { da_gas: 96, l2_gas: 440_000 };
/// What every one with them costs.
const FIXED_PUBLIC_GAS: Gas = Gas { da_gas: 96, l2_gas: 540_000 };
/// The most that one may ask for. Its data gas is that of a whole checkpoint.
pub(crate) const MAX_GAS: Gas = Gas { da_gas: 786_432, l2_gas: 6_540_000 };

/// The block that a transaction is judged for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Conditions {
    /// Its number.
    pub block: BlockNumber,
    /// Its time, in seconds.
    pub timestamp: u64,
    /// Its prices.
    pub gas_fees: GasFees,
    /// The most mana of a checkpoint.
    pub mana_limit: u128,
}

impl Conditions {
    /// Whether the block comes too late. The first never does: its transactions count their time from the genesis header's, which is 0.
    pub fn has_expired(&self, expiry: Expiry) -> bool {
        self.block != BlockNumber::new(1) && expiry.is_past(self.timestamp)
    }
}

/// What keeps a transaction out of the block under construction in `fork`.
///
/// # Errors
/// [`ReadError`], which says nothing of the transaction.
pub fn validate(tx: &KernelOutput, fork: &Fork, conditions: &Conditions) -> Result<Reasons, ReadError> {
    let reasons = [
        conditions.has_expired(tx.expiry).then_some(Invalid::Expired),
        fork.parent().find(Tree::Archive, tx.constants.anchor.hash())?.is_none().then_some(Invalid::UnknownAnchor),
        double_spend(tx, fork)?,
        gas(tx, fork, conditions)?,
    ];
    Ok(reasons.into_iter().flatten().collect())
}

fn double_spend(tx: &KernelOutput, fork: &Fork) -> Result<Option<Invalid>, ReadError> {
    let mut nullifiers = BTreeSet::new();
    if !tx.nullifiers().all(|nullifier| nullifiers.insert(nullifier)) {
        return Ok(Some(Invalid::DuplicateNullifier));
    }
    for nullifier in nullifiers {
        if fork.has_nullifier(nullifier)? {
            return Ok(Some(Invalid::ExistingNullifier));
        }
    }
    Ok(None)
}

fn gas(tx: &KernelOutput, fork: &Fork, conditions: &Conditions) -> Result<Option<Invalid>, ReadError> {
    let settings = &tx.constants.gas_settings;
    let fixed = match tx.end {
        KernelEnd::Rollup(_) => FIXED_GAS,
        KernelEnd::Public(_) => FIXED_PUBLIC_GAS,
    };
    Ok(if fixed.exceeds(&settings.gas_limits) {
        Some(Invalid::GasLimitTooLow)
    } else if settings.gas_limits.exceeds(&MAX_GAS) || u128::from(settings.gas_limits.l2_gas) > conditions.mana_limit {
        Some(Invalid::GasLimitTooHigh)
    } else if settings.effective_fees(&conditions.gas_fees).is_err() {
        Some(Invalid::FeePerGas)
    } else {
        (fork.public_data(fee_juice_balance_slot(tx.fee_payer))? < settings.fee_limit()).then_some(Invalid::Balance)
    })
}
