//! Responds to peers' requests for transactions, and to authentication challenges from nodes that connect only to validators.
//!
//! Source: npm @aztec/p2p 4.1.2, `src/services/reqresp/protocols`.

mod registered;

use std::time::{Duration, Instant};

use futures::{StreamExt, stream};
use ollin_clock::{current_slot, slot_to_build};
use ollin_p2p::{PeerRequest, PeerResponse, Penalty, RequestProtocol};
use ollin_protocol::field::Fr;
use ollin_protocol::payload::DutyPayload;
use ollin_protocol::request::{
    AuthRequest, AuthResponse, BitVector, BlockTxsRequest, BlockTxsResponse, decode_tx_request, encode_tx_response,
};
use ollin_protocol::tx::TxHash;
use registered::{choose_attester, is_registered};
use tokio::sync::mpsc;

use crate::gossip::{Gossip, GossipState};

/// The maximum number of transactions in one response to a peer. A transaction has at most 512 KiB, so this limits the
/// transactions in a response to 8 MiB. This node's requests for a block's missing transactions use the same batch size.
pub(crate) const MAX_BODIES_PER_RESPONSE: usize = 16;
/// The maximum number of peer requests that are handled concurrently.
const MAX_CONCURRENT_REQUESTS: usize = 4;
/// The timeout for a remote signer to sign a peer's authentication challenge.
const SIGN_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) async fn run(gossip: &Gossip, mut requests: mpsc::Receiver<PeerRequest>) {
    let answer = |mut request: PeerRequest| async move {
        let (network, bytes) = (&gossip.0.parts.network, std::mem::take(&mut request.bytes));
        let response = if request.protocol == RequestProtocol::Auth {
            authenticate(&gossip.0, &bytes).await
        } else {
            let (gossip, protocol) = (gossip.clone(), request.protocol);
            tokio::task::spawn_blocking(move || transactions(&gossip.0, protocol, &bytes)).await.unwrap_or(PeerResponse::Failed)
        };
        if response == PeerResponse::BadRequest {
            metrics::counter!("ollin_p2p_refusals_total", "reason" => "bad_request").increment(1);
            network.penalize(request.peer, Penalty::Severe).await;
        }
        network.respond(request, response).await;
    };
    stream::poll_fn(|context| requests.poll_recv(context)).for_each_concurrent(MAX_CONCURRENT_REQUESTS, answer).await;
}

fn transactions(shared: &GossipState, protocol: RequestProtocol, bytes: &[u8]) -> PeerResponse {
    let pool = shared.parts.mempool.pool();
    let holds = |hash| pool.holds(TxHash::new(hash));
    let body = |hash| pool.bytes(TxHash::new(hash));
    if protocol == RequestProtocol::Tx {
        // Official nodes treat a malformed list of hashes as an empty list, so this replica does too.
        return PeerResponse::Success(encode_tx_response(&bodies(decode_tx_request(bytes).unwrap_or_default(), holds, body)));
    }
    let Ok(request) = BlockTxsRequest::decode(bytes) else { return PeerResponse::BadRequest };
    let listed = hashes_of_block(shared, request.archive);
    block_txs(request, listed, holds, body)
}

/// Builds the response to a request for a block's transactions. `listed` holds the block's transaction hashes, or is `None` if
/// this replica does not know the block.
fn block_txs(
    request: BlockTxsRequest,
    listed: Option<Vec<Fr>>,
    holds: impl Fn(Fr) -> bool,
    body: impl Fn(Fr) -> Option<Vec<u8>>,
) -> PeerResponse {
    let Some(listed) = listed else {
        if request.tx_hashes.is_empty() {
            return PeerResponse::NotFound;
        }
        return PeerResponse::Success(BlockTxsResponse::encode(
            Fr::ZERO,
            &bodies(request.tx_hashes, holds, body),
            &BitVector::default(),
        ));
    };
    let available = listed.iter().copied().map(&holds).collect();
    let wanted = listed.into_iter().zip(request.wanted.bits()).filter(|(_, is_wanted)| **is_wanted).map(|(hash, _)| hash);
    PeerResponse::Success(BlockTxsResponse::encode(request.archive, &bodies(wanted, holds, body), &available))
}

fn bodies(
    hashes: impl IntoIterator<Item = Fr>,
    holds: impl Fn(Fr) -> bool,
    body: impl Fn(Fr) -> Option<Vec<u8>>,
) -> Vec<Vec<u8>> {
    hashes.into_iter().filter(|hash| holds(*hash)).filter_map(body).take(MAX_BODIES_PER_RESPONSE).collect()
}

