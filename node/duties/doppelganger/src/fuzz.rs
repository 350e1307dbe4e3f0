//! Fuzzes the decoding of L1 transactions. Whatever a hostile transaction contains, only data that a key really signed may count
//! as evidence against that key.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::{Address, B256};
use ollin_consensus::{Duty, SeenSignature};
use ollin_fuzz::Fuzz;
use ollin_l1::L1Transaction;
use ollin_protocol::propose::RawProposeCall;
use ollin_protocol::units::SigningRoot;

use super::signature::of_attesters;
use super::signature::tests::{SEEN, calldata};
use super::vote::tests::votes;

fn roots(found: &[SeenSignature]) -> BTreeMap<Duty, SigningRoot> {
    found.iter().map(|one| (one.evidence().duty, one.evidence().root)).collect()
}

#[test]
fn fuzzed_propose_calldata_never_yields_evidence_of_an_unsigned_duty() {
    let calls = calldata().map(|call| RawProposeCall::decode(&call).unwrap());
    let ours: BTreeSet<Address> = calls.iter().flat_map(|call| call.signers.iter().copied()).collect();
    let signed: BTreeMap<Duty, SigningRoot> = calls.iter().flat_map(|call| roots(&of_attesters(call, SEEN, &ours))).collect();
    Fuzz::new("published-checkpoint").seeds(calldata().map(|call| call.to_vec())).run(|bytes| {
        let Ok(call) = RawProposeCall::decode(bytes) else { return };
        for (duty, root) in roots(&of_attesters(&call, SEEN, &ours)) {
            assert_eq!(signed.get(&duty), Some(&root), "{duty} was not signed");
        }
    });
}

#[test]
fn fuzzed_vote_calldata_never_yields_evidence_of_an_unsigned_vote() {
    let votes = votes();
    // Compare by digest instead of by duty, because two of the sample votes share a slot.
    let signed: BTreeSet<B256> = votes.iter().map(|(_, vote)| vote.digest).collect();
    let transactions = || votes.iter().flat_map(|(_, vote)| [vote.alone(), vote.bundled()].map(|real| (vote, real)));
    let seeds = transactions().map(|(_, transaction)| transaction.input.to_vec());
    Fuzz::new("counted-vote").seeds(seeds).max_input_bytes(8192).run(|bytes| {
        for (vote, real) in transactions() {
            let transaction = L1Transaction { input: bytes.to_vec().into(), ..real };
            for found in vote.ballot().of_attesters(&transaction, SEEN, &BTreeSet::from([vote.signer])) {
                assert!(signed.contains(found.evidence().root.get()), "{} was not signed", found.evidence().duty);
            }
        }
    });
}
