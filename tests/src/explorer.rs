//! Checks the JSON-RPC methods that explorers, bridges and operators use, by comparing the replicas' responses with an official
//! node's. The requests are generated from the chain's contents, and include invalid requests.

use anyhow::{Context, Result};
use ollin_protocol::field::Fr;
use ollin_protocol::tx::Tx;
use ollin_workload::builders::{Call, call};
use serde_json::{Value, json};

use crate::agreement::{self, RpcQuery};
use crate::official::OfficialNodeProcess;
use crate::report::ScenarioOutcome;
use crate::rpc::Rpc;
use crate::traffic;
use crate::wait::until;
use crate::world::World;

/// A value that is in no state tree and is not the hash or address of anything.
const UNKNOWN: Fr = Fr::from_u64(987_654_321);

#[derive(Default)]
struct QueryList(Vec<RpcQuery>);

/// Compares the replicas' and the official node's responses to all queries about each non-empty block after `start`.
///
/// # Errors
/// When a node does not answer.
pub async fn compare_block_queries(
    world: &World,
    official: &OfficialNodeProcess,
    start: u64,
    outcome: &mut ScenarioOutcome,
) -> Result<()> {
    let (node, tip, mut questions) = (official.rpc(), official.height().await?, QueryList::default());
    let epoch_of = |block: &Value| {
        let slot = block["header"]["globalVariables"]["slotNumber"].as_str()?.parse::<Fr>().ok()?.to_u64()?;
        Some(slot / world.l1_info().epoch_duration)
    };
    let first_epoch = epoch_of(&node.call("node_getBlock", json!([start])).await?);
    // Start at block 2 or later. Some queries refer to the previous block, and an official node treats block 0 as the latest
    // block.
    for number in start.max(1) + 1..=tip {
        let block: Value = node.call("node_getBlock", json!([number])).await?;
        let effects = items(&block["body"]["txEffects"]);
        let Some(first) = effects.first() else { continue };
        let receipt: Value = node.call("node_getTxReceipt", json!([first["txHash"]])).await?;
        questions.block(number, &block, &receipt["blockHash"], tip);
        questions.ask("getL2ToL1Messages", json!([epoch_of(&block)]));
        // Skip the first epoch, because an earlier reorg may have moved a checkpoint to another L1 block after a
        // replica read it.
        if epoch_of(&block) > first_epoch {
            questions.ask("getCheckpointsDataForEpoch", json!([epoch_of(&block)]));
        }
        for effect in effects {
            [number - 1, tip].into_iter().for_each(|anchor| questions.leaves(anchor, effect));
            questions.logs(number, effect);
        }
    }
    agreement::compare_all(world, official, "questions about blocks", &questions.0, outcome).await
}

/// Compares the replicas' and the official node's responses to requests that need no transaction on the chain. These cover
/// protocol contracts, fees, simulations and invalid requests.
///
/// # Errors
/// When a node does not answer.
pub async fn compare_node_queries(world: &World, official: &OfficialNodeProcess, outcome: &mut ScenarioOutcome) -> Result<()> {
    let mut questions = QueryList::default();
    for method in
        ["getAllowedPublicSetup", "getCurrentMinFees", "getMaxPriorityFees", "getPendingTxs", "getL2Tips", "getNodeInfo"]
    {
        questions.ask(method, json!([]));
    }
    for address in (1..=6).map(Fr::from_u64) {
        let instance: Value = official.rpc().call("node_getContract", json!([address])).await?;
        questions.ask("getContract", json!([address]));
        questions.ask("getContractClass", json!([instance["currentContractClassId"]]));
    }
    for tx in simulation_cases(world) {
        [false, true].into_iter().for_each(|skips_fee| questions.ask("simulatePublicCalls", json!([tx, skips_fee])));
    }
    questions.ask("registerContractFunctionSignatures", json!([["transfer(Field)"]]));
    questions.unknown();
    questions.malformed();
    agreement::compare_all(world, official, "questions about the node", &questions.0, outcome).await?;
    check_replica_limits(world, &world.replicas()[0].public().with_long_timeout(), outcome).await
}

