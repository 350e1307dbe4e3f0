//! Test helpers that build contracts and transactions with public calls, without a wallet.

use ollin_avm::{Assembler, Opcode, Tag};
use ollin_dev_l1::test_transaction;
use ollin_execution::{BlockConditions, PublishedContracts, deployment_nullifier};
use ollin_protocol::field::Fr;
use ollin_protocol::header::GasFees;
use ollin_protocol::tx::{
    Calldata, ContractClass, ContractInstance, Gas, KernelEnd, MAX_NULLIFIERS, Padded, PublicCallRequest, PublicKeys, PublicPart,
    SideEffects, Tx,
};
use ollin_protocol::units::BlockNumber;

/// The block parameters that the test transactions are built for, on a chain with funded test accounts.
pub const CONDITIONS: BlockConditions = BlockConditions {
    block: BlockNumber::new(2),
    timestamp: 1_000,
    gas_fees: GasFees { fee_per_da_gas: 2, fee_per_l2_gas: 10 },
    mana_limit: 200_000_000,
};

pub const VERSION: u64 = 7;

pub const TEARDOWN_GAS: Gas = Gas { da_gas: 10_000, l2_gas: 800_000 };

/// A public call that a transaction's private functions enqueue.
#[derive(Clone, Debug, Default)]
pub struct Call {
    pub contract: Fr,
    pub sender: Fr,
    /// True if the call must not change state.
    pub is_static: bool,
    pub calldata: Vec<Fr>,
}

/// Creates a non-static call from an arbitrary fixed sender.
pub fn call(contract: Fr, calldata: &[Fr]) -> Call {
    Call { contract, sender: Fr::from_u64(42), is_static: false, calldata: calldata.to_vec() }
}

/// Builds a transaction with the given public calls and the maximum L2 gas limit. Its only nullifier is derived from `seed`. Its
/// hash is not recomputed and does not match its contents.
pub fn transaction(seed: u64, setup: &[Call], application: &[Call], teardown: Option<&Call>) -> Tx {
    let (mut tx, mut part) = (test_transaction(VERSION, seed), PublicPart::default());
    let mut request = |call: &Call| {
        let calldata = Calldata::new(call.calldata.clone());
        let calldata_hash = calldata.hash;
        tx.calldata.push(calldata);
        PublicCallRequest {
            msg_sender: call.sender,
            contract_address: call.contract,
            is_static_call: call.is_static,
            calldata_hash,
        }
    };
    part.non_revertible.calls = padded(setup.iter().map(&mut request));
    part.revertible.calls = padded(application.iter().map(&mut request));
    part.teardown = teardown.map(request).unwrap_or_default();
    part.non_revertible.side_effects.nullifiers = padded(tx.data.nullifiers().take(1));
    let (settings, set_aside) = (&mut tx.data.constants.gas_settings, teardown.map_or_else(Gas::default, |_| TEARDOWN_GAS));
    settings.gas_limits = Gas { da_gas: 196_608, l2_gas: 6_540_000 };
    settings.teardown_gas_limits = TEARDOWN_GAS;
    settings.max_fees_per_gas.fee_per_da_gas = 10;
    tx.data.gas_used = Gas { da_gas: 96 + set_aside.da_gas, l2_gas: 540_000 + set_aside.l2_gas };
    tx.data.end = KernelEnd::Public(Box::new(part));
    tx
}

/// Returns the public part of a transaction that was built by [`transaction`].
pub fn part(tx: &mut Tx) -> &mut PublicPart {
    let KernelEnd::Public(part) = &mut tx.data.end else { panic!("it has no public calls") };
    part
}

/// Adds a test contract with a new class to `contracts`, and returns its address. Addresses are assigned in sequence from 100.
/// The address and the class id are made up rather than derived by hashing.
pub fn deploy(contracts: &mut PublishedContracts, bytecode: &[u8]) -> Fr {
    let number = 100 + contracts.instances.len() as u64;
    deploy_at(contracts, Fr::from_u64(number), Fr::from_u64(number << 32), bytecode).address
}

/// Adds a contract at `address`, together with its class `id` that holds `bytecode`.
pub fn deploy_at<'a>(contracts: &'a mut PublishedContracts, address: Fr, id: Fr, bytecode: &[u8]) -> &'a mut ContractInstance {
    let class =
        ContractClass { id, artifact_hash: Fr::ZERO, private_functions_root: Fr::ZERO, packed_bytecode: bytecode.to_vec() };
    contracts.classes.insert(id, class);
    contracts.instances.entry(address).or_insert(ContractInstance {
        address,
        salt: Fr::ZERO,
        original_class_id: id,
        initialization_hash: Fr::ZERO,
        public_keys: PublicKeys::default(),
        deployer: Fr::from_u64(42),
    })
}

/// Builds private transactions that emit each contract's deployment nullifier. Public code treats a contract as existing only
/// once that nullifier is in the state.
pub fn deployments(contracts: &PublishedContracts) -> Vec<Tx> {
    let nullifiers: Vec<Fr> = contracts.instances.keys().copied().map(deployment_nullifier).collect();
    let emitting = |nullifiers: &[Fr]| {
        let mut tx = transaction(0, &[], &[], None);
        tx.data.end =
            KernelEnd::Rollup(Box::new(SideEffects { nullifiers: padded(nullifiers.to_vec()), ..SideEffects::default() }));
        tx
    };
    nullifiers.chunks(MAX_NULLIFIERS).map(emitting).collect()
}

/// Assembles a program that runs `body` and returns memory cell 1.
pub fn returning(body: impl FnOnce(&mut Assembler) -> &mut Assembler) -> Vec<u8> {
    body(&mut Assembler::default()).set(2, Tag::U32, 1).op(Opcode::Return, &[2, 1]).bytecode.clone()
}

/// Assembles a program that runs `start` and then repeats `body` until it runs out of gas.
pub fn endless(start: &Assembler, body: impl Fn(&mut Assembler) -> &mut Assembler) -> Vec<u8> {
    let mut code = start.clone();
    (0..100).fold(&mut code, |code, _| body(code)).with(Opcode::Jump, &[], start.bytecode.len());
    code.bytecode
}

/// Collects items into a fixed-width padded list, as used in kernel outputs.
pub fn padded<T: Default + PartialEq, const N: usize>(items: impl IntoIterator<Item = T>) -> Padded<T, N> {
    Padded::new(items.into_iter().collect()).expect("tests keep to the kernels' widths")
}
