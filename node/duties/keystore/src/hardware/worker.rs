//! The thread that calls a module. It signs on request, and reconnects whenever a call fails.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use cryptoki::context::Pkcs11;
use ollin_consensus::format_error_chain;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::SigningRoot;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::connection::Connection;
use super::pin::PinFile;
use super::{ModuleError, ModuleSettings, probe_root};

/// The interval at which the token's keys are listed, or a lost connection is opened again.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) enum Request {
    Sign { signer: Address, root: SigningRoot, reply: oneshot::Sender<Result<Signature, Arc<ModuleError>>> },
    Close,
}

/// The module's state as the thread last saw it. It is shared behind a lock, because it must be readable while the thread is
/// stuck in a call.
#[derive(Debug, Default)]
pub(super) struct ModuleState {
    /// The token's addresses or the module's fault, or `None` before the first answer.
    pub(super) keys: Option<Result<BTreeSet<Address>, Arc<ModuleError>>>,
    /// The time since which the thread has been waiting for an answer of the module.
    pub(super) waiting_since: Option<Instant>,
    /// The keys that are listed, and yet did not sign when they were last asked.
    pub(super) failed_keys: BTreeMap<Address, Arc<ModuleError>>,
}

pub(super) struct Worker {
    settings: ModuleSettings,
    pin_file: PinFile,
    connection: Option<Connection>,
    /// The loaded library. It is never unloaded, because a vendor's own threads may still run its code.
    library: Option<&'static Pkcs11>,
    state: Arc<Mutex<ModuleState>>,
    /// False once a failed signature has caused a reconnection in this interval. One faulty key must not delay all others.
    may_reconnect: bool,
}

impl Worker {
    pub(super) const fn new(settings: ModuleSettings, pin_file: PinFile, state: Arc<Mutex<ModuleState>>) -> Self {
        Self { settings, pin_file, connection: None, library: None, state, may_reconnect: true }
    }

    pub(super) fn run(mut self, queue: &Receiver<Request>) {
        let mut next_poll = Instant::now();
        loop {
            if Instant::now() >= next_poll {
                self.state.lock().waiting_since = Some(Instant::now());
                self.poll();
                self.retry_failed_keys();
                next_poll = Instant::now() + POLL_INTERVAL;
            }
            self.state.lock().waiting_since = None;
            match queue.recv_timeout(next_poll.saturating_duration_since(Instant::now())) {
                Ok(Request::Sign { signer, root, reply }) if !reply.is_closed() => {
                    self.state.lock().waiting_since = Some(Instant::now());
                    // An error only means that the caller has stopped waiting.
                    drop(reply.send(self.sign(signer, &root)));
                }
                Ok(Request::Sign { .. }) | Err(RecvTimeoutError::Timeout) => {}
                Ok(Request::Close) | Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    fn poll(&mut self) {
        self.may_reconnect = true;
        let Some(connection) = &mut self.connection else { return self.reconnect() };
        let count = connection.addresses().len();
        self.state.lock().failed_keys.keys().for_each(|address| connection.forget(*address));
        let listed = connection.list_keys(|| self.state.lock().waiting_since = Some(Instant::now()));
        // A session that has lost its login or its token may report no error, but only fewer keys.
        if listed.is_ok() && connection.addresses().len() >= count.max(1) {
            let addresses = connection.addresses().collect();
            self.publish(Ok(addresses));
        } else {
            self.reconnect();
        }
    }

    fn retry_failed_keys(&mut self) {
        let failed: Vec<Address> = self.state.lock().failed_keys.keys().copied().collect();
        for address in failed {
            self.state.lock().waiting_since = Some(Instant::now());
            // The result is noted in the state.
            drop(self.sign(address, &probe_root()));
        }
    }

    /// Signs `root`. A session that was lost since the last listing is replaced at once, so that it costs no duty.
    fn sign(&mut self, signer: Address, root: &SigningRoot) -> Result<Signature, Arc<ModuleError>> {
        let mut signed = self.connection.as_ref().map(|connection| connection.sign(signer, root));
        // A new session does not help a pair of keys that is known not to match.
        let is_known = matches!(signed, Some(Err(ModuleError::Signature))) && self.state.lock().failed_keys.contains_key(&signer);
        if !matches!(signed, Some(Ok(_) | Err(ModuleError::NoKey))) && !is_known && std::mem::take(&mut self.may_reconnect) {
            self.reconnect();
            signed = self.connection.as_ref().map(|connection| connection.sign(signer, root));
        }
        let mut state = self.state.lock();
        state.failed_keys.remove(&signer);
        match signed {
            Some(Ok(signature)) => Ok(signature),
            Some(Err(ModuleError::NoKey)) => Err(Arc::new(ModuleError::NoKey)),
            Some(Err(error)) => Err(Arc::clone(state.failed_keys.entry(signer).or_insert(Arc::new(error)))),
            None => Err(state.keys.clone().and_then(Result::err).unwrap_or_else(|| Arc::new(ModuleError::Timeout))),
        }
    }

    fn reconnect(&mut self) {
        self.connection = None;
        let opened = self.open();
        let keys = opened.map(|connection| self.connection.insert(connection).addresses().collect());
        self.publish(keys);
    }

    fn open(&mut self) -> Result<Connection, ModuleError> {
        let library = match self.library {
            Some(library) => library,
            None => Box::leak(Box::new(Pkcs11::new(&self.settings.library).map_err(ModuleError::Library)?)),
        };
        self.library = Some(library);
        let mut connection = Connection::open(library, &self.settings, &mut self.pin_file)?;
        connection.list_keys(|| self.state.lock().waiting_since = Some(Instant::now()))?;
        Ok(connection)
    }

    /// Stores the result of a listing, and logs it if it has changed.
    fn publish(&self, keys: Result<BTreeSet<Address>, ModuleError>) {
        let keys = keys.map_err(Arc::new);
        let earlier = self.state.lock().keys.replace(keys.clone());
        match (earlier, keys) {
            (Some(Ok(earlier)), Ok(keys)) if earlier == keys => {}
            (Some(Err(earlier)), Err(error)) if earlier.to_string() == error.to_string() => {}
            (_, Ok(keys)) => tracing::info!(keys = keys.len(), "the keys of the hardware module were listed"),
            (_, Err(error)) => {
                tracing::error!(error = format_error_chain(&*error), "the keys in the hardware module cannot sign")
            }
        }
    }
}
