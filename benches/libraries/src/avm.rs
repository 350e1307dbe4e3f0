//! Measures public execution against the official simulator. The workloads are a token's calls, compiled hash functions, and each
//! opcode repeated until the transaction runs out of gas.

use alloy_primitives::{U256, hex};
use anyhow::{Context, Result, ensure};
use ollin_avm::{Assembler, CallEnd, ExceptionalHalt, Opcode, Tag};
use ollin_bench_report::{ReportSection, median, ms, ratio};
use ollin_protocol::field::Fr;
use ollin_protocol::hash::sha256_pair;
use ollin_workload::builders::{Call, call, deploy, deploy_at, endless, returning, transaction};
use ollin_workload::{GENERATOR_Y, TxRun, Workload, compare};
use serde_json::Value;

use crate::LibrarySettings;

/// The smallest execution time of the official simulator that is reported, in microseconds. Times are computed by subtracting the
/// time of an empty call, so a result below this limit is only noise.
const MIN_MEASURABLE_US: u64 = 5_000;

/// The names of the contract functions that serve as hashing workloads. They spend nearly all their time executing AVM opcodes.
const HASH_FUNCTIONS: [&str; 4] = ["keccak_hash_1400", "sha256_hash_1536", "poseidon2_hash_1000fields", "pedersen_hash"];

/// The address of the AVM memory cell that [`operands`] sets to 0. The constants that follow are cell addresses too, and
/// `FIELDS`, `WORDS`, `LANES` and `INTEGERS` each start a run of 25 cells.
const ZERO: u16 = 1;
const TWO: u16 = 2;
const SIZE: u16 = 3;
const ALL_GAS: u16 = 4;
const FALSE: u16 = 5;
const INDEX: u16 = 6;
const CALLEE: u16 = 7;
const ONE: u16 = 8;
const Y: u16 = 9;
const SUM: u16 = 10;
const FIELDS: u16 = 25;
const WORDS: u16 = 50;
const LANES: u16 = 75;
const INTEGERS: u16 = 100;
const OUT: u16 = 200;

/// The processor time of one call, minus the time of an empty call.
struct ExecutionTime {
    name: String,
    own_us: u64,
    /// The official simulator's time, if it ran and took long enough to be measured.
    official_us: Option<u64>,
}

impl ExecutionTime {
    fn cells(&self) -> [String; 4] {
        let compared = self.official_us.map(|official| [ms(official), ratio(official, self.own_us)]);
        let [official, factor] = compared.unwrap_or_else(|| ["-".to_owned(), "-".to_owned()]);
        [self.name.clone(), ms(self.own_us), official, factor]
    }
}

pub(super) fn answer(setting: &LibrarySettings) -> Result<ReportSection> {
    let mut workload = Workload::default();
    let empty = deploy(&mut workload.contracts, &returning(|code| code));
    let token = include_str!("../../../consensus/aztec-protocol/fixtures/avm-token.json");
    let [constructor, mint, transfer] =
        deploy_recorded(&mut workload, token, ["constructor", "mint_to_public", "transfer_in_public"])?;
    let mut calls = vec![call(empty, &[]), mint, transfer];
    let names = ["nothing", "a token's mint", "a token's transfer"];
    calls.extend(deploy_recorded(
        &mut workload,
        include_str!("../../../consensus/aztec-protocol/fixtures/avm-gadgets.json"),
        HASH_FUNCTIONS,
    )?);
    let compiled = calls.len();
    calls.extend(Opcode::all().map(|opcode| call(deploy_repeating(&mut workload, opcode, empty), &[])));
    let rounds = std::iter::repeat_n(&calls, setting.repetitions(5).try_into()?).flatten();
    let all = (0..).zip(std::iter::once(&constructor).chain(rounds));
    workload.transactions = all.map(|(seed, call)| transaction(seed, &[], std::slice::from_ref(call), None)).collect();

    let ours = workload.run_with_ollin(&setting.path("ours"))?;
    for (index, run) in ours.iter().take(1 + calls.len()).enumerate() {
        let expected = if index <= compiled { CallEnd::Returned } else { CallEnd::Halted(ExceptionalHalt::OutOfGas) };
        ensure!(run.ends == [expected], "call {index} does not measure what it should: {run:?}");
    }
    let official = setting
        .official
        .as_deref()
        .map(|launcher| workload.run_with_official(launcher, &setting.path("official")))
        .transpose()?;
    official.iter().try_for_each(|official| compare(&ours, official))?;
    let spent = |runs: &[TxRun], row: usize| {
        median(runs[1 + row..].iter().step_by(calls.len()).map(|run| run.processor_us).collect()).unwrap_or(0)
    };

    let mut section = ReportSection::new("avm");
    section.head(["a transaction of", "Ollin, ms", "official with its tree work, ms"]);
    for (row, name) in names.into_iter().enumerate() {
        let (own, theirs) = (spent(&ours, row), official.as_ref().map_or_else(|| "-".to_owned(), |runs| ms(spent(runs, row))));
        section.row([name.to_owned(), ms(own), theirs]);
    }
    let net = |runs: &[TxRun], row| spent(runs, row).saturating_sub(spent(runs, 0));
    let execution_time = |name: String, row| ExecutionTime {
        name,
        own_us: net(&ours, row),
        official_us: official.as_deref().map(|runs| net(runs, row)).filter(|time| *time >= MIN_MEASURABLE_US),
    };
    section.head(["a call of", "Ollin, ms", "official, ms", "times faster"]);
    for (row, name) in (names.len()..).zip(HASH_FUNCTIONS) {
        section.row(execution_time(name.to_owned(), row).cells());
    }
    let opcodes = (compiled..).zip(Opcode::all()).map(|(row, opcode)| execution_time(format!("{opcode:?}"), row));
    summarize_opcodes(&opcodes.collect::<Vec<_>>(), &mut section);
    Ok(section)
}

