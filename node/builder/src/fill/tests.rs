#![allow(dead_code, unreachable_pub, reason = "helpers of other crates' tests, of which not all is needed")]

#[path = "../../../world-state/tests/database/mod.rs"]
mod database;
#[path = "../../../execution/tests/made/mod.rs"]
mod made;

use ollin_avm::{Assembler, Opcode, Tag};
use ollin_dev_l1::{Funded, test_transaction};
use ollin_execution::{AllowList, Published, Room, Runtime, deployment_nullifier};
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::GenesisSettings;

use self::database::Database;
use self::made::{CONDITIONS, VERSION, call, deploy, endless, transaction};
use super::*;

/// The first contract: it hashes until its gas is gone.
const HASHER: Fr = Fr::from_u64(100);
/// The second: it writes one slot more than a transaction may beside its fee's.
const WRITER: Fr = Fr::from_u64(101);

fn roomy() -> Budget {
    Budget { least: 1, most: usize::MAX, share: Room::of_checkpoint(CONDITIONS.mana_limit), time: Duration::from_secs(3_600) }
}

fn calling(seed: u64, contract: Fr) -> Tx {
    transaction(seed, &[], &[call(contract, &[])], None)
}

fn transfer(seed: u64) -> Tx {
    let mut tx = test_transaction(VERSION, seed);
    tx.data.constants.gas_settings.max_fees_per_gas.fee_per_da_gas = 10;
    tx
}

/// The places in `offered` of those that were included, and of those that failed.
fn filled(offered: &[Tx], budget: &Budget) -> (Vec<usize>, Vec<usize>) {
    let (database, mut contracts) = (Database::begin(&Funded::TestAccounts.genesis()), Published::default());
    let hashing = endless(&Assembler::default(), |code| code.op(Opcode::Poseidon2, &[0, 0]));
    let writing =
        made::returning(|code| (1..=63).fold(code, |code, slot| code.set(1, Tag::Field, slot).op(Opcode::Sstore, &[1, 1])));
    let mut fork = database.state().fork().unwrap();
    for code in [hashing, writing] {
        fork.insert_nullifier(deployment_nullifier(deploy(&mut contracts, &code))).unwrap();
    }
    fork.end_transaction();
    let mut block = Block::new(fork, CONDITIONS, Runtime::new(contracts, AllowList::default()));
    let place = |hash: TxHash| offered.iter().position(|tx| tx.hash == hash).unwrap();
    let best = offered.iter().map(|tx| tx.hash).collect();
    let filled = fill(&mut block, best, |hash| Some(offered[place(hash)].clone()), budget).unwrap();
    (filled.included.iter().map(|tx| place(tx.hash)).collect(), filled.failed.iter().map(|(hash, _)| place(*hash)).collect())
}

#[test]
fn a_block_ends_when_its_time_is_spent_though_it_has_gas_left() {
    let slow = [0, 1].map(|seed| calling(seed, HASHER));
    assert_eq!(filled(&slow, &roomy()).0, [0, 1]);
    // Each makes some 16,000 permutations, which no machine does in a millisecond.
    assert_eq!(filled(&slow, &Budget { time: Duration::from_millis(1), ..roomy() }), (vec![0], vec![]));
}

#[test]
fn only_the_first_transaction_may_exceed_the_share_of_its_block() {
    let budget = Budget { share: Room::of_checkpoint(1_200_000), ..roomy() };
    assert_eq!(filled(&[calling(0, HASHER), transfer(1)], &budget).0, [0]);
    assert_eq!(filled(&[transfer(0), calling(1, HASHER), transfer(2), transfer(3)], &budget).0, [0, 2]);
    assert_eq!(filled(&[transfer(0), transfer(1)], &Budget { most: 1, ..budget }).0, [0]);
}

#[test]
fn a_payer_whose_transaction_fails_unpaid_waits_behind_the_others() {
    let mut others = transfer(2);
    others.data.fee_payer = GenesisSettings::TEST_ACCOUNTS.addresses().nth(1).unwrap();
    assert_eq!(filled(&[calling(0, WRITER), transfer(1), others], &roomy()), (vec![2, 1], vec![0]));
}
