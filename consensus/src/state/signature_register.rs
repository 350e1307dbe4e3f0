//! The part of the replicated state that keeps the first signature of each duty, for signers that may sign the same root
//! differently each time (safety rule R18).

use std::collections::BTreeMap;

use ollin_guard::{Duty, Guard};
use ollin_planted::{Fault, planted};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{SigningRoot, Slot};
use serde::{Deserialize, Serialize};

/// The first recorded signature of each duty. An entry is kept only as long as its duty is bound, which limits the size.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SignatureRegister {
    first: BTreeMap<Duty, Signature>,
}

impl SignatureRegister {
    /// Records a signature of a duty that is bound to `root`, unless one is recorded already.
    pub(crate) fn record(&mut self, guard: &Guard, duty: &Duty, root: &SigningRoot, signature: &Signature) {
        if guard.bound(duty).is_none_or(|bound| bound.root != *root) {
            return;
        }
        if planted(Fault::LaterSignatureWins) {
            self.first.remove(duty);
        }
        self.first.entry(*duty).or_insert(*signature);
    }

    pub(crate) fn of(&self, duty: &Duty) -> Option<&Signature> {
        self.first.get(duty)
    }

    /// Removes the signatures at or below the guard's watermark, whose duties the guard has already removed.
    pub(crate) fn forget(&mut self, watermark: Option<Slot>) {
        while let Some(first) = self.first.first_entry().filter(|first| Some(first.key().slot) <= watermark) {
            first.remove();
        }
    }

    pub(crate) fn is_consistent(&self, guard: &Guard) -> bool {
        self.first.keys().all(|duty| guard.bound(duty).is_some())
    }
}
