//! The errors of connecting to the rollup.

use alloy_primitives::Address;
use ollin_l1::{Incompatible, L1Error, OtherRelease};
use ollin_protocol::genesis::GenesisError;

/// The reason why a replica cannot use the rollup on L1.
#[derive(Debug, thiserror::Error)]
pub enum RollupConnectError {
    /// A request to L1 failed. `subject` names what was being read.
    #[error("{subject}")]
    L1 { subject: &'static str, source: L1Error },
    #[error(
        "the log binds attester {attester} as native, and without --sequencer this replica would miss its duties on the \
         public chain {chain_id}: add --sequencer, check L1_CHAIN_ID, or make a new cluster in another DATA_DIRECTORY"
    )]
    NativeAttester { attester: Address, chain_id: u64 },
    #[error(
        "ETHEREUM_SLOT_DURATION is {l1_slot_s} s, and a slot of the rollup, {slot_s} s, is no multiple of that: expected the \
         time between L1 blocks (1 on the development L1, 12 on Ethereum)"
    )]
    SlotDuration { l1_slot_s: u64, slot_s: u64 },
    #[error("ETHEREUM_SLOT_DURATION is {l1_slot_s} s, and Ethereum's blocks come every {expected_s} s: remove the setting")]
    MainnetSlotDuration { l1_slot_s: u64, expected_s: u64 },
    #[error(transparent)]
    OtherRelease(#[from] OtherRelease),
    #[error("the rollup on L1 is not one of version 4.1.2 as this replica knows it")]
    Incompatible(#[from] Incompatible),
    #[error("PREFUND_ADDRESSES")]
    Genesis(#[from] GenesisError),
}

/// Returns the conversion for the error of a request that reads `subject`.
pub(crate) fn reading(subject: &'static str) -> impl FnOnce(L1Error) -> RollupConnectError {
    move |source| RollupConnectError::L1 { subject, source }
}
