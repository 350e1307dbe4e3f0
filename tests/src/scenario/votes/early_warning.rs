//! Tests that replicas of both modes report slashing votes in their status and metrics. The test casts the votes with the
//! proposers' keys, so the clusters also freeze those attesters. The tests of `ollin-l1` compare the counting with the contract's.

use alloy::primitives::{Address, B256, Bytes, U256};
use alloy::signers::local::PrivateKeySigner;
use anyhow::{Context, Result, bail};
use ollin_protocol::official::Family;
use ollin_protocol::units::Slot;
use ollin_protocol::vote::{SlashLevel, SlashingVote, pack_votes};
use serde_json::{Value, json};

use super::slashing::{ROUND_SLOTS, getSlashTargetCommitteesCall, getSlasherCall};
use crate::cluster::{ClusterMode, Placement, TestCluster};
use crate::report::ScenarioOutcome;
use crate::rpc::{Rpc, quantity};
use crate::scenario::drop_in_migration::contract::{deploy, make_canonical};
use crate::scenario::hostile_checkpoints::proposal::{read, signature};
use crate::scenario::metrics::series;
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::wait::until;

/// The address of a stub rollup, which the drop-in cluster serves as its second. It has the real rollup's slasher.
const SECOND_ROLLUP: Address = Address::repeat_byte(0x62);
const QUORUM: u64 = 5;

pub(in crate::scenario) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let (mut outcome, keys) = (ScenarioOutcome::new("slashing-votes", &[]), &site.l1_info().validators);
    let l1 = Rpc::new(site.l1_info().rpc_url.as_str())?.with_long_timeout();
    let directory = site.directory.join("native");
    let mut native = TestCluster::prepare_in(site, directory, ClusterMode::Native, Placement::Loopback, &keys[..1]).await?;
    // With funds, this cluster would execute the agreed round in its next slot, before all replicas have shown it.
    site.l1.set_balance(site.l1_info().publisher_keys[0].address, U256::ZERO).await?;
    native.create_cluster().await?;
    let mut signing = TestCluster::prepare(site, "signing", &[]).await?;
    signing.start().await?;
    signing.create(Family::V5, &keys[1..3]).await?;
    set_second_slasher(site, &l1, read(&l1, site.rollup.address, getSlasherCall {}).await?).await?;
    make_canonical(&l1, site.l1_info().registry, SECOND_ROLLUP).await?;
    let words = ["rollup", "add", &SECOND_ROLLUP.to_string(), "--accept", "unheard"];
    signing.ollin(signing.leader().await?, &words).await?.ensure_success()?;

    let round = site.clock.slot_now() / ROUND_SLOTS + 1;
    let [once, thrice, always] = [0, 1, 2].map(|index| keys[index].address);
    for named in [&[once, thrice, always][..], &[thrice, always], &[thrice, always]] {
        vote(site, &l1, round, named).await?;
    }
    let status = native.wait_for_status(1, "the single vote", |status| votes_of(&status["slashing"][0]) == [1]).await?;
    let is_quiet = !status["warnings"].to_string().contains("slashing_") && gauges(&native).await? == [1, QUORUM];
    outcome.check("a replica that builds blocks shows a single vote, and does not warn of it", is_quiet);

    let reach_quorum = async {
        vote(site, &l1, round, &[always]).await?;
        vote(site, &l1, round, &[always]).await
    };
    let below_quorum = signing.wait_for_status(1, "three votes", |status| votes_of(&status["slashing"][0]).get(1) == Some(&3));
    let (_, status) = tokio::try_join!(reach_quorum, below_quorum)?;
    let expected = json!({
        "attester": thrice, "round": round, "stage": "open", "epoch": 2 * (round - 1), "amount": "20000000000000000000",
        "votes": 3, "quorum": QUORUM, "executable_from": site.clock.slot_start((round + 1) * ROUND_SLOTS),
        "expires_at": site.clock.slot_start((round + 6) * ROUND_SLOTS), "payload": null,
    });
    let targets = &status["slashing"][0]["targets"];
    outcome.check(format!("a drop-in replica shows {targets}"), targets[0] == expected || targets[1] == expected);

    let is_agreed = |section: &Value| votes_of(section) == [QUORUM] && section["targets"][0]["stage"] == "agreed";
    for id in signing.ids() {
        signing.wait_for_status(id, "the closed round", |status| (0..2).all(|at| is_agreed(&status["slashing"][at]))).await?;
    }
    let warning = signing.wait_for_warning("slashing_votes").await?;
    outcome.check(
        format!("after the round, only the seat with a quorum remains: {warning}"),
        gauges(&signing).await? == [QUORUM; 2],
    );
    let text = signing.ollin(1, &["status"]).await?.text;
    let row = text.lines().find(|line| line.trim_start().starts_with(&always.to_string())).unwrap_or_default();
    outcome.check(format!("`ollin status` shows{row}"), row.contains("  20  ") && row.contains("5+ of 5"));
    let public: Value = signing.replica(1).public().get("/cluster/status").await?;
    let shown = format!("{}{}", public["slashing"], warning).to_lowercase();
    outcome
        .check("the public port names no attester", is_agreed(&public["slashing"][0]) && !shown.contains(&format!("{always:x}")));
    native.wait_for_status(1, "the end of the single vote", |status| status["slashing"][0]["targets"] == json!([])).await?;
    outcome.check("a round that closes below the quorum clears the metrics", gauges(&native).await? == [0, 0]);

    set_second_slasher(site, &l1, Address::repeat_byte(0x51)).await?;
    let is_unreadable = |status: &Value| status["slashing"].to_string().contains("unreadable");
    signing.wait_for_status(1, "an unreadable contract", is_unreadable).await?;
    let text = signing.ollin(1, &["status", "--verbose"]).await?.text;
    let line = text.lines().find(|line| line.contains("cannot be read")).unwrap_or_default();
    outcome.check(format!("a slasher without code is reported: {line}"), line.contains(&SECOND_ROLLUP.to_string()));
    Ok(outcome)
}

