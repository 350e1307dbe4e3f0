//! What happened at the ports, for status, log and metrics. An official node logs a refusal at `verbose` only, so it is said aloud here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Nodes name themselves: the one that was silent longest makes room.
const NODES: usize = 64;
/// The least between two log lines of one reason.
const LOG_PAUSE: Duration = Duration::from_secs(1);
/// How long a claim that came too early is shown: duties may be epochs apart.
const EARLY_SHOWN: Duration = Duration::from_secs(3600);

/// This replica's own experience with official nodes. Clones are the same one; the lock is held for one update.
#[derive(Clone, Default)]
pub struct Activity(Arc<Mutex<Book>>);

/// [`Activity`] at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActivitySnapshot {
    /// Why the ports take no connections; `None` while they do.
    pub closed_because: Option<String>,
    /// The nodes that have asked, by name.
    pub nodes: Vec<NodeHeard>,
    /// What was refused, by reason.
    pub refusals: Vec<Refusals>,
    /// By how much a node has lately asked before this leader's clock admitted the slot.
    pub asked_early: Option<Duration>,
}

/// An official node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeHeard {
    /// `VALIDATOR_HA_NODE_ID`.
    pub node: String,
    /// How long ago it last asked.
    pub ago: Duration,
}

/// The refusals of one reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusals {
    /// For programs: the case in a word.
    pub reason: &'static str,
    /// How many since the start.
    pub count: u64,
    /// The last one, for a person. It holds no root.
    pub last: String,
    /// How long ago that was.
    pub ago: Duration,
}

struct Book {
    closed_because: Option<String>,
    nodes: BTreeMap<String, Instant>,
    /// The first [`NODES`] that asked: a series of a metric cannot be taken back.
    measured: BTreeSet<String>,
    refusals: BTreeMap<&'static str, Tally>,
    early: Option<(Duration, Instant)>,
}

struct Tally {
    count: u64,
    last: String,
    at: Instant,
    next_line: Instant,
}

impl Activity {
    /// As of now.
    pub fn snapshot(&self) -> ActivitySnapshot {
        let book = self.0.lock();
        let refusals = |(&reason, tally): (_, &Tally)| Refusals {
            reason,
            count: tally.count,
            last: tally.last.clone(),
            ago: tally.at.elapsed(),
        };
        ActivitySnapshot {
            closed_because: book.closed_because.clone(),
            nodes: book.nodes.iter().map(|(node, at)| NodeHeard { node: node.clone(), ago: at.elapsed() }).collect(),
            refusals: book.refusals.iter().map(refusals).collect(),
            asked_early: book.early.filter(|(_, at)| at.elapsed() < EARLY_SHOWN).map(|(by, _)| by),
        }
    }

    pub(crate) fn set_closed(&self, because: Option<String>) {
        metrics::gauge!("ollin_ports_open").set(u8::from(because.is_none()));
        let before = std::mem::replace(&mut self.0.lock().closed_because, because.clone());
        match because {
            _ if because == before => {}
            Some(reason) => tracing::warn!(reason, "the ports for official nodes are closed"),
            None => tracing::info!("the ports for official nodes are open"),
        }
    }

    pub(crate) fn heard(&self, node: String, present: Option<Duration>) {
        let Book { nodes, measured, .. } = &mut *self.0.lock();
        if measured.len() < NODES {
            measured.insert(node.clone());
        }
        if let Some(present) = present.filter(|_| measured.contains(&node)) {
            metrics::gauge!("ollin_official_last_asked_seconds", "node" => node.clone()).set(present);
        }
        nodes.insert(node, Instant::now());
        if nodes.len() > NODES {
            let oldest = nodes.values().min().copied();
            nodes.retain(|_, at| Some(*at) != oldest);
        }
    }

    pub(crate) fn refused(&self, reason: &'static str, what: &str) {
        metrics::counter!("ollin_official_refusals_total", "reason" => reason).increment(1);
        let (now, mut book) = (Instant::now(), self.0.lock());
        let tally = book.refusals.entry(reason).or_insert(Tally { count: 0, last: String::new(), at: now, next_line: now });
        (tally.count, tally.last, tally.at) = (tally.count + 1, what.to_owned(), now);
        if now >= tally.next_line {
            tally.next_line = now + LOG_PAUSE;
            drop(book);
            tracing::warn!(reason, "refused: {what}");
        }
    }

    /// A node asks again while it waits, less early each time: the first time counts.
    pub(crate) fn asked_early(&self, by: Duration) {
        let mut book = self.0.lock();
        if book.early.is_some_and(|(first, at)| by <= first && at.elapsed() <= first + LOG_PAUSE) {
            return;
        }
        book.early = Some((by, Instant::now()));
        drop(book);
        tracing::warn!("official nodes ask {:.0} s too early: compare their clocks with this host's", by.as_secs_f64());
    }
}

impl Default for Book {
    fn default() -> Self {
        let closed_because = Some("this replica is starting".to_owned());
        Self { closed_because, nodes: BTreeMap::new(), measured: BTreeSet::new(), refusals: BTreeMap::new(), early: None }
    }
}

/// The beginning of a client's text, fit for a log line.
pub(crate) fn excerpt(text: &str) -> String {
    one_line(text, 80)
}

/// Returns the first `characters` of a text, with single spaces in the place of white space and control characters.
pub(crate) fn one_line(text: &str, characters: usize) -> String {
    let words = text.split(|character: char| character.is_whitespace() || character.is_control()).filter(|word| !word.is_empty());
    words.flat_map(|word| " ".chars().chain(word.chars())).skip(1).take(characters).collect()
}