/// Prints the times of all opcodes, and reports only those that characterize the comparison.
fn summarize_opcodes(opcodes: &[ExecutionTime], section: &mut ReportSection) {
    for opcode in opcodes {
        eprintln!("{}", opcode.cells().join("\t"));
    }
    section.head(["opcode", "6 million gas of", "Ollin, ms", "official, ms", "times faster"]);
    let mut compared: Vec<_> = opcodes.iter().filter(|opcode| opcode.official_us.is_some()).collect();
    compared.sort_by_key(|opcode| opcode.official_us.map(|official| official.saturating_mul(1000) / opcode.own_us.max(1)));
    let rows = [
        ("slowest in Ollin", opcodes.iter().max_by_key(|opcode| opcode.own_us)),
        ("lowest ratio", compared.first().copied()),
        ("median ratio", compared.get(compared.len() / 2).copied()),
        ("highest ratio", compared.last().copied()),
    ];
    for (label, opcode) in rows {
        let Some([name, own, official, factor]) = opcode.map(ExecutionTime::cells) else { continue };
        section.row([label.to_owned(), name, own, official, factor]);
    }
    section.line(format!("\n{} of {} opcodes could be compared.", compared.len(), opcodes.len()));
}

/// Deploys the first contract in `vectors`, the JSON text of a golden vector file. Returns the call that the file records for
/// each of `functions`.
fn deploy_recorded<const N: usize>(workload: &mut Workload, vectors: &str, functions: [&str; N]) -> Result<[Call; N]> {
    let vectors: Value = serde_json::from_str(vectors)?;
    let code: Value = serde_json::from_str(include_str!("../../../consensus/aztec-protocol/fixtures/avm-bytecode.json"))?;
    let field = |value: &Value| anyhow::Ok(Fr::from_u256(serde_json::from_value(value.clone())?)?);
    let instance = &vectors["contracts"][0];
    let (name, address) = (instance["name"].as_str().context("no contract")?, field(&instance["address"])?);
    let bytecode = hex::decode(code[name].as_str().with_context(|| format!("no code of {name}"))?)?;
    deploy_at(&mut workload.contracts, address, address, &bytecode).initialization_hash = field(&instance["initializationHash"])?;
    let mut calls = functions.map(|_| call(address, &[]));
    for (call, function) in calls.iter_mut().zip(functions) {
        let label = format!("{name}/{function}");
        let entry = vectors["txs"].as_array().into_iter().flatten().find(|entry| entry["label"] == label);
        let recorded = &entry.with_context(|| format!("no {label}"))?["tx"]["appLogicEnqueuedCalls"][0];
        call.calldata = recorded["calldata"].as_array().into_iter().flatten().map(field).collect::<Result<_>>()?;
        call.sender = field(&recorded["request"]["msgSender"])?;
    }
    Ok(calls)
}

/// Deploys a contract that executes `opcode` on large operands until it runs out of gas, and returns its address. An opcode that
/// ends the call, or that a transaction may use only a few times, is executed in nested calls that revert.
fn deploy_repeating(workload: &mut Workload, opcode: Opcode, callee: Fr) -> Fr {
    let limits = [
        (Opcode::EmitNoteHash, 64),
        (Opcode::EmitNullifier, 63),
        (Opcode::SendL2ToL1Message, 8),
        (Opcode::EmitPublicLog, 12),
        (Opcode::Return, 1),
        (Opcode::Revert, 1),
    ];
    let Some((_, times)) = limits.into_iter().find(|(limited, _)| *limited == opcode) else {
        return deploy(&mut workload.contracts, &endless(&operands(callee), |code| instruction(code, opcode)));
    };
    let mut inner = operands(callee);
    (0..times).fold(&mut inner, |code, _| instruction(code, opcode)).op(Opcode::Revert, &[ZERO, OUT]);
    let inner = deploy(&mut workload.contracts, &inner.bytecode);
    deploy_repeating(workload, Opcode::Call, inner)
}

