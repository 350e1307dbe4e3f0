//! The first signature of each duty whose signer varies (safety rule R18).

use std::collections::BTreeMap;

use ollin_guard::{Duty, Guard};
use ollin_planted::{Fault, planted};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{SigningRoot, Slot};
use serde::{Deserialize, Serialize};

/// The recorded signatures, each as long as its duty is bound: there are never more of them than live duties.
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

    /// Forgets what the guard has forgotten: everything at or below its watermark.
    pub(crate) fn forget(&mut self, watermark: Option<Slot>) {
        while let Some(first) = self.first.first_entry().filter(|first| Some(first.key().slot) <= watermark) {
            first.remove();
        }
    }

    pub(crate) fn is_consistent(&self, guard: &Guard) -> bool {
        self.first.keys().all(|duty| guard.bound(duty).is_some())
    }
}
