//! Asks a rollup of any release which addresses are its validators, and what they have at stake.

use alloy::eips::BlockId;
use alloy::primitives::{Address, B256, U256};

use crate::error::L1Error;
use crate::registry;
use crate::rollup_basics::RollupBasics;
use crate::staking::abi::IStaking::{getActivationThresholdCall, getAttesterViewCall};

/// The values of the rollup's `Status.NONE` and `Status.VALIDATING`.
const NONE: u8 = 0;
const VALIDATING: u8 = 1;

/// An attester's stake on one rollup. The variants are ordered so that the greatest of several rollups describes the attester.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RollupStake {
    /// The attester has never staked here, is still in the queue, has moved to the next rollup, or has nothing left.
    Absent,
    /// The attester has been ejected, or has begun its exit.
    Leaving,
    /// The attester validates with this amount, in the smallest unit of the staking token.
    Validating(U256),
}

impl RollupBasics {
    /// Returns those of `addresses` that are in the rollup's validator set now.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn validators_among(&self, addresses: &[Address]) -> Result<Vec<Address>, L1Error> {
        let stakes = addresses.iter().zip(self.read_stakes(addresses, BlockId::latest()).await?);
        Ok(stakes.filter(|(_, stake)| matches!(stake, RollupStake::Validating(_))).map(|(address, _)| *address).collect())
    }

    /// Returns the stake of each of `attesters`, as of the L1 block with hash `block`.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn stakes(&self, attesters: &[Address], block: B256) -> Result<Vec<RollupStake>, L1Error> {
        self.read_stakes(attesters, BlockId::hash(block)).await
    }

    /// Returns the amount with which every attester starts, or `None` if the rollup's release does not tell it.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn initial_stake(&self) -> Result<Option<U256>, L1Error> {
        match self.reader.call("Rollup.getActivationThreshold", self.rollup().address, getActivationThresholdCall {}).await {
            Err(error) if error.is_revert_or_missing_contract() => Ok(None),
            amount => amount.map(Some),
        }
    }

    /// Returns the network's current rollup as of the L1 block with hash `block`. Most stake moves along when that changes.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn canonical_rollup_at(&self, block: B256) -> Result<Address, L1Error> {
        registry::canonical_at(&self.reader, self.config.registry, BlockId::hash(block)).await
    }

    async fn read_stakes(&self, attesters: &[Address], block: BlockId) -> Result<Vec<RollupStake>, L1Error> {
        let calls: Vec<_> = attesters.iter().map(|attester| getAttesterViewCall { attester: *attester }).collect();
        let views = self.reader.call_each(self.rollup().address, &calls, block).await?;
        let stakes = views.iter().map(|view| match view.status {
            NONE => RollupStake::Absent,
            VALIDATING => RollupStake::Validating(view.effectiveBalance),
            _ => RollupStake::Leaving,
        });
        Ok(stakes.collect())
    }
}