fn operands(callee: Fr) -> Assembler {
    let mut code = Assembler::default();
    code.set(ZERO, Tag::U32, 0).set(TWO, Tag::U32, 2).set(SIZE, Tag::U32, 254).set(ALL_GAS, Tag::U32, u32::MAX);
    code.set(FALSE, Tag::U1, 0).set(INDEX, Tag::U64, 1).set(CALLEE, Tag::Field, callee.to_u256());
    code.set(ONE, Tag::Field, 1).set(Y, Tag::Field, GENERATOR_Y).set(SUM + 2, Tag::U1, 1);
    for (first, tag) in [(FIELDS, Tag::Field), (WORDS, Tag::U32), (LANES, Tag::U64), (INTEGERS, Tag::U128)] {
        for cell in first..first + 25 {
            code.set(cell, tag, sha256_pair(Fr::ZERO, Fr::from_u64(cell.into())).to_u256());
        }
    }
    code.set(INTEGERS + 1, Tag::U128, 77);
    code
}

fn instruction(code: &mut Assembler, opcode: Opcode) -> &mut Assembler {
    let here = code.bytecode.len();
    match opcode {
        Opcode::Add | Opcode::Sub | Opcode::Mul | Opcode::FieldDiv => code.op(opcode, &[FIELDS + 1, FIELDS, FIELDS]),
        Opcode::Eq | Opcode::Lt | Opcode::Lte | Opcode::Sload => code.op(opcode, &[FIELDS, FIELDS + 1, OUT]),
        Opcode::Div | Opcode::Shl | Opcode::Shr => code.op(opcode, &[INTEGERS, INTEGERS + 1, OUT]),
        // The gas of bitwise opcodes grows with the operand width but their time does not, so one-bit operands give the most
        // work per gas.
        Opcode::And | Opcode::Or | Opcode::Xor => code.op(opcode, &[FALSE, FALSE, OUT]),
        Opcode::Not => code.op(opcode, &[INTEGERS, OUT]),
        Opcode::Cast | Opcode::Mov | Opcode::NullifierExists => code.emit(opcode, &[FIELDS, OUT], Tag::U64, U256::ZERO),
        Opcode::Set => code.set(OUT, Tag::Field, GENERATOR_Y),
        Opcode::GetEnvVar | Opcode::SuccessCopy | Opcode::ReturndataSize => code.op(opcode, &[OUT]),
        Opcode::CalldataCopy | Opcode::ReturndataCopy => code.op(opcode, &[SIZE, ZERO, OUT]),
        // A jump instruction is five bytes long, so this jumps to the next instruction.
        Opcode::Jump | Opcode::InternalCall => code.with(opcode, &[], here + 5),
        Opcode::InternalReturn => {
            code.with(Opcode::InternalCall, &[], here + 10).with(Opcode::Jump, &[], here + 11).op(opcode, &[])
        }
        Opcode::JumpIf => code.op(opcode, &[FALSE]),
        Opcode::Sstore | Opcode::SendL2ToL1Message => code.op(opcode, &[ONE, FIELDS]),
        Opcode::NoteHashExists | Opcode::L1ToL2MessageExists => code.op(opcode, &[FIELDS, INDEX, OUT]),
        Opcode::EmitNoteHash | Opcode::EmitNullifier => code.op(Opcode::Add, &[FIELDS, ONE, FIELDS]).op(opcode, &[FIELDS]),
        Opcode::GetContractInstance => code.op(opcode, &[CALLEE, OUT]),
        Opcode::EmitPublicLog | Opcode::Return | Opcode::Revert => code.op(opcode, &[SIZE, OUT]),
        Opcode::Call | Opcode::StaticCall => code.op(opcode, &[ALL_GAS, ALL_GAS, CALLEE, SIZE, OUT]),
        Opcode::DebugLog => code.op(opcode, &[ZERO; 4]),
        Opcode::Poseidon2 => code.op(opcode, &[FIELDS; 2]),
        Opcode::Sha256Compression => code.op(opcode, &[WORDS; 3]),
        Opcode::KeccakF1600 => code.op(opcode, &[LANES; 2]),
        Opcode::EcAdd => code.op(opcode, &[SUM, SUM + 1, SUM + 2, ONE, Y, FALSE, SUM]),
        Opcode::ToRadixBe => code.op(opcode, &[FIELDS, TWO, SIZE, FALSE, OUT]),
    }
}
