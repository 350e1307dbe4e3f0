//! Checks that ordinary transactions land within two slots while hostile transactions with a higher priority fee waste as much
//! execution time or block space as they can.

use anyhow::Result;
use futures::future::try_join_all;
use ollin_avm::{Assembler, Opcode, Tag};
use ollin_protocol::field::Fr;
use ollin_protocol::hash::sha256_to_field;
use ollin_protocol::tx::{PrivateLog, Tx};
use ollin_workload::builders::{Call, call, endless, padded, returning};

use super::leader_kill::wait_between_slots;
use crate::report::ScenarioOutcome;
use crate::world::World;
use crate::{contract, traffic};

/// The number of hostile transactions that one attack sends. This many are enough for several full blocks, if that kind of
/// transaction can fill a block at all.
const TXS_PER_ATTACK: usize = 40;
const PAYERS: u64 = 10;
/// The number of contract classes of maximum size that one hostile transaction calls.
const CLASSES: u64 = 18;
const LONGEST_CODE_BYTES: usize = 92_969;

/// The expensive public calls from which the hostile transactions are built.
struct AttackCalls {
    /// A call that spends 3.5 million gas on hashing, and then makes one storage write more than a transaction may. The
    /// transaction cannot be included in a block, so it wastes execution time and pays no fee.
    unpaid: Call,
    /// A call that hashes until it runs out of gas.
    slow: Call,
    /// Calls to contracts that have bytecode of the maximum size and return immediately.
    long: Vec<Call>,
}

pub(super) async fn run_scenario(world: &World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new(
        "hostile-wallets",
        &["attack", "slots until private transfers", "until public calls", "left pending"],
    );
    let AttackCalls { unpaid, slow, long } = publish(world).await?;
    let public = |calls: &[Call]| traffic::build_public_tx(world, &[], calls);
    let with_nullifiers =
        || traffic::build_tx(world, |tx| traffic::side_effects(tx).nullifiers = padded((0..64).map(|_| random_field())));
    let with_logs = || {
        let log = PrivateLog { fields: [Fr::from_u64(1); 16], emitted_length: 16 };
        traffic::build_tx(world, |tx| traffic::side_effects(tx).private_logs = padded(vec![log; 64]))
    };
    // Run the attack with a shared fee payer first. A call whose payer has wasted time waits behind all untried calls of such
    // payers, so the leftovers of other attacks would delay it.
    let shared = payer(PAYERS);
    let sharing = (0..TXS_PER_ATTACK / 4).map(|_| paid_by(shared, public(std::slice::from_ref(&unpaid)))).collect();
    attack(world, "unpaid, with the transfers' own payer", sharing, Some(shared), &mut outcome).await?;
    let attacks: [(&str, Vec<Tx>); 5] = [
        ("long classes", with_attacker_payers(|| public(&long))),
        ("blobs filled with logs", with_attacker_payers(with_logs)),
        ("64 nullifiers", with_attacker_payers(with_nullifiers)),
        ("unpaid", with_attacker_payers(|| public(std::slice::from_ref(&unpaid)))),
        ("slowest instruction", with_attacker_payers(|| public(std::slice::from_ref(&slow)))),
    ];
    for (name, hostile) in attacks {
        attack(world, name, hostile, None, &mut outcome).await?;
    }
    Ok(outcome)
}

