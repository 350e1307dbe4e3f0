//! Tests slashing from the offence to the lost stake, and compares the offences and the vote with those of official software.

use std::time::Duration;

use alloy::primitives::{Address, B256, Bytes, U256};
use alloy::signers::local::PrivateKeySigner;
use alloy::sol_types::SolEvent;
use anyhow::{Context, Result, ensure};
use ollin_protocol::blob::{BlobCommitment, decode_blob_input};
use ollin_protocol::propose::ProposeCall;
use ollin_protocol::units::Slot;
use ollin_protocol::vote::{SlashingVote, decode_vote_call};
use serde_json::{Value, json};

use super::{SLOTS_TO_WAIT, events, l1_rpc, sender_and_calls, set_config};
use crate::chain::HOSTILE_PUBLISHER;
use crate::child::{ProcessSpec, run as run_process};
use crate::official::{OfficialNodeProcess, launcher_path};
use crate::peering;
use crate::program::last_json;
use crate::report::ScenarioOutcome;
use crate::rpc::quantity;
use crate::scenario::SETTLE_TIMEOUT;
use crate::scenario::hostile_checkpoints::proposal::{CorruptedField, HostileProposal, ProposalRoute, read, signature};
use crate::scenario::hostile_checkpoints::{OUR_KEYS, hostile_member_key, next_slot};
use crate::wait::until;
use crate::world::World;

/// The number of slots in a slashing round of the development L1's profile `votes`.
pub(super) const ROUND_SLOTS: u64 = 8;

alloy::sol! {
    event VoteCast(uint256 indexed round, uint256 indexed slot, address indexed proposer);
    event RoundExecuted(uint256 indexed round, uint256 slashCount);
    event Slashed(address indexed attester, uint256 amount);

    function getSlasher() external returns (address);
    function PROPOSER() external returns (address);
    function getSlashTargetCommittees(uint256 round) external returns (address[][]);
}

pub(super) async fn run(world: &World, official: &OfficialNodeProcess, outcome: &mut ScenarioOutcome) -> Result<()> {
    let (l1, offender) = (l1_rpc(world)?, world.l1_info().validators[OUR_KEYS].address);
    let contract = read(&l1, read(&l1, world.l1_info().rollup, getSlasherCall {}).await?, PROPOSERCall {}).await?;
    // The cluster must not vote against its own attester, although the policy asks for it.
    set_config(world, 1, json!({"slashValidatorsAlways": [world.l1_info().validators[0].address]})).await?;
    let slot = commit_offence(world).await?;
    let look = || async { official.offences().await.ok().filter(|offences| !offences.is_empty()) };
    let offences = until("an offence at the official validator", SETTLE_TIMEOUT, look).await?;
    for replica in world.replicas() {
        let admin = replica.admin().with_long_timeout();
        let look = || async {
            admin.call::<Vec<Value>>("nodeAdmin_getSlashOffenses", json!(["all"])).await.ok().filter(|ours| *ours == offences)
        };
        let is_equal = until("the same offences", world.clock().slots(1), look).await.is_ok();
        outcome.check(format!("replica {} lists what the official validator lists: {}", replica.id(), json!(offences)), is_equal);
    }

    let round = slot / ROUND_SLOTS + 1;
    let committees = read(&l1, contract, getSlashTargetCommitteesCall { round: U256::from(round) }).await?;
    let expected = official_vote(world, json!({"offences": offences, "committees": committees, "round": round - 1})).await?;
    vote_in_the_offenders_slots(world, contract, round, &expected).await?;
    let (landed, mut ours, mut with_checkpoint) = (world.chain().landed().await?, Vec::new(), 0);
    for vote in events(world, VoteCast::SIGNATURE_HASH).await?.iter().filter(|vote| vote.topics[2] != offender.into_word()) {
        let (_, calls) = sender_and_calls(world, vote.transaction).await?;
        ours.extend(
            calls
                .iter()
                .filter_map(|call| decode_vote_call(&call.calldata).ok())
                .map(|(votes, _)| (vote.slot / ROUND_SLOTS, votes)),
        );
        with_checkpoint += usize::from(landed.get(&vote.slot).is_some_and(|one| one.fact.transaction == vote.transaction));
    }
    let is_official = !ours.is_empty() && ours.iter().all(|vote| *vote == (round, expected.to_vec()));
    outcome.check(format!("our {} votes are all in round {round}, and equal the official {expected}", ours.len()), is_official);
    outcome.check(format!("{with_checkpoint} of them travel with their checkpoint"), with_checkpoint > 0);

    let look = || async { events(world, RoundExecuted::SIGNATURE_HASH).await.ok()?.pop() };
    let executed = world.until_in_own_slots("the round's execution", world.clock().slots(SLOTS_TO_WAIT), look).await?;
    let (sender, calls) = sender_and_calls(world, executed.transaction).await?;
    let is_apart =
        sender == world.l1_info().publisher_keys[0].address && calls.iter().all(|call| call.target != world.l1_info().rollup);
    let has_landed = world.wait_for_slot_result(executed.slot).await?.is_some();
    outcome
        .check(format!("slot {} lands, and executes the round in a second transaction", executed.slot), has_landed && is_apart);
    let slashed: Vec<B256> = events(world, Slashed::SIGNATURE_HASH).await?.iter().map(|slash| slash.topics[0]).collect();
    outcome.check("the offender loses stake, and nobody else does", slashed == [offender.into_word()]);
    Ok(())
}

