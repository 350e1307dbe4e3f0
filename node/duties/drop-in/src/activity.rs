//! Tracks requests and refusals at the database and signer ports, for the status, the log and the metrics.
//!
//! An official node logs a refusal only at level `verbose`, so this module logs refusals as warnings.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::Address;
use ollin_consensus::{LoginName, NodeId};
use ollin_l1::ExpectedTip;
use ollin_protocol::units::{ReplicaId, Slot};
use parking_lot::Mutex;

use crate::l1_prices::{ExceededCeiling, L1Prices};
use crate::liveness::{HeardNodes, NodeAbilities, NodeLiveness, UnservedAttesters};
use crate::login_keys::{AllowedKeys, LoginMismatch};
use crate::node_events::NodeEvents;
use crate::standby::{Landings, StandbyReason};
use crate::stated_ids::{SharedId, SharedLogin, StatedIds};

/// The maximum number of official nodes tracked. Nodes choose their own names, so beyond this limit the node that has been silent
/// longest is dropped.
const MAX_TRACKED_NODES: usize = 64;
/// The minimum time between two log lines for the same refusal reason.
const MIN_LOG_INTERVAL: Duration = Duration::from_secs(1);
/// The time for which the status keeps reporting that an official node claimed a duty before its slot was open for claims. It is
/// long because duties may be epochs apart.
const EARLY_CLAIM_RETENTION: Duration = Duration::from_secs(3600);

/// The time for which a login counts as reaching this replica. A companion probes each replica every second.
const REACH_LIFETIME: Duration = Duration::from_secs(10);

/// A shared record of the official nodes that sent requests to this process, and of the requests that it refused.
///
/// Clones share the same data. Each lock is held for one update at a time.
#[derive(Clone, Default)]
pub struct PortActivity {
    table: Arc<Mutex<ActivityTable>>,
    /// The events that all replicas share. A companion records none.
    pub(crate) events: Arc<Mutex<NodeEvents>>,
    pub(crate) heard: Arc<Mutex<HeardNodes>>,
    pub(crate) abilities: Arc<Mutex<NodeAbilities>>,
    pub(crate) l1_checkpoints: Arc<Mutex<BTreeMap<Address, ExpectedTip>>>,
    pub(crate) landings: Arc<Mutex<Landings>>,
    /// The keys of each login with a known node. Any other login is taken to have all.
    pub(crate) keys_of_logins: Arc<Mutex<BTreeMap<LoginName, AllowedKeys>>>,
    pub(crate) prices: Arc<Mutex<L1Prices>>,
}

/// A point-in-time copy of the [`PortActivity`] at the database and signer ports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PortActivitySnapshot {
    /// The reason why the ports are closed, or `None` while they accept connections.
    pub closed_because: Option<String>,
    /// True if the ports are closed because no leader confirms this replica's requests.
    pub lacks_leader: bool,
    /// The official nodes that have sent requests, sorted by name.
    pub nodes: Vec<NodeLastSeen>,
    /// The logins that have lately sent this replica a probe or a periodic statement. Without a secrets file, the name is empty.
    pub reaching_logins: BTreeSet<String>,
    pub refusals: Vec<RefusalSummary>,
    /// The time by which an official node recently claimed a duty too early, according to this leader's clock. It suggests that
    /// the node's clock and the leader's clock differ. `None` if no claim was early in the last hour.
    pub asked_early: Option<Duration>,
    /// True if the secrets file names no node, so that nobody can log in.
    pub all_revoked: bool,
    /// The logins whose secret a node has used in its signer's URL.
    pub exposed_logins: Vec<String>,
    /// True if an L1 transaction was signed for one of those logins.
    pub has_exposed_publisher: bool,
    /// The logins that have recently stated two node ids.
    pub shared_logins: Vec<SharedLogin>,
    pub shared_id: Option<SharedId>,
    /// The reason why the login keys file cannot be loaded, if it cannot. Its last valid version is then still in effect.
    pub login_keys_fault: Option<String>,
    /// The replicas that do not restrict the logins as this replica does.
    pub other_login_keys: Vec<ReplicaId>,
    /// The nodes that any replica has heard, and whose login still exists.
    pub liveness: Vec<NodeLiveness>,
    /// The unreleased drop-in attesters for which no live node may sign, or `None` until the nodes have been judged.
    pub attesters_without_node: Option<Arc<UnservedAttesters>>,
    /// The replicas whose secrets file differs from this replica's.
    pub other_secrets: Vec<ReplicaId>,
    /// The ways in which the login keys file disagrees with the secrets or the attesters.
    pub login_mismatches: Vec<LoginMismatch>,
    /// The nodes that are drained or that any replica has heard recently, each with the reason if it is on standby.
    pub standby: BTreeMap<String, Option<StandbyReason>>,
}

