//! Determines the first nonce of a publisher account that the signing log does not know yet (rule R21).
//!
//! All later nonces come from the log. A first nonce that is too high would leave a gap that blocks every transaction forever. A
//! first nonce that is too low has already been spent by another transaction. All endpoints that respond must therefore agree,
//! and unresponsive endpoints are ignored.

use alloy::primitives::Address;
use ollin_l1::{EndpointResponse, L1};

/// An error reporting that the L1 endpoints returned different transaction counts, or that none responded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the L1 endpoints do not agree on how many transactions publisher {publisher} has sent: {}", list(.told))]
pub(crate) struct NonceDisagreement {
    publisher: Address,
    told: Vec<EndpointResponse<u64>>,
}

pub(crate) async fn fetch(l1: &L1, publisher: Address) -> Result<u64, NonceDisagreement> {
    let told = l1.query_each_endpoint(|one| async move { one.transaction_count(publisher).await }).await;
    unanimous(&told).ok_or(NonceDisagreement { publisher, told })
}

fn unanimous(told: &[EndpointResponse<u64>]) -> Option<u64> {
    let mut counts = told.iter().filter_map(|one| one.answer);
    let first = counts.next()?;
    counts.all(|count| count == first).then_some(first)
}

fn list(told: &[EndpointResponse<u64>]) -> String {
    let said = |one: &EndpointResponse<u64>| {
        let count = one.answer.map_or_else(|| "silent".to_owned(), |count| count.to_string());
        format!("{}: {count}", one.url_redacted)
    };
    told.iter().map(said).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(answers: &[Option<u64>]) -> Vec<EndpointResponse<u64>> {
        let answer = |(number, answer): (usize, &Option<u64>)| EndpointResponse {
            url_redacted: format!("http://l1-{number}"),
            answer: *answer,
        };
        answers.iter().enumerate().map(answer).collect()
    }

    #[test]
    fn the_first_nonce_requires_all_responding_endpoints_to_agree() {
        assert_eq!(unanimous(&told(&[Some(3), None, Some(3)])), Some(3));
        assert_eq!(unanimous(&told(&[Some(3), Some(4)])), None);
        assert_eq!(unanimous(&told(&[None])), None);
        let said = NonceDisagreement { publisher: Address::ZERO, told: told(&[Some(3), None]) }.to_string();
        assert!(said.ends_with("has sent: http://l1-0: 3, http://l1-1: silent"), "{said}");
    }
}
