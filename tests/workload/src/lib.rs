//! Runs the same transactions through Ollin's execution engine and the official simulator (`workload.mjs`), and compares the
//! results. No node is involved.

#[path = "../../../node/chain/execution/tests/builders/mod.rs"]
pub mod builders;
mod program;
mod random;

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::hex;
use anyhow::{Context, Result, ensure};
use ollin_avm::CallEnd;
use ollin_dev_l1::FundedAccounts;
use ollin_execution::{AllowList, BlockExecution, ExecutionRuntime, PublishedContracts, SkipReason};
use ollin_protocol::blob::TxEffect;
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::fee_juice_balance_slot;
use ollin_protocol::tx::{Gas, Tx};
use ollin_world_state::{WorldState, column_families, table_options};
use rocksdb::{DB, Options, WriteBatch};
use rustix::time::{ClockId, clock_gettime};
use serde::Deserialize;
use serde_json::json;

use self::builders::{CONDITIONS, deployments};
pub use self::program::GENERATOR_Y;

/// The L1-to-L2 messages that the test state starts with, as the first leaves of the message tree.
const MESSAGES: [Fr; 2] = [Fr::from_u64(1), Fr::from_u64(2)];

/// A set of contracts, and transactions that run in order after all contracts are deployed. The transactions are executed without
/// being validated first.
#[derive(Debug, Default)]
pub struct Workload {
    pub contracts: PublishedContracts,
    pub transactions: Vec<Tx>,
}

/// The result of executing one transaction, in Ollin or in the official simulator.
#[derive(Debug)]
pub struct TxRun {
    /// The effect and gas on which Ollin and the official simulator must agree, or `None` if the transaction failed.
    pub result: Option<IncludedTx>,
    pub failure: Option<String>,
    /// The way in which each public call ended. This is empty for the official simulator, which does not report it.
    pub ends: Vec<CallEnd>,
    /// The CPU time that the execution used, in microseconds. For the official simulator it includes the updates of the state
    /// trees, which cannot be measured separately. For Ollin it excludes them.
    pub processor_us: u64,
}

/// The effect that executing a transaction produced, and the gas that it used. Only a transaction whose execution did not fail
/// has this result.
#[derive(Debug, PartialEq, Eq)]
pub struct IncludedTx {
    pub effect: TxEffect,
    /// The gas billed, followed by the total gas used.
    pub gas: [Gas; 2],
}

/// A [`TxRun`] in the JSON form that `workload.mjs` writes.
#[derive(Deserialize)]
struct OfficialTxRun {
    result: Option<(String, [Gas; 2])>,
    failure: Option<String>,
    processor_us: u64,
}

impl Workload {
    /// Generates `count` transactions that call random programs. They are preceded by fixed transactions that reach and exceed
    /// each per-transaction limit.
    pub fn random(seed: u64, count: u64) -> Self {
        let (contracts, transactions) = random::generate(seed, count);
        Self { contracts, transactions }
    }

    /// Executes the transactions with Ollin's engine, using a new database in `directory`. Each transaction is committed, so that
    /// the next reads its state from the database.
    ///
    /// # Errors
    /// When the database fails, or a transaction cannot be executed at all.
    pub fn run_with_ollin(&self, directory: &Path) -> Result<Vec<TxRun>> {
        std::fs::create_dir_all(directory)?;
        let mut options = Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let db = Arc::new(DB::open_cf_descriptors(&options, directory, column_families(&table_options(32 << 20)))?);
        let state = WorldState::open(Arc::clone(&db), &FundedAccounts::TestAccounts.genesis())?;
        let (runtime, deployments) =
            (ExecutionRuntime::new(self.contracts.clone(), AllowList::default()), deployments(&self.contracts));
        let (mut runs, mut fork) = (Vec::new(), state.fork()?);
        fork.begin_checkpoint(&MESSAGES)?;
        for tx in deployments.iter().chain(&self.transactions) {
            let (run, mut batch) =
                (run(&BlockExecution::new(fork.clone(), CONDITIONS, Arc::clone(&runtime)), tx)?, WriteBatch::default());
            run.result.iter().try_for_each(|included| fork.apply(&included.effect))?;
            state.commit(&[fork.seal()?.close(tx.hash.get())?], &mut batch)?;
            db.write(batch)?;
            fork = state.fork()?;
            runs.push(run);
        }
        Ok(runs.split_off(deployments.len()))
    }