/// An official node that has sent a request to this replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeLastSeen {
    /// The node's name, from its `VALIDATOR_HA_NODE_ID` setting.
    pub node: String,
    /// The time since the node's last request.
    pub ago: Duration,
}

/// A summary of all refusals that have the same reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusalSummary {
    /// The machine-readable code of the reason, such as `login`.
    pub reason: &'static str,
    /// The number of refusals with this reason since the process started.
    pub count: u64,
    /// The human-readable message of the latest refusal. It never contains a signing root.
    pub last: String,
    /// The time since the latest refusal.
    pub ago: Duration,
}

struct ActivityTable {
    closed_because: Option<String>,
    lacks_leader: bool,
    nodes: BTreeMap<String, Instant>,
    reached_at: BTreeMap<String, Instant>,
    /// The nodes that have their own metric series. Only the first [`MAX_TRACKED_NODES`] nodes get one, because a series cannot
    /// be removed.
    nodes_with_metrics: BTreeSet<String>,
    refusals: BTreeMap<&'static str, RefusalCounter>,
    early: Option<(Duration, Instant)>,
    all_revoked: bool,
    exposed_logins: Vec<String>,
    has_exposed_publisher: bool,
    liveness: Vec<NodeLiveness>,
    attesters_without_node: Option<Arc<UnservedAttesters>>,
    other_secrets: Vec<ReplicaId>,
    login_mismatches: Vec<LoginMismatch>,
    stated_ids: StatedIds,
    login_keys_fault: Option<String>,
    other_login_keys: Vec<ReplicaId>,
    standby: BTreeMap<String, Option<StandbyReason>>,
}

struct RefusalCounter {
    count: u64,
    last: String,
    at: Instant,
    next_log_at: Instant,
}

impl PortActivity {
    pub fn snapshot(&self) -> PortActivitySnapshot {
        let book = self.table.lock();
        let refusals = |(&reason, tally): (_, &RefusalCounter)| RefusalSummary {
            reason,
            count: tally.count,
            last: tally.last.clone(),
            ago: tally.at.elapsed(),
        };
        PortActivitySnapshot {
            closed_because: book.closed_because.clone(),
            lacks_leader: book.lacks_leader,
            nodes: book.nodes.iter().map(|(node, at)| NodeLastSeen { node: node.clone(), ago: at.elapsed() }).collect(),
            reaching_logins: book
                .reached_at
                .iter()
                .filter(|(_, at)| at.elapsed() < REACH_LIFETIME)
                .map(|(login, _)| login.clone())
                .collect(),
            refusals: book.refusals.iter().map(refusals).collect(),
            asked_early: book.early.filter(|(_, at)| at.elapsed() < EARLY_CLAIM_RETENTION).map(|(by, _)| by),
            all_revoked: book.all_revoked,
            exposed_logins: book.exposed_logins.clone(),
            has_exposed_publisher: book.has_exposed_publisher,
            shared_logins: book.stated_ids.shared(Instant::now()),
            shared_id: book.stated_ids.shared_id(Instant::now()),
            login_keys_fault: book.login_keys_fault.clone(),
            other_login_keys: book.other_login_keys.clone(),
            liveness: book.liveness.clone(),
            attesters_without_node: book.attesters_without_node.clone(),
            other_secrets: book.other_secrets.clone(),
            login_mismatches: book.login_mismatches.clone(),
            standby: book.standby.clone(),
        }
    }

    /// Returns the reason for which any replica first refused a transaction of `login` in `period`. Times count from the Unix
    /// epoch, and refusals are kept for ten minutes.
    pub fn refused_transaction(&self, login: Option<&LoginName>, period: Range<Duration>) -> Option<String> {
        self.events.lock().refused_transaction(login, period).map(str::to_owned)
    }

    /// Checks whether a node of version 5 or 6 has built a recent slot on an older checkpoint than that of the slot before.
    pub fn has_passed_over_parent(&self, rollup: Address, slot: Slot) -> bool {
        self.events.lock().has_passed_over_parent(rollup, slot)
    }

    /// Returns a ceiling that L1's price exceeds, if that keeps every working node from publishing.
    pub fn ceiling_that_stops_all_nodes(&self) -> Option<ExceededCeiling> {
        let table = self.table.lock();
        let working = table.liveness.iter().filter(|node| node.is_alive && node.problem.is_none());
        working.map(|node| node.exceeded_ceiling).reduce(Option::and)?
    }

    pub(crate) fn has_live_node(&self) -> bool {
        self.table.lock().liveness.iter().any(|node| node.is_alive)
    }

    pub(crate) fn set_closed(&self, because: Option<String>) {
        metrics::gauge!("ollin_ports_open").set(u8::from(because.is_none()));
        let before = std::mem::replace(&mut self.table.lock().closed_because, because.clone());
        match because {
            _ if because == before => {}
            Some(reason) => tracing::warn!(reason, "the ports for official nodes are closed"),
            None => tracing::info!("the ports for official nodes are open"),
        }
    }