async fn set_second_slasher(site: &TestChain, l1: &Rpc, slasher: Address) -> Result<()> {
    let getters = [
        ("getVersion()", U256::from(6)),
        ("getGenesisTime()", U256::from(site.clock.genesis_time)),
        ("getSlotDuration()", U256::from(site.clock.slot_duration)),
        ("getEpochDuration()", U256::from(site.l1_info().epoch_duration)),
        ("getEscapeHatchForEpoch(uint256)", U256::ZERO),
        ("getSlasher()", slasher.into_word().into()),
    ];
    deploy(l1, SECOND_ROLLUP, &getters).await
}

/// Casts one vote in the next slot of `round` in which it is mined in time.
async fn vote(site: &TestChain, l1: &Rpc, round: u64, named: &[Address]) -> Result<()> {
    for slot in (site.clock.slot_now() + 1).max(round * ROUND_SLOTS)..(round + 1) * ROUND_SLOTS {
        if try_to_vote(site, l1, slot, named).await? {
            return Ok(());
        }
    }
    bail!("round {round} has ended before a vote was counted")
}

/// Votes for the medium amount against the seats that `named` have in the round's first epoch. Returns whether the vote counts.
async fn try_to_vote(site: &TestChain, l1: &Rpc, slot: u64, named: &[Address]) -> Result<bool> {
    site.wait_for_slot(slot).await?;
    let (contract, key) = (site.rollup.slashing_proposer, site.proposer(slot).await?.private_key);
    let committees = read(l1, contract, getSlashTargetCommitteesCall { round: U256::from(slot / ROUND_SLOTS) }).await?;
    let level = |member| if named.contains(member) { SlashLevel::Medium } else { SlashLevel::None };
    let levels: Vec<_> = committees[0].iter().map(level).chain([SlashLevel::None; 4]).collect();
    let (chain_id, votes) = (site.l1_info().chain_id, pack_votes(&levels));
    let vote = SlashingVote { chain_id, verifying_contract: contract, votes, slot: Slot::new(slot) };
    let data = Bytes::from(vote.call(&signature(&PrivateKeySigner::from_bytes(&key)?, &vote.signing_root())?).calldata);
    let sender = site.l1_info().publisher_keys.last().context("no spare account")?.address;
    l1.call::<Value>("anvil_impersonateAccount", json!([sender])).await?;
    let request = json!([{"from": sender, "to": contract, "data": data, "gas": quantity(1_000_000)}]);
    let hash: B256 = l1.call("eth_sendTransaction", request).await?;
    let mined = || async { l1.call::<Option<Value>>("eth_getTransactionReceipt", json!([hash])).await.ok()? };
    Ok(until("the vote's receipt", STEP_TIMEOUT, mined).await?["status"] == "0x1")
}

/// Returns the numbers of votes in one rollup's section of the status.
fn votes_of(section: &Value) -> Vec<u64> {
    section["targets"].as_array().into_iter().flatten().filter_map(|target| target["votes"].as_u64()).collect()
}

/// Returns the votes and the quorum in the metrics of replica 1.
async fn gauges(cluster: &TestCluster) -> Result<Vec<u64>> {
    let metrics = cluster.replica(1).public().text("/metrics").await?;
    let values = ["ollin_slashing_votes", "ollin_slashing_quorum"].into_iter().flat_map(|name| series(&metrics, name));
    Ok(values.filter_map(|(_, value)| value.to_string().parse().ok()).collect())
}
