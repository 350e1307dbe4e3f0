//! Validates another proposer's blocks before and after their execution, using pure functions.
//!
//! The checks are the same as those of official validators. A stricter attester would gain nothing and be counted as inactive.
//!
//! Source: npm @aztec/validator-client 4.1.2, `src/proposal_handler.ts`.

use std::collections::BTreeSet;

use ollin_builder::{ExecutedClaims, L1Inputs};
use ollin_execution::{MAX_TRANSACTIONS, ValidatorLimits};
use ollin_planted::{Fault, planted};
use ollin_protocol::field::Fr;
use ollin_protocol::gossip::BlockProposal;
use ollin_protocol::payload::AttestationPayload;
use ollin_protocol::propose::ProposeArgs;

/// An attestation payload whose checkpoint this replica has executed or found on L1. Only such a payload is claimed in another
/// proposer's slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Validated(AttestationPayload);

/// A defect of a proposed block that can be found without executing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BlockFault {
    #[error("it names another chain or rollup version")]
    OtherChain,
    #[error("its timestamp is {found}, and the slot's is {expected}")]
    Timestamp { found: u64, expected: u64 },
    #[error("it charges for data gas, which L1 does not allow")]
    DataFee,
    #[error("it is empty, and only a checkpoint's first block may be")]
    Empty,
    #[error("it lists transaction {0} twice, or after an earlier block")]
    Repeated(Fr),
    #[error("it brings the transactions to {count}, and {limit} allows {most}")]
    TooMany { count: usize, most: usize, limit: &'static str },
}

impl Validated {
    /// Accepts `attestation` if it is for exactly the checkpoint that this replica's execution produced.
    pub(crate) fn by_execution(attestation: AttestationPayload, executed: &ExecutedClaims) -> Option<Self> {
        let closed = executed.proposal.as_ref().map(|proposal| proposal.checkpoint.propose_args());
        (closed == Some(attestation.propose_args()) || planted(Fault::AttestedUnexecuted)).then_some(Self(attestation))
    }

    /// Accepts `attestation` if it is for exactly the checkpoint that the archiver read from L1. Two thirds of the committee have
    /// already attested that checkpoint.
    pub(crate) fn by_l1(attestation: AttestationPayload, on_l1: &ProposeArgs) -> Option<Self> {
        (*on_l1 == attestation.propose_args()).then_some(Self(attestation))
    }

    pub(crate) fn into_payload(self) -> AttestationPayload {
        self.0
    }
}

