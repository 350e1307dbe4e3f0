//! Builds encoded messages for tests. They can be decoded, but their signatures and hashes are meaningless.

use ollin_protocol::field::Fr;
use ollin_protocol::header::{BLOCK_HEADER_BYTES, CHECKPOINT_HEADER_BYTES};
use ollin_protocol::tx::{Expiry, Gas, KernelEnd, KernelOutput, Padded, Tx, TxConstants, TxHash};

/// The flag before an optional part of a message that is left out.
pub(crate) const ABSENT: [u8; 4] = [0; 4];
const PRESENT: [u8; 4] = 1_u32.to_be_bytes();
const NO_TX_HASHES: [u8; 4] = [0; 4];
/// A checkpoint's header, archive root and fee modifier.
const TERMS: &[u8] = &[0; CHECKPOINT_HEADER_BYTES + 64];
/// A block's header and index.
const BLOCK_START: &[u8] = &[0; BLOCK_HEADER_BYTES + 4];

pub(crate) fn attestation(number: u8) -> Vec<u8> {
    [TERMS, &signature(number), &signature(1)].concat()
}

pub(crate) fn block() -> Vec<u8> {
    [BLOCK_START, &[0; 64], &signature(1), &NO_TX_HASHES, &ABSENT].concat()
}

/// Returns a checkpoint proposal with its last block.
pub(crate) fn checkpoint() -> Vec<u8> {
    [TERMS, &signature(1), &PRESENT, BLOCK_START, &signature(1), &NO_TX_HASHES, &ABSENT].concat()
}

/// Embeds one transaction in a proposal.
pub(crate) fn with_transaction(proposal: &[u8]) -> Vec<u8> {
    [&proposal[..proposal.len() - ABSENT.len()], &PRESENT, &1_u32.to_be_bytes(), &transaction(1), &signature(1)].concat()
}

pub(crate) fn transaction(number: u64) -> Vec<u8> {
    let data = KernelOutput {
        constants: TxConstants::default(),
        gas_used: Gas::default(),
        fee_payer: Fr::ZERO,
        expiry: Expiry::new(0),
        end: KernelEnd::Rollup(Box::default()),
    };
    let hash = TxHash::new(Fr::from_u64(number));
    Tx { hash, data, proof: Padded::default(), contract_class_logs: Vec::new(), calldata: Vec::new() }.to_bytes()
}

fn signature(number: u8) -> Vec<u8> {
    [&[number; 32][..], &[1; 32], &27_u32.to_be_bytes()].concat()
}
