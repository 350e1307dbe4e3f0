//! Decides whether a node can sign by itself, now or without Ollin's settings. This module does no IO.
//!
//! The decision asks for a probe only when it depends on the answer. `examination` runs that probe, and asks again.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;

use crate::bypass::Bypass;
use crate::fallback::Fallback;
use crate::observed::ObservedNode;
use crate::old_keys::OldKeys;
use crate::probe::OwnKeys;

/// The attesters in each keystore, by the path that the node sees, and in each variable, by its name.
pub(crate) type KeySources = BTreeMap<String, BTreeSet<Address>>;

/// All that is known of one node.
#[derive(Clone, Copy)]
pub(crate) struct NodeEvidence<'a> {
    pub(crate) node: &'a ObservedNode,
    pub(crate) stage: NodeStage,
    pub(crate) process: NodeProcess,
    /// True if the operator writes the node's keystore, so that its own files must keep their keys.
    pub(crate) needs_own_keystore: bool,
    /// True if a way back gives the nodes their keys and a table.
    pub(crate) returns_to_table: bool,
    /// The attesters that the cluster signs for, or is about to.
    pub(crate) in_use: &'a BTreeSet<Address>,
    /// The other attesters on which the operator has decided, such as the released ones.
    pub(crate) settled: &'a BTreeSet<Address>,
    /// The attesters for which the node was last known to be able to sign by itself.
    pub(crate) recorded: Option<&'a BTreeSet<Address>>,
    pub(crate) answers: &'a Answers,
}

/// How far a node has come on its way to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NodeStage {
    /// The node's host has no files of Ollin, so no probe runs there.
    Untouched,
    NotMoved,
    /// The node has had the cluster's settings, even if it has lost them since.
    Moved,
    /// The node has also run with them.
    Connected,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeProcess {
    RunsWithoutOllin,
    /// The node would start with only its own files. It may have signed with them a moment ago.
    StoppedWithoutSettings,
    /// The node runs with Ollin's settings, or would start with them.
    HasSettings,
}

/// A request for a fact that takes a probe on the node's host.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Inquiry {
    RunningLock,
    RunningKeys,
    /// The keys that the node has with only its own files.
    OwnKeys,
    /// Whether the table that those files name is locked.
    OwnLock,
    /// The files on the host behind these sources.
    Files(KeySources),
}

/// The answer to each [`Inquiry`] that was made. An error is the reason why a probe has failed.
#[derive(Default)]
pub(crate) struct Answers {
    pub(crate) running_lock: Option<Result<bool, String>>,
    pub(crate) running_keys: Option<Result<OwnKeys, String>>,
    pub(crate) own_keys: Option<Result<OwnKeys, String>>,
    pub(crate) own_lock: Option<Result<bool, String>>,
    pub(crate) files: Option<OldKeys>,
}

/// The ways in which a node can sign by itself.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Exposure {
    pub(crate) now: Option<Bypass>,
    pub(crate) without_settings: Fallback,
    /// The attesters in the own files of a moved node that the cluster does not know. No node reads them there.
    pub(crate) stray_keys: KeySources,
    /// The attesters that count for the node while it cannot be examined, or `None` if the earlier record stays.
    pub(crate) record: Option<BTreeSet<Address>>,
}

impl NodeEvidence<'_> {
    /// Returns the node's whole exposure.
    pub(crate) fn exposure(self) -> Result<Exposure, Inquiry> {
        let exposure = if self.stage == NodeStage::Untouched { Exposure::default() } else { self.exposure_without_settings()? };
        let now = match self.process {
            _ if self.node.has_left_by_hand() => Some(Bypass::HasLeft),
            NodeProcess::RunsWithoutOllin => self.running_bypass()?,
            NodeProcess::StoppedWithoutSettings if self.stage >= NodeStage::Moved => {
                let fallback = &exposure.without_settings;
                (fallback.has_old_keys(self.recorded) && !fallback.is_behind_lock()).then_some(Bypass::OwnKeys)
            }
            NodeProcess::StoppedWithoutSettings | NodeProcess::HasSettings => None,
        };
        Ok(Exposure { now, ..exposure })
    }

    /// Returns what the node could sign with only its own files, and says nothing of its present process.
    pub(crate) fn exposure_without_settings(self) -> Result<Exposure, Inquiry> {
        let unknown = |reason: &String| Exposure { without_settings: Fallback::Unknown(reason.clone()), ..Exposure::default() };
        let own = match self.answers.own_keys.as_ref().ok_or(Inquiry::OwnKeys)? {
            Ok(own) => own,
            Err(reason) => return Ok(unknown(reason)),
        };
        let all = BTreeSet::from_iter(own.sources.values().flatten().copied());
        let is_unread = self.stage >= NodeStage::Moved && !self.needs_own_keystore;
        let stray_keys = select(own, |key| is_unread && !self.in_use.contains(key) && !self.settled.contains(key));
        let sources = select(own, |key| self.in_use.contains(key));
        if sources.is_empty() {
            return Ok(Exposure { now: None, without_settings: Fallback::Harmless, stray_keys, record: Some(all) });
        }
        let lock = if own.has_database { self.answers.own_lock.as_ref().ok_or(Inquiry::OwnLock)? } else { &Ok(false) };
        let (is_behind_lock, record) = match lock {
            Ok(true) => (true, Some(BTreeSet::new())),
            Ok(false) => (false, Some(all)),
            Err(reason) if self.needs_own_keystore => return Ok(unknown(reason)),
            // The old database may be switched off for good. An empty record says that it was locked before.
            Err(_) => (self.recorded.is_some_and(BTreeSet::is_empty), None),
        };
        // One write of the node's settings takes its database away, so the lock excuses only keys that the node needs.
        let without_settings = if is_behind_lock && self.needs_own_keystore {
            Fallback::Harmless
        } else {
            let Some(files) = self.answers.files.clone().filter(|files| files.sources == sources) else {
                return Err(Inquiry::Files(sources));
            };
            let is_excused = is_behind_lock && (self.stage < NodeStage::Connected || self.returns_to_table);
            Fallback::Signs(OldKeys { is_behind_lock, is_excused, ..files })
        };
        Ok(Exposure { now: None, without_settings, stray_keys, record })
    }

    fn running_bypass(self) -> Result<Option<Bypass>, Inquiry> {
        if self.node.database_in_use().is_some() {
            return Ok(match self.answers.running_lock.as_ref().ok_or(Inquiry::RunningLock)? {
                Ok(is_locked) => (!is_locked).then_some(Bypass::OpenTable),
                Err(reason) => Some(Bypass::UnknownTable(reason.clone())),
            });
        }
        if self.node.runs_without_keys {
            return Ok(None);
        }
        Ok(match self.answers.running_keys.as_ref().ok_or(Inquiry::RunningKeys)? {
            Ok(own) => own.sources.values().any(|keys| !keys.is_disjoint(self.in_use)).then_some(Bypass::OwnKeys),
            Err(reason) => Some(Bypass::UnknownKeys(reason.clone())),
        })
    }
}

/// Returns the sources that have a wanted attester, with only those attesters.
fn select(own: &OwnKeys, is_wanted: impl Fn(&Address) -> bool) -> KeySources {
    let mut sources = own.sources.clone();
    sources.values_mut().for_each(|attesters| attesters.retain(&is_wanted));
    sources.retain(|_, attesters| !attesters.is_empty());
    sources
}

#[cfg(test)]
mod tests;
