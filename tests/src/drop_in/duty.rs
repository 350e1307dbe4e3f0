//! Test duties in the form that official nodes use, with the hashes and EIP-712 typed data that their signer is asked to sign.
//!
//! Sources of the typed data: npm @aztec/ethereum 4.1.2, `src/contracts/{tally_slashing_proposer,empire_base}.ts`; for 5 and 6
//! aztec-labs-eng/aztec-node, `stdlib/src/p2p/signature_utils.ts` and `ethereum/src/contracts/slashing_proposer.ts`.

use alloy::dyn_abi::TypedData;
use alloy::primitives::{Address, B256, Bytes, Signature, eip191_hash_message, keccak256};
use anyhow::Result;
use ollin_dev_l1::{DevAccount, DevL1Info};
use ollin_guard::DutyKind;
use ollin_protocol::official::Family;
use ollin_protocol::units::{BlockIndex, Slot};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::rpc::Rpc;

/// A duty together with the payload that a test signs for it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TestDuty {
    pub attester: DevAccount,
    pub slot: u64,
    pub kind: TestDutyKind,
    /// A hash that stands in for the block, checkpoint or vote being signed.
    pub payload: B256,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TestDutyKind {
    /// The duty is a block proposal, with the block's index in its checkpoint.
    Block(u16),
    Checkpoint,
    Attestation,
    /// The duty is the proposer's signature over the collected attestations.
    Bundle,
    /// The duty is a vote to slash validators.
    SlashingVote,
    /// The duty is a signal for a governance proposal.
    GovernanceVote,
}

/// The L1 chain id and the contract addresses that appear in EIP-712 typed data.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct TypedDataContracts {
    pub chain_id: u64,
    pub address: Address,
    /// The address of the contract that receives slashing votes.
    pub slashing_proposer: Address,
    /// The address of the contract that receives governance signals.
    pub governance_proposer: Address,
}

impl TestDuty {
    /// Creates a duty whose payload is derived from the slot and kind, so it is the same for all attesters.
    pub fn new(attester: &DevAccount, slot: u64, kind: TestDutyKind) -> Self {
        Self { attester: attester.clone(), slot, kind, payload: keccak256(format!("{kind:?} of slot {slot}")) }
    }

    /// Returns the same duty with a different, conflicting payload.
    pub fn conflicting(&self) -> Self {
        Self { payload: keccak256(self.payload), ..self.clone() }
    }

    /// Converts the duty to the type by which the signing log and the oracles identify it.
    pub fn key(&self) -> ollin_guard::Duty {
        ollin_guard::Duty { slot: Slot::new(self.slot), kind: self.kind.guarded(), attester: self.attester.address }
    }

    /// Returns the typed data to pass to `eth_signTypedData`, or `None` if `family` signs this duty with `eth_sign`.
    pub fn typed_data(&self, family: Family, rollup: &TypedDataContracts) -> Option<Value> {
        let slot = self.slot.to_string();
        let of_rollup = |name| (family == Family::V5).then(|| rollup.typed_hash(name, self.payload));
        match self.kind {
            TestDutyKind::Block(_) => of_rollup("BlockProposal"),
            TestDutyKind::Checkpoint => of_rollup("CheckpointProposal"),
            TestDutyKind::Attestation => of_rollup("CheckpointAttestation"),
            TestDutyKind::Bundle => of_rollup("AttestationsAndSigners"),
            TestDutyKind::SlashingVote => {
                let name = if family == Family::V4 { "TallySlashingProposer" } else { "SlashingProposer" };
                let message = json!({"votes": self.payload, "slot": slot});
                Some(rollup.typed((name, rollup.slashing_proposer), "Vote(bytes votes,uint256 slot)", message))
            }
            TestDutyKind::GovernanceVote => {
                let message = json!({"payload": Address::from_word(self.payload), "slot": slot, "instance": rollup.address});
                let signal = "Signal(address payload,uint256 slot,address instance)";
                Some(rollup.typed(("EmpireBase", rollup.governance_proposer), signal, message))
            }
        }
    }

    /// Returns the value of the `message_hash` column in the duty's database row.
    pub fn hash(&self, family: Family, rollup: &TypedDataContracts) -> B256 {
        self.typed_data(family, rollup).map_or(self.payload, |typed| digest(&typed))
    }

    /// Returns the signing root, the 32 bytes that ECDSA signs.
    pub fn root(&self, family: Family, rollup: &TypedDataContracts) -> B256 {
        self.typed_data(family, rollup).map_or_else(|| eip191_hash_message(self.payload), |typed| digest(&typed))
    }
}

impl TestDutyKind {
    /// The duties of a proposer in a slot with two blocks, in the order in which they are signed.
    pub const PROPOSER_DUTIES: [Self; 7] = [
        Self::SlashingVote,
        Self::GovernanceVote,
        Self::Block(0),
        Self::Block(1),
        Self::Checkpoint,
        Self::Attestation,
        Self::Bundle,
    ];

    /// Converts the kind to the type by which the signing log and the oracles identify it.
    pub fn guarded(self) -> DutyKind {
        match self {
            Self::Block(index) => DutyKind::BlockProposal { index: BlockIndex::new(index.into()) },
            Self::Checkpoint => DutyKind::CheckpointProposal,
            Self::Attestation => DutyKind::Attestation,
            Self::Bundle => DutyKind::AttestationsAndSigners,
            Self::SlashingVote => DutyKind::SlashingVote,
            Self::GovernanceVote => DutyKind::GovernanceVote,
        }
    }

