//! Remembers the granted duties that could not be signed. The signing log shows such a duty as bound, so without this record it
//! would pass for a duty that was done.

use std::collections::BTreeMap;

use ollin_consensus::Duty;
use parking_lot::Mutex;

use crate::keystore::{Keystore, SignError};

/// The maximum number of failed duties that are remembered. It covers a whole committee for more than two epochs.
const MAX_FAILED_DUTIES: usize = 4_096;

/// The recent duties whose latest signing attempt failed, each with the error's text.
#[derive(Debug, Default)]
pub(crate) struct FailedSignatures(Mutex<BTreeMap<Duty, String>>);

impl FailedSignatures {
    /// Records the result of an attempt to sign `duty`. A success erases an earlier failure.
    pub(crate) fn note(&self, duty: Duty, failure: Option<&SignError>) {
        let mut failed = self.0.lock();
        match failure {
            Some(error) => failed.insert(duty, error.to_string()),
            None => failed.remove(&duty),
        };
        if failed.len() > MAX_FAILED_DUTIES {
            failed.pop_first();
        }
    }

    fn of(&self, duty: &Duty) -> Option<String> {
        self.0.lock().get(duty).cloned()
    }
}

impl Keystore {
    /// Returns the error of the latest attempt of [`Keystore::sign_all`] to sign `duty`, or `None` if there was no attempt or it
    /// succeeded.
    pub fn signing_failure(&self, duty: &Duty) -> Option<String> {
        self.failed.of(duty)
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;
    use ollin_consensus::DutyKind;
    use ollin_protocol::units::Slot;

    use super::*;

    #[test]
    fn a_signing_failure_is_kept_until_a_retry_succeeds_or_newer_failures_evict_it() {
        let duty = |slot| Duty { slot: Slot::new(slot), kind: DutyKind::Attestation, attester: Address::ZERO };
        let (failed, error) = (FailedSignatures::default(), SignError::NoKey { address: Address::ZERO });
        for slot in 0..=MAX_FAILED_DUTIES as u64 {
            failed.note(duty(slot), Some(&error));
        }
        failed.note(duty(2), None);
        assert_eq!([0, 1, 2].map(|slot| failed.of(&duty(slot))), [None, Some(error.to_string()), None]);
    }
}
