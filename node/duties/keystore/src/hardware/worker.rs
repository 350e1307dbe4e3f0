//! The thread that calls a module. It signs on request, and checks and lists keys only while no request waits.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use cryptoki::object::{ObjectClass, ObjectHandle};
use ollin_consensus::format_error_chain;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::SigningRoot;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::connection::{Connection, TokenAccess};
use super::listing::{KeyPairs, Listing};
use super::state::ModuleState;
use super::{ModuleError, probe_root};

/// The interval at which some keys are checked, or a lost session is opened again.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The number of keys whose presence is checked in each interval.
const KEYS_PER_POLL: usize = 16;
/// The number of other keys that must fail too before a key's fault is blamed on the session.
const SESSION_PROBE_KEYS: usize = 3;
/// The shortest time between two new sessions. One faulty key must not delay all others.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(1);
/// The factor by which a pause exceeds the check, or the listing's longest step, that it follows. A slow module stays mostly free.
const PAUSE_FACTOR: u32 = 10;
/// The pause after a request, in which the next one of a batch arrives.
const PAUSE_AFTER_REQUEST: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(super) enum Request {
    Sign { signer: Address, root: SigningRoot, reply: oneshot::Sender<Result<Signature, Arc<ModuleError>>> },
    Close,
}

/// What a thread needs, and passes on to its successor if it hangs.
#[derive(Clone)]
pub(super) struct WorkerParts {
    pub(super) generation: u64,
    pub(super) token: Arc<TokenAccess>,
    pub(super) state: Arc<Mutex<ModuleState>>,
    /// The waiting requests. The lock is never held during a call.
    pub(super) requests: Arc<Mutex<Receiver<Request>>>,
}

pub(super) struct Worker {
    parts: WorkerParts,
    session: Option<OpenSession>,
    connected_at: Option<Instant>,
    /// The keys that are still to be checked in this interval.
    unchecked: BTreeSet<Address>,
    /// The position among all keys at which the next interval's checks begin.
    next_key: usize,
    /// The duration of the longest step of the current listing, or `None` between listings.
    longest_listing_step: Option<Duration>,
    next_listing: Instant,
    /// The time before which no check and no step of a listing begins.
    next_step: Instant,
    /// The time at which a call with any key last succeeded.
    worked_at: Option<Instant>,
}

/// A connection, with the handles that are valid only in it.
struct OpenSession {
    connection: Connection,
    private_keys: BTreeMap<Address, ObjectHandle>,
    listing: Listing,
}

impl WorkerParts {
    /// Reads or changes the state. Returns `None` if another thread has replaced this one.
    fn with_state<T>(&self, access: impl FnOnce(&mut ModuleState) -> T) -> Option<T> {
        let mut state = self.state.lock();
        (state.generation == self.generation).then(|| access(&mut state))
    }

    /// Records that a call begins, and returns false if another thread has replaced this one.
    fn begin_call(&self) -> bool {
        self.with_state(|state| state.waiting_since = Some(Instant::now())).is_some()
    }
}

impl Worker {
    /// Serves requests until it is told to close the library, or another thread has replaced it.
    pub(super) fn run(parts: WorkerParts) {
        let mut next_poll = Instant::now();
        let mut worker = Self {
            parts,
            session: None,
            connected_at: None,
            unchecked: BTreeSet::new(),
            next_key: 0,
            longest_listing_step: None,
            next_listing: next_poll,
            next_step: next_poll,
            worked_at: None,
        };
        while worker.parts.with_state(|state| state.waiting_since = None).is_some() {
            if Instant::now() >= next_poll {
                worker.poll();
                next_poll = Instant::now() + POLL_INTERVAL;
                continue;
            }
            match worker.next_request(next_poll) {
                // An error only means that the caller has stopped waiting.
                Some(Request::Sign { signer, root, reply }) if !reply.is_closed() => drop(reply.send(worker.sign(signer, &root))),
                Some(Request::Close) => return,
                Some(Request::Sign { .. }) | None => {}
            }
        }
    }

    /// Returns a waiting request. Without one, it takes one step of the checks or the listing, or else waits until `next_poll`.
    fn next_request(&mut self, next_poll: Instant) -> Option<Request> {
        let has_work = self.session.is_some() && (self.longest_listing_step.is_some() || !self.unchecked.is_empty());
        // No key can sign before the first listing.
        if has_work && self.longest_listing_step.is_some() && self.parts.with_state(|state| state.keys.is_none())? {
            return self.continue_listing();
        }
        let wake_at = if has_work { self.next_step.min(next_poll) } else { next_poll };
        let received = self.parts.requests.lock().recv_timeout(wake_at.saturating_duration_since(Instant::now()));
        match received {
            Ok(request) => Some(request),
            Err(RecvTimeoutError::Disconnected) => Some(Request::Close),
            Err(RecvTimeoutError::Timeout) if !has_work || Instant::now() < self.next_step => None,
            Err(RecvTimeoutError::Timeout) if self.longest_listing_step.is_some() => self.continue_listing(),
            Err(RecvTimeoutError::Timeout) => {
                let address = self.unchecked.pop_first()?;
                self.check(address);
                None
            }
        }
    }

