//! Remembers the addresses of host names, so that a slow or failing name server delays no connection.
//!
//! Every use of a name starts a lookup, so a changed address is followed. A lookup runs on a thread of its own, because it cannot
//! be cancelled, and its result is kept even if nobody waits for it any more.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use ollin_text::counted;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;

/// The time for which a connection waits for a lookup, before it uses the remembered addresses.
const LOOKUP_WAIT: Duration = Duration::from_millis(50);
/// The duration from which a lookup is reported as slow.
const SLOW_LOOKUP: Duration = Duration::from_secs(2);
/// The time after a name's last lookup for which a fault is reported. A replica looks up each member once a slot.
const REPORT_LIFETIME: Duration = Duration::from_secs(90);
/// The maximum number of remembered names. It exceeds any configuration, but HTTP redirects can name further hosts.
const MAX_NAMES: usize = 1024;

static SYSTEM: LazyLock<NameCache> = LazyLock::new(|| NameCache::new(|name| Ok((name, 0).to_socket_addrs()?.collect())));

type LookUp = dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync;

/// The latest addresses of each name. Clones share the same state, whose lock is held for one lookup in the map.
#[derive(Clone)]
pub struct NameCache {
    look_up: Arc<LookUp>,
    names: Arc<Mutex<BTreeMap<String, HostName>>>,
}

#[derive(Clone)]
struct HostName {
    name: Arc<str>,
    look_up: Arc<LookUp>,
    state: watch::Sender<NameState>,
}

#[derive(Default)]
struct NameState {
    /// The result of the last successful lookup, with the port 0.
    addresses: Vec<SocketAddr>,
    /// The time at which that lookup began.
    resolved_at: Option<Instant>,
    /// The time at which the last finished lookup began.
    asked_at: Option<Instant>,
    /// The error of the last finished lookup, or its duration if it was slow.
    fault: Option<String>,
    is_pending: bool,
}

/// The addresses with which a name was resolved.
pub struct ResolvedName {
    pub addresses: Vec<SocketAddr>,
    /// The name, if the addresses come from a lookup that had begun before they were requested.
    remembered: Option<HostName>,
}

/// An address that a name had earlier, and may have lost since.
#[derive(Clone)]
pub struct RememberedAddress {
    host: HostName,
    address: IpAddr,
}

impl NameCache {
    /// Returns the cache that the whole process shares. It asks the system's resolver.
    pub fn system() -> &'static Self {
        &SYSTEM
    }

    /// Creates a cache in front of `look_up`, which may block.
    pub fn new(look_up: impl Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static) -> Self {
        Self { look_up: Arc::new(look_up), names: Arc::default() }
    }

    /// Resolves a name or an IP address. Only a name without remembered addresses waits for a slow lookup.
    ///
    /// # Errors
    /// If the lookup fails, and no earlier one has succeeded.
    pub async fn resolve(&self, name: &str, port: u16) -> io::Result<ResolvedName> {
        if let Ok(address) = name.parse() {
            return Ok(ResolvedName { addresses: vec![SocketAddr::new(address, port)], remembered: None });
        }
        let called_at = Instant::now();
        let host = self.host(name);
        let lookup = host.refresh();
        if host.state.borrow().resolved_at.is_none() {
            lookup.await;
        } else {
            drop(timeout(LOOKUP_WAIT, lookup).await);
        }
        let state = host.state.borrow();
        let resolved_at = state.resolved_at.ok_or_else(|| io::Error::other(state.fault.clone().unwrap_or_default()))?;
        let mut addresses = state.addresses.clone();
        addresses.iter_mut().for_each(|address| address.set_port(port));
        Ok(ResolvedName { addresses, remembered: (resolved_at < called_at).then(|| host.clone()) })
    }

    /// Returns the message for the status if recent lookups were slow or have failed. It is public, so only the log has the names.
    pub fn warning(&self) -> Option<String> {
        self.warning_except(&[])
    }

    /// Checks whether any lookup of `name` has succeeded.
    pub fn has_resolved(&self, name: &str) -> bool {
        self.names.lock().get(name).is_some_and(|host| host.state.borrow().resolved_at.is_some())
    }

    /// Returns the message of [`Self::warning`] without counting the `ignored` names.
    pub fn warning_except(&self, ignored: &[&str]) -> Option<String> {
        let is_faulty =
            |state: &NameState| state.fault.is_some() && state.asked_at.is_some_and(|at| at.elapsed() < REPORT_LIFETIME);
        let count =
            self.names.lock().values().filter(|host| !ignored.contains(&&*host.name) && is_faulty(&host.state.borrow())).count();
        (count > 0).then(|| {
            let names = counted(count, "name");
            format!("DNS is slow or fails for {names}, so the last addresses are used: see the log, and check the name servers")
        })
    }

    fn host(&self, name: &str) -> HostName {
        let new = || HostName { name: name.into(), look_up: Arc::clone(&self.look_up), state: watch::Sender::default() };
        let mut names = self.names.lock();
        if names.len() >= MAX_NAMES && !names.contains_key(name) {
            return new();
        }
        names.entry(name.to_owned()).or_insert_with(new).clone()
    }
}

