//! The handle through which the keystore uses a hardware module. No method waits for a module that hangs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::mpsc::SyncSender;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::SigningRoot;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::state::ModuleState;
use super::worker::Request;
use super::{ModuleError, probe_root};

/// The time without an answer after which a module counts as hanging. Requests then fail at once, so that the other keys of a
/// batch are not held up.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// The time without an answer after which a command stops waiting for its first listing. Logging in can take seconds.
const LISTING_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval at which a waiting caller checks the module's state.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Clone, Debug)]
pub struct ModuleClient {
    pub(super) requests: SyncSender<Request>,
    pub(super) state: Arc<Mutex<ModuleState>>,
}

/// The part of a module's state that decides which of its keys can sign.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ModuleCondition {
    has_fault: bool,
    listed_keys: Vec<Address>,
    failed_keys: Vec<Address>,
}

impl ModuleClient {
    pub(super) fn new(requests: SyncSender<Request>) -> Self {
        let state = ModuleState { waiting_since: Some(Instant::now()), ..ModuleState::default() };
        Self { requests, state: Arc::new(Mutex::new(state)) }
    }

    /// Blocks until the token's keys have been listed, and returns their addresses.
    ///
    /// # Errors
    /// The module's fault.
    pub fn wait_for_addresses(&self) -> Result<BTreeSet<Address>, Arc<ModuleError>> {
        loop {
            if let Some(keys) = &self.state.lock().keys {
                return Ok(keys.keys().copied().collect());
            }
            self.state.lock().fault.clone().map_or(Ok(()), Err)?;
            self.require_answer_within(LISTING_TIMEOUT)?;
            std::thread::sleep(CHECK_INTERVAL);
        }
    }

    /// Returns the reason why no key of the module can sign now, if there is one.
    pub fn fault(&self) -> Option<Arc<ModuleError>> {
        self.require_answer_within(ANSWER_TIMEOUT).err().or_else(|| {
            let state = self.state.lock();
            state.fault.clone().or_else(|| state.keys.is_none().then(|| Arc::new(ModuleError::Listing)))
        })
    }

    pub(crate) fn condition(&self) -> ModuleCondition {
        let has_fault = self.fault().is_some();
        let state = self.state.lock();
        let listed_keys = state.keys.iter().flatten().map(|(address, _)| *address).collect();
        ModuleCondition { has_fault, listed_keys, failed_keys: state.failed_keys.keys().copied().collect() }
    }

    /// Returns the reason why the next start could not read the PIN, if there is one.
    pub(crate) fn pin_file_fault(&self) -> Option<Arc<ModuleError>> {
        self.state.lock().pin_file_fault.clone()
    }

    /// Checks that the key of `address` signs. The signature is of no use to anyone, and is dropped.
    ///
    /// # Errors
    /// The fault of the module or of the key.
    pub async fn check_key(&self, address: Address) -> Result<(), Arc<ModuleError>> {
        self.sign(address, probe_root(), LISTING_TIMEOUT).await.map(drop)
    }

    /// Returns the reason why the key of `address` is known to be unable to sign, if there is one. A missing key makes the thread
    /// list the token again.
    pub(crate) fn fault_of(&self, address: &Address) -> Option<Arc<ModuleError>> {
        self.fault().or_else(|| {
            let mut state = self.state.lock();
            let fault =
                if state.lacks(address) { Arc::new(ModuleError::NoKey) } else { Arc::clone(state.failed_keys.get(address)?) };
            state.needs_listing |= fault.needs_listing();
            Some(fault)
        })
    }

    /// Signs `root`, and verifies the signature. Each call may give another signature.
    pub(crate) async fn sign(
        &self,
        signer: Address,
        root: SigningRoot,
        timeout: Duration,
    ) -> Result<Signature, Arc<ModuleError>> {
        let (reply, answer) = oneshot::channel();
        self.require_answer_within(ANSWER_TIMEOUT)?;
        // Retries for a missing key would delay the search for it.
        self.fault_of(&signer).filter(|_| self.state.lock().lacks(&signer)).map_or(Ok(()), Err)?;
        self.requests.try_send(Request::Sign { signer, root, reply }).map_err(|_| ModuleError::Timeout)?;
        tokio::time::timeout(timeout, answer).await.ok().and_then(Result::ok).ok_or(ModuleError::Timeout)?
    }

    pub(crate) fn hangs(&self) -> bool {
        self.require_answer_within(ANSWER_TIMEOUT).is_err()
    }

    fn require_answer_within(&self, timeout: Duration) -> Result<(), Arc<ModuleError>> {
        let is_overdue = self.state.lock().waiting_since.is_some_and(|since| since.elapsed() > timeout);
        if is_overdue { Err(Arc::new(ModuleError::Timeout)) } else { Ok(()) }
    }
}
