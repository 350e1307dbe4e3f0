//! Tests of the vote policy, and of L1 attempts that carry votes.

use std::assert_matches;

use alloy_primitives::Address;
use ollin_protocol::vote::GovernanceSignal;

use super::cluster::{self, Cluster, SECOND, duty_of};
use super::upgrade::under_todays_rules;
use super::*;
use crate::log_error::LogError;
use crate::state::attempt::{AttemptContent, AttemptRefusal, AttemptRequest, Fees, ProposerCalls};
use crate::state::votes::{VotePolicy, VotePolicyRefusal};

const PUBLISHER: Address = Address::repeat_byte(0xbb);
const PAYLOAD: Address = Address::repeat_byte(0xcc);

fn signal() -> GovernanceSignal {
    let (verifying_contract, instance) = (Address::repeat_byte(2), Address::repeat_byte(3));
    GovernanceSignal { chain_id: 1, verifying_contract, payload: PAYLOAD, slot: Slot::new(10), instance }
}

fn attempt_with_signal() -> AttemptRequest {
    let duty = duty_of(&DutyPayload::GovernanceVote(signal()));
    let calls =
        ProposerCalls { attester: duty.attester, has_bundle: false, has_signal: true, has_slashing_vote: false, execution: None };
    let fees = Fees { max_priority_fee_per_gas: 1, max_fee_per_gas: 1, max_fee_per_blob_gas: 1 };
    AttemptRequest { slot: duty.slot, publisher: PUBLISHER, nonce: 0, content: AttemptContent::Calls(calls), gas_limit: 1, fees }
}

fn policy() -> VotePolicy {
    VotePolicy { governance_payload: Some(PAYLOAD), ..VotePolicy::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn l1_votes_and_vote_policies_are_refused_before_the_rules_upgrade() {
    let cluster = Cluster::created().await;
    let leader = cluster.leader().await;
    let refused = leader.record_attempt(attempt_with_signal(), Instant::now() + SECOND * 10).await;
    let is_refused = matches!(refused, Err(AttemptError::Refused(SendRefusal::Ledger(AttemptRefusal::Rules { .. }))));
    assert!(is_refused, "{refused:?}");
    let refused = leader.submit_vote_policy(policy()).await;
    assert_matches!(refused, Err(LogError::Refused(VotePolicyRefusal::Rules { .. })));
    drop(leader);
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_vote_policy_and_an_l1_attempt_with_a_governance_vote_survive_a_failover() {
    let mut cluster = under_todays_rules().await;
    let leader = cluster.leader().await;
    let follower = cluster.logs().into_iter().find(|log| log.replica() != leader.replica()).unwrap();
    cluster::eventually("a changed policy", async || follower.set_vote_policy(policy()).await.ok()).await;
    drop((leader, follower));

    let leader = cluster.leader().await;
    cluster::claim_one(&leader, &DutyPayload::GovernanceVote(signal())).await.unwrap();
    let grant = leader.record_attempt(attempt_with_signal(), Instant::now() + SECOND * 10).await.unwrap();
    assert_eq!((grant.bundle(), grant.votes().signal.as_ref()), (None, Some(&signal())));
    cluster.kill(leader.replica()).await;
    let successor = cluster.leader().await;
    assert_eq!(successor.vote_policy(), policy());
    assert_eq!(successor.reissue_attempt(PUBLISHER, 0, 0).await.unwrap(), grant);
    cluster.kill_all().await;
}