    /// Plans the checks and the listing of the next interval, and opens a session if there is none.
    fn poll(&mut self) {
        let pin_file_fault = self.parts.token.pin_file.lock().fault().map(Arc::new);
        let has_found_nothing = self.parts.with_state(|state| {
            state.pin_file_fault = pin_file_fault;
            let keys = Vec::from_iter(state.keys.iter().flat_map(BTreeMap::keys));
            if self.unchecked.is_empty() {
                self.unchecked
                    .extend(keys.iter().copied().cycle().skip(self.next_key).take(KEYS_PER_POLL).chain(state.failed_keys.keys()));
                self.next_key = (self.next_key + KEYS_PER_POLL) % keys.len().max(1);
            }
            let is_due = keys.is_empty() || state.needs_listing && Instant::now() >= self.next_listing;
            let starts_listing = is_due && self.longest_listing_step.is_none();
            if starts_listing {
                self.longest_listing_step = Some(Duration::ZERO);
            }
            starts_listing && keys.is_empty()
        });
        // A session that has lost its login or its token may report no error, but only find no keys.
        if self.session.is_none() || has_found_nothing == Some(true) {
            self.reconnect();
        }
    }

    /// Checks that a key is still there. A key that has failed must sign.
    fn check(&mut self, address: Address) {
        let started = Instant::now();
        // The result is noted in the state.
        if self.parts.with_state(|state| state.failed_keys.contains_key(&address)) == Some(true) {
            drop(self.sign(address, &probe_root()));
        } else {
            drop(self.use_key(address, Connection::read_key));
        }
        self.next_step = Instant::now() + POLL_INTERVAL.min(started.elapsed() * PAUSE_FACTOR);
    }

    fn sign(&mut self, signer: Address, root: &SigningRoot) -> Result<Signature, Arc<ModuleError>> {
        let signature = self.use_key(signer, |connection, key| connection.sign(key, signer, root))?;
        self.parts.with_state(|state| state.has_signed = true);
        self.next_step = self.next_step.max(Instant::now() + PAUSE_AFTER_REQUEST);
        Ok(signature)
    }

    /// Runs `call` with the private key of `address`, and notes the result. A lost session or handle is replaced at once, so that it
    /// costs no duty.
    fn use_key<T>(
        &mut self,
        address: Address,
        call: impl Fn(&Connection, ObjectHandle) -> Result<T, ModuleError>,
    ) -> Result<T, Arc<ModuleError>> {
        // A key that keeps failing says nothing about the session, as long as other keys work.
        let may_be_session = self.parts.with_state(|state| state.failed_keys.contains_key(&address)) == Some(false)
            || self.worked_at.is_none_or(|at| at.elapsed() > POLL_INTERVAL * 2) && self.longest_listing_step.is_none();
        let mut outcome = self.try_key(address, &call);
        if let Err(error) = &outcome
            && may_be_session
        {
            let may_reconnect = self.connected_at.is_none_or(|at| at.elapsed() >= RECONNECT_INTERVAL);
            // A session that works must be kept, because the next login may be slow or fail.
            if !error.is_about_key() && may_reconnect && !self.another_key_signs(address) {
                self.reconnect();
            }
            outcome = self.try_key(address, &call);
        }
        let Some(session) = &mut self.session else {
            return Err(self
                .parts
                .with_state(|state| state.fault.clone())
                .flatten()
                .unwrap_or_else(|| Arc::new(ModuleError::Timeout)));
        };
        let outcome = outcome.map_err(Arc::new);
        self.parts.with_state(|state| {
            state.failed_keys.remove(&address);
            let Err(error) = &outcome else { return };
            if error.needs_listing() {
                session.listing.forget(address);
            }
            state.failed_keys.insert(address, Arc::clone(error));
        });
        outcome
    }

    /// Checks whether the session still works, by signing with a key other than `failed`.
    fn another_key_signs(&mut self, failed: Address) -> bool {
        let others = self.parts.with_state(|state| {
            let keys = state.keys.iter().flat_map(BTreeMap::keys).copied();
            Vec::from_iter(keys.filter(|key| *key != failed && !state.failed_keys.contains_key(key)).take(SESSION_PROBE_KEYS))
        });
        let signs = |other| self.try_key(other, |connection, key| connection.sign(key, other, &probe_root())).is_ok();
        others.into_iter().flatten().any(signs)
    }

    /// Runs `call` once. A handle is kept only while it works, and is otherwise searched for by the key's name.
    fn try_key<T>(
        &mut self,
        address: Address,
        call: impl Fn(&Connection, ObjectHandle) -> Result<T, ModuleError>,
    ) -> Result<T, ModuleError> {
        let session = self.session.as_mut().filter(|_| self.parts.begin_call()).ok_or(ModuleError::Timeout)?;
        let name =
            self.parts.with_state(|state| state.keys.as_ref()?.get(&address).cloned()).flatten().ok_or(ModuleError::NoKey)?;
        let key = session.private_keys.remove(&address).map_or_else(|| session.connection.find_private_key(name), Ok)?;
        let result = call(&session.connection, key)?;
        session.private_keys.insert(address, key);
        self.worked_at = Some(Instant::now());
        Ok(result)
    }