/// Validates a proposed block that follows the `earlier` blocks. This runs before the block's transactions are fetched.
pub(crate) fn check_block(
    block: &BlockProposal,
    earlier: &[BlockProposal],
    inputs: &L1Inputs,
    limits: &ValidatorLimits,
) -> Result<(), BlockFault> {
    let globals = &block.header.global_variables;
    if (globals.chain_id, globals.version) != (Fr::from_u64(inputs.chain_id), Fr::from_u64(inputs.rollup_version)) {
        return Err(BlockFault::OtherChain);
    }
    if globals.timestamp != inputs.timestamp {
        return Err(BlockFault::Timestamp { found: globals.timestamp, expected: inputs.timestamp });
    }
    if globals.gas_fees.fee_per_da_gas != 0 {
        return Err(BlockFault::DataFee);
    }
    if block.tx_hashes.is_empty() && !earlier.is_empty() {
        return Err(BlockFault::Empty);
    }
    let all_hashes = || earlier.iter().chain([block]).flat_map(|block| &block.tx_hashes);
    let (in_block, in_checkpoint) = (block.tx_hashes.len(), all_hashes().count());
    let counts = [
        (in_checkpoint, Some(MAX_TRANSACTIONS), "this version"),
        (in_block, limits.txs_per_block, "VALIDATOR_MAX_TX_PER_BLOCK"),
        (in_checkpoint, limits.txs_per_checkpoint, "VALIDATOR_MAX_TX_PER_CHECKPOINT"),
    ];
    for (count, most, limit) in counts {
        if let Some(most) = most.filter(|most| count > *most) {
            return Err(BlockFault::TooMany { count, most, limit });
        }
    }
    let mut seen = BTreeSet::new();
    all_hashes().find(|hash| !seen.insert(**hash)).map_or(Ok(()), |hash| Err(BlockFault::Repeated(*hash)))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use alloy_primitives::B256;
    use ollin_builder::claims::SlotClaims;
    use ollin_builder::proposal::AbandonReason;
    use ollin_builder::sample::{drafted, inputs, reexecute, several};
    use ollin_protocol::signature::Signature;

    use super::*;

    fn signature() -> Signature {
        Signature::new(B256::repeat_byte(1), B256::repeat_byte(2), 27).unwrap()
    }

    fn blocks() -> Vec<BlockProposal> {
        several(1, 3).blocks.iter().map(|block| BlockProposal::new(block, signature())).collect()
    }

    fn third_block(change: impl FnOnce(&mut BlockProposal), limits: ValidatorLimits) -> Result<(), BlockFault> {
        let mut blocks = blocks();
        change(&mut blocks[2]);
        check_block(&blocks[2], &blocks[..2], &inputs(), &limits)
    }

    #[test]
    fn a_bad_block_is_refused_before_its_transactions_are_fetched() {
        let (none, first_hash) = (ValidatorLimits::default(), blocks()[0].tx_hashes[0]);
        assert_eq!(third_block(|_| (), none), Ok(()));
        assert_eq!(third_block(|block| block.header.global_variables.chain_id = Fr::ZERO, none), Err(BlockFault::OtherChain));
        assert_matches!(
            third_block(|block| block.header.global_variables.timestamp += 1, none),
            Err(BlockFault::Timestamp { .. })
        );
        assert_eq!(
            third_block(|block| block.header.global_variables.gas_fees.fee_per_da_gas = 1, none),
            Err(BlockFault::DataFee)
        );
        assert_eq!(third_block(|block| block.tx_hashes.clear(), none), Err(BlockFault::Empty));
        assert_eq!(third_block(|block| block.tx_hashes.push(first_hash), none), Err(BlockFault::Repeated(first_hash)));
        assert_matches!(third_block(|block| block.tx_hashes = vec![Fr::ZERO; 65_536], none), Err(BlockFault::TooMany { .. }));
    }

    #[test]
    fn validator_transaction_limits_apply_to_other_proposers_blocks() {
        let limits = |txs_per_block, txs_per_checkpoint| ValidatorLimits {
            txs_per_block,
            txs_per_checkpoint,
            ..ValidatorLimits::default()
        };
        assert_eq!(third_block(|_| (), limits(Some(1), Some(3))), Ok(()));
        let refused = third_block(|_| (), limits(None, Some(2))).unwrap_err();
        assert_eq!(refused.to_string(), "it brings the transactions to 3, and VALIDATOR_MAX_TX_PER_CHECKPOINT allows 2");
        assert!(third_block(|block| block.tx_hashes.push(Fr::ZERO), limits(Some(1), None)).is_err());
    }

    #[test]
    fn reexecuting_gossiped_blocks_reproduces_the_checkpoint_only_if_none_is_missing() {
        let closing = several(1, 3).checkpoint.unwrap().propose_args();
        let repeat =
            |count: usize| reexecute(SlotClaims::from_gossip(&blocks()[..count], Some(closing), inputs().checkpoint), &inputs());
        assert_eq!(repeat(3).unwrap().checkpoint.propose_args(), closing);
        assert_matches!(repeat(2), Err(AbandonReason::HeaderDiffers { .. }));
    }

    #[test]
    fn an_attestation_must_match_a_checkpoint_executed_locally_or_published_on_l1() {
        let attestation = |coinbase| {
            let ProposeArgs { archive, fee_asset_price_modifier, header } = drafted(coinbase).checkpoint.propose_args();
            AttestationPayload { header, archive, fee_asset_price_modifier, proposer_signature: signature() }
        };
        let closed = ExecutedClaims { claims: SlotClaims::single(drafted(1).checkpoint), proposal: Some(drafted(1)) };
        assert!(Validated::by_execution(attestation(1), &closed).is_some());
        assert_eq!(Validated::by_execution(attestation(2), &closed), None, "nobody has executed that checkpoint");
        assert_eq!(Validated::by_execution(attestation(1), &ExecutedClaims { proposal: None, ..closed }), None);
        let on_l1 = attestation(1).propose_args();
        assert_eq!([1, 2].map(|coinbase| Validated::by_l1(attestation(coinbase), &on_l1).is_some()), [true, false]);
    }
}
