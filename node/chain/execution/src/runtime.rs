//! The execution state that all blocks on a replica share: contract lookup, a code cache and the setup allow list.

use std::sync::Arc;

use lru::LruCache;
use ollin_avm::AvmProgram;
use ollin_protocol::field::Fr;
use ollin_world_state::{ContractSource, StateReadError};
use parking_lot::Mutex;

use crate::allow_list::AllowList;
use crate::protocol_contract;

/// The size limit of the cache of decoded code, in bytes. It fits about 150 classes the size of a token contract.
const CACHE_BYTES: usize = 32 << 20;

/// The resources shared by all block executions: the chain's contracts, a cache of their decoded code, and the setup allow list.
#[derive(Debug)]
pub struct ExecutionRuntime {
    pub(crate) contracts: Box<dyn ContractSource>,
    pub(crate) allow_list: AllowList,
    /// The cache of decoded code. It needs a lock because blocks execute on any thread. The lock is never held while code is read
    /// or decoded.
    cache: Mutex<ProgramCache>,
}

/// An LRU cache of decoded programs by class id. A class id commits to its code, so entries never become stale.
#[derive(Debug)]
struct ProgramCache {
    programs: LruCache<Fr, Arc<AvmProgram>>,
    bytes: usize,
}

impl ExecutionRuntime {
    /// Creates a runtime. `contracts` must serve the contracts of the on-disk chain that the executed blocks build on.
    pub fn new(contracts: impl ContractSource + 'static, allow_list: AllowList) -> Arc<Self> {
        let cache = Mutex::new(ProgramCache { programs: LruCache::unbounded(), bytes: 0 });
        Arc::new(Self { contracts: Box::new(contracts), allow_list, cache })
    }

    pub const fn allow_list(&self) -> &AllowList {
        &self.allow_list
    }

    /// Returns the decoded code of a protocol class or of a class published on chain, or `None` if the class is unknown.
    pub(crate) fn program(&self, id: Fr) -> Result<Option<Arc<AvmProgram>>, StateReadError> {
        if let Some(bytecode) = protocol_contract::bytecode(id) {
            return Ok(Some(self.decoded(id, bytecode)));
        }
        Ok(match self.cached(id) {
            // A cached class is used only if the chain still has it. Its publication may have been reverted or unwound, and a
            // replica without the cache entry would then not find it.
            Some(program) => self.contracts.has_class(id)?.then_some(program),
            None => self.contracts.class(id)?.map(|class| self.decoded(id, &class.packed_bytecode)),
        })
    }

    pub(crate) fn decoded(&self, id: Fr, bytecode: &[u8]) -> Arc<AvmProgram> {
        self.cached(id).unwrap_or_else(|| {
            let program = Arc::new(AvmProgram::decode(bytecode));
            self.cache.lock().insert(id, Arc::clone(&program));
            program
        })
    }

    fn cached(&self, id: Fr) -> Option<Arc<AvmProgram>> {
        self.cache.lock().programs.get(&id).cloned()
    }
}

impl ProgramCache {
    fn insert(&mut self, id: Fr, program: Arc<AvmProgram>) {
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
    use crate::PublishedContracts;

    #[test]
    fn the_bytecode_cache_keeps_recently_used_code_and_evicts_idle_code() {
        let runtime = ExecutionRuntime::new(PublishedContracts::default(), AllowList::default());
        let additions = |id| runtime.decoded(Fr::from_u64(id), &[0; 90_000]);
        let (in_use, idle) = (additions(0), Arc::downgrade(&additions(1)));
        for id in (2..).take(CACHE_BYTES / in_use.footprint()) {
            additions(id);
            assert!(Arc::ptr_eq(&additions(0), &in_use));
        }
        assert!(idle.upgrade().is_none());
    }
}