/// Compares the replicas' and the official node's responses about an L1-to-L2 message and about a validator's statistics. First
/// waits until a checkpoint includes the message and the official node has recorded a proposal.
///
/// # Errors
/// When either wait times out.
pub async fn compare_l1_queries(
    world: &World,
    official: &OfficialNodeProcess,
    message: Fr,
    outcome: &mut ScenarioOutcome,
) -> Result<()> {
    let (node, replica, max_wait) = (official.rpc(), world.replicas()[0].public().with_long_timeout(), world.clock().slots(12));
    let witness = || async { replica.call("node_getL1ToL2MessageMembershipWitness", json!(["latest", message])).await.ok()? };
    let _: Value = until("a checkpoint with the message", max_wait, witness).await?;
    let proposal = || async {
        let stats: Value = node.call("node_getValidatorsStats", json!([])).await.ok()?;
        stats["stats"]
            .as_object()?
            .iter()
            .find_map(|(address, own)| Some((address.clone(), own["lastProposal"]["slot"].as_u64()?)))
    };
    let (validator, slot) = until("a proposal in the official stats", max_wait, proposal).await?;
    let mut questions = QueryList::default();
    questions.ask("getL1ToL2MessageMembershipWitness", json!(["latest", message]));
    questions.ask("getL1ToL2MessageCheckpoint", json!([message]));
    questions.ask("isL1ToL2MessageSynced", json!([message]));
    questions.ask("findLeavesIndexes", json!(["latest", 3, [message]]));
    questions.ask("getValidatorStats", json!([validator, slot, slot.to_string()]));
    questions.ask("getValidatorStats", json!([validator, 1, 9_999]));
    questions.ask("getValidatorStats", json!([world.l1_info().inbox]));
    agreement::compare_all(world, official, "questions about L1", &questions.0, outcome).await?;
    let all: Value = replica.call("node_getValidatorsStats", json!([])).await?;
    let history = all["stats"][&validator]["history"].as_array().context("no stats of the validator")?;
    outcome.check(
        "the stats of all validators have that proposal",
        history.contains(&json!({ "slot": slot, "status": "checkpoint-mined" })),
    );
    Ok(())
}

impl QueryList {
    fn ask(&mut self, method: &str, params: Value) {
        let question = (format!("node_{method}"), params);
        if !self.0.contains(&question) {
            self.0.push(question);
        }
    }

    fn block(&mut self, number: u64, block: &Value, hash: &Value, tip: u64) {
        self.ask("getBlockByArchive", json!([block["archive"]["root"]]));
        self.ask("getBlockHeaderByArchive", json!([block["archive"]["root"]]));
        self.ask("getCheckpoints", json!([block["checkpointNumber"], 2]));
        self.ask("getCheckpointedBlocks", json!([number, 2]));
        self.ask("getBlockHashMembershipWitness", json!([hash, hash]));
        self.ask("getBlockHashMembershipWitness", json!(["latest", hash]));
        self.ask("findLeavesIndexes", json!([tip, 4, [hash, UNKNOWN]]));
        self.ask("getPublicLogs", json!([{ "fromBlock": number, "toBlock": number + 3 }]));
        self.ask("getContractClassLogs", json!([{ "fromBlock": number, "toBlock": number + 1 }]));
    }

    fn leaves(&mut self, anchor: u64, effect: &Value) {
        self.ask("findLeavesIndexes", json!([anchor, 0, effect["nullifiers"]]));
        self.ask("getNullifierMembershipWitness", json!([anchor, effect["nullifiers"][0]]));
        self.ask("getLowNullifierMembershipWitness", json!([anchor, effect["nullifiers"][0]]));
        self.ask("getPublicDataWitness", json!([anchor, effect["publicDataWrites"][0]["leafSlot"]]));
        if let Some(note_hash) = items(&effect["noteHashes"]).last() {
            self.ask("findLeavesIndexes", json!([anchor, 1, effect["noteHashes"]]));
            self.ask("getNoteHashMembershipWitness", json!([anchor, note_hash]));
        }
    }

