//! The requests and responses that the pools of two replicas exchange.

use bytes::Bytes;
use ollin_link::{Audience, Service};
use ollin_protocol::tx::TxHash;
use serde::{Deserialize, Serialize};

pub(crate) const POOL: Service = Service { number: 1, version: 1, audience: Audience::FullMembers, queue: 64 };
/// Version 2 of the service has the same messages, but only replicas that verify proofs speak it. A transaction that arrives in this
/// version therefore needs no second verification.
pub(crate) const VERIFYING_POOL: Service = Service { version: 2, ..POOL };

/// The maximum number of transaction bodies in one response, which limits the response to 4 MiB.
pub(crate) const MAX_BODIES_PER_RESPONSE: usize = 8;

/// A request from one replica's pool to another's. Each variant has its own response type.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PoolRequest {
    /// The sender offers a transaction that a wallet submitted. The response is a `bool`, which is true if the transaction is now
    /// in the receiver's pool.
    Offer(Bytes),
    /// The sender requests the hashes of all pending transactions. The response is a `Vec<TxHash>`, highest priority first.
    Pending,
    /// The sender requests the transactions with these hashes. The response is [`BodiesResponse`].
    Bodies(Vec<TxHash>),
    /// The sender reports transactions that failed during block building, each with its reason, so that the receiver drops them.
    /// The response is `()`.
    Failed(Vec<(TxHash, String)>),
}

/// The response to a request for transaction bodies, with `None` for each unknown hash. The length is fixed because a list of
/// empty bodies would take 32 bytes of memory for each byte on the wire.
pub(crate) type BodiesResponse = [Option<Bytes>; MAX_BODIES_PER_RESPONSE];

#[cfg(test)]
mod tests {
    use ollin_fuzz::Fuzz;

    use super::*;

    #[test]
    fn fuzzed_mempool_requests_are_refused_or_survive_encoding_and_decoding() {
        let (hash, body) = (TxHash::default(), Bytes::from_static(b"body"));
        let requests = [
            PoolRequest::Offer(body),
            PoolRequest::Pending,
            PoolRequest::Bodies(vec![hash]),
            PoolRequest::Failed(vec![(hash, "why".into())]),
        ];
        let seeds = requests
            .iter()
            .map(|request| POOL.encode(request))
            .chain([POOL.encode(&BodiesResponse::default()), POOL.encode(&vec![hash])]);
        Fuzz::new("pool-message").seeds(seeds.map(Vec::from)).run(|bytes| {
            if let Some(request) = POOL.decode::<PoolRequest>(bytes) {
                assert_eq!(POOL.decode(&POOL.encode(&request)), Some(request));
            }
            let _ = (POOL.decode::<BodiesResponse>(bytes), POOL.decode::<Vec<TxHash>>(bytes));
        });
        assert_eq!(POOL.decode::<PoolRequest>(&[POOL.version + 1, 1]), None);
    }
}
