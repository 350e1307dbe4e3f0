//! Finds the cluster's attesters that this keystore cannot sign for.
//!
//! The leader policy and the status ask several times a second, and the answer takes a pass over thousands of keys. It is therefore
//! kept until one of its inputs changes.

use std::sync::{Arc, Weak};

use alloy_primitives::Address;
use ollin_consensus::{SigningLog, Usage};

use crate::hardware::ModuleCondition;
use crate::key_set::KeySet;
use crate::keystore::Keystore;
use crate::outlet::OutletRecord;

/// The problems that prevent a replica from signing for the cluster's unreleased attesters.
#[derive(Debug, Default)]
pub struct AttesterFaults {
    /// The number of native attesters.
    pub native: usize,
    pub native_faulty: usize,
    /// True if the key of a native attester is missing, or is in a hardware module that cannot use it.
    pub lacks_keys: bool,
    /// The attesters that the replica cannot sign for, each with the reason. A fault of the hardware module is left out while
    /// another attester signs. It has a warning of its own, and must not make the replica unready.
    pub reasons: Arc<[(Address, String)]>,
}

/// The answer to whether a replica runs Ollin's own sequencer, without which it signs for no native attester.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NativeDuties {
    Served,
    NotServed,
}

/// A token that equals an earlier one until the keystore is reloaded. It keeps no key in memory.
#[derive(Clone, Debug)]
pub struct KeysVersion(Weak<KeySet>);

/// A token that equals an earlier one for as long as the same keys can sign.
#[derive(Debug, PartialEq)]
pub struct KeystoreCondition {
    keys: KeysVersion,
    outlet_fault: Option<String>,
    signer_faults: Vec<(Address, String)>,
    module: Option<ModuleCondition>,
}

/// Everything on which [`AttesterFaults`] depend.
#[derive(Debug, PartialEq)]
pub(crate) struct FaultInputs {
    /// The index of the last applied log entry. Only an entry changes the attesters.
    applied: u64,
    native_duties: NativeDuties,
    keystore: KeystoreCondition,
}

impl Keystore {
    pub fn keys_version(&self) -> KeysVersion {
        KeysVersion(Arc::downgrade(&self.keys()))
    }

    pub fn condition(&self) -> KeystoreCondition {
        KeystoreCondition {
            keys: self.keys_version(),
            outlet_fault: self.outlets.record.as_ref().and_then(OutletRecord::fault),
            signer_faults: self.lasting_signer_faults(),
            module: self.module.as_ref().map(|module| module.client.condition()),
        }
    }

    /// Returns the current signing problems of the attesters in `log`, which must be the same log in every call.
    pub fn attester_faults(&self, log: &SigningLog, native_duties: NativeDuties) -> Arc<AttesterFaults> {
        let applied = *log.applied().borrow();
        let inputs = FaultInputs { applied, native_duties, keystore: self.condition() };
        if let Some((_, faults)) = self.known_faults.lock().as_ref().filter(|(known, _)| *known == inputs) {
            return Arc::clone(faults);
        }
        let (faults, has_module_fault) = self.find_faults(log, native_duties);
        let faults = Arc::new(faults);
        // Each look at a key that the module lacks makes the module search for it again.
        *self.known_faults.lock() = (!has_module_fault).then(|| (inputs, Arc::clone(&faults)));
        faults
    }

    /// Examines each attester. Also returns whether the hardware module is at fault for one.
    fn find_faults(&self, log: &SigningLog, native_duties: NativeDuties) -> (AttesterFaults, bool) {
        let mut faults = AttesterFaults::default();
        let mut reasons = Vec::new();
        let mut in_module = Vec::new();
        let mut signs_for_some = false;
        for (attester, state) in log.attesters().into_iter().filter(|(_, state)| state.released.is_none()) {
            // A missing key is not a problem for a drop-in attester, whose key may stay on the official nodes.
            let lack = match state.usage {
                Usage::Native if native_duties == NativeDuties::NotServed => {
                    Some("it is native, and this replica was started without --sequencer")
                }
                Usage::Native if !self.holds(&attester) => Some("its keystore holds no key of it"),
                Usage::Native | Usage::DropIn => None,
            };
            let publishers_fault = || (state.usage == Usage::Native).then(|| self.publishers_fault(&attester))?;
            let module_fault = self.attester_module_fault(&attester).or_else(publishers_fault);
            let fault = lack.map(str::to_owned).or_else(|| self.signer_fault(&attester)).or(module_fault.clone());
            if state.usage == Usage::Native {
                faults.native += 1;
                faults.native_faulty += usize::from(fault.is_some());
                faults.lacks_keys |= lack.is_some() || module_fault.is_some();
            }
            signs_for_some |= fault.is_none();
            let list = if fault == module_fault { &mut in_module } else { &mut reasons };
            list.extend(fault.map(|reason| (attester, reason)));
        }
        let has_module_fault = !in_module.is_empty();
        if !signs_for_some {
            reasons.extend(in_module);
        }
        (AttesterFaults { reasons: reasons.into(), ..faults }, has_module_fault)
    }
}

impl PartialEq for KeysVersion {
    fn eq(&self, other: &Self) -> bool {
        self.0.ptr_eq(&other.0)
    }
}
