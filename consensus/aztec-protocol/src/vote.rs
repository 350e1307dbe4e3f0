//! Defines the governance and slashing votes that a slot's proposer casts on L1. A vote's signing root is its EIP-712 digest.

use alloy_primitives::{Address, B256, U256, keccak256};
use alloy_sol_types::{Eip712Domain, SolCall, SolStruct};
use serde::{Deserialize, Serialize};

use crate::multicall::BundledCall;
use crate::official::Family;
use crate::signature::{RawSignature, Signature};
use crate::units::{SigningRoot, Slot};

/// The size of the preimage of an EIP-712 digest, in bytes.
const MESSAGE_BYTES: usize = 66;

mod abi {
    #![allow(unreachable_pub, reason = "generated")]
    alloy_sol_types::sol! {
        struct Signal { address payload; uint256 slot; address instance; }
        struct Vote { bytes votes; uint256 slot; }
        struct Signature { uint8 v; bytes32 r; bytes32 s; }
        function signalWithSig(address payload, Signature signature);
        function vote(bytes votes, Signature signature);
        function executeRound(uint256 round, address[][] committees);
    }
}

/// A proposer's signal (vote) in support of a governance payload, which is the L1 contract that describes a proposal.
///
/// Source: npm @aztec/ethereum 4.1.2, `src/contracts/empire_base.ts`; npm @aztec/l1-artifacts 4.1.2, `EmpireBase`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GovernanceSignal {
    pub chain_id: u64,
    /// The L1 contract that collects governance signals. Its address is part of the EIP-712 domain.
    pub verifying_contract: Address,
    /// The address of the governance payload contract that the signal supports.
    pub payload: Address,
    /// The slot in which the signal must be included on L1.
    pub slot: Slot,
    /// The address of the rollup contract whose proposer sends the signal.
    pub instance: Address,
}

/// A proposer's vote on which validators to slash, as cast in the `TallySlashingProposer` contract on L1.
///
/// Source: npm @aztec/ethereum 4.1.2, `src/contracts/tally_slashing_proposer.ts`; npm @aztec/l1-artifacts 4.1.2,
/// `TallySlashingProposer`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlashingVote {
    pub chain_id: u64,
    /// The L1 contract that collects slashing votes. Its address is part of the EIP-712 domain.
    pub verifying_contract: Address,
    /// The slash level for each validator, packed by [`pack_votes`].
    pub votes: Vec<u8>,
    /// The slot in which the vote must be included on L1.
    pub slot: Slot,
}

/// The call that carries out the slashes on which a finished round of slashing votes has agreed. Anybody may make it, so no
/// attester signs it.
///
/// Source: npm @aztec/l1-artifacts 4.1.2, `TallySlashingProposer`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoundExecution {
    /// The L1 contract that collects slashing votes.
    pub contract: Address,
    pub round: u64,
    /// The committee of each epoch that the round has voted on. It is left empty for an epoch in which nobody is slashed.
    pub committees: Vec<Vec<Address>>,
}

/// The penalty that a slashing vote proposes for one validator. The variants are ordered by severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SlashLevel {
    None,
    /// The validator loses the smallest of the three penalties that the slashing contract defines.
    Small,
    /// The validator loses the middle one of the three penalties that the slashing contract defines.
    Medium,
    /// The validator loses the largest of the three penalties that the slashing contract defines.
    Large,
}

impl GovernanceSignal {
    pub const DOMAIN: &str = "EmpireBase";

    /// Returns the signing root, which is the signal's EIP-712 digest.
    pub fn signing_root(&self) -> SigningRoot {
        SigningRoot::new(keccak256(self.message()))
    }

    /// Returns the preimage of the EIP-712 digest, which is `0x1901 ‖ domain separator ‖ struct hash`.
    pub fn message(&self) -> [u8; MESSAGE_BYTES] {
        let signal = abi::Signal { payload: self.payload, slot: U256::from(self.slot.get()), instance: self.instance };
        message(&signal, &domain(Self::DOMAIN, self.chain_id, self.verifying_contract))
    }

    /// Returns the `signalWithSig` call that casts this signal with the proposer's `signature`.
    pub fn call(&self, signature: &Signature) -> BundledCall {
        call_that_may_fail(
            self.verifying_contract,
            &abi::signalWithSigCall { payload: self.payload, signature: signature.into() },
        )
    }
}

impl SlashingVote {
    /// Returns the signing root on a 4.x rollup, which is the vote's EIP-712 digest.
    pub fn signing_root(&self) -> SigningRoot {
        SigningRoot::new(keccak256(self.message()))
    }

    /// Returns the preimage of the EIP-712 digest on a 4.x rollup, which is `0x1901 ‖ domain separator ‖ struct hash`.
    pub fn message(&self) -> [u8; MESSAGE_BYTES] {
        self.message_in(Family::V4)
    }

