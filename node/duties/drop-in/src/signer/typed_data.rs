//! Validates EIP-712 typed data against a fixed list of types and domains. The digest is computed from Ollin's own type
//! definitions, never from the caller's.
//!
//! Source: npm @aztec/ethereum 4.1.2, `src/contracts/{empire_base,tally_slashing_proposer}.ts`; for 5 and 6,
//! `ollin_protocol::official`.

use std::str::FromStr;

use alloy_primitives::{Address, Bytes};
use ollin_consensus::DutyKind;
use ollin_protocol::official::{Family, RollupEip712Type};
use ollin_protocol::units::Slot;
use ollin_protocol::vote::{GovernanceSignal, SlashingVote};
use serde_json::{Value, json};

use crate::activity::excerpt;
use crate::signing_service::{BoundRollup, MessageToSign};

/// The members of an EIP-712 struct, each as a pair of type and name.
type StructMembers = &'static [(&'static str, &'static str)];

const DOMAIN: StructMembers =
    &[("string", "name"), ("string", "version"), ("uint256", "chainId"), ("address", "verifyingContract")];

/// The family of official nodes, the chain and the contracts that determine which EIP-712 domains this cluster signs for.
#[derive(Clone, Copy)]
pub(super) struct Domains {
    pub(super) family: Family,
    pub(super) chain: BoundRollup,
    pub(super) slashing_proposer: Option<Address>,
    pub(super) governance_proposer: Option<Address>,
}

/// An error from validating typed data. Such data is never signed, regardless of the state of the signing log.
#[derive(Debug, thiserror::Error)]
pub(super) enum TypedDataError {
    #[error("the typed data is not JSON: {0}")]
    Json(#[from] serde_json::Error),
    #[error("typed data of the type {primary:?} is not signed for nodes of {family}")]
    Type { primary: String, family: Family },
    #[error("the typed data defines {0} differently from official nodes")]
    Definition(&'static str),
    #[error("typed data of another domain: expected {name:?}, version 1, chain {chain_id}, contract {contract}")]
    Domain { name: &'static str, chain_id: u64, contract: Address },
    #[error("typed data of another domain: the rollup had no contract {0} when this replica started")]
    NoContract(&'static str),
    #[error("the field {0} of the typed data is missing or cannot be read")]
    Field(&'static str),
    #[error("the signal is for the instance {found}, and this cluster's rollup is {rollup}")]
    Instance { found: Address, rollup: Address },
}

impl Domains {
    pub(super) fn read(&self, text: &str) -> Result<MessageToSign, TypedDataError> {
        let typed: Value = serde_json::from_str(text)?;
        match typed["primaryType"].as_str().ok_or(TypedDataError::Field("primaryType"))? {
            "Vote" => self.vote(&typed),
            "Signal" => self.signal(&typed),
            name => {
                let primary =
                    RollupEip712Type::ALL.into_iter().find(|primary| primary.name() == name && self.family == Family::V5);
                self.of_rollup(
                    &typed,
                    primary.ok_or_else(|| TypedDataError::Type { primary: excerpt(name), family: self.family })?,
                )
            }
        }
    }

    fn vote(&self, typed: &Value) -> Result<MessageToSign, TypedDataError> {
        let verifying_contract = self.require_domain(typed, self.family.slashing_domain(), self.slashing_proposer)?;
        require_definition(typed, "Vote", &[("bytes", "votes"), ("uint256", "slot")])?;
        let (votes, slot) = (field::<Bytes>(&typed["message"], "votes")?.into(), Slot::new(field(&typed["message"], "slot")?));
        let digest = SlashingVote { chain_id: self.chain.id, verifying_contract, votes, slot }.signing_root_in(self.family);
        Ok(MessageToSign::Vote { kind: DutyKind::SlashingVote, slot, digest })
    }

    fn signal(&self, typed: &Value) -> Result<MessageToSign, TypedDataError> {
        let verifying_contract = self.require_domain(typed, GovernanceSignal::DOMAIN, self.governance_proposer)?;
        require_definition(typed, "Signal", &[("address", "payload"), ("uint256", "slot"), ("address", "instance")])?;
        let message = &typed["message"];
        let (payload, slot, instance) =
            (field(message, "payload")?, Slot::new(field(message, "slot")?), field(message, "instance")?);
        if instance != self.chain.rollup {
            return Err(TypedDataError::Instance { found: instance, rollup: self.chain.rollup });
        }
        let digest = GovernanceSignal { chain_id: self.chain.id, verifying_contract, payload, slot, instance }.signing_root();
        Ok(MessageToSign::Vote { kind: DutyKind::GovernanceVote, slot, digest })
    }

    fn of_rollup(&self, typed: &Value, primary: RollupEip712Type) -> Result<MessageToSign, TypedDataError> {
        let rollup = self.require_domain(typed, RollupEip712Type::DOMAIN, Some(self.chain.rollup))?;
        require_definition(typed, primary.name(), &[("bytes32", "payloadHash")])?;
        let payload_hash = field(&typed["message"], "payloadHash")?;
        Ok(MessageToSign::Rollup { primary, payload_hash, digest: primary.root(self.chain.id, rollup, payload_hash) })
    }

    fn require_domain(&self, typed: &Value, name: &'static str, contract: Option<Address>) -> Result<Address, TypedDataError> {
        let (domain, chain_id, contract) = (&typed["domain"], self.chain.id, contract.ok_or(TypedDataError::NoContract(name))?);
        let is_named =
            domain["name"] == name && domain["version"] == "1" && domain.as_object().is_some_and(|all| all.len() == DOMAIN.len());
        if !is_named || (field(domain, "chainId")?, field(domain, "verifyingContract")?) != (chain_id, contract) {
            return Err(TypedDataError::Domain { name, chain_id, contract });
        }
        // The `EIP712Domain` definition is optional. If it is omitted, libraries derive it from the domain's fields.
        if typed["types"].get("EIP712Domain").is_some() {
            require_definition(typed, "EIP712Domain", DOMAIN)?;
        }
        Ok(contract)
    }
}

/// Checks that the EIP-712 data in `typed` defines the struct type `name` with exactly these `members`.
///
/// The typed data may be forwarded to the operator's remote signer, which computes the hash from the caller's definitions.
fn require_definition(typed: &Value, name: &'static str, members: StructMembers) -> Result<(), TypedDataError> {
    let expected: Value = members.iter().map(|(kind, name)| json!({"name": name, "type": kind})).collect();
    if typed["types"][name] == expected { Ok(()) } else { Err(TypedDataError::Definition(name)) }
}

/// Parses the field `name` of a JSON object. A number may be given as a JSON number or as a decimal string.
fn field<T: FromStr>(of: &Value, name: &'static str) -> Result<T, TypedDataError> {
    let text = of[name].as_str().map(str::to_owned).or_else(|| of[name].as_u64().map(|number| number.to_string()));
    text.and_then(|text| text.parse().ok()).ok_or(TypedDataError::Field(name))
}
