//! Fuzz and rejection tests for signer calls and EIP-712 typed data.

use alloy_primitives::{Address, B256, address, b256};
use ollin_fuzz::Fuzz;
use ollin_l1::VoteContracts;
use ollin_protocol::official::Family;
use serde_json::{Value, json};

use super::call;
use super::typed_data::Domains;

const ROLLUP: Address = address!("e37a2663cc9c119ba41572c40fab0bbb23a5402f");
const PROPOSER: Address = Address::repeat_byte(5);
const NEXT_ROLLUP: Address = Address::repeat_byte(6);
const NEXT_SLASHING_PROPOSER: Address = Address::repeat_byte(7);
const OURS: Domains =
    Domains { family: Family::V5, chain_id: 1, rollups: &[ROLLUP, NEXT_ROLLUP], vote_contracts: &vote_contracts };

fn vote_contracts(rollup: Address) -> VoteContracts {
    VoteContracts { governance: Some(PROPOSER), slashing: Some(if rollup == ROLLUP { PROPOSER } else { NEXT_SLASHING_PROPOSER }) }
}

fn typed((name, contract): (&str, Address), primary: &str, members: &[(&str, &str, String)]) -> String {
    let definition: Value = members.iter().map(|(kind, name, _)| json!({"name": name, "type": kind})).collect();
    let message: Value = members.iter().map(|(_, name, value)| (*name, value.as_str())).collect();
    let domain = json!({"name": name, "version": "1", "chainId": 1, "verifyingContract": format!("{contract:#x}")});
    json!({"domain": domain, "types": {primary: definition}, "primaryType": primary, "message": message}).to_string()
}

fn samples() -> [String; 3] {
    let (slot, address) = (|| ("uint256", "slot", "7".to_owned()), |name| ("address", name, format!("{ROLLUP:#x}")));
    [
        typed(("Aztec Rollup", ROLLUP), "BlockProposal", &[("bytes32", "payloadHash", B256::repeat_byte(0x11).to_string())]),
        typed(("SlashingProposer", PROPOSER), "Vote", &[("bytes", "votes", "0x0102".to_owned()), slot()]),
        typed(("EmpireBase", PROPOSER), "Signal", &[address("payload"), slot(), address("instance")]),
    ]
}

#[test]
fn typed_data_with_a_wrong_type_domain_or_field_is_rejected_with_the_reason() {
    let [block, vote, signal] = samples();
    assert_eq!(
        OURS.read(&block).unwrap().message.hash(),
        b256!("b91107fe8295ad084d5c0c0aafd840447359a3423f8dd5c8eebcdfef553e2dc4")
    );
    assert!(OURS.read(&vote).is_ok() && OURS.read(&signal).is_ok());
    let earlier = Domains { family: Family::V4, ..OURS };
    let refused = [
        (OURS, block.replace("BlockProposal", "AttesterExit"), "AttesterExit"),
        (OURS, block.replace("\"chainId\":1", "\"chainId\":2"), "another domain"),
        (OURS, block.replace("\"chainId\"", "\"salt\":\"0x\",\"chainId\""), "another domain"),
        (OURS, block.replace("0xe3", "0xe4"), "ollin rollup add"),
        (OURS, block.replace("bytes32", "uint256"), "defines BlockProposal"),
        (OURS, block.replace("\"types\":{", "\"types\":{\"EIP712Domain\":[],"), "defines EIP712Domain"),
        (OURS, vote.replace("\"7\"", "-7"), "slot"),
        (OURS, signal.replace("0xe3", "0xe4"), "ollin rollup add"),
        (earlier, signal.replace("0xe3", "0xe4"), "a cluster of its own"),
        (OURS, signal.replace("0x05", "0x06"), "does not count"),
        (OURS, vote.replace("0x05", "0x06"), "does not count"),
        (Domains { vote_contracts: &|_| VoteContracts::default(), ..OURS }, vote.clone(), "does not count"),
        (earlier, block, "nodes of 4.x"),
        (earlier, vote, "TallySlashingProposer"),
    ];
    for (domains, text, expected) in refused {
        let said = domains.read(&text).unwrap_err().to_string();
        assert!(said.contains(expected), "{said}");
    }
}

#[test]
fn typed_data_selects_its_rollup_by_its_contract_or_its_instance() {
    let changes = [(ROLLUP, NEXT_ROLLUP), (PROPOSER, NEXT_SLASHING_PROPOSER), (ROLLUP, NEXT_ROLLUP)];
    for (text, (old, new)) in samples().into_iter().zip(changes) {
        let changed = text.replace(&format!("{old:#x}"), &format!("{new:#x}"));
        let [first, next] = [text, changed].map(|text| OURS.read(&text).unwrap());
        assert_eq!([first.rollup, next.rollup], [ROLLUP, NEXT_ROLLUP]);
        assert_ne!(first.message.hash(), next.message.hash());
    }
}

#[test]
fn fuzzed_typed_data_is_never_accepted_for_two_chain_ids() {
    let other = Domains { chain_id: 2, ..OURS };
    Fuzz::new("typed-data").seeds(samples().map(String::into_bytes)).dictionary(&["SignedTxs", "null", "1e999", "[[[["]).run(
        |bytes| {
            let text = String::from_utf8_lossy(bytes);
            assert!(OURS.read(&text).is_err() || other.read(&text).is_err());
        },
    );
}

#[test]
fn the_error_for_a_fuzzed_signer_request_is_one_short_line() {
    let body = |method| json!({"id": "1", "method": method, "params": [ROLLUP, B256::ZERO]}).to_string().into_bytes();
    Fuzz::new("signer-call")
        .seeds(["eth_accounts", "eth_sign", "eth_signTypedData"].map(body))
        .dictionary(&["\\n", "null", "[[[["])
        .run(|bytes| {
            let (_, Err(error)) = call::read(bytes) else { return };
            assert!(error.to_string().len() < 512 && !error.to_string().contains(char::is_control));
        });
}