    /// Returns the vote's signing root on a rollup of `family`. The root depends on the family, because the EIP-712 domain name
    /// changed in version 5.
    pub fn signing_root_in(&self, family: Family) -> SigningRoot {
        SigningRoot::new(keccak256(self.message_in(family)))
    }

    /// Returns the `vote` call that casts this vote with the proposer's `signature`.
    pub fn call(&self, signature: &Signature) -> BundledCall {
        call_that_may_fail(
            self.verifying_contract,
            &abi::voteCall { votes: self.votes.clone().into(), signature: signature.into() },
        )
    }

    fn message_in(&self, family: Family) -> [u8; MESSAGE_BYTES] {
        let vote = abi::Vote { votes: self.votes.clone().into(), slot: U256::from(self.slot.get()) };
        message(&vote, &domain(family.slashing_domain(), self.chain_id, self.verifying_contract))
    }
}

impl RoundExecution {
    /// Returns the `executeRound` call.
    pub fn call(&self) -> BundledCall {
        let call = abi::executeRoundCall { round: U256::from(self.round), committees: self.committees.clone() };
        call_that_may_fail(self.contract, &call)
    }

    /// Returns a hash of the call's target and calldata. The signing log records this hash, because the committees take
    /// kilobytes.
    pub fn hash(&self) -> B256 {
        keccak256([self.contract.as_slice(), &self.call().calldata].concat())
    }
}

fn call_that_may_fail(target: Address, call: &impl SolCall) -> BundledCall {
    BundledCall { target, allow_failure: true, calldata: call.abi_encode() }
}

/// Decodes the governance payload address and the signature from the calldata of `signalWithSig`. The other signed values are not
/// in the calldata, because the contract supplies them.
///
/// # Errors
/// Fails if the function selector is wrong, or the arguments are not valid ABI encoding.
///
/// Source: npm @aztec/ethereum 4.1.2, `src/contracts/empire_base.ts`.
pub fn decode_signal_call(calldata: &[u8]) -> alloy_sol_types::Result<(Address, RawSignature)> {
    let call = abi::signalWithSigCall::abi_decode(calldata)?;
    Ok((call.payload, call.signature.into()))
}

/// Decodes the packed slashing votes and the signature from the calldata of `vote`. The other signed values are not in the
/// calldata, because the contract supplies them.
///
/// # Errors
/// Fails if the function selector is wrong, or the arguments are not valid ABI encoding.
///
/// Source: npm @aztec/ethereum 4.1.2, `src/contracts/tally_slashing_proposer.ts`.
pub fn decode_vote_call(calldata: &[u8]) -> alloy_sol_types::Result<(Vec<u8>, RawSignature)> {
    let call = abi::voteCall::abi_decode(calldata)?;
    Ok((call.votes.into(), call.signature.into()))
}

impl From<abi::Signature> for RawSignature {
    fn from(signature: abi::Signature) -> Self {
        Self { v: signature.v, r: signature.r, s: signature.s }
    }
}

impl From<&Signature> for abi::Signature {
    fn from(signature: &Signature) -> Self {
        let RawSignature { v, r, s } = (*signature).into();
        Self { v, r, s }
    }
}

/// Packs the slash levels of a slashing vote into two bits each, filling each byte from its low bits. `levels` has one entry for
/// each committee member of each epoch that the vote covers, ordered by epoch and then by position in the committee.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/slashing/tally.ts`.
pub fn pack_votes(levels: &[SlashLevel]) -> Vec<u8> {
    levels.chunks(4).map(|four| four.iter().rev().fold(0, |byte, level| (byte << 2) | level.bits())).collect()
}

/// Unpacks slash levels, four from each byte.
pub fn unpack_votes(votes: &[u8]) -> Vec<SlashLevel> {
    votes.iter().flat_map(|byte| [0, 2, 4, 6].map(|shift| SlashLevel::from_bits(byte >> shift))).collect()
}

impl SlashLevel {
    const fn bits(self) -> u8 {
        match self {
            Self::None => 0,
            Self::Small => 1,
            Self::Medium => 2,
            Self::Large => 3,
        }
    }

    const fn from_bits(bits: u8) -> Self {
        match bits & 3 {
            0 => Self::None,
            1 => Self::Small,
            2 => Self::Medium,
            _ => Self::Large,
        }
    }
}

fn message(value: &impl SolStruct, domain: &Eip712Domain) -> [u8; MESSAGE_BYTES] {
    let mut message = [0; MESSAGE_BYTES];
    message[..2].copy_from_slice(&[0x19, 0x01]);
    message[2..34].copy_from_slice(domain.separator().as_slice());
    message[34..].copy_from_slice(value.eip712_hash_struct().as_slice());
    message
}

fn domain(name: &'static str, chain_id: u64, verifying_contract: Address) -> Eip712Domain {
    Eip712Domain {
        name: Some(name.into()),
        version: Some("1".into()),
        chain_id: Some(U256::from(chain_id)),
        verifying_contract: Some(verifying_contract),
        salt: None,
    }
}
