//! The requests and responses that the pools of two replicas exchange.

use bytes::Bytes;
use ollin_link::{Encoded, Service, ServiceId, Versioned};
use ollin_protocol::tx::TxHash;
use serde::{Deserialize, Serialize};

pub(crate) const POOL: Service<SentRequest, Encoded> = Service::new(ServiceId::Pool);

pub(crate) type SentRequest = Versioned<PoolRequest, PoolRequest>;

/// The version of a request and its response. Both have the same messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum PoolVersion {
    Plain = 1,
    /// Only replicas that verify proofs speak it, so a transaction that arrives in it needs no second verification.
    Verifying = 2,
}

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

    use ollin_link::Message;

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
            .map(|request| request.to_message())
            .chain([BodiesResponse::default().to_message(), vec![hash].to_message()]);
        Fuzz::new("pool-message").seeds(seeds.map(Vec::from)).run(|bytes| {
            if let Some(request) = SentRequest::from_message(bytes) {
                assert_eq!(SentRequest::from_message(&request.to_message()), Some(request));
            }
            let _ = (BodiesResponse::from_message(bytes), Vec::<TxHash>::from_message(bytes));
        });
        assert_eq!(SentRequest::from_message(&[2, 1]), Some(Versioned::V2(PoolRequest::Pending)));
    }
}
