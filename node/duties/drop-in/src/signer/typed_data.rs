//! Validates EIP-712 typed data against a fixed list of types and domains. The digest is computed from Ollin's own type
//! definitions, never from the caller's.
//!
//! Source: npm @aztec/ethereum 4.1.2, `src/contracts/{empire_base,tally_slashing_proposer}.ts`; for 5 and 6,
//! `ollin_protocol::official`.

use std::str::FromStr;

use alloy_primitives::{Address, Bytes};
use ollin_consensus::DutyKind;
use ollin_l1::VoteContracts;
use ollin_protocol::official::{Family, RollupEip712Type};
use ollin_protocol::units::Slot;
use ollin_protocol::vote::{GovernanceSignal, SlashingVote};
use serde_json::{Value, json};

use crate::activity::excerpt;
use crate::claim_service::UnknownRollup;
use crate::signing_service::MessageToSign;

/// The members of an EIP-712 struct, each as a pair of type and name.
type StructMembers = &'static [(&'static str, &'static str)];

const DOMAIN: StructMembers =
    &[("string", "name"), ("string", "version"), ("uint256", "chainId"), ("address", "verifyingContract")];

/// The family of official nodes, the chain and the contracts that determine which EIP-712 domains this cluster signs for.
#[derive(Clone, Copy)]
pub(super) struct Domains<'a> {
    pub(super) family: Family,
    pub(super) chain_id: u64,
    pub(super) rollups: &'a [Address],
    pub(super) vote_contracts: &'a dyn Fn(Address) -> VoteContracts,
}

/// Validated typed data, with the rollup to which its contract or its instance belongs.
#[derive(Debug)]
pub(super) struct TypedMessage {
    pub(super) rollup: Address,
    pub(super) message: MessageToSign,
}

/// An error from validating typed data. Such data is not signed, whatever has been claimed.
#[derive(Debug, thiserror::Error)]
pub(super) enum TypedDataError {
    #[error("the typed data is not JSON: {0}")]
    Json(#[from] serde_json::Error),
    #[error("typed data of the type {primary:?} is not signed for nodes of {family}")]
    Type { primary: String, family: Family },
    #[error("the typed data defines {0} differently from official nodes")]
    Definition(&'static str),
    #[error("typed data of another domain: expected {name:?}, version 1, chain {chain_id}")]
    Domain { name: &'static str, chain_id: u64 },
    #[error(
        "typed data of another domain: {0} does not count these votes for a rollup of this cluster. Compare the node's rollup with \
         `ollin status --verbose`"
    )]
    VoteContract(Address),
    #[error("the field {0} of the typed data is missing or cannot be read")]
    Field(&'static str),
    #[error("typed data of another domain: {0}")]
    Rollup(UnknownRollup),
}

impl Domains<'_> {
    pub(super) fn read(&self, text: &str) -> Result<TypedMessage, TypedDataError> {
        let typed: Value = serde_json::from_str(text)?;
        match typed["primaryType"].as_str().ok_or(TypedDataError::Field("primaryType"))? {
            "Vote" => self.vote(&typed),
            "Signal" => self.signal(&typed),
            name => {
                let primary =
                    RollupEip712Type::ALL.into_iter().find(|primary| primary.name() == name && self.family.signs_rollup_types());
                self.of_rollup(
                    &typed,
                    primary.ok_or_else(|| TypedDataError::Type { primary: excerpt(name), family: self.family })?,
                )
            }
        }
    }

    fn vote(&self, typed: &Value) -> Result<TypedMessage, TypedDataError> {
        let verifying_contract = self.require_domain(typed, self.family.slashing_domain())?;
        let is_owner = |rollup: &Address| (self.vote_contracts)(*rollup).slashing == Some(verifying_contract);
        let rollup = self.rollups.iter().copied().find(is_owner).ok_or(TypedDataError::VoteContract(verifying_contract))?;
        require_definition(typed, "Vote", &[("bytes", "votes"), ("uint256", "slot")])?;
        let (votes, slot) = (field::<Bytes>(&typed["message"], "votes")?.into(), Slot::new(field(&typed["message"], "slot")?));
        let digest = SlashingVote { chain_id: self.chain_id, verifying_contract, votes, slot }.signing_root_in(self.family);
        Ok(TypedMessage { rollup, message: MessageToSign::Vote { kind: DutyKind::SlashingVote, slot, digest } })
    }

    fn signal(&self, typed: &Value) -> Result<TypedMessage, TypedDataError> {
        let verifying_contract = self.require_domain(typed, GovernanceSignal::DOMAIN)?;
        require_definition(typed, "Signal", &[("address", "payload"), ("uint256", "slot"), ("address", "instance")])?;
        let message = &typed["message"];
        let (payload, slot, instance) =
            (field(message, "payload")?, Slot::new(field(message, "slot")?), field(message, "instance")?);
        // All rollups of a network share the governance proposer, so only the instance tells them apart.
        let rollup = self.require_served(instance)?;
        if (self.vote_contracts)(rollup).governance != Some(verifying_contract) {
            return Err(TypedDataError::VoteContract(verifying_contract));
        }
        let digest = GovernanceSignal { chain_id: self.chain_id, verifying_contract, payload, slot, instance }.signing_root();
        Ok(TypedMessage { rollup, message: MessageToSign::Vote { kind: DutyKind::GovernanceVote, slot, digest } })
    }

    fn of_rollup(&self, typed: &Value, primary: RollupEip712Type) -> Result<TypedMessage, TypedDataError> {
        let rollup = self.require_served(self.require_domain(typed, RollupEip712Type::DOMAIN)?)?;
        require_definition(typed, primary.name(), &[("bytes32", "payloadHash")])?;
        let payload_hash = field(&typed["message"], "payloadHash")?;
        Ok(TypedMessage {
            rollup,
            message: MessageToSign::Rollup { primary, payload_hash, digest: primary.root(self.chain_id, rollup, payload_hash) },
        })
    }

    fn require_served(&self, found: Address) -> Result<Address, TypedDataError> {
        if self.rollups.contains(&found) {
            return Ok(found);
        }
        Err(TypedDataError::Rollup(UnknownRollup { found, served: self.rollups.to_vec(), family: Some(self.family) }))
    }

    /// Checks the domain's name, version and chain, and returns its contract, which the caller must check.
    fn require_domain(&self, typed: &Value, name: &'static str) -> Result<Address, TypedDataError> {
        let (domain, chain_id) = (&typed["domain"], self.chain_id);
        let is_named =
            domain["name"] == name && domain["version"] == "1" && domain.as_object().is_some_and(|all| all.len() == DOMAIN.len());
        if !is_named || field::<u64>(domain, "chainId")? != chain_id {
            return Err(TypedDataError::Domain { name, chain_id });
        }
        // The `EIP712Domain` definition is optional. If it is omitted, libraries derive it from the domain's fields.
        if typed["types"].get("EIP712Domain").is_some() {
            require_definition(typed, "EIP712Domain", DOMAIN)?;
        }
        field(domain, "verifyingContract")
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
