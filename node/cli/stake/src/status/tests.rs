//! Tests of `ollin sequencer status` from its arguments to its text, on rollups that the development L1 cannot deploy.

use alloy::primitives::{Address, B256, Bytes, keccak256};
use alloy::signers::SignerSync;
use alloy::signers::local::PrivateKeySigner;
use alloy::sol_types::SolValue;
use clap::Parser;
use ollin_protocol::attestations::{CommitteeAttestations, CommitteeEntry};
use ollin_protocol::multicall::{BundledCall, encode_aggregate3};
use ollin_protocol::signature::{Signature, eip191};
use serde_json::json;

use super::endpoint::{MockL1Endpoint, MockProposal};
use super::{StakeReport, StakeStatusArgs, read};
use crate::connection::ConnectionArgs;

const DIGEST: B256 = B256::repeat_byte(0xd1);
const VALIDATING: u8 = 1;
const ZOMBIE: u8 = 2;

#[derive(Parser)]
struct StatusTestArgs {
    #[command(flatten)]
    status: StakeStatusArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

fn key(member: u8) -> PrivateKeySigner {
    PrivateKeySigner::from_bytes(&B256::with_last_byte(member + 1)).unwrap()
}

/// Returns a mock L1 endpoint whose rollup has the given checkpoint proposals and a committee of four test keys, numbered 0 to 3.
fn rollup(proposals: Vec<MockProposal>) -> MockL1Endpoint {
    MockL1Endpoint { committee: (0..4).map(|member| key(member).address()).collect(), proposals, status: VALIDATING }
}

/// Returns a checkpoint proposal in which committee member N has signed `roots[N]`, or has not signed if that is `None`. The
/// calldata's function selector and header layout match no real Aztec release.
fn proposal(roots: [Option<B256>; 4]) -> MockProposal {
    let entry = |(member, root): (u8, Option<B256>)| match root {
        Some(root) => {
            CommitteeEntry::Signed(Signature::from_rsv65(&key(member).sign_hash_sync(&root).unwrap().as_bytes()).unwrap())
        }
        None => CommitteeEntry::Unsigned(key(member).address()),
    };
    let packed = CommitteeAttestations::pack(&(0..).zip(roots).map(entry).collect::<Vec<_>>());
    let attestations_hash = packed.attestations_hash();
    let attestations = (Bytes::from(packed.signature_indices), Bytes::from(packed.signatures_or_addresses));
    let arguments = ([B256::repeat_byte(9); 19], attestations).abi_encode_params();
    MockProposal { input: [vec![1, 2, 3, 4], arguments].concat().into(), payload_digest: DIGEST, attestations_hash }
}

/// Returns a checkpoint proposal in which the first three of the four committee members have signed `root`.
fn without_last_member(root: B256) -> MockProposal {
    proposal([Some(root), Some(root), Some(root), None])
}

/// Returns a proposal whose attestations are not in the transaction's calldata, as when a contract makes the `propose` call.
fn hidden() -> MockProposal {
    MockProposal { input: vec![7; 100].into(), ..without_last_member(DIGEST) }
}

async fn status(endpoint: &MockL1Endpoint, attester: Address) -> StakeReport {
    let url = endpoint.serve().await;
    let arguments = StatusTestArgs::parse_from(["status", &attester.to_string(), "--l1-rpc-urls", url.as_str()]);
    read(&arguments.connection.connect(crate::KeystoreNeed::Nothing).await.unwrap(), &arguments.status).await.unwrap()
}

#[track_caller]
fn assert_row(status: &StakeReport, name: &str, value: &str) {
    assert!(status.to_string().lines().any(|line| line == format!("{name:<14}{value}")), "no {name} {value:?} in\n{status}");
}

#[tokio::test]
async fn stake_status_counts_the_attestation_and_proposal_of_a_v5_checkpoint() {
    let text = include_str!("../../../../chain/l1/fixtures/checkpoint-v5.json");
    let recorded: serde_json::Value = serde_json::from_str(text).unwrap();
    let committee = serde_json::from_value(recorded["committee"].clone()).unwrap();
    let endpoint = MockL1Endpoint { committee, proposals: vec![serde_json::from_value(recorded).unwrap()], status: VALIDATING };
    let status = status(&endpoint, endpoint.committee[0]).await;
    assert_row(&status, "attestations", "1 of 1 (100%); committee 1 of 1 (100%)");
    assert_row(&status, "proposals", "1 of 1 (100%); committee 1 of 1 (100%)");
}

#[tokio::test]
async fn stake_status_shows_the_attestation_rates_of_the_attester_and_its_committee() {
    for root in [DIGEST, *eip191(DIGEST).get()] {
        let direct = without_last_member(root);
        let call = BundledCall { target: Address::ZERO, allow_failure: true, calldata: direct.input.to_vec() };
        let bundled = MockProposal { input: encode_aggregate3(&[call]).into(), ..direct.clone() };
        let forwarded = MockProposal { input: [&[0xab; 21], &direct.input[..]].concat().into(), ..direct.clone() };
        let endpoint = rollup(vec![direct, bundled, forwarded]);
        assert_row(&status(&endpoint, key(3).address()).await, "attestations", "0 of 3 (0%); committee 9 of 12 (75%)");
        assert_row(&status(&endpoint, key(0).address()).await, "attestations", "3 of 3 (100%); committee 9 of 12 (75%)");
    }
}

#[tokio::test]
async fn stake_status_distinguishes_unreadable_attestations_from_none_due() {
    let endpoint = rollup(vec![hidden(), without_last_member(keccak256("a form of a later release"))]);
    let member = status(&endpoint, key(3).address()).await;
    assert_row(&member, "attestations", "unreadable in 2 checkpoints; committee unreadable in 2 checkpoints");
    assert_row(&member, "rates", "over 2 slots from slot 0, without the unreadable attestations of 2 checkpoints");
    let member = json!(member);
    assert_eq!(member["attesters"][0]["unread_checkpoints"], 2);
    assert_eq!(member["performance"]["unread_checkpoints"], 2);
    let committee = json!({"attestations": {"done": 0, "due": 0}, "proposals": {"done": 2, "due": 2}});
    assert_eq!(member["performance"]["committee"], committee);

    let outsider = status(&endpoint, key(4).address()).await;
    assert_row(&outsider, "attestations", "none due; committee unreadable in 2 checkpoints");
}

#[tokio::test]
async fn an_attestation_rate_states_how_many_unreadable_checkpoints_it_excludes() {
    let status = status(&rollup(vec![without_last_member(DIGEST), hidden()]), key(3).address()).await;
    let expected = "0 of 1 (0%), and unreadable in 1 checkpoint; committee 3 of 4 (75%), and unreadable in 1 checkpoint";
    assert_row(&status, "attestations", expected);
}

#[tokio::test]
async fn a_checkpoint_with_invalid_or_too_few_attestations_counts_as_a_missed_proposal() {
    let (good, prefixed) = (Some(DIGEST), Some(*eip191(DIGEST).get()));
    let too_few = proposal([good, good, None, None]);
    let wrong = proposal([Some(B256::ZERO), good, good, good]);
    let mixed = proposal([good, good, good, prefixed]);
    let status = json!(status(&rollup(vec![too_few, wrong, mixed, proposal([good; 4])]), key(3).address()).await);
    let committee = json!({"attestations": {"done": 4, "due": 4}, "proposals": {"done": 1, "due": 4}});
    assert_eq!(status["performance"]["committee"], committee);
    assert_eq!(status["performance"]["unread_checkpoints"], 0);
}

#[tokio::test]
async fn stake_status_explains_the_zombie_state_as_a_requested_exit_or_a_slashing() {
    let status = status(&MockL1Endpoint { status: ZOMBIE, ..rollup(vec![hidden()]) }, key(3).address()).await;
    let expected = "zombie (out of the set, by its own request or by slashing; `ollin sequencer exit` claims the stake)";
    assert_row(&status, "state", expected);
}
