//! Builds transactions that publish and upgrade contracts on a running test chain, without a wallet. This works because the test
//! chain checks no proofs, so a call can name any sender.

use anyhow::{Context, Result};
use ollin_execution::deployment_nullifier;
use ollin_protocol::field::Fr;
use ollin_protocol::hash::{poseidon2_hash_bytes, poseidon2_hash_with_separator};
use ollin_protocol::tx::{CONTRACT_CLASS_REGISTRY, ContractClass, ContractClassLogHash, ContractInstance, PrivateLog, Tx};
use ollin_workload::GENERATOR_Y;
use ollin_workload::builders::{Call, call, padded};

use crate::traffic;
use crate::world::World;

const ONE: Fr = Fr::from_u64(1);
/// The value in the first field of a log that marks the log as the publication of a contract class.
const CLASS_TAG: &str = "0x20f5895a4e837356c2d551743df6bf642756dcd93cd31cbd37c556c90bf7f244";
const INSTANCE_TAG: &str = "0x1a7e1badb79abdd38c684b3c8306ffe7ecb33c69e3380d9855730aaaa83a21a8";
const INSTANCE_REGISTRY: Fr = Fr::from_u64(2);
const FEE_JUICE: Fr = Fr::from_u64(5);
/// The hash separator used to silo a nullifier, which ties it to its contract. Source: npm @aztec/constants 4.1.2.
const SILOED_NULLIFIER: u32 = 57_496_191;

/// A published contract instance, together with the class that was published for it.
#[derive(Clone, Copy, Debug)]
pub struct TestContract {
    pub address: Fr,
    /// The id of the class that the instance was deployed with.
    pub class_id: Fr,
}

impl TestContract {
    /// Returns the calls with which the contract sets its upgrade delay to `delay` seconds and schedules an upgrade to the class
    /// of `other`.
    pub fn upgrade(self, delay: u64, other: Self) -> Vec<Call> {
        let ask = |function, argument| Call { sender: self.address, ..call(INSTANCE_REGISTRY, &[selector(function), argument]) };
        vec![ask("set_update_delay(u64)", Fr::from_u64(delay)), ask("update((Field))", other.class_id)]
    }
}

/// Returns the public call that adds `amount` to the fee juice balance of `payer`, as happens when a deposit from L1 is claimed.
pub fn deposit(payer: Fr, amount: u128) -> Call {
    let calldata = [selector("_increase_public_balance((Field),u128)"), payer, Fr::from_u128(amount)];
    Call { sender: FEE_JUICE, ..call(FEE_JUICE, &calldata) }
}

/// Returns the transaction that publishes a class with this code and one instance of it.
///
/// # Errors
/// When the code is too long.
pub fn publication(world: &World, code: &[u8]) -> Result<(Tx, TestContract)> {
    let id = ContractClass { id: ONE, artifact_hash: ONE, private_functions_root: ONE, packed_bytecode: code.to_vec() }
        .compute_id()?;
    let mut class = vec![CLASS_TAG.parse()?, id, ONE, ONE, ONE, Fr::from_u64(code.len() as u64)];
    for chunk in code.chunks(31) {
        let mut word = [0; 32];
        word[1..=chunk.len()].copy_from_slice(chunk);
        class.push(Fr::from_be_bytes(&word)?);
    }
    // Use the curve's generator, (1, y), for all of the instance's public keys.
    let mut fields = [ONE; 16];
    (fields[0], fields[4]) = (INSTANCE_TAG.parse()?, id);
    for y in [7, 9, 11, 13] {
        fields[y] = Fr::from_be_bytes(&GENERATOR_Y.to_be_bytes())?;
    }
    let address = ContractInstance::from_log(&fields)?.and_then(|instance| instance.derive_address()).context("no address")?;
    fields[1] = address;
    let length = u32::try_from(class.len())?;
    let tx = traffic::build_tx(world, |tx| {
        tx.contract_class_logs.push(padded(class));
        let hash =
            ContractClassLogHash { value: tx.contract_class_logs[0].hash(), length, contract_address: CONTRACT_CLASS_REGISTRY };
        let effects = traffic::side_effects(tx);
        effects.contract_class_logs = padded([hash]);
        effects.private_logs = padded([PrivateLog { fields, emitted_length: 16 }]);
        effects.nullifiers = padded([
            deployment_nullifier(address),
            poseidon2_hash_with_separator(&[CONTRACT_CLASS_REGISTRY, id], SILOED_NULLIFIER),
        ]);
    });
    Ok((tx, TestContract { address, class_id: id }))
}

fn selector(signature: &str) -> Fr {
    Fr::from_u64(poseidon2_hash_bytes(signature.as_bytes()).to_u256().wrapping_to::<u32>().into())
}