/// Looks up a block's transaction hashes by archive root: among the blocks claimed in the signing log, then in the archiver, then
/// on the board. Drafts are in none of these, so they are never revealed.
fn hashes_of_block(shared: &GossipState, archive: Fr) -> Option<Vec<Fr>> {
    let (log, schedule) = (&shared.parts.log, &shared.schedule);
    let heard = || shared.board.borrow().block_by_archive(archive).map(|block| block.tx_hashes.clone());
    let claimed = || {
        let duties =
            [current_slot(schedule), slot_to_build(schedule)].into_iter().flatten().flat_map(|slot| log.duties_in_slot(slot));
        duties.filter_map(|duty| log.bound(&duty)?.payload).find_map(|payload| {
            let DutyPayload::Block(block) = payload else { return None };
            (block.archive == archive).then_some(block.tx_hashes)
        })
    };
    let archived =
        || Some(shared.parts.archiver.block_by_archive(archive).ok()??.transactions.iter().map(|hash| hash.get()).collect());
    // The board is searched last, because a proposer can put another block's archive root into its own proposal.
    claimed().or_else(archived).or_else(heard)
}

/// Signs the challenge by which a peer on the configured list checks that this node is a validator. The response is empty if the
/// cluster signs for no attester that is in the keystore and that the rollup lists.
async fn authenticate(shared: &GossipState, bytes: &[u8]) -> PeerResponse {
    let Ok(AuthRequest { challenge, .. }) = AuthRequest::decode(bytes) else { return PeerResponse::BadRequest };
    let parts = &shared.parts;
    let grant = |attester| parts.log.grant_challenge(attester, challenge);
    let in_service =
        parts.keystore.attesters().map(|entry| entry.address).filter(|attester| grant(*attester).is_some()).collect();
    let replica = usize::try_from(parts.log.replica().get()).unwrap_or(usize::MAX);
    let chosen = choose_attester(in_service, replica, |attester| is_registered(&parts.l1, attester)).await;
    let Some(grant) = chosen.and_then(grant) else {
        tracing::warn!(
            "cannot authenticate to a peer that accepts only validators: the cluster signs for no attester of this keystore \
             that the rollup lists"
        );
        return PeerResponse::Success(Vec::new());
    };
    match parts.keystore.sign_non_duty(grant, None, &ollin_keystore::Requester::default(), Instant::now() + SIGN_TIMEOUT).await {
        Ok(signature) => PeerResponse::Success(AuthResponse { status: parts.network.status(), signature }.encode()),
        Err(error) => {
            tracing::warn!(%error, "cannot sign a peer's authentication challenge");
            PeerResponse::Failed
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Answers a peer's request for a block's transactions as a replica that has only the transactions with even hashes. In this
    /// test, hashes are small numbers, and a transaction's body is its hash as a single byte.
    fn answer(listed: Option<u64>, explicit: &[u64], wanted: &[bool]) -> PeerResponse {
        let tx_hashes = explicit.iter().copied().map(Fr::from_u64).collect();
        let request = BlockTxsRequest { archive: Fr::from_u64(99), tx_hashes, wanted: wanted.iter().copied().collect() };
        let number = |hash: Fr| hash.to_be_bytes()[31];
        let listed = listed.map(|count| (0..count).map(Fr::from_u64).collect());
        block_txs(request, listed, |hash| number(hash) % 2 == 0, |hash| Some(vec![number(hash)]))
    }

    fn success(archive: u64, bodies: impl IntoIterator<Item = u8>, listed: u8) -> PeerResponse {
        let (bodies, available) = (bodies.into_iter().map(|body| vec![body]), (0..listed).map(|number| number % 2 == 0));
        PeerResponse::Success(BlockTxsResponse::encode(Fr::from_u64(archive), &bodies.collect::<Vec<_>>(), &available.collect()))
    }

    #[test]
    fn transactions_are_served_by_index_for_a_known_block_and_by_hash_otherwise() {
        assert_eq!(answer(Some(5), &[], &[false, true, true, false, true]), success(99, [2, 4], 5));
        assert_eq!(answer(Some(2), &[], &[true; 9]), success(99, [0], 2), "bits beyond the block ask for nothing");
        assert_eq!(answer(None, &[3, 8], &[true; 2]), success(0, [8], 0));
        assert_eq!(answer(None, &[], &[true; 2]), PeerResponse::NotFound);
    }

    #[test]
    fn a_response_to_a_peer_has_at_most_16_transactions() {
        assert_eq!(answer(Some(100), &[], &[true; 100]), success(99, (0..32).step_by(2), 100));
    }
}
