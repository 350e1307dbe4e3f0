//! Remembers the attesters whose keys the replicas have held. Without that, a key that has left all keystores would look like one
//! that stays on the official nodes on purpose.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use alloy_primitives::Address;
use ollin_consensus::SigningLog;
use ollin_leader_policy::ChainHandles;
use ollin_text::limit;
use tokio::sync::watch;

use crate::key_comparison::KeyComparison;

/// The name of the file in the data directory. It has one address on each line.
pub(crate) const FILE: &str = "held-keys";
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The number of a rollup's latest duties that are searched for a signature by a node. It covers several slots.
const SEARCHED_DUTIES: usize = 512;
/// The number of slots by which a duty may be signed before its slot starts.
const LOOK_AHEAD_SLOTS: u64 = 3;

/// The unreleased attesters whose keys some replica has held.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HeldKeys {
    pub(crate) attesters: BTreeSet<Address>,
    /// The Unix time since which no replica has listed a key, for each of those attesters.
    unlisted_since: BTreeMap<Address, u64>,
}

/// The facts from which [`HeldKeys`] is updated.
#[derive(Default)]
struct KeyFacts {
    /// The attesters with whose keys some replica can sign.
    listed: BTreeSet<Address>,
    in_use: BTreeSet<Address>,
    released: BTreeSet<Address>,
    /// Attesters of signed duties, each with the earliest Unix time at which the signature can have been made.
    signed: Vec<(Address, u64)>,
}

impl HeldKeys {
    /// Reads the file. A fault is only logged, because the replicas list their keys again.
    pub(crate) fn load(path: &Path) -> Self {
        let bytes = ollin_text::read_bytes(path, limit::ADDRESS_LIST).unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(path = %path.display(), %error, "the list of held keys cannot be read, and will be written anew");
            }
            Vec::new()
        });
        let attesters = ollin_text::lines(&String::from_utf8_lossy(&bytes)).filter_map(|line| line.trim().parse().ok()).collect();
        Self { attesters, ..Self::default() }
    }

    /// Adds the keys in use, and forgets those that are released or have moved to the official nodes.
    fn update(&mut self, facts: &KeyFacts, now: u64) {
        self.attesters.extend(facts.listed.intersection(&facts.in_use));
        self.attesters.retain(|attester| !facts.released.contains(attester));
        let since = |attester: &Address| (*attester, self.unlisted_since.get(attester).copied().unwrap_or(now));
        self.unlisted_since = self.attesters.difference(&facts.listed).map(since).collect();
        // Only a node can have made a signature while no replica had the key.
        for (attester, signed_at) in &facts.signed {
            if self.unlisted_since.get(attester).is_some_and(|since| since < signed_at) {
                self.attesters.remove(attester);
            }
        }
    }
}

/// Keeps `held` and its file current, forever.
pub(crate) async fn watch(
    (log, chain): (SigningLog, Option<ChainHandles>),
    comparison: watch::Receiver<KeyComparison>,
    path: Option<PathBuf>,
    held: watch::Sender<HeldKeys>,
) {
    let Some((chain, path)) = chain.zip(path) else { return std::future::pending().await };
    let mut saved = held.borrow().attesters.clone();
    let mut has_failed = false;
    let mut examined = None;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let listed = comparison.borrow().listed();
        // Only a log entry or another list changes the facts.
        let inputs = Some((*log.applied().borrow(), listed.clone()));
        if inputs == examined && !has_failed {
            continue;
        }
        examined = inputs;
        let mut facts = KeyFacts { listed: BTreeSet::clone(&listed), ..KeyFacts::default() };
        for (attester, state) in log.attesters() {
            let set = if state.released.is_some() { &mut facts.released } else { &mut facts.in_use };
            set.insert(attester);
        }
        if !saved.is_subset(&facts.listed) {
            facts.signed = signed_duties(&log, &chain);
        }
        held.send_modify(|held| held.update(&facts, ollin_clock::now().as_secs()));
        let current = held.borrow().attesters.clone();
        if current == saved {
            continue;
        }
        let (target, attesters) = (path.clone(), current.clone());
        match tokio::task::spawn_blocking(move || save(&target, &attesters)).await.unwrap_or_else(|error| Err(error.into())) {
            Ok(()) => (saved, has_failed) = (current, false),
            Err(error) if !has_failed => {
                tracing::warn!(path = %path.display(), %error, "the list of held keys cannot be written: check the disk");
                has_failed = true;
            }
            Err(_) => {}
        }
    }
}

fn signed_duties(log: &SigningLog, chain: &ChainHandles) -> Vec<(Address, u64)> {
    let mut signed = Vec::new();
    for rollup in chain.rollups.all() {
        let duties = log.drop_in().on_rollup(rollup.address()).map(|log| log.latest(SEARCHED_DUTIES)).unwrap_or_default();
        for (duty, _) in duties.iter().filter(|(_, record)| record.signature.is_some()) {
            signed.push((duty.attester, rollup.schedule().slot_start(duty.slot.saturating_sub(LOOK_AHEAD_SLOTS))));
        }
    }
    signed
}

fn save(path: &Path, attesters: &BTreeSet<Address>) -> io::Result<()> {
    let text = String::from_iter(attesters.iter().map(|attester| format!("{attester:#x}\n")));
    ollin_text::replace(path, 0o666, text.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: Address = Address::repeat_byte(1);

    fn held() -> HeldKeys {
        let (unused, on_nodes) = (Address::repeat_byte(2), Address::repeat_byte(3));
        let mut held = HeldKeys::default();
        held.update(&KeyFacts { listed: [KEY, unused].into(), in_use: [KEY, on_nodes].into(), ..KeyFacts::default() }, 0);
        held
    }

    #[test]
    fn a_key_in_use_is_remembered_across_a_restart_until_its_release() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(FILE);
        assert_eq!(HeldKeys::load(&path), HeldKeys::default());
        save(&path, &held().attesters).unwrap();
        let mut held = HeldKeys::load(&path);
        held.update(&KeyFacts::default(), 100);
        assert_eq!(held.attesters, [KEY].into(), "the log may not have been read yet");
        held.update(&KeyFacts { released: [KEY].into(), ..KeyFacts::default() }, 101);
        assert_eq!(held.attesters, [].into());
    }

    #[test]
    fn a_key_is_forgotten_once_a_node_has_signed_with_it_while_no_replica_had_it() {
        let is_kept = |listed: &[Address], signed_at| {
            let mut facts = KeyFacts { listed: listed.iter().copied().collect(), ..KeyFacts::default() };
            let mut held = held();
            held.update(&facts, 100);
            facts.signed.push((KEY, signed_at));
            held.update(&facts, 200);
            held.attesters.contains(&KEY)
        };
        assert!(!is_kept(&[], 101));
        assert!(is_kept(&[], 100), "a replica may have signed before it lost the key");
        assert!(is_kept(&[KEY], 101), "a replica has the key");
    }
}