/// Sends the `hostile` transactions with a priority fee of 1, then ordinary transactions without a priority fee, and checks how
/// soon the ordinary transactions land. If `shared` is given, the ordinary transactions use that fee payer, which the attacker
/// uses too.
async fn attack(world: &World, name: &str, hostile: Vec<Tx>, shared: Option<Fr>, outcome: &mut ScenarioOutcome) -> Result<()> {
    let node = world.replicas()[0].public();
    let hostile: Vec<Tx> = hostile.into_iter().map(|tx| traffic::with_priority_fee(tx, 1)).collect();
    let ordinary = [
        traffic::build_tx(world, |_| ()),
        traffic::build_tx(world, |_| ()),
        traffic::build_public_tx(world, &[], &[traffic::authorization()]),
    ]
    .map(|tx| paid_by(shared.unwrap_or(tx.data.fee_payer), tx));
    wait_between_slots(world).await?;
    send_all(world, &hostile).await?;
    send_all(world, &ordinary).await?;
    let sent_in = world.clock().slot_now();
    let waited = async |tx: &Tx| anyhow::Ok(traffic::slot_of(world, tx.hash).await?.saturating_sub(sent_in));
    let (private, public) = (waited(&ordinary[0]).await?.max(waited(&ordinary[1]).await?), waited(&ordinary[2]).await?);
    let pending: u64 = node.call("node_getPendingTxCount", serde_json::json!([])).await?;
    outcome.table.row([name.to_owned(), private.to_string(), public.to_string(), pending.to_string()]);
    outcome.check(format!("{name}: private transfers land within two slots"), private <= 2);
    outcome.optional_check(format!("{name}: a quick public call lands within two slots"), public <= 2);
    Ok(())
}

async fn publish(world: &World) -> Result<AttackCalls> {
    let hashing = |code: &mut Assembler| {
        let start = code.set(10, Tag::U32, 0).set(11, Tag::U32, 1).set(12, Tag::U32, 8_200).bytecode.len();
        code.op(Opcode::Poseidon2, &[20, 20]).op(Opcode::Add, &[10, 11, 10]).op(Opcode::Lt, &[10, 12, 13]).with(
            Opcode::JumpIf,
            &[13],
            start,
        );
    };
    let unpaid = returning(|code| {
        hashing(code);
        (1..=63).fold(code, |code, slot| code.set(5, Tag::Field, slot).op(Opcode::Sstore, &[5, 5]))
    });
    let slow = endless(&Assembler::default(), |code| code.op(Opcode::Poseidon2, &[8, 8]));
    let long = (0..CLASSES).map(|number| {
        let mut code = returning(|code| code.set(1, Tag::Field, number));
        code.resize(LONGEST_CODE_BYTES, 0);
        code
    });
    let deposits: Vec<Call> = (0..=PAYERS).map(|number| contract::deposit(payer(number), 10_u128.pow(26))).collect();
    let (mut transactions, mut calls) = (vec![traffic::build_public_tx(world, &[], &deposits)], Vec::new());
    for code in [unpaid, slow].into_iter().chain(long) {
        let (tx, contract) = contract::publication(world, &code)?;
        transactions.push(tx);
        calls.push(call(contract.address, &[]));
    }
    send_all(world, &transactions).await?;
    try_join_all(transactions.iter().map(|tx| traffic::slot_of(world, tx.hash))).await?;
    let long = calls.split_off(2);
    Ok(AttackCalls { slow: calls.remove(1), unpaid: calls.remove(0), long })
}

async fn send_all(world: &World, transactions: &[Tx]) -> Result<()> {
    for (tx, replica) in transactions.iter().zip(world.replicas().iter().cycle()) {
        traffic::send(replica.public(), tx).await?;
    }
    Ok(())
}

/// Builds the transactions of one attack, and assigns the attacker's fee payers to them in rotation.
fn with_attacker_payers(make: impl Fn() -> Tx) -> Vec<Tx> {
    (0..PAYERS).cycle().take(TXS_PER_ATTACK).map(|number| paid_by(payer(number), make())).collect()
}

fn paid_by(payer: Fr, mut tx: Tx) -> Tx {
    tx.data.fee_payer = payer;
    tx.hash = tx.data.tx_hash();
    tx
}

fn payer(number: u64) -> Fr {
    Fr::from_u64(1_000 + number)
}

fn random_field() -> Fr {
    sha256_to_field(&rand::random::<[u8; 16]>())
}