    fn logs(&mut self, block: u64, effect: &Value) {
        let tags: Vec<&Value> = items(&effect["privateLogs"]).iter().map(|log| &log["fields"][0]).collect();
        (0..3).for_each(|page| self.ask("getPrivateLogsByTags", json!([tags, page])));
        self.ask("getPublicLogs", json!([{ "txHash": effect["txHash"] }]));
        self.ask("getContractClassLogs", json!([{ "txHash": effect["txHash"] }]));
        for log in items(&effect["publicLogs"]) {
            let (contract, tag) = (&log["contractAddress"], &log["fields"][0]);
            let first = json!({ "blockNumber": block, "blockHash": UNKNOWN, "txHash": UNKNOWN, "txIndex": 0, "logIndex": 0 });
            self.ask("getPublicLogsByTagsFromContract", json!([contract, [tag, UNKNOWN]]));
            self.ask("getPublicLogs", json!([{ "contractAddress": contract }]));
            self.ask("getPublicLogs", json!([{ "tag": tag }]));
            self.ask("getPublicLogs", json!([{ "afterLog": first, "toBlock": block + 1 }]));
        }
    }

    fn unknown(&mut self) {
        for method in ["getBlockByArchive", "getBlockByHash", "getL1ToL2MessageCheckpoint", "isL1ToL2MessageSynced"] {
            self.ask(method, json!([UNKNOWN]));
        }
        for method in ["getCheckpointsDataForEpoch", "getL2ToL1Messages"] {
            self.ask(method, json!([999_999]));
        }
        self.ask("getCheckpoints", json!([999_999, 50]));
        self.ask("getTxsByHash", json!([[UNKNOWN]]));
        self.ask("getPublicLogs", json!([{ "txHash": UNKNOWN }]));
        self.ask("getPublicDataWitness", json!([UNKNOWN, UNKNOWN]));
        self.ask("getPublicDataWitness", json!([999_999, UNKNOWN]));
        self.ask("getPrivateLogsByTags", json!([[UNKNOWN], null, UNKNOWN]));
    }

    fn malformed(&mut self) {
        self.ask("getCheckpoints", json!([0, 1]));
        self.ask("getCheckpointedBlocks", json!([1, 51]));
        self.ask("getTxsByHash", json!([vec![UNKNOWN; 51]]));
        self.ask("getPrivateLogsByTags", json!([vec![UNKNOWN; 101]]));
        self.ask("getPrivateLogsByTags", json!([[UNKNOWN], -1]));
        self.ask("findLeavesIndexes", json!(["latest", 0, vec![UNKNOWN; 101]]));
        self.ask("findLeavesIndexes", json!(["latest", 5, []]));
        self.ask("registerContractFunctionSignatures", json!([vec!["f()"; 101]]));
        self.ask("getNoteHashMembershipWitness", json!(["latest"]));
        self.ask("getPublicLogs", json!([7]));
        self.ask("simulatePublicCalls", json!([{}]));
    }
}

/// Returns one transaction for each way in which a simulation can succeed or fail.
fn simulation_cases(world: &World) -> [Tx; 7] {
    let good = [traffic::authorization()];
    let paid_by = |payer| {
        let mut tx = traffic::build_public_tx(world, &[], &good);
        tx.data.fee_payer = payer;
        tx
    };
    let unknown_function = [Call { calldata: vec![UNKNOWN], ..traffic::authorization() }];
    [
        traffic::build_tx(world, |_| ()),
        traffic::build_public_tx(world, &good, &good),
        traffic::build_public_tx(world, &good, &unknown_function),
        traffic::build_public_tx(world, &unknown_function, &[]),
        traffic::build_public_tx(world, &[], &[call(UNKNOWN, &[])]),
        paid_by(Fr::ZERO),
        paid_by(UNKNOWN),
    ]
}

/// Checks that a replica enforces its limits on simulation gas and on log page numbers. These are not compared with an official
/// node, which has neither limit.
async fn check_replica_limits(world: &World, replica: &Rpc, outcome: &mut ScenarioOutcome) -> Result<()> {
    let greedy = traffic::build_tx(world, |tx| tx.data.constants.gas_settings.gas_limits.l2_gas = 13_080_001);
    for (method, params, words) in [
        ("node_simulatePublicCalls", json!([greedy]), "exceeds maximum gas limit 13080000"),
        ("node_getPrivateLogsByTags", json!([[UNKNOWN], u64::MAX]), "Page must be at most 1000"),
    ] {
        outcome.check(format!("refused: {words}"), replica.call_raw(method, &params).await?["error"].to_string().contains(words));
    }
    Ok(())
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}
