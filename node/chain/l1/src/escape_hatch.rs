//! Reads whether a rollup's escape hatch is open. An epoch with an open hatch has no duties, and its checkpoints carry no
//! attestations.

use alloy::eips::BlockId;
use alloy::primitives::{Address, B256, U256};
use ollin_protocol::units::Epoch;

use crate::client::L1;
use crate::contract::{IEscapeHatch, IRollup};
use crate::error::L1Error;
use crate::reader::ContractReader;
use crate::rollup_basics::RollupBasics;

impl L1 {
    /// Checks whether the escape hatch is open in `epoch`, as of the L1 block `block`. The hatch counts as closed if the rollup
    /// has no hatch or a call reverts.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn escape_hatch_open(&self, block: B256, epoch: Epoch) -> Result<bool, L1Error> {
        is_open(&self.inner.reader, self.contracts().rollup, block, epoch).await
    }
}

impl RollupBasics {
    /// Checks the escape hatch like [`L1::escape_hatch_open`], for a rollup of any release.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn escape_hatch_open(&self, block: B256, epoch: Epoch) -> Result<bool, L1Error> {
        is_open(&self.reader, self.rollup().address, block, epoch).await
    }
}

pub(crate) async fn is_open(reader: &ContractReader, rollup: Address, block: B256, epoch: Epoch) -> Result<bool, L1Error> {
    let (block, epoch) = (BlockId::hash(block), U256::from(epoch.get()));
    let call = IRollup::getEscapeHatchForEpochCall { epoch };
    let hatch = match reader.call_at("Rollup.getEscapeHatchForEpoch", rollup, call, block).await {
        Ok(hatch) if hatch != Address::ZERO => hatch,
        Ok(_) | Err(L1Error::Reverted { .. }) => return Ok(false),
        Err(error) => return Err(error),
    };
    match reader.call_at("EscapeHatch.isHatchOpen", hatch, IEscapeHatch::isHatchOpenCall { epoch }, block).await {
        Ok(answer) => Ok(answer.open),
        Err(L1Error::Reverted { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}