impl HostName {
    /// Starts a lookup unless one is pending. The returned future waits for its end.
    fn refresh(&self) -> impl Future<Output = ()> + use<> {
        let mut state = self.state.subscribe();
        let before = state.borrow().asked_at;
        if self.state.send_if_modified(|state| !std::mem::replace(&mut state.is_pending, true)) {
            let began = Instant::now();
            let host = self.clone();
            let look_up = move || host.finish(began, (host.look_up)(&host.name));
            if let Err(error) = std::thread::Builder::new().name("dns".to_owned()).spawn(look_up) {
                self.finish(began, Err(error));
            }
        }
        async move { drop(state.wait_for(|state| state.asked_at != before).await) }
    }

    fn finish(&self, began: Instant, outcome: io::Result<Vec<SocketAddr>>) {
        let took = began.elapsed();
        let fault = match &outcome {
            Ok(_) => (took >= SLOW_LOOKUP).then(|| format!("the lookup took {} s", took.as_secs())),
            Err(error) => Some(error.to_string()),
        };
        if let Some(fault) = fault.as_ref().filter(|_| self.state.borrow().fault.is_none()) {
            tracing::warn!(name = &*self.name, fault, "DNS is slow or fails");
        }
        self.state.send_modify(|state| {
            state.is_pending = false;
            state.asked_at = Some(began);
            state.fault = fault;
            if let Ok(addresses) = outcome {
                state.addresses = addresses;
                state.resolved_at = Some(began);
            }
        });
    }
}

impl ResolvedName {
    /// Returns `address`, which is one of the addresses, unless it comes from a new lookup.
    pub fn remembered(self, address: IpAddr) -> Option<RememberedAddress> {
        Some(RememberedAddress { host: self.remembered?, address })
    }
}

impl RememberedAddress {
    /// Checks whether the last successful lookup has given this address.
    pub fn is_current(&self) -> bool {
        self.host.state.borrow().addresses.iter().any(|address| address.ip() == self.address)
    }

    /// Checks whether a lookup that began at `since` or later gives this address. The lookup goes on if the caller stops waiting.
    pub async fn is_confirmed_since(&self, since: Instant) -> bool {
        let called_at = Instant::now();
        while self.host.state.borrow().resolved_at < Some(since) {
            if self.host.state.borrow().asked_at >= Some(called_at) {
                return self.host.state.borrow().resolved_at >= Some(since) && self.is_current();
            }
            self.host.refresh().await;
        }
        self.is_current()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{SyncSender, sync_channel};

    use super::*;

    const OLD: [u8; 4] = [127, 0, 0, 1];
    const NEW: [u8; 4] = [127, 0, 0, 2];

    /// Returns a cache that remembers `OLD` while its second lookup is pending. Each lookup lasts until the test sends its answer.
    async fn behind_slow_name_server() -> (NameCache, SyncSender<Option<[u8; 4]>>, RememberedAddress) {
        let (server, answers) = sync_channel::<Option<[u8; 4]>>(8);
        let answers = Mutex::new(answers);
        let names =
            NameCache::new(move |_| Ok(vec![(answers.lock().recv().ok().flatten().ok_or(io::ErrorKind::TimedOut)?, 0).into()]));
        server.send(Some(OLD)).unwrap();
        assert!(names.resolve("replica", 7).await.unwrap().remembered(OLD.into()).is_none());
        let resolved = names.resolve("replica", 7).await.unwrap();
        assert_eq!(resolved.addresses, [SocketAddr::from((OLD, 7))]);
        (names, server, resolved.remembered(OLD.into()).unwrap())
    }

    #[tokio::test]
    async fn a_failing_name_server_is_reported_and_confirms_nothing_while_the_last_address_is_used() {
        let (names, server, remembered) = behind_slow_name_server().await;
        drop(server);
        assert!(!remembered.is_confirmed_since(Instant::now()).await);
        assert_eq!(names.resolve("replica", 7).await.unwrap().addresses, [SocketAddr::from((OLD, 7))]);
        assert!(names.warning().unwrap().contains("DNS is slow or fails for 1 name"));
        assert!(names.resolve("unknown", 7).await.is_err());
    }

    #[tokio::test]
    async fn only_a_lookup_that_began_later_confirms_an_address_and_a_changed_one_is_followed() {
        for latest in [OLD, NEW] {
            let (names, server, remembered) = behind_slow_name_server().await;
            let appeared_at = Instant::now();
            server.send(Some(OLD)).unwrap();
            server.send(Some(latest)).unwrap();
            assert_eq!(remembered.is_confirmed_since(appeared_at).await, latest == OLD);
            assert_eq!(names.resolve("replica", 7).await.unwrap().addresses, [SocketAddr::from((latest, 7))]);
        }
    }
}