    /// Executes the transactions with the official simulator, as an official node does when it builds or re-executes a block.
    /// `launcher` is the script that `deploy/setup/official-node` prints.
    ///
    /// # Errors
    /// When the official software is missing or fails.
    pub fn run_with_official(&self, launcher: &Path, directory: &Path) -> Result<Vec<TxRun>> {
        std::fs::create_dir_all(directory)?;
        let [script, input, output] = ["workload.mjs", "input", "runs.json"].map(|name| directory.join(name));
        let deployments = deployments(&self.contracts);
        let transactions = deployments.iter().chain(&self.transactions).map(|tx| hex::encode(tx.to_bytes()));
        std::fs::write(&script, include_str!("workload.mjs"))?;
        std::fs::write(&input, std::iter::once(self.initial_state_json()?).chain(transactions).collect::<Vec<_>>().join("\n"))?;
        let mut command = Command::new(launcher);
        let ended =
            command.arg("script").args([&script, &input, &output]).env("LOG_LEVEL", "error").env("TMPDIR", directory).output()?;
        ensure!(ended.status.success(), "the official simulator failed: {}", String::from_utf8_lossy(&ended.stderr));
        std::fs::remove_file(input)?;
        let written: Vec<OfficialTxRun> = serde_json::from_slice(&std::fs::read(output)?)?;
        ensure!(written.len() == deployments.len() + self.transactions.len(), "the official simulator has left some out");
        written.into_iter().skip(deployments.len()).map(OfficialTxRun::read).collect()
    }

    /// Returns the initial state that `workload.mjs` needs, as JSON. It has the block's parameters, the payer's balance, the L1
    /// messages and the contracts.
    fn initial_state_json(&self) -> Result<String> {
        let slot = fee_juice_balance_slot(self.transactions.first().context("no transaction")?.data.fee_payer);
        let balance =
            FundedAccounts::TestAccounts.genesis().public_data().iter().find(|leaf| leaf.key == slot).and_then(|leaf| leaf.value);
        let classes: Vec<_> =
            self.contracts.classes.values().map(|class| (class.id, hex::encode(&class.packed_bytecode))).collect();
        let instances = self.contracts.instances.values();
        let instances: Vec<_> =
            instances.map(|one| [one.address, one.original_class_id, one.deployer, one.initialization_hash]).collect();
        let chain = json!({
            "block": CONDITIONS.block, "timestamp": CONDITIONS.timestamp,
            "fees": [CONDITIONS.gas_fees.fee_per_da_gas, CONDITIONS.gas_fees.fee_per_l2_gas],
            "balance": (slot, balance), "messages": MESSAGES, "classes": classes, "instances": instances,
        });
        Ok(chain.to_string())
    }
}

impl OfficialTxRun {
    fn read(self) -> Result<TxRun> {
        let included = |(effect, gas)| anyhow::Ok(IncludedTx { effect: TxEffect::from_bytes(&hex::decode(effect)?)?, gas });
        Ok(TxRun {
            result: self.result.map(included).transpose()?,
            failure: self.failure,
            ends: Vec::new(),
            processor_us: self.processor_us,
        })
    }
}

/// Checks that Ollin and the official simulator produced the same effects and gas for each transaction.
///
/// # Errors
/// At the first difference only, because later differences may follow from it.
pub fn compare(ours: &[TxRun], official: &[TxRun]) -> Result<()> {
    for (index, (ours, official)) in ours.iter().zip(official).enumerate() {
        ensure!(ours.result == official.result, "transaction {index} differs:\nhere {ours:?}\nofficially {official:?}");
    }
    Ok(())
}

fn run(block: &BlockExecution, tx: &Tx) -> Result<TxRun> {
    let processor = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime));
    let (before, executed, after) = (processor()?, block.simulate(tx), processor()?);
    let mut run = TxRun { result: None, failure: None, ends: Vec::new(), processor_us: (after - before).as_micros().try_into()? };
    match executed {
        Ok(executed) => {
            run.ends = executed.calls.iter().map(|call| call.end).collect();
            run.result = Some(IncludedTx { effect: executed.effect, gas: [executed.billed_gas, executed.total_gas] });
        }
        Err(SkipReason::Failed(failure)) => run.failure = Some(failure.to_string()),
        Err(left) => return Err(left.into()),
    }
    Ok(run)
}
