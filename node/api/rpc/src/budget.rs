//! Limits the total memory of all JSON-RPC requests at one port. Each request has its own size limit, but hundreds may be waiting
//! for a worker or a slow client.

use std::sync::Arc;

use axum::body::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

const BUDGET_BYTES: usize = 128 << 20;
/// The number of bytes that each request may use outside the shared budget, so that small requests are served even when large
/// ones have exhausted it.
const FREE_BYTES: usize = 64 << 10;

/// The remaining memory budget of one port, with one semaphore permit per byte.
#[derive(Clone, Debug)]
pub(crate) struct MemoryBudget(Arc<Semaphore>);

/// The memory reserved by one request. Dropping it returns the memory to the budget.
#[derive(Debug)]
pub(crate) struct MemoryReservation {
    budget: MemoryBudget,
    free: usize,
    taken: Vec<OwnedSemaphorePermit>,
}

/// A response body that keeps its memory reserved until it has been sent.
struct ReservedBody {
    bytes: Vec<u8>,
    _share: MemoryReservation,
}

impl Default for MemoryBudget {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(BUDGET_BYTES)))
    }
}

impl MemoryBudget {
    pub(crate) fn new_reservation(&self) -> MemoryReservation {
        MemoryReservation { budget: self.clone(), free: FREE_BYTES, taken: Vec::new() }
    }
}

impl MemoryReservation {
    /// Tries to reserve `bytes` more bytes. Returns false if the budget has too little left.
    pub(crate) fn try_reserve(&mut self, bytes: usize) -> bool {
        if let Some(free) = self.free.checked_sub(bytes) {
            self.free = free;
            return true;
        }
        let taken = u32::try_from(bytes).ok().and_then(|bytes| Arc::clone(&self.budget.0).try_acquire_many_owned(bytes).ok());
        taken.map(|taken| self.taken.push(taken)).is_some()
    }

    /// Tries to reserve the estimated memory for the parsed form of a JSON text. The estimate counts commas and brackets as well
    /// as bytes, because a text such as `{"":0}` takes a hundred times its length once parsed.
    pub(crate) fn try_reserve_for_json(&mut self, text: &str) -> bool {
        self.try_reserve(
            text.len() + 64 * text.matches(',').count() + 128 * text.matches('[').count() + 640 * text.matches('{').count(),
        )
    }

    /// Wraps a response body so that this reservation lasts until the body has been sent.
    pub(crate) fn hold(self, bytes: Vec<u8>) -> Bytes {
        Bytes::from_owner(ReservedBody { bytes, _share: self })
    }
}

impl AsRef<[u8]> for ReservedBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unsent_response_that_fills_the_memory_budget_blocks_only_large_requests() {
        let budget = MemoryBudget::default();
        let mut large = budget.new_reservation();
        assert!(large.try_reserve(BUDGET_BYTES));
        let (unsent, wide) = (large.hold(vec![0]), "0,".repeat(5_000));
        assert!(
            !budget.new_reservation().try_reserve_for_json(&wide)
                && budget.new_reservation().try_reserve_for_json(r#"{"method":"node_getL2Tips"}"#)
        );
        drop(unsent);
        assert!(budget.new_reservation().try_reserve_for_json(&wide));
    }
}