    /// Makes one search of the current listing, or reads one key. Returns the request for which a search was broken off, if any.
    fn continue_listing(&mut self) -> Option<Request> {
        let earlier_steps = self.longest_listing_step?;
        let session = self.session.as_mut().filter(|_| self.parts.begin_call())?;
        let can_sign = self.parts.with_state(|state| state.keys.is_some())?;
        let started = Instant::now();
        let mut unserved = None;
        let listed = match session.listing.next_search() {
            Some(class) => self.search(class, &mut unserved).map(|()| None),
            None => session.listing.read_next(&session.connection),
        };
        let longest = earlier_steps.max(started.elapsed());
        self.next_listing = Instant::now() + longest * PAUSE_FACTOR;
        self.longest_listing_step = matches!(listed, Ok(None)).then_some(longest);
        match listed {
            Ok(None) => {}
            Ok(Some(pairs)) => self.add_keys(pairs),
            // The next check or signature shows whether the session still serves the known keys.
            Err(error) if can_sign => tracing::warn!(%error, "the keys of the hardware module cannot be listed"),
            Err(error) => self.set_session(Err(error)),
        }
        unserved
    }

    /// Finds the keys of a class for the listing. Once keys can sign, the search has a session of its own, and requests are served
    /// between its calls. It is broken off for a request that cannot be served so, which it leaves in `unserved`.
    fn search(&mut self, class: ObjectClass, unserved: &mut Option<Request>) -> Result<(), ModuleError> {
        let Some(session) = &self.session else { return Ok(()) };
        let found = if self.parts.with_state(|state| state.keys.is_some()) == Some(true) {
            session.connection.open_another()?.find_keys(class, || {
                *unserved = self.serve_during_search();
                unserved.is_none() && self.parts.begin_call()
            })?
        } else {
            session.connection.find_keys(class, || self.parts.begin_call())?
        };
        if let Some((session, handles)) = self.session.as_mut().zip(found) {
            session.listing.add_found(handles);
        }
        Ok(())
    }

    /// Serves the waiting requests and the rest of their batch. Returns a request that may need the library to be closed, which is
    /// not possible while the search has its session.
    fn serve_during_search(&mut self) -> Option<Request> {
        let mut pause = Duration::ZERO;
        while self.parts.begin_call() {
            let request = self.parts.requests.lock().recv_timeout(pause).ok()?;
            let Request::Sign { signer, root, reply } = request else { return Some(request) };
            // During a listing, a key that has failed before causes no new session.
            let outcome = if self.parts.with_state(|state| state.failed_keys.contains_key(&signer)) == Some(true) {
                self.sign(signer, &root)
            } else if let Ok(signature) = self.try_key(signer, |connection, key| connection.sign(key, signer, &root)) {
                Ok(signature)
            } else {
                return Some(Request::Sign { signer, root, reply });
            };
            drop(reply.send(outcome));
            pause = PAUSE_AFTER_REQUEST;
        }
        None
    }

    /// Adds the result of a listing. The name of a key that it lacks is kept, so that the key is found as soon as it is back.
    fn add_keys(&mut self, pairs: KeyPairs) {
        if let Some(session) = &mut self.session {
            session.private_keys.extend(pairs.iter().map(|(address, (_, handle))| (*address, *handle)));
        }
        self.parts.with_state(|state| {
            state.needs_listing = false;
            let before = state.keys.as_ref().map(BTreeMap::len);
            let keys = state.keys.get_or_insert_default();
            keys.extend(pairs.into_iter().map(|(address, (name, _))| (address, name)));
            if before != Some(keys.len()) {
                tracing::info!(keys = keys.len(), "the keys of the hardware module were listed");
            }
        });
    }

    fn reconnect(&mut self) {
        if self.parts.begin_call() {
            self.session = None;
            self.set_session(self.parts.token.connect());
            self.connected_at = Some(Instant::now());
        }
    }

    /// Stores a new session or the reason why there is none, and logs a change.
    fn set_session(&mut self, connection: Result<Connection, ModuleError>) {
        let connection = connection.map_err(Arc::new);
        let fault = connection.as_ref().err().cloned();
        self.session = connection.ok().map(|connection| OpenSession {
            connection,
            private_keys: BTreeMap::new(),
            listing: Listing::default(),
        });
        let Some(earlier) = self.parts.with_state(|state| std::mem::replace(&mut state.fault, fault.clone())) else { return };
        match (earlier, fault) {
            (None, None) => {}
            (Some(_), None) => tracing::info!("the hardware module answers again"),
            (Some(earlier), Some(error)) if earlier.to_string() == error.to_string() => {}
            (_, Some(error)) => {
                tracing::error!(error = format_error_chain(&*error), "the keys in the hardware module cannot sign")
            }
        }
    }
}
