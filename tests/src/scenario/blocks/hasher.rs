//! A test contract whose calls are slow to execute. It repeats the AVM's slowest instruction, the Poseidon2 permutation, and then
//! returns successfully.

use anyhow::{Context, Result};
use ollin_avm::Opcode;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::Tx;
use ollin_workload::builders::{self, returning};

use crate::replica::ReplicaProcess;
use crate::world::World;
use crate::{contract, traffic};

const PERMUTATIONS: usize = 4_000;

/// Returns the transaction that publishes the contract's class and instance, and the contract's address.
pub(super) fn publication(world: &World) -> Result<(Tx, Fr)> {
    let code = returning(|code| (0..PERMUTATIONS).fold(code, |code, _| code.op(Opcode::Poseidon2, &[8, 8])));
    contract::publication(world, &code).map(|(tx, contract)| (tx, contract.address))
}

pub(super) fn call(world: &World, address: Fr) -> Tx {
    traffic::build_public_tx(world, &[], &[builders::call(address, &[])])
}

/// Returns the longest time, in milliseconds, that `replica` took to execute and hash a block, according to its log file.
pub(super) fn slowest_block_ms(replica: &ReplicaProcess) -> Result<u64> {
    let log = std::fs::read_to_string(replica.log_path())?;
    let took = |line: &str| line.split_once("took_ms=")?.1.split_whitespace().next()?.parse().ok();
    log.lines().filter(|line| line.contains("block executed")).filter_map(took).max().context("no block was executed")
}
