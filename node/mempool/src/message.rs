//! What the pools of two replicas say to each other.

use bytes::Bytes;
use ollin_link::{Audience, Service};
use ollin_protocol::tx::TxHash;
use serde::{Deserialize, Serialize};

pub(crate) const POOL: Service = Service { number: 1, version: 1, audience: Audience::FullMembers, queue: 64 };

/// Bodies in one answer: 4 MiB at most.
pub(crate) const BODIES_AT_ONCE: usize = 8;

/// A question. Each has one type of answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Request {
    /// A wallet has brought this body. Answered by `bool`: whether it is in the pool now.
    Offer(Bytes),
    /// What waits with you? Answered by `Vec<TxHash>`, the best first.
    Pending,
    /// Answered by [`Bodies`].
    Bodies(Vec<TxHash>),
    /// These failed in a block, for these reasons. Answered by `()`.
    Failed(Vec<(TxHash, String)>),
}

/// For each hash that was asked for its body, if it is there. Of fixed length: a list of empty bodies would take 32 bytes of memory for
/// each one on the wire.
pub(crate) type Bodies = [Option<Bytes>; BODIES_AT_ONCE];

#[cfg(test)]
mod tests {
    use ollin_fuzz::Fuzz;

    use super::*;

    #[test]
    fn hostile_messages_are_refused_or_read_as_they_are_written() {
        let (hash, body) = (TxHash::default(), Bytes::from_static(b"body"));
        let requests =
            [Request::Offer(body), Request::Pending, Request::Bodies(vec![hash]), Request::Failed(vec![(hash, "why".into())])];
        let seeds = requests
            .iter()
            .map(|request| POOL.encode(request))
            .chain([POOL.encode(&Bodies::default()), POOL.encode(&vec![hash])]);
        Fuzz::new("pool-message").seeds(seeds.map(Vec::from)).run(|bytes| {
            if let Some(request) = POOL.decode::<Request>(bytes) {
                assert_eq!(POOL.decode(&POOL.encode(&request)), Some(request));
            }
            let _ = (POOL.decode::<Bodies>(bytes), POOL.decode::<Vec<TxHash>>(bytes));
        });
        assert_eq!(POOL.decode::<Request>(&[POOL.version + 1, 1]), None);
    }
}
