//! Generates transactions that call random programs and log their output, so that the transactions' effects show what each
//! program computed.

use alloy_primitives::Address;
use ollin_avm::{Opcode, Tag};
use ollin_execution::PublishedContracts;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{L2ToL1Message, PrivateLog, SideEffects, Tx};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::builders::{Call, call, deploy, padded, part, returning, transaction};
use super::program::{self, OUTPUT_CELLS};

/// The number of new random programs that each transaction calls.
const PROGRAMS_PER_TX: usize = 12;

pub(super) fn generate(seed: u64, count: u64) -> (PublishedContracts, Vec<Tx>) {
    let (mut random, mut contracts) = (StdRng::seed_from_u64(seed), PublishedContracts::default());
    let observer = deploy(&mut contracts, &observer());
    let limits = (count..).zip(at_limits(&mut contracts));
    let mut transactions: Vec<Tx> = limits.map(|(number, calls)| transaction(number, &[], &calls, None)).collect();
    let mut programs = vec![observer];
    for number in 0..count {
        let calls: [Call; PROGRAMS_PER_TX] = std::array::from_fn(|index| {
            let program = deploy(&mut contracts, &program::generate(&mut random, &programs[programs.len().saturating_sub(30)..]));
            programs.push(program);
            // Occasionally call the program directly instead of through the observer contract, so that a revert in it reverts the
            // whole transaction phase.
            let is_direct = random.random_ratio(1, if index == 1 { 4 } else { 30 });
            Call {
                is_static: is_direct && random.random(),
                ..call(if is_direct { program } else { observer }, &[program, field(&mut random)])
            }
        });
        let mut tx = transaction(number, &calls[..1], &calls[2..], random.random_ratio(2, 3).then_some(&calls[1]));
        part(&mut tx).non_revertible.side_effects = side_effects(&mut random);
        part(&mut tx).revertible.side_effects = side_effects(&mut random);
        let priority = &mut tx.data.constants.gas_settings.max_priority_fees_per_gas;
        (priority.fee_per_da_gas, priority.fee_per_l2_gas) = (random.random_range(0..20), random.random_range(0..20));
        transactions.push(tx);
    }
    (contracts, transactions)
}

/// Returns the bytecode of the observer contract. It calls the contract named in its calldata, then logs the success flag, the
/// output's size, the remaining gas and the output.
fn observer() -> Vec<u8> {
    let [zero, size, l2_gas, da_gas, has_room, calldata, log] = [3, 4, 5, 6, 7, 10, 20];
    returning(|code| {
        code.set(zero, Tag::U32, 0).set(size, Tag::U32, 2).op(Opcode::CalldataCopy, &[size, zero, calldata]);
        code.set(l2_gas, Tag::U32, 400_000)
            .set(da_gas, Tag::U32, 2_000)
            .op(Opcode::Call, &[l2_gas, da_gas, calldata, size, calldata]);
        code.op(Opcode::SuccessCopy, &[log]).op(Opcode::ReturndataSize, &[log + 1]);
        code.with(Opcode::GetEnvVar, &[log + 2], 10).with(Opcode::GetEnvVar, &[log + 3], 11);
        // Copy the output only if it has the expected size. Output of any other size may extend past the end of memory, which
        // would halt the observer.
        code.set(size, Tag::U32, OUTPUT_CELLS).op(Opcode::Eq, &[size, log + 1, has_room]);
        code.emit(Opcode::Cast, &[has_room; 2], Tag::U32, Default::default()).op(Opcode::Mul, &[size, has_room, size]);
        code.op(Opcode::ReturndataCopy, &[size, zero, log + 4]);
        for cell in log..log + 4 {
            code.op(Opcode::Cast, &[cell; 2]);
        }
        code.set(size, Tag::U32, 4 + OUTPUT_CELLS).op(Opcode::EmitPublicLog, &[size, log])
    })
}

/// Returns the calls for transactions that exactly reach each per-transaction limit, and for transactions that exceed it by one.
/// Random programs never reach these limits.
fn at_limits(contracts: &mut PublishedContracts) -> Vec<Vec<Call>> {
    let effects = [
        (Opcode::Sstore, 2, 63),
        (Opcode::EmitNoteHash, 1, 64),
        (Opcode::EmitNullifier, 1, 63),
        (Opcode::SendL2ToL1Message, 2, 8),
    ];
    let mut calling = |bytecode: Vec<u8>| call(deploy(contracts, &bytecode), &[]);
    let mut transactions = Vec::new();
    for beyond in [0, 1] {
        for (opcode, addresses, limit) in effects {
            let numbers = 0..limit + beyond;
            let emits = returning(|code| {
                numbers.fold(code, |code, number| code.set(1, Tag::Field, number).op(opcode, &[1, 1][..addresses]))
            });
            transactions.push(vec![calling(emits)]);
        }
        transactions.push((0..21 + beyond).map(|_| calling(returning(|code| code))).collect());
    }
    transactions
}

fn side_effects(random: &mut StdRng) -> SideEffects {
    let message =
        L2ToL1Message { recipient: Address::new(random.random()), content: field(random), contract_address: field(random) };
    SideEffects {
        nullifiers: padded([field(random)]),
        note_hashes: padded((0..random.random_range(0..3)).map(|_| field(random))),
        l2_to_l1_messages: padded(vec![message; random.random_range(0..=4)]),
        private_logs: padded([PrivateLog { fields: [field(random); 16], emitted_length: 16 }]),
        ..SideEffects::default()
    }
}

fn field(random: &mut StdRng) -> Fr {
    Fr::from_u128(random.random())
}