    pub(crate) fn set_lacks_leader(&self, lacks_leader: bool) {
        self.table.lock().lacks_leader = lacks_leader;
    }

    pub(crate) fn set_all_revoked(&self, all_revoked: bool) {
        let before = std::mem::replace(&mut self.table.lock().all_revoked, all_revoked);
        if all_revoked && !before {
            tracing::warn!("OLLIN_PORTS_SECRET_FILE names no node: all secrets are revoked, and no node can sign here");
        }
    }

    pub(crate) fn set_exposed_logins(&self, logins: Vec<String>) {
        let before = std::mem::replace(&mut self.table.lock().exposed_logins, logins.clone());
        for login in logins.iter().filter(|login| !before.contains(login)) {
            tracing::warn!(
                login,
                "a node has its secret in its signer's URL, which it logs: replace the secret, and write its signer token into \
                 the URL (docs/by-hand.md#secrets-and-tokens)"
            );
        }
    }

    pub(crate) fn set_exposed_publisher(&self, has_exposed_publisher: bool) {
        self.table.lock().has_exposed_publisher = has_exposed_publisher;
    }

    pub(crate) fn set_login_keys_fault(&self, fault: Option<String>) {
        let before = std::mem::replace(&mut self.table.lock().login_keys_fault, fault.clone());
        if let Some(fault) = fault.filter(|fault| before.as_ref() != Some(fault)) {
            tracing::warn!("{fault}. The earlier restrictions stay in effect");
        }
    }

    pub(crate) fn set_other_login_keys(&self, replicas: Vec<ReplicaId>) {
        self.table.lock().other_login_keys = replicas;
    }

    pub(crate) fn set_other_secrets(&self, replicas: Vec<ReplicaId>) {
        self.table.lock().other_secrets = replicas;
    }

    pub(crate) fn set_login_mismatches(&self, mismatches: Vec<LoginMismatch>) {
        self.table.lock().login_mismatches = mismatches;
    }

    /// Replaces the states of the nodes, and logs each node that has fallen silent or has returned.
    pub(crate) fn set_liveness(&self, nodes: Vec<NodeLiveness>, attesters_without_node: Option<Arc<UnservedAttesters>>) {
        let mut table = self.table.lock();
        table.attesters_without_node = attesters_without_node;
        let before = std::mem::replace(&mut table.liveness, nodes.clone());
        drop(table);
        let silent: BTreeSet<_> = before.iter().filter(|node| !node.is_alive).map(|node| (&node.id, &node.login)).collect();
        for node in nodes.iter().filter(|node| node.is_alive == silent.contains(&(&node.id, &node.login))) {
            if node.is_alive {
                tracing::info!(node = %node.id, "an official node is heard again");
            } else {
                tracing::warn!(node = %node.id, "an official node has fallen silent");
            }
        }
    }

    /// Sets the checkpoint that each rollup's nodes should have.
    pub fn set_l1_checkpoints(&self, by_rollup: BTreeMap<Address, ExpectedTip>) {
        *self.l1_checkpoints.lock() = by_rollup;
    }

    /// Checks whether the node with this login can work, while `rollup` has other live nodes and none of them can. A report alone may
    /// be wrong, so the signing log must have put those nodes on standby too.
    pub(crate) fn is_only_working_node(&self, login: &LoginName, rollup: Address) -> bool {
        let table = self.table.lock();
        let live =
            table.liveness.iter().filter(|node| node.is_alive && (node.rollups.is_empty() || node.rollups.contains(&rollup)));
        let (own, others): (Vec<_>, Vec<_>) = live.partition(|node| node.login.as_ref() == Some(login));
        let is_unable = |node: &&NodeLiveness| {
            let reason = table.standby.get(&node.id.to_string()).copied().flatten();
            node.problem.is_some() && reason.is_some_and(StandbyReason::is_shown_by_log)
        };
        own.iter().any(|node| node.problem.is_none()) && !others.is_empty() && others.iter().all(is_unable)
    }

    pub(crate) fn problem_of(&self, login: &LoginName) -> Option<crate::NodeProblem> {
        self.table.lock().liveness.iter().find(|node| node.login.as_ref() == Some(login))?.problem
    }

    pub(crate) fn are_ports_closed(&self) -> bool {
        self.table.lock().closed_because.is_some()
    }