/// Publishes a checkpoint with one attestation in the offender's next slot, and returns that slot.
async fn commit_offence(world: &World) -> Result<u64> {
    let (blob, key) = (blob_of_a_checkpoint(world).await?, hostile_member_key(world));
    let slot = next_slot(world, world.clock().slot_now() + 1, |proposer| proposer == key).await?;
    world.wait_for_slot_end(slot - 1).await?;
    let word = CorruptedField::Archive(B256::with_last_byte(7));
    HostileProposal { word, route: ProposalRoute::Direct, further_key: None }.send_with_blob(world.l1(), slot, key, blob).await?;
    Ok(slot)
}

async fn blob_of_a_checkpoint(world: &World) -> Result<BlobCommitment> {
    let (_, checkpoint) = world.chain().landed().await?.pop_last().context("no checkpoint")?;
    let (_, calls) = sender_and_calls(world, checkpoint.fact.transaction).await?;
    let propose = calls.iter().find_map(|call| ProposeCall::decode(&call.calldata).ok()).context("no propose call")?;
    decode_blob_input(&propose.blob_input)?.pop().context("no blob")
}

/// Returns the vote that the official slasher's code makes of `input`. See `official_vote.mjs`.
async fn official_vote(world: &World, input: Value) -> Result<Bytes> {
    let script = world.directory().join("official_vote.mjs");
    std::fs::write(&script, include_str!("official_vote.mjs"))?;
    let process = ProcessSpec {
        name: "official encoder".into(),
        program: launcher_path()?,
        arguments: vec!["script".into(), script.into(), input.to_string().into()],
        environment: [("LOG_LEVEL".to_owned(), "warn".to_owned())].into(),
        log: world.directory().join("official_vote.log"),
    };
    let (status, output) = run_process(process, Duration::from_secs(120)).await?;
    ensure!(status.success(), "the official encoder: {status}\n{output}");
    Ok(serde_json::from_value(last_json(&output).context("no vote")?["votes"].take())?)
}

/// Casts `votes` in each of the offender's slots of `round`, and returns when the round is over. The round then reaches its quorum
/// however its slots are distributed.
async fn vote_in_the_offenders_slots(world: &World, contract: Address, round: u64, votes: &Bytes) -> Result<()> {
    let (l1, key, last_slot) = (l1_rpc(world)?, hostile_member_key(world), (round + 1) * ROUND_SLOTS - 1);
    for slot in round * ROUND_SLOTS..=last_slot {
        world.wait_for_slot_end(slot - 1).await?;
        if peering::proposer(world, slot).await?.1 == key {
            let chain_id = world.l1_info().chain_id;
            let vote = SlashingVote { chain_id, verifying_contract: contract, votes: votes.to_vec(), slot: Slot::new(slot) };
            let data = Bytes::from(vote.call(&signature(&PrivateKeySigner::from_bytes(&key)?, &vote.signing_root())?).calldata);
            let request = json!([{"from": HOSTILE_PUBLISHER, "to": contract, "data": data, "gas": quantity(1_000_000)}]);
            l1.call::<B256>("eth_sendTransaction", request).await?;
        }
    }
    world.wait_for_slot_end(last_slot).await
}
