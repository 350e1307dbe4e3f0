//! Finds the `propose` call that emitted a `CheckpointProposed` log.

use alloy_primitives::{Address, B256};
use ollin_l1::{CheckpointProposed, L1, L1Error, L1Transaction, SourceFailure};
use ollin_protocol::multicall::{MULTICALL3, decode_aggregate3};
use ollin_protocol::propose::{PROPOSE_SELECTOR, RawProposeCall};
use tokio::task::spawn_blocking;

/// The maximum number of occurrences of the `propose` selector that are tried as the start of a call, when one transaction's
/// calldata is searched.
const MAX_SELECTOR_OFFSETS: usize = 1024;

/// An error for a `propose` call that was found neither in its transaction's calldata nor in any available trace.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "transaction {transaction} does not hold the proposal in its calldata, and no endpoint gave a trace that does ({}): name an endpoint \
     with the debug or trace API in ETHEREUM_DEBUG_HOSTS",
    list(.failures)
)]
pub struct CalldataError {
    transaction: B256,
    failures: Vec<SourceFailure>,
}

/// Finds the `propose` call that matches the attestations hash and payload digest in `event`. The transaction's calldata is
/// searched first, then its trace.
///
/// # Errors
/// The outer error is an [`L1Error`] if the transaction cannot be read. The inner error is a [`CalldataError`] if the call is not
/// found. Both may be temporary.
///
/// Source: npm @aztec/archiver 4.1.2, `src/l1/calldata_retriever.ts`.
pub async fn fetch_propose(l1: &L1, event: &CheckpointProposed) -> Result<Result<RawProposeCall, CalldataError>, L1Error> {
    let transaction = l1.logged_transaction(event.l1_block, event.transaction).await?;
    let (rollup, logged) = (l1.contracts().rollup, event.clone());
    // The transaction's sender controls how long the search takes. It runs on a blocking thread so that it cannot delay Raft
    // heartbeats.
    if let Ok(Some(call)) = spawn_blocking(move || recover_propose(&transaction, rollup, &logged)).await {
        return Ok(Ok(call));
    }
    let logged = event.clone();
    let traced = l1.find_traced_call(event.transaction, PROPOSE_SELECTOR, move |call| decode_logged(call, &logged));
    Ok(traced.await.map_err(|failures| CalldataError { transaction: event.transaction, failures }))
}

/// Finds the `propose` call that matches `event` in a transaction's calldata. A Multicall3 bundle may hold several proposals. Any
/// other contract (a Safe, a proxy, an account with code) may also forward a proposal, so the calldata is scanned for the
/// `propose` selector too.
pub fn recover_propose(transaction: &L1Transaction, rollup: Address, event: &CheckpointProposed) -> Option<RawProposeCall> {
    let input = &transaction.input;
    let in_bundle = if transaction.to == Some(MULTICALL3) { bundled_proposals(input, rollup) } else { Vec::new() };
    let selectors = input.windows(PROPOSE_SELECTOR.len()).enumerate().filter(|(_, bytes)| *bytes == PROPOSE_SELECTOR);
    let anywhere = selectors.take(MAX_SELECTOR_OFFSETS).filter_map(|(place, _)| input.get(place..));
    in_bundle.iter().map(Vec::as_slice).chain(anywhere).find_map(|calldata| decode_logged(calldata, event))
}

/// Decodes a `propose` call, and returns it only if its hashes match those in `event`. The payload digest covers the archive root
/// and the whole header.
fn decode_logged(calldata: &[u8], event: &CheckpointProposed) -> Option<RawProposeCall> {
    let call = RawProposeCall::decode(calldata).ok()?;
    (call.payload_digest == event.payload_digest && call.attestations.attestations_hash() == event.attestations_hash)
        .then_some(call)
}

fn list(failures: &[SourceFailure]) -> String {
    failures.iter().map(|SourceFailure { source, reason }| format!("{source}, {reason}")).collect::<Vec<_>>().join("; ")
}

