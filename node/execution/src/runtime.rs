//! What all blocks of a replica are executed with.

use std::sync::Arc;

use lru::LruCache;
use ollin_avm::Program;
use ollin_protocol::field::Fr;
use ollin_world_state::{Contracts, ReadError};
use parking_lot::Mutex;

use crate::allow_list::AllowList;
use crate::protocol_contract;

/// Memory for decoded code: some 150 classes of a token's size.
const CACHE_BYTES: usize = 32 << 20;

/// The chain's contracts, their decoded code, and the functions that may run in setup.
#[derive(Debug)]
pub struct Runtime {
    pub(crate) contracts: Box<dyn Contracts>,
    pub(crate) allow_list: AllowList,
    /// Blocks are executed on whichever thread is free. Never held while code is read or decoded.
    cache: Mutex<Cache>,
}

/// By class id, which commits to the code: no entry ever gets stale.
#[derive(Debug)]
struct Cache {
    programs: LruCache<Fr, Arc<Program>>,
    bytes: usize,
}

impl Runtime {
    /// `contracts` must answer for the chain on disk that each block stands on.
    pub fn new(contracts: impl Contracts + 'static, allow_list: AllowList) -> Arc<Self> {
        let cache = Mutex::new(Cache { programs: LruCache::unbounded(), bytes: 0 });
        Arc::new(Self { contracts: Box::new(contracts), allow_list, cache })
    }

    /// The functions that may run in setup.
    pub const fn allow_list(&self) -> &AllowList {
        &self.allow_list
    }

    /// The code of a class of the protocol or of the chain.
    pub(crate) fn program(&self, id: Fr) -> Result<Option<Arc<Program>>, ReadError> {
        if let Some(bytecode) = protocol_contract::bytecode(id) {
            return Ok(Some(self.decoded(id, bytecode)));
        }
        Ok(match self.cached(id) {
            // Its publication may have been reverted or unwound since, and another replica would then not find it.
            Some(program) => self.contracts.has_class(id)?.then_some(program),
            None => self.contracts.class(id)?.map(|class| self.decoded(id, &class.packed_bytecode)),
        })
    }

    pub(crate) fn decoded(&self, id: Fr, bytecode: &[u8]) -> Arc<Program> {
        self.cached(id).unwrap_or_else(|| {
            let program = Arc::new(Program::decode(bytecode));
            self.cache.lock().insert(id, Arc::clone(&program));
            program
        })
    }

    fn cached(&self, id: Fr) -> Option<Arc<Program>> {
        self.cache.lock().programs.get(&id).cloned()
    }
}

impl Cache {
    fn insert(&mut self, id: Fr, program: Arc<Program>) {
        self.bytes += program.footprint();
        self.bytes -= self.programs.put(id, program).map_or(0, |same| same.footprint());
        while self.bytes > CACHE_BYTES
            && let Some((_, oldest)) = self.programs.pop_lru()
        {
            self.bytes -= oldest.footprint();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Published;

    #[test]
    fn code_that_is_in_use_stays_while_much_other_code_passes() {
        let runtime = Runtime::new(Published::default(), AllowList::default());
        let additions = |id| runtime.decoded(Fr::from_u64(id), &[0; 90_000]);
        let (in_use, idle) = (additions(0), Arc::downgrade(&additions(1)));
        for id in (2..).take(CACHE_BYTES / in_use.footprint()) {
            additions(id);
            assert!(Arc::ptr_eq(&additions(0), &in_use));
        }
        assert!(idle.upgrade().is_none());
    }
}
