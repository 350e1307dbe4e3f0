//! The same transactions through our execution and through the official simulator (`workload.mjs`), without a node.

#[path = "../../node/execution/tests/made/mod.rs"]
pub mod made;
mod program;
mod random;

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use alloy::hex;
use anyhow::{Context, Result, ensure};
use ollin_avm::End;
use ollin_dev_l1::Funded;
use ollin_execution::{AllowList, Block, Left, Published, Runtime};
use ollin_protocol::blob::TxEffect;
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::fee_juice_balance_slot;
use ollin_protocol::tx::{Gas, Tx};
use ollin_world_state::{WorldState, column_families, table_options};
use rocksdb::{DB, Options, WriteBatch};
use rustix::time::{ClockId, clock_gettime};
use serde::Deserialize;
use serde_json::json;

use self::made::{CONDITIONS, deployments};
pub use self::program::GENERATOR_Y;
use crate::official::wrapper;

/// The first leaves of the tree of messages from L1.
const MESSAGES: [Fr; 2] = [Fr::from_u64(1), Fr::from_u64(2)];

/// Contracts, and transactions that run one after the other once all are deployed. No validator sees them.
#[derive(Debug, Default)]
pub struct Workload {
    /// The contracts.
    pub contracts: Published,
    /// The transactions.
    pub transactions: Vec<Tx>,
}

/// What became of one transaction.
#[derive(Debug)]
pub struct Run {
    /// What both sides must agree on; `None` if it has failed.
    pub result: Option<Included>,
    /// Why it has failed.
    pub failure: Option<String>,
    /// How its calls have ended. The official side does not say.
    pub ends: Vec<End>,
    /// Processor time. The official one has the tree work in it, which cannot be had apart; ours does not.
    pub processor_us: u64,
}

/// A transaction as a block has it.
#[derive(Debug, PartialEq, Eq)]
pub struct Included {
    /// Its effect.
    pub effect: TxEffect,
    /// Billed, and used.
    pub gas: [Gas; 2],
}

/// A [`Run`] as the script writes it.
#[derive(Deserialize)]
struct Written {
    result: Option<(String, [Gas; 2])>,
    failure: Option<String>,
    processor_us: u64,
}

impl Workload {
    /// So many transactions of random programs, after some at every limit.
    pub fn random(seed: u64, count: u64) -> Self {
        let (contracts, transactions) = random::draw(seed, count);
        Self { contracts, transactions }
    }

    /// Runs them here, in a new directory. Each is committed, so that the next one reads from the database.
    ///
    /// # Errors
    /// When the database fails, or a transaction is not fit to be run.
    pub fn ours(&self, directory: &Path) -> Result<Vec<Run>> {
        std::fs::create_dir_all(directory)?;
        let mut options = Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let db = Arc::new(DB::open_cf_descriptors(&options, directory, column_families(&table_options(32 << 20)))?);
        let state = WorldState::open(Arc::clone(&db), &Funded::TestAccounts.genesis())?;
        let (runtime, deployments) = (Runtime::new(self.contracts.clone(), AllowList::default()), deployments(&self.contracts));
        let (mut runs, mut fork) = (Vec::new(), state.fork()?);
        fork.begin_checkpoint(&MESSAGES)?;
        for tx in deployments.iter().chain(&self.transactions) {
            let (run, mut batch) = (run(&Block::new(fork.clone(), CONDITIONS, Arc::clone(&runtime)), tx)?, WriteBatch::default());
            run.result.iter().try_for_each(|included| fork.apply(&included.effect))?;
            state.commit(&[fork.seal()?.close(tx.hash.get())?], &mut batch)?;
            db.write(batch)?;
            fork = state.fork()?;
            runs.push(run);
        }
        Ok(runs.split_off(deployments.len()))
    }

    /// Runs them as an official node does when it builds or repeats a block.
    ///
    /// # Errors
    /// When the official software is missing or fails.
    pub fn official(&self, directory: &Path) -> Result<Vec<Run>> {
        std::fs::create_dir_all(directory)?;
        let [script, input, output] = ["workload.mjs", "input", "runs.json"].map(|name| directory.join(name));
        let deployments = deployments(&self.contracts);
        let transactions = deployments.iter().chain(&self.transactions).map(|tx| hex::encode(tx.to_bytes()));
        std::fs::write(&script, include_str!("workload.mjs"))?;
        std::fs::write(&input, std::iter::once(self.chain()?).chain(transactions).collect::<Vec<_>>().join("\n"))?;
        let mut command = Command::new(wrapper()?);
        let ended =
            command.arg("script").args([&script, &input, &output]).env("LOG_LEVEL", "error").env("TMPDIR", directory).output()?;
        ensure!(ended.status.success(), "the official simulator failed: {}", String::from_utf8_lossy(&ended.stderr));
        std::fs::remove_file(input)?;
        let written: Vec<Written> = serde_json::from_slice(&std::fs::read(output)?)?;
        ensure!(written.len() == deployments.len() + self.transactions.len(), "the official simulator has left some out");
        written.into_iter().skip(deployments.len()).map(Written::read).collect()
    }

    /// What the script needs before the first transaction.
    fn chain(&self) -> Result<String> {
        let slot = fee_juice_balance_slot(self.transactions.first().context("no transaction")?.data.fee_payer);
        let balance =
            Funded::TestAccounts.genesis().public_data().iter().find(|leaf| leaf.key == slot).and_then(|leaf| leaf.value);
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

impl Written {
    fn read(self) -> Result<Run> {
        let included = |(effect, gas)| anyhow::Ok(Included { effect: TxEffect::from_bytes(&hex::decode(effect)?)?, gas });
        Ok(Run {
            result: self.result.map(included).transpose()?,
            failure: self.failure,
            ends: Vec::new(),
            processor_us: self.processor_us,
        })
    }
}

/// Compares effects and gas.
///
/// # Errors
/// The first difference: later ones may follow from it.
pub fn compare(ours: &[Run], official: &[Run]) -> Result<()> {
    for (index, (ours, official)) in ours.iter().zip(official).enumerate() {
        ensure!(ours.result == official.result, "transaction {index} differs:\nhere {ours:?}\nofficially {official:?}");
    }
    Ok(())
}

fn run(block: &Block, tx: &Tx) -> Result<Run> {
    let processor = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime));
    let (before, executed, after) = (processor()?, block.simulate(tx), processor()?);
    let mut run = Run { result: None, failure: None, ends: Vec::new(), processor_us: (after - before).as_micros().try_into()? };
    match executed {
        Ok(executed) => {
            run.ends = executed.calls.iter().map(|call| call.end).collect();
            run.result = Some(Included { effect: executed.effect, gas: [executed.billed_gas, executed.total_gas] });
        }
        Err(Left::Failed(failure)) => run.failure = Some(failure.to_string()),
        Err(left) => return Err(left.into()),
    }
    Ok(run)
}