fn bundled_proposals(calldata: &[u8], rollup: Address) -> Vec<Vec<u8>> {
    let calls = decode_aggregate3(calldata).unwrap_or_default().into_iter();
    let proposals = calls.filter(|call| call.target == rollup && call.calldata.starts_with(&PROPOSE_SELECTOR));
    proposals.map(|call| call.calldata).collect()
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Bytes;
    use ollin_protocol::field::Fr;
    use ollin_protocol::multicall::{BundledCall, encode_aggregate3};
    use ollin_protocol::units::{CheckpointNumber, L1BlockNumber, Slot};
    use serde::Deserialize;

    use super::*;

    #[derive(Deserialize)]
    struct Fixture {
        rollup: Address,
        proposals: Vec<Proposal>,
    }

    #[derive(Deserialize)]
    struct Proposal {
        to: Address,
        input: Bytes,
        propose_calldata: Bytes,
        slot: u64,
        header_hash: Fr,
        checkpoint: u64,
        archive: B256,
        versioned_blob_hashes: Vec<B256>,
        payload_digest: B256,
        attestations_hash: B256,
        transaction: B256,
    }

    impl Proposal {
        fn transaction(&self) -> L1Transaction {
            L1Transaction { to: Some(self.to), input: self.input.clone() }
        }

        fn event(&self) -> CheckpointProposed {
            CheckpointProposed {
                checkpoint: CheckpointNumber::new(self.checkpoint),
                archive: self.archive,
                versioned_blob_hashes: self.versioned_blob_hashes.clone(),
                payload_digest: self.payload_digest,
                attestations_hash: self.attestations_hash,
                l1_block: L1BlockNumber::new(1),
                l1_block_hash: B256::ZERO,
                transaction: self.transaction,
            }
        }
    }

    fn fixture() -> Fixture {
        serde_json::from_str(include_str!("../fixtures/proposals.json")).unwrap()
    }

    #[test]
    fn a_propose_call_is_recovered_from_direct_and_multicall3_transactions() {
        let Fixture { rollup, proposals } = fixture();
        assert_eq!(proposals.iter().map(|proposal| proposal.to == MULTICALL3).collect::<Vec<_>>(), [true, false]);
        for proposal in proposals {
            let call = recover_propose(&proposal.transaction(), rollup, &proposal.event()).unwrap();
            assert_eq!(call.slot, Slot::new(proposal.slot));
            assert_eq!(call.args.unwrap().header.hash(), proposal.header_hash);
        }
    }

    #[test]
    fn the_propose_call_that_matches_the_l1_event_is_selected_from_a_bundle() {
        let Fixture { rollup, proposals } = fixture();
        let call = |target, calldata: &Bytes| BundledCall { target, allow_failure: true, calldata: calldata.to_vec() };
        let [first, second] = [&proposals[0], &proposals[1]];
        let calls = vec![
            call(Address::ZERO, &second.propose_calldata),
            call(rollup, &first.propose_calldata),
            call(rollup, &Bytes::from_static(&PROPOSE_SELECTOR)),
            call(rollup, &second.propose_calldata),
        ];
        let bundle = L1Transaction { to: Some(MULTICALL3), input: encode_aggregate3(&calls).into() };
        let found = recover_propose(&bundle, rollup, &second.event()).unwrap();
        assert_eq!(found.slot, Slot::new(second.slot));
    }

    #[test]
    fn calldata_that_does_not_match_the_l1_event_yields_no_propose_call() {
        let Fixture { rollup, proposals } = fixture();
        let proposal = &proposals[0];
        let digest = CheckpointProposed { payload_digest: B256::ZERO, ..proposal.event() };
        let hash = CheckpointProposed { attestations_hash: B256::ZERO, ..proposal.event() };
        for event in [digest, hash] {
            assert!(recover_propose(&proposal.transaction(), rollup, &event).is_none());
        }
        for to in [Some(Address::ZERO), None] {
            let elsewhere = L1Transaction { to, input: Bytes::from_static(&[7; 400]) };
            assert!(recover_propose(&elsewhere, rollup, &proposal.event()).is_none());
        }
    }

    #[test]
    fn a_propose_call_forwarded_by_an_unknown_contract_is_recovered() {
        let Fixture { rollup, proposals } = fixture();
        for proposal in proposals {
            // The proposal is embedded as the argument of another call, with unrelated bytes before and after it.
            let input = [&[0xab; 37][..], &PROPOSE_SELECTOR, &proposal.propose_calldata, &[0xcd; 61]].concat();
            let through = L1Transaction { to: Some(Address::repeat_byte(9)), input: input.into() };
            let call = recover_propose(&through, rollup, &proposal.event()).unwrap();
            assert_eq!((call.slot, call.args.unwrap().header.hash()), (Slot::new(proposal.slot), proposal.header_hash));
        }
    }

    #[test]
    fn truncated_calldata_yields_no_propose_call() {
        let Fixture { rollup, proposals } = fixture();
        // Only direct calls are truncated. In a bundle the call is followed by padding, which can be cut without harm.
        for proposal in proposals.iter().filter(|proposal| proposal.to == rollup) {
            for end in (0..proposal.input.len() - 32).step_by(7) {
                let cut = L1Transaction { input: proposal.input.slice(..end), ..proposal.transaction() };
                assert!(recover_propose(&cut, rollup, &proposal.event()).is_none(), "cut at {end}");
            }
        }
    }
}
