//! A contract that does nothing but the slowest instruction, and ends well.

use anyhow::{Context, Result};
use ollin_avm::Opcode;
use ollin_execution::deployment_nullifier;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{CONTRACT_CLASS_REGISTRY, ContractClass, ContractClassLogHash, ContractInstance, PrivateLog, Tx};

use crate::replica::Replica;
use crate::traffic;
use crate::workload::GENERATOR_Y;
use crate::workload::made::{self, padded, returning};
use crate::world::World;

const PERMUTATIONS: usize = 4_000;
const ONE: Fr = Fr::from_u64(1);
/// The first fields of the logs that publish a class and an instance.
const CLASS_TAG: &str = "0x20f5895a4e837356c2d551743df6bf642756dcd93cd31cbd37c556c90bf7f244";
const INSTANCE_TAG: &str = "0x1a7e1badb79abdd38c684b3c8306ffe7ecb33c69e3380d9855730aaaa83a21a8";

/// The transaction that publishes class and instance, and the contract's address.
pub(super) fn publication(world: &World) -> Result<(Tx, Fr)> {
    let code = returning(|code| (0..PERMUTATIONS).fold(code, |code, _| code.op(Opcode::Poseidon2, &[8, 8])));
    let id =
        ContractClass { id: ONE, artifact_hash: ONE, private_functions_root: ONE, packed_bytecode: code.clone() }.compute_id()?;
    let mut class = vec![CLASS_TAG.parse()?, id, ONE, ONE, ONE, Fr::from_u64(code.len() as u64)];
    for chunk in code.chunks(31) {
        let mut word = [0; 32];
        word[1..=chunk.len()].copy_from_slice(chunk);
        class.push(Fr::from_be_bytes(&word)?);
    }
    // Every key is the curve's generator, (1, y).
    let mut fields = [ONE; 16];
    (fields[0], fields[4]) = (INSTANCE_TAG.parse()?, id);
    for y in [7, 9, 11, 13] {
        fields[y] = Fr::from_be_bytes(&GENERATOR_Y.to_be_bytes())?;
    }
    let address = ContractInstance::from_log(&fields)?.and_then(|instance| instance.derive_address()).context("no address")?;
    fields[1] = address;
    let length = u32::try_from(class.len())?;
    let tx = traffic::made(world, |tx| {
        tx.contract_class_logs.push(padded(class));
        let hash =
            ContractClassLogHash { value: tx.contract_class_logs[0].hash(), length, contract_address: CONTRACT_CLASS_REGISTRY };
        let effects = traffic::side_effects(tx);
        effects.contract_class_logs = padded([hash]);
        effects.private_logs = padded([PrivateLog { fields, emitted_length: 16 }]);
        effects.nullifiers = padded([deployment_nullifier(address)]);
    });
    Ok((tx, address))
}

pub(super) fn call(world: &World, address: Fr) -> Tx {
    traffic::made_public(world, &[], &[made::call(address, &[])])
}

/// The longest that a replica has taken to execute and hash a block, by its log.
pub(super) fn slowest_block_ms(replica: &Replica) -> Result<u64> {
    let log = std::fs::read_to_string(replica.log_path())?;
    let took = |line: &str| line.split_once("took_ms=")?.1.split_whitespace().next()?.parse().ok();
    log.lines().filter(|line| line.contains("block executed")).filter_map(took).max().context("no block was executed")
}
