//! Fuzz tests that run hostile bytecode on a real world state, and parse hostile allow lists.

#![allow(clippy::unwrap_used, reason = "a test stops where it fails")]
#![allow(dead_code, unreachable_pub, reason = "helpers of other tests, of which not all is needed")]

#[path = "../tests/builders/mod.rs"]
mod builders;
#[path = "../../world-state/tests/database/mod.rs"]
mod database;

use alloy_primitives::hex;
use ollin_avm::{Assembler, CallEnd, ExceptionalHalt, Opcode, Tag};
use ollin_dev_l1::FundedAccounts;
use ollin_fuzz::Fuzz;
use ollin_protocol::field::Fr;
use serde_json::Value;

use self::builders::{CONDITIONS, call, deploy_at, endless, transaction};
use self::database::Database;
use crate::{
    AllowList, BlockExecution, ExecutionFailure, ExecutionRuntime, Payment, PublishedContracts, SkipReason, deployment_nullifier,
};

const CONTRACT: Fr = Fr::from_u64(100);

/// The maximum L2 gas of a wallet's simulation. It is twice the limit for a transaction in a block.
const MAX_L2_GAS: u32 = 13_080_000;
/// The maximum memory that one fuzzed program may hold at once, including the spare capacity of growing vectors.
const MAX_BYTES: usize = 400 << 20;

/// Returns a function that runs bytecode with `MAX_L2_GAS` and asserts that the resulting effect can be encoded in a blob.
fn runner() -> impl Fn(&[u8]) -> CallEnd {
    let database = Database::begin(&FundedAccounts::TestAccounts.genesis());
    let mut tx = transaction(1, &[], &[call(CONTRACT, &[1, 2, 3].map(Fr::from_u64))], None);
    tx.data.constants.gas_settings.gas_limits.l2_gas = MAX_L2_GAS;
    move |bytecode| {
        let (mut contracts, mut fork) = (PublishedContracts::default(), database.state().fork().unwrap());
        deploy_at(&mut contracts, CONTRACT, CONTRACT, bytecode);
        fork.insert_nullifier(deployment_nullifier(CONTRACT)).unwrap();
        let executed = match BlockExecution::new(fork, CONDITIONS, ExecutionRuntime::new(contracts, AllowList::default()))
            .preview(&tx, Payment::Enforced)
        {
            Err(SkipReason::Failed(ExecutionFailure::Writes(_))) => return CallEnd::Returned,
            other => other.unwrap(),
        };
        let (end, fields) = (executed.calls[0].end, executed.effect.to_fields().unwrap().to_fields().len());
        assert!(end == CallEnd::Returned || fields == 6, "a revert leaves marker, hash, fee, nullifier and the fee's write");
        end
    }
}

/// Returns programs that each use as much memory or call depth as their gas allows.
fn bombs() -> Vec<Vec<u8>> {
    let [zero, most, own, pointer, step, size] = [1, 2, 3, 4, 5, 6];
    let start = |first: u32, stride: u32| {
        let mut code = Assembler::default();
        code.set(zero, Tag::U32, 0).set(most, Tag::U32, u32::MAX).with(Opcode::GetEnvVar, &[own], 0);
        code.set(pointer, Tag::U32, first).set(step, Tag::U32, stride).set(size, Tag::U32, 1_999_000);
        code
    };
    let (far, recursion) = (start(1 << 31, 4_000), [most, most, own, most, 0]);
    vec![
        endless(&far, |code| code),
        endless(&far, |code| code.with(Opcode::DebugLog, &[zero, 0, 0, step], 1_000).op(Opcode::DebugLog, &[zero, 0, 0, most])),
        endless(&far, |code| code.with(Opcode::InternalCall, &[], far.bytecode.len())),
        endless(&far, |code| code.mode(1 << 2).op(Opcode::Mov, &[own, pointer]).op(Opcode::Add, &[pointer, step, pointer])),
        endless(&far, |code| code.mode(1 << 4).op(Opcode::CalldataCopy, &[size, zero, pointer])),
        endless(&far, |code| code.op(Opcode::CalldataCopy, &[most, zero, 0])),
        endless(&far, |code| code.op(Opcode::EmitPublicLog, &[most, 0])),
        endless(&start(1 << 31, 2), |code| {
            code.set(7, Tag::U1, 1).mode(1 << 8).op(Opcode::ToRadixBe, &[own, step, size, 7, pointer])
        }),
        endless(&start((1 << 17) - 1, 0), |code| code.mode(1 << 2).op(Opcode::Mov, &[own, pointer]).op(Opcode::Call, &recursion)),
        // Each nested call allocates one memory page more than a power of two.
        endless(&start(1 << 31, 1 << 16), |code| {
            code.mode(1 << 4).op(Opcode::CalldataCopy, &[step, zero, pointer]).op(Opcode::Call, &recursion)
        }),
    ]
}

#[test]
fn resource_exhausting_bytecode_runs_out_of_gas() {
    let run = runner();
    for (index, bomb) in bombs().iter().enumerate() {
        assert_eq!(run(bomb), CallEnd::Halted(ExceptionalHalt::OutOfGas), "bomb {index}");
    }
}

#[test]
fn fuzzed_bytecode_terminates_within_the_memory_limit() {
    let vectors: Value =
        serde_json::from_str(include_str!("../../../../consensus/aztec-protocol/fixtures/avm-micro.json")).unwrap();
    let programs =
        vectors["programs"].as_array().unwrap().iter().map(|program| hex::decode(program["bytecode"].as_str().unwrap()).unwrap());
    let run = runner();
    Fuzz::new("bytecode").seeds(programs.chain(bombs())).base_memory_bytes(MAX_BYTES).run(|bytecode| _ = run(bytecode));
}

#[test]
fn a_fuzzed_allow_list_parses_exactly_when_all_its_entries_parse() {
    let seed = format!("I:{CONTRACT}:0x01020304:os+rn+cl=4, C:{CONTRACT}:0x01020304");
    Fuzz::new("allow-list").seeds([seed.into_bytes()]).dictionary(&[":os", "+rn", "+cl=", ",C:"]).run(|bytes| {
        let (text, is_read) = (String::from_utf8_lossy(bytes), |text: &str| text.parse::<AllowList>().is_ok());
        assert_eq!(is_read(&text), text.split(',').all(is_read));
    });
}
