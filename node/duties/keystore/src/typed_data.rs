//! Describes a vote as EIP-712 typed data, which is the only form in which a remote signer can sign it.
//!
//! Source: npm @aztec/ethereum 4.1.2, `src/contracts/{empire_base,tally_slashing_proposer}.ts`.

use alloy_primitives::{Address, hex};
use ollin_protocol::official::Family;
use ollin_protocol::payload::DutyPayload;
use ollin_protocol::vote::GovernanceSignal;
use serde_json::{Value, json};

/// Returns the JSON text that `eth_signTypedData` takes for a vote, or `None` if the payload is not a vote.
pub(crate) fn of_vote(payload: &DutyPayload) -> Option<String> {
    let (domain, primary_type, members, message) = match payload {
        DutyPayload::GovernanceVote(signal) => (
            domain(GovernanceSignal::DOMAIN, signal.chain_id, signal.verifying_contract),
            "Signal",
            members(&[("address", "payload"), ("uint256", "slot"), ("address", "instance")]),
            json!({"payload": signal.payload, "slot": signal.slot.to_string(), "instance": signal.instance}),
        ),
        DutyPayload::SlashingVote(vote) => (
            domain(Family::V4.slashing_domain(), vote.chain_id, vote.verifying_contract),
            "Vote",
            members(&[("bytes", "votes"), ("uint256", "slot")]),
            json!({"votes": hex::encode_prefixed(&vote.votes), "slot": vote.slot.to_string()}),
        ),
        DutyPayload::Block(_)
        | DutyPayload::Checkpoint(_)
        | DutyPayload::Attestation(_)
        | DutyPayload::Bundle(_)
        | DutyPayload::Opaque(_) => return None,
    };
    let types = json!({"EIP712Domain": domain_members(), primary_type: members});
    Some(json!({"domain": domain, "types": types, "primaryType": primary_type, "message": message}).to_string())
}

fn domain(name: &str, chain_id: u64, contract: Address) -> Value {
    json!({"name": name, "version": "1", "chainId": chain_id, "verifyingContract": contract})
}

fn domain_members() -> Value {
    members(&[("string", "name"), ("string", "version"), ("uint256", "chainId"), ("address", "verifyingContract")])
}

/// Returns the definition of a struct's members, each given as a pair of type and name.
fn members(members: &[(&str, &str)]) -> Value {
    members.iter().map(|(kind, name)| json!({"name": name, "type": kind})).collect()
}