    /// Returns the value of the `duty_type` column for this kind of duty.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Block(_) => "BLOCK_PROPOSAL",
            Self::Checkpoint => "CHECKPOINT_PROPOSAL",
            Self::Attestation => "ATTESTATION",
            Self::Bundle => "ATTESTATIONS_AND_SIGNERS",
            Self::SlashingVote => "SLASHING_VOTE",
            Self::GovernanceVote => "GOVERNANCE_VOTE",
        }
    }

    /// Returns the value of the `block_index_within_checkpoint` column, which is -1 for anything but a block.
    pub fn index(self) -> i32 {
        if let Self::Block(index) = self { index.into() } else { -1 }
    }
}

impl TypedDataContracts {
    /// Reads the addresses of the slashing and governance contracts from L1.
    ///
    /// # Errors
    /// When L1 does not answer.
    pub async fn read(facts: &DevL1Info) -> Result<Self> {
        let l1 = Rpc::new(facts.rpc_url.as_str())?.with_long_timeout();
        let ask = async |to: Address, function: &str| {
            let call = json!([{"to": to, "data": Bytes::copy_from_slice(&keccak256(function)[..4])}, "latest"]);
            l1.call("eth_call", call).await.map(Address::from_word)
        };
        Ok(Self {
            chain_id: facts.chain_id,
            address: facts.rollup,
            slashing_proposer: ask(ask(facts.rollup, "getSlasher()").await?, "PROPOSER()").await?,
            governance_proposer: ask(ask(facts.registry, "getGovernance()").await?, "governanceProposer()").await?,
        })
    }

    /// Wraps a payload hash in the EIP-712 typed data that official nodes of versions 5 and 6 sign. The data declares all five
    /// message types, and `primary` selects the type in use.
    pub fn typed_hash(&self, primary: &str, hash: B256) -> Value {
        let declaration = format!("{primary}(bytes32 payloadHash)");
        let mut typed = self.typed(("Aztec Rollup", self.address), &declaration, json!({"payloadHash": hash}));
        for name in ["BlockProposal", "CheckpointProposal", "CheckpointAttestation", "AttestationsAndSigners", "SignedTxs"] {
            typed["types"][name] = typed["types"][primary].clone();
        }
        typed
    }

    /// Builds EIP-712 typed data for the domain with this name and verifying contract. `declaration` is the message's type
    /// string, such as `Vote(bytes votes,uint256 slot)`.
    pub fn typed(&self, (name, contract): (&str, Address), declaration: &str, message: Value) -> Value {
        let fields = |list: &str| -> Value {
            list.split(',')
                .filter_map(|field| field.split_once(' '))
                .map(|(kind, name)| json!({"name": name, "type": kind}))
                .collect()
        };
        let (primary, list) = declaration.trim_end_matches(')').split_once('(').expect("a declaration has fields");
        json!({
            "domain": {"name": name, "version": "1", "chainId": self.chain_id, "verifyingContract": contract},
            "types": {"EIP712Domain": fields("string name,string version,uint256 chainId,address verifyingContract"), primary: fields(list)},
            "primaryType": primary,
            "message": message,
        })
    }
}

/// Computes the EIP-712 digest of typed data built by [`TypedDataContracts::typed`].
pub fn digest(typed: &Value) -> B256 {
    let typed: TypedData = serde_json::from_value(typed.clone()).expect("it has the four parts of typed data");
    typed.eip712_signing_hash().expect("its message fits its type")
}

/// Recovers the address that signed `root`. Returns `None` unless the signature has the form that official nodes require: `0x`,
/// r, s, and a v of 27 or 28.
pub fn signer_of(signature: &str, root: B256) -> Option<Address> {
    let digits = signature.strip_prefix("0x").filter(|digits| digits.ends_with("1b") || digits.ends_with("1c"))?;
    digits.parse::<Signature>().ok()?.recover_address_from_prehash(&root).ok()
}

#[cfg(test)]
mod tests {
    use alloy::primitives::address;

    use super::*;

    #[test]
    fn eip712_digests_for_the_mainnet_rollup_match_those_computed_by_viem() {
        let address = address!("e37a2663cc9c119ba41572c40fab0bbb23a5402f");
        let rollup =
            TypedDataContracts { chain_id: 1, address, slashing_proposer: Address::ZERO, governance_proposer: Address::ZERO };
        for (primary, expected) in [
            ("BlockProposal", "0xb91107fe8295ad084d5c0c0aafd840447359a3423f8dd5c8eebcdfef553e2dc4"),
            ("CheckpointProposal", "0x0181bf0a7c869d2afbddb5f57c5fd45a0751fb152b425b6ad62ff7e5ba868e67"),
            ("CheckpointAttestation", "0x0e7e743601b211586da7efc20afec60c1ad19feaa50dcc0c6c38c82b5ad8e4d0"),
            ("AttestationsAndSigners", "0x1ee76a2a235d5d5a2399dfc6f4516d0782aa8cc786a567e80262057ff5805373"),
            ("SignedTxs", "0xbcf670ab106e5591575b8020b298616f965b0fb7130b773ea6f84bce80c5d982"),
        ] {
            assert_eq!(digest(&rollup.typed_hash(primary, B256::repeat_byte(0x11))).to_string(), expected);
        }
    }
}
