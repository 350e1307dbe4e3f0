//! Reads what a proposer must know before it votes to slash validators, or executes a round of such votes. [`SlashingWatch`] finds
//! the votes against given attesters.
//!
//! Source: npm @aztec/l1-artifacts 4.1.2, `l1-contracts/src/core/slashing/{TallySlashingProposer,Slasher}.sol`. For versions 5 and 6:
//! aztec-labs-eng/aztec-node, tag `v5.0.0-nightly.20260601` and the parent of commit `cbc30b68`, `l1-contracts/src/core/Rollup.sol`
//! and `slashing/SlashingProposer.sol` beside it. They count votes in the same way, and have the same getters except for
//! `SLASHING_PROPOSER_TYPE` and `getLegacySlasher`.

pub(crate) mod open_round;
mod reader;
mod rounds;
mod watch;

use std::num::NonZeroU64;
use std::time::Duration;

use alloy::eips::BlockId;
use alloy::network::TransactionBuilder;
use alloy::primitives::{Address, B256, Bytes, U256};
use alloy::providers::Provider;
use alloy::rpc::types::TransactionRequest;
use ollin_protocol::invalidation::Invalidation;
use ollin_protocol::units::Slot;
use ollin_protocol::vote::RoundExecution;

use crate::client::L1;
use crate::contract::IRollup;
use crate::error::L1Error;
use crate::reader::name_call_error;
use reader::SlashingReader;
pub use rounds::{ExecutedSlash, NamedSeat, RoundStage};
pub use watch::{SlashingKind, SlashingWatch};

mod abi {
    #![allow(unreachable_pub, reason = "generated")]
    alloy::sol! {
        struct SlashAction { address validator; uint256 slashAmount; }

        function SLASHING_PROPOSER_TYPE() external view returns (uint8);
        function ROUND_SIZE() external view returns (uint256);
        function ROUND_SIZE_IN_EPOCHS() external view returns (uint256);
        function COMMITTEE_SIZE() external view returns (uint256);
        function QUORUM() external view returns (uint256);
        function SLASH_OFFSET_IN_ROUNDS() external view returns (uint256);
        function EXECUTION_DELAY_IN_ROUNDS() external view returns (uint256);
        function LIFETIME_IN_ROUNDS() external view returns (uint256);
        function SLASH_AMOUNT_SMALL() external view returns (uint256);
        function SLASH_AMOUNT_MEDIUM() external view returns (uint256);
        function SLASH_AMOUNT_LARGE() external view returns (uint256);
        function getSlashTargetCommittees(uint256 round) external returns (address[][] memory);
        function getRound(uint256 round) external view returns (bool isExecuted, uint256 voteCount);
        function getVotes(uint256 round, uint256 index) external view returns (bytes memory);
        function getTally(uint256 round, address[][] committees) external view returns (SlashAction[] memory);
        function getPayloadAddress(uint256 round, SlashAction[] actions) external view returns (address);

        function isSlashingEnabled() external view returns (bool);
        function vetoedPayloads(address payload) external view returns (bool);

        function getLegacySlasher() external view returns (address slasher, uint256 authorizedUntil);
    }
}

/// The contract that tallies slashing votes, with its parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlashingRules {
    pub contract: Address,
    /// The contract that carries out slashes, and at which they can be vetoed or turned off.
    pub slasher: Address,
    /// The number of slots in a round.
    pub round_size: NonZeroU64,
    pub epochs_per_round: u64,
    pub committee_size: usize,
    /// The number of votes in one round that slashes a validator.
    pub quorum: u64,
    /// The number of rounds between an offence and the round that votes on it.
    pub offset: u64,
    /// The number of whole rounds that must pass before a round can be executed.
    pub execution_delay: u64,
    /// The number of rounds after which a round can no longer be executed.
    pub lifetime: u64,
    /// The small, the medium and the large penalty, in the smallest unit of the staking token.
    pub amounts: [U256; 3],
}

/// The slashes on which a round of votes has agreed, and which have not been carried out yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoundOutcome {
    pub slashed: Vec<Address>,
    pub execution: RoundExecution,
}

impl SlashingRules {
    pub fn round_of(&self, slot: Slot) -> u64 {
        slot.get() / self.round_size
    }
}

impl L1 {
    /// Returns the contract that now tallies slashing votes. Returns `None` if the rollup has no slasher, or if proposers vote
    /// for whole payloads instead (the "empire" kind of contract).
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn slashing_rules(&self) -> Result<Option<SlashingRules>, L1Error> {
        let slasher = self.call_rollup("Rollup.getSlasher", IRollup::getSlasherCall {}).await?;
        if slasher.is_zero() { Ok(None) } else { self.slashing_reader().rules(slasher).await }
    }

    /// Returns the committees that the votes of `round` are about, one for each epoch. An epoch without a committee has an empty
    /// list.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn slash_target_committees(&self, rules: &SlashingRules, round: u64) -> Result<Vec<Vec<Address>>, L1Error> {
        self.slashing_reader().committees(rules, round).await
    }

    /// Returns what executing the finished `round` would do. Returns `None` if the round is already executed, slashes nobody, or
    /// is blocked by a veto.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn round_outcome(&self, rules: &SlashingRules, round: u64) -> Result<Option<RoundOutcome>, L1Error> {
        let (reader, contract, number) = (self.slashing_reader(), rules.contract, U256::from(round));
        if reader.vote_count(rules, round).await?.is_none_or(|count| count < rules.quorum) {
            return Ok(None);
        }
        let mut committees = self.slash_target_committees(rules, round).await?;
        let actions = reader.call(contract, abi::getTallyCall { round: number, committees: committees.clone() }).await?;
        let slashed: Vec<Address> = actions.iter().map(|action| action.validator).collect();
        if slashed.is_empty() {
            return Ok(None);
        }
        let payload = reader.call(contract, abi::getPayloadAddressCall { round: number, actions }).await?;
        let (is_enabled, is_vetoed) = futures::try_join!(
            reader.call(rules.slasher, abi::isSlashingEnabledCall {}),
            reader.call(rules.slasher, abi::vetoedPayloadsCall { payload }),
        )?;
        // The contract reads only the committees in which somebody is slashed, so the others would only cost gas.
        committees.iter_mut().filter(|committee| !committee.iter().any(|member| slashed.contains(member))).for_each(Vec::clear);
        Ok((is_enabled && !is_vetoed)
            .then_some(RoundOutcome { slashed, execution: RoundExecution { contract, round, committees } }))
    }

    /// Checks whether the rollup accepts `invalidation` at the L1 block with hash `block`. If it does, L1 itself has confirmed
    /// that the checkpoint's attestations are invalid.
    ///
    /// # Errors
    /// [`L1Error::Unreachable`] if no endpoint responds. Any other failure counts as a refusal.
    pub async fn accepts_invalidation(&self, block: B256, invalidation: &Invalidation) -> Result<bool, L1Error> {
        let request =
            TransactionRequest::default().with_to(self.contracts().rollup).with_input(Bytes::from(invalidation.encode()));
        match name_call_error("Rollup.invalidate", self.provider().call(request).block(BlockId::hash(block)).await) {
            Err(error @ L1Error::Unreachable(_)) => Err(error),
            Err(error) => {
                tracing::warn!(checkpoint = %invalidation.checkpoint, %error, "L1 does not confirm the offence, so it gets no vote");
                Ok(false)
            }
            Ok(_) => Ok(true),
        }
    }

    fn slashing_reader(&self) -> SlashingReader<'_> {
        SlashingReader { l1: &self.inner.reader, block: BlockId::latest(), pause: Duration::ZERO }
    }
}
