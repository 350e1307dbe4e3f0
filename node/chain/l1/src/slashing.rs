//! Reads what a proposer must know before it votes to slash validators, or executes a round of such votes.
//!
//! Source: npm @aztec/l1-artifacts 4.1.2, `l1-contracts/src/core/slashing/{TallySlashingProposer,Slasher}.sol`.

use std::num::NonZeroU64;

use alloy::eips::BlockId;
use alloy::network::TransactionBuilder;
use alloy::primitives::{Address, B256, Bytes, U256};
use alloy::providers::Provider;
use alloy::rpc::types::TransactionRequest;
use alloy::sol_types::SolCall;
use ollin_protocol::invalidation::Invalidation;
use ollin_protocol::units::Slot;
use ollin_protocol::vote::RoundExecution;

use crate::client::L1;
use crate::contract::{IRollup, ISlasher};
use crate::error::L1Error;
use crate::reader::{name_call_error, to_u64};

/// The value of `SLASHING_PROPOSER_TYPE` for a contract that tallies votes for each validator.
const TALLY: u8 = 1;
/// The maximum number of committee seats that one slashing vote covers. The contract stores 128 bytes, with two bits a seat.
const MAX_SEATS: u64 = 512;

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
        function getTally(uint256 round, address[][] committees) external view returns (SlashAction[] memory);
        function getPayloadAddress(uint256 round, SlashAction[] actions) external view returns (address);

        function isSlashingEnabled() external view returns (bool);
        function vetoedPayloads(address payload) external view returns (bool);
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
        let reader = &self.inner.reader;
        let slasher = self.call_rollup("Rollup.getSlasher", IRollup::getSlasherCall {}).await?;
        if slasher.is_zero() {
            return Ok(None);
        }
        let contract = reader.call("Slasher.PROPOSER", slasher, ISlasher::PROPOSERCall {}).await?;
        if reader.call("SlashingProposer.SLASHING_PROPOSER_TYPE", contract, abi::SLASHING_PROPOSER_TYPECall {}).await? != TALLY {
            return Ok(None);
        }
        let (round_size, epochs_per_round, committee_size, quorum, offset, execution_delay, lifetime) = futures::try_join!(
            self.number(contract, abi::ROUND_SIZECall {}),
            self.number(contract, abi::ROUND_SIZE_IN_EPOCHSCall {}),
            self.number(contract, abi::COMMITTEE_SIZECall {}),
            self.number(contract, abi::QUORUMCall {}),
            self.number(contract, abi::SLASH_OFFSET_IN_ROUNDSCall {}),
            self.number(contract, abi::EXECUTION_DELAY_IN_ROUNDSCall {}),
            self.number(contract, abi::LIFETIME_IN_ROUNDSCall {}),
        )?;
        let amounts = futures::try_join!(
            self.call_tally(contract, abi::SLASH_AMOUNT_SMALLCall {}),
            self.call_tally(contract, abi::SLASH_AMOUNT_MEDIUMCall {}),
            self.call_tally(contract, abi::SLASH_AMOUNT_LARGECall {}),
        )?;
        let fits_a_vote = (1..=MAX_SEATS).contains(&committee_size.saturating_mul(epochs_per_round));
        let (true, Some(round_size), Ok(committee_size)) = (fits_a_vote, NonZeroU64::new(round_size), committee_size.try_into())
        else {
            let reason =
                format!("rounds of {round_size} slots and {epochs_per_round} committees of {committee_size} are impossible");
            return Err(L1Error::Malformed { call: "TallySlashingProposer", reason });
        };
        let amounts = amounts.into();
        Ok(Some(SlashingRules {
            contract,
            slasher,
            round_size,
            epochs_per_round,
            committee_size,
            quorum,
            offset,
            execution_delay,
            lifetime,
            amounts,
        }))
    }

    /// Returns the committees that the votes of `round` are about, one for each epoch. An epoch without a committee has an empty
    /// list.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn slash_target_committees(&self, rules: &SlashingRules, round: u64) -> Result<Vec<Vec<Address>>, L1Error> {
        let committees = self.call_tally(rules.contract, abi::getSlashTargetCommitteesCall { round: U256::from(round) }).await?;
        let has_right_size = |committee: &Vec<Address>| committee.is_empty() || committee.len() == rules.committee_size;
        if u64::try_from(committees.len()) == Ok(rules.epochs_per_round) && committees.iter().all(has_right_size) {
            return Ok(committees);
        }
        let reason = format!("expected {} committees of {} members", rules.epochs_per_round, rules.committee_size);
        Err(L1Error::Malformed { call: abi::getSlashTargetCommitteesCall::SIGNATURE, reason })
    }

    /// Returns what executing the finished `round` would do. Returns `None` if the round is already executed, slashes nobody, or
    /// is blocked by a veto.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn round_outcome(&self, rules: &SlashingRules, round: u64) -> Result<Option<RoundOutcome>, L1Error> {
        let (contract, number) = (rules.contract, U256::from(round));
        let votes = self.call_tally(contract, abi::getRoundCall { round: number }).await?;
        if votes.isExecuted || votes.voteCount < U256::from(rules.quorum) {
            return Ok(None);
        }
        let mut committees = self.slash_target_committees(rules, round).await?;
        let actions = self.call_tally(contract, abi::getTallyCall { round: number, committees: committees.clone() }).await?;
        let slashed: Vec<Address> = actions.iter().map(|action| action.validator).collect();
        if slashed.is_empty() {
            return Ok(None);
        }
        let payload = self.call_tally(contract, abi::getPayloadAddressCall { round: number, actions }).await?;
        let (is_enabled, is_vetoed) = futures::try_join!(
            self.call_tally(rules.slasher, abi::isSlashingEnabledCall {}),
            self.call_tally(rules.slasher, abi::vetoedPayloadsCall { payload }),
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

    /// Calls a function of the tally contract or the slasher, which errors name by its signature.
    async fn call_tally<C: SolCall>(&self, contract: Address, call: C) -> Result<C::Return, L1Error> {
        self.inner.reader.call(C::SIGNATURE, contract, call).await
    }

    async fn number<C: SolCall<Return = U256>>(&self, contract: Address, call: C) -> Result<u64, L1Error> {
        to_u64(C::SIGNATURE, self.call_tally(contract, call).await?)
    }
}