    /// Replaces the list of nodes with their reasons for standby, updates their metrics, and logs each change.
    pub(crate) fn set_standby(&self, nodes: BTreeMap<String, Option<StandbyReason>>) {
        let mut book = self.table.lock();
        let before = std::mem::replace(&mut book.standby, nodes.clone());
        for node in nodes.keys() {
            if book.nodes_with_metrics.len() < MAX_TRACKED_NODES {
                book.nodes_with_metrics.insert(node.clone());
            }
        }
        let measured = book.nodes_with_metrics.clone();
        drop(book);
        for node in measured {
            let [old, new] = [&before, &nodes].map(|nodes| nodes.get(&node).copied().flatten());
            match new {
                _ if old.map(StandbyReason::code) == new.map(StandbyReason::code) => {}
                Some(reason) => tracing::warn!(node, "an official node is on standby, because {reason}"),
                None => tracing::info!(node, "an official node is no longer on standby"),
            }
            metrics::gauge!("ollin_official_standby", "node" => node.clone()).set(u8::from(new.is_some()));
            metrics::gauge!("ollin_official_drained", "node" => node).set(u8::from(new == Some(StandbyReason::Drained)));
        }
    }

    /// Records the id that a node has stated with its login, if it has a login.
    pub(crate) fn record_stated_id(&self, login: Option<&LoginName>, id: &NodeId) {
        if let Some(login) = login {
            self.table.lock().stated_ids.record(login, id, Instant::now());
        }
    }

    /// Records that `login` reaches this replica. A claim must not count, because anybody may see which logins do.
    pub(crate) fn record_reach(&self, login: Option<&LoginName>) {
        self.table.lock().reached_at.insert(login.map(ToString::to_string).unwrap_or_default(), Instant::now());
    }

    pub(crate) fn record_request(&self, node: String, present: Option<Duration>) {
        let ActivityTable { nodes, nodes_with_metrics: measured, .. } = &mut *self.table.lock();
        if measured.len() < MAX_TRACKED_NODES {
            measured.insert(node.clone());
        }
        if let Some(present) = present.filter(|_| measured.contains(&node)) {
            metrics::gauge!("ollin_official_last_asked_seconds", "node" => node.clone()).set(present);
        }
        nodes.insert(node, Instant::now());
        if nodes.len() > MAX_TRACKED_NODES {
            let oldest = nodes.values().min().copied();
            nodes.retain(|_, at| Some(*at) != oldest);
        }
    }

    pub(crate) fn record_refusal(&self, reason: &'static str, what: &str) {
        metrics::counter!("ollin_official_refusals_total", "reason" => reason).increment(1);
        let (now, mut book) = (Instant::now(), self.table.lock());
        let tally =
            book.refusals.entry(reason).or_insert(RefusalCounter { count: 0, last: String::new(), at: now, next_log_at: now });
        (tally.count, tally.last, tally.at) = (tally.count + 1, what.to_owned(), now);
        if now >= tally.next_log_at {
            tally.next_log_at = now + MIN_LOG_INTERVAL;
            drop(book);
            tracing::warn!(reason, "refused: {what}");
        }
    }

    /// Records and logs that an official node claimed a duty `by` too early for the duty's slot.
    ///
    /// The node retries such a claim, and each retry is less early. Only the first attempt is recorded.
    pub(crate) fn record_early_claim(&self, by: Duration) {
        let mut book = self.table.lock();
        if book.early.is_some_and(|(first, at)| by <= first && at.elapsed() <= first + MIN_LOG_INTERVAL) {
            return;
        }
        book.early = Some((by, Instant::now()));
        drop(book);
        tracing::warn!("official nodes ask {:.0} s too early: compare their clocks with this host's", by.as_secs_f64());
    }
}

impl Default for ActivityTable {
    fn default() -> Self {
        let closed_because = Some("this replica is starting".to_owned());
        Self {
            closed_because,
            lacks_leader: false,
            nodes: BTreeMap::new(),
            reached_at: BTreeMap::new(),
            nodes_with_metrics: BTreeSet::new(),
            refusals: BTreeMap::new(),
            early: None,
            all_revoked: false,
            exposed_logins: Vec::new(),
            has_exposed_publisher: false,
            liveness: Vec::new(),
            attesters_without_node: None,
            other_secrets: Vec::new(),
            login_mismatches: Vec::new(),
            stated_ids: StatedIds::default(),
            login_keys_fault: None,
            other_login_keys: Vec::new(),
            standby: BTreeMap::new(),
        }
    }
}

/// Returns the first 80 characters of a client's text as a single line, for use in log and error messages.
pub(crate) fn excerpt(text: &str) -> String {
    one_line(text, 80)
}

/// Returns a text as a single line of at most `characters` characters. Each run of white space and control characters becomes one
/// space.
pub(crate) fn one_line(text: &str, characters: usize) -> String {
    let words = text.split(|character: char| character.is_whitespace() || character.is_control()).filter(|word| !word.is_empty());
    words.flat_map(|word| " ".chars().chain(word.chars())).skip(1).take(characters).collect()
}
