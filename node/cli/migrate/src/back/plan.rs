//! Decides which node gets which keys, or refuses. This module does no IO.
//!
//! A fact that takes IO is never assumed. If a decision needs one that is missing, the planner names it, and is called again.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_folder::source::{Destination, Files, WayBackStage};
use ollin_hosts::list::first_few;
use ollin_hosts::old_keys::OldKeys;
use ollin_hosts::probe::TableView;
use ollin_hosts::setup::NodePresence;
use ollin_schema::{CommandRefused, RefusalCode};

use super::facts::{Inquiry, KeystoreAuthor, NodeCheck, NodeFacts, PlanFacts, ReplicaState};
use super::refusal::refusal;

const NO_QUORUM: &str = "no quorum can release the keys, and it is not proven that the cluster was never created: start all \
                         replicas. If they are lost, see docs/go-back.md, and --files-only";
pub(super) const KEYSTORE_REMEDY: &str =
    "give it a keystore with its keys, or put them into the folder's keys and remove its `own_keystore`";

#[derive(Default)]
pub(crate) struct WayBackPlan {
    /// True if the cluster must still release keys.
    pub(crate) releases_keys: bool,
    /// The keystore of each node that will sign. It is empty for a node that keeps its own.
    pub(super) keystores: BTreeMap<String, Files>,
    /// The attesters in each of those keystores that Ollin writes.
    pub(super) returned_keys: BTreeMap<String, BTreeSet<Address>>,
    /// The old keys that are set aside first.
    pub(super) keys_in_the_way: BTreeMap<String, OldKeys>,
    /// The nodes without which the run may go on if they fail a check.
    pub(super) dispensable: BTreeSet<String>,
    /// The nodes that the run leaves out because they have failed a check, each with the reason.
    pub(super) left_out: BTreeMap<String, String>,
    /// The URL and the role with which each node reaches the table. The trial of the plan finds them.
    pub(super) databases: BTreeMap<String, TableView>,
    pub(super) warnings: Vec<String>,
}

/// The reason why the facts give no plan.
#[derive(Debug)]
pub(crate) enum NoPlan {
    Refused(CommandRefused),
    Needs(Inquiry),
}

impl WayBackPlan {
    /// Turns the facts into the plan.
    pub(crate) fn of(facts: &PlanFacts) -> Result<Self, NoPlan> {
        require_known_cluster(facts)?;
        let dispensable = facts.nodes.iter().filter(|(_, node)| is_dispensable(facts, node));
        let mut plan = Self {
            releases_keys: facts.was_created() && facts.has_unreleased_keys(),
            dispensable: dispensable.map(|(name, _)| name.clone()).collect(),
            ..Self::default()
        };
        if facts.record.keeps_settings {
            return Ok(plan);
        }
        let served = plan.choose_keys(facts)?;
        if facts.was_created() && facts.unobserved_node.is_none() {
            plan.check_attesters(facts, &served)?;
        }
        for (name, node) in &facts.nodes {
            match plan.check_node(facts, name, node) {
                Err(NoPlan::Refused(fault)) if plan.dispensable.contains(name) => {
                    drop(plan.left_out.insert(name.clone(), fault.to_string()))
                }
                outcome => outcome?,
            }
        }
        if !facts.is_resumed {
            plan.require_one_rollup(facts)?;
        }
        if facts.listed_nodes > 1 {
            let own_files = facts.answers.own_files.as_ref().ok_or_else(|| Inquiry::OwnFiles(plan.left_out.clone()))?;
            plan.keys_in_the_way = own_files.keys_in_the_way(&plan.returned_keys)?;
        }
        Ok(plan)
    }

    /// Names a difference from the `announced` plan that the operator's word does not cover.
    pub(super) fn change_since(&self, announced: &Self) -> Option<&'static str> {
        let [urls, announced_urls] = [self, announced].map(|plan| plan.databases.values().map(|view| &view.url));
        urls.ne(announced_urls).then_some("a node's connection to the table has changed")
    }

    /// Gives each recipient its keystore, and returns the attesters of all.
    fn choose_keys(&mut self, facts: &PlanFacts) -> Result<BTreeSet<Address>, NoPlan> {
        let generated = facts.answers.keystores.as_ref().ok_or(Inquiry::Keystores)?;
        let mut served = BTreeSet::new();
        for (name, node) in facts.nodes.iter().filter(|(name, _)| is_recipient(&facts.record.destination, name)) {
            let (attesters, keystore) = match (node.keystore, generated.get(name)) {
                (None, _) | (Some(KeystoreAuthor::Ollin), None) => continue,
                (Some(_), Some(new)) => {
                    self.returned_keys.insert(name.clone(), new.attesters.clone());
                    (new.attesters.clone(), new.signing_files.clone())
                }
                (Some(KeystoreAuthor::Operator), None) => (operators_attesters(facts, name)?, Files::new()),
            };
            if !attesters.is_empty() {
                served.extend(attesters);
                self.keystores.insert(name.clone(), keystore);
            }
        }
        Ok(served)
    }

    fn check_attesters(&mut self, facts: &PlanFacts, served: &BTreeSet<Address>) -> Result<(), CommandRefused> {
        // After the release, a refusal would leave all the other keys without a signer too.
        if let Some(cluster) = facts.cluster.as_ref().filter(|_| facts.has_unreleased_keys()) {
            let elsewhere = &facts.record.returned_attesters() & &cluster.signing_elsewhere;
            if !elsewhere.is_empty() {
                return Err(refusal(format!(
                    "the key of {} has signed elsewhere, and the nodes would propose beside that other signer. When it is gone for \
                     good, run the `ollin attester unfreeze` that `ollin status` shows. Or name the attester with --remove",
                    first_few(&elsewhere)
                )));
            }
        }
        let lost = &facts.record.returned_attesters() - served;
        if !lost.is_empty() {
            return Err(refusal(format!(
                "no node would sign for {}: put each key into the folder's keys and a node's login keys, or name it with --remove",
                first_few(&lost)
            )));
        }
        if served.is_empty() {
            return Err(refusal("the cluster signs for none of the nodes' attesters, so there is no key to give back"));
        }
        let bound = facts.cluster.as_ref().map(|cluster| &cluster.bound - &cluster.released).unwrap_or_default();
        let withheld = &(&facts.folder_attesters | &bound) - &facts.record.attesters;
        let warning = |key| format!("{key} is unbound, released or native, so no node gets its key");
        self.warnings.extend(ollin_text::summarise_similar(&Vec::from_iter(withheld.iter().map(warning))));
        Ok(())
    }

    fn check_node(&mut self, facts: &PlanFacts, name: &str, node: &NodeFacts) -> Result<(), NoPlan> {
        if !self.keystores.contains_key(name) {
            let is_missing_with_ollins_files = node.presence == NodePresence::Unknown && node.has_ollins_files;
            return if is_missing_with_ollins_files { Ok(()) } else { require_passed(facts, name, NodeCheck::CannotSign) };
        }
        require_passed(facts, name, NodeCheck::TakesFiles)?;
        require_no_withheld_keys(facts, name, node)?;
        if facts.record.destination != Destination::Postgres {
            require_passed(facts, name, NodeCheck::ReadsKeystore)?;
        }
        // After the release nothing signs, so a signer that is away for a moment must not hold the node's files back.
        if self.releases_keys {
            require_passed(facts, name, NodeCheck::ReachesSigners)?;
        }
        if facts.is_resumed {
            return Ok(());
        }
        if let Some(path) = &node.edited_file {
            let message =
                format!("somebody has changed {path} at {name}: make that change in the folder, and apply it with --overwrite");
            return Err(CommandRefused::new(RefusalCode::EditedOnHost, message).into());
        }
        if node.has_unapplied_keys {
            self.warnings.push(format!(
                "{name} will get changes of the keys that were never applied: see `ollin cluster apply --dry-run`"
            ));
        }
        Ok(())
    }

    /// Refuses nodes of different rollups, because a node of 5.x deletes the other rollups' rows at each start.
    fn require_one_rollup(&self, facts: &PlanFacts) -> Result<(), CommandRefused> {
        let Some(cluster) = &facts.cluster else { return Ok(()) };
        let rollups_of = |name: &String| Some((facts.nodes[name].rollups.as_ref()?, name.clone()));
        if cluster.rollup_count > 1
            && self.keystores.len() > 1
            && let Some(name) = self.keystores.keys().find(|name| rollups_of(name).is_none())
        {
            return Err(refusal(format!(
                "the rollup of {name} is unknown: start it and wait for a duty, or remove it from cluster.toml"
            )));
        }
        let by_rollups = BTreeMap::from_iter(self.keystores.keys().filter_map(rollups_of));
        if by_rollups.len() > 1 {
            return Err(refusal(format!(
                "{} run on different rollups, and would delete each other's rows in one table: stop the nodes of one rollup, and \
                 remove them from cluster.toml",
                first_few(&by_rollups.into_values().collect())
            )));
        }
        Ok(())
    }
}

impl From<CommandRefused> for NoPlan {
    fn from(refusal: CommandRefused) -> Self {
        Self::Refused(refusal)
    }
}

impl From<Inquiry> for NoPlan {
    fn from(inquiry: Inquiry) -> Self {
        Self::Needs(inquiry)
    }
}

/// Refuses unless the nodes were observed, and the cluster can release its keys, has done so, or was never created.
pub(super) fn require_known_cluster(facts: &PlanFacts) -> Result<(), CommandRefused> {
    if !facts.repeats_plan
        && let Some(finding) = &facts.unobserved_node
    {
        return Err(refusal(format!("{finding}. If that node is switched off for good, remove it from cluster.toml")));
    }
    if facts.was_created() {
        return if facts.cluster.is_some() || facts.record.key_release.is_some() { Ok(()) } else { Err(refusal(NO_QUORUM)) };
    }
    // Replicas that have all lost their disks look new too. A node with Ollin's files shows that the cluster had existed.
    let has_existed = facts.record.keeps_settings && facts.nodes.values().any(|node| node.has_ollins_files);
    let is_sealed = |replica: &ReplicaState| match replica {
        ReplicaState::Sealed => true,
        ReplicaState::Running => false,
        // An earlier run may have stopped or retired the replica.
        ReplicaState::Silent => facts.is_resumed,
    };
    if has_existed || !facts.replicas.iter().all(is_sealed) {
        return Err(refusal(NO_QUORUM));
    }
    if !facts.is_resumed && facts.had_database != (facts.record.destination == Destination::Postgres) {
        return Err(refusal(
            "the cluster was never created, so the nodes can only return to the way in which they signed before",
        ));
    }
    Ok(())
}

pub(super) fn is_recipient(destination: &Destination, node: &str) -> bool {
    match destination {
        Destination::Postgres => true,
        Destination::Node(only) => only == node,
        Destination::AsBefore(nodes) => nodes.contains_key(node),
    }
}

/// Checks whether a run can safely go on without a node, because that node stays on a cluster which signs nothing for it.
fn is_dispensable(facts: &PlanFacts, node: &NodeFacts) -> bool {
    let stays_on_ollin = node.has_ollins_files && !node.runs_without_ollin && node.presence != NodePresence::Outdated;
    let are_keys_released = facts.record.key_release.is_some() || (facts.cluster.is_some() && !facts.has_unreleased_keys());
    // After a recovery, no companion reaches the cluster.
    let has_signing_stopped = are_keys_released || !node.has_present_files;
    stays_on_ollin && facts.repeats_plan && has_signing_stopped
}

/// Returns the attesters of a node whose keystore the operator writes.
fn operators_attesters(facts: &PlanFacts, name: &str) -> Result<BTreeSet<Address>, NoPlan> {
    let keys = facts.answers.operators_keys.get(name).ok_or_else(|| Inquiry::OperatorsKeys(name.to_owned()))?;
    if !keys.at_companion.is_empty() {
        return Err(refusal(format!("{name} needs the replicas for {}: {KEYSTORE_REMEDY}", first_few(&keys.at_companion))).into());
    }
    let attesters = BTreeSet::from_iter(keys.coinbases.keys().copied());
    let withheld = &attesters - &facts.record.returned_attesters();
    if facts.was_created() && !withheld.is_empty() {
        let message = format!(
            "{name} has keys that this cluster does not sign with, and that may sign elsewhere ({}): take them out of its keystore",
            first_few(&withheld)
        );
        return Err(refusal(message).into());
    }
    Ok(attesters)
}

/// Checks a node that was never restarted after the move. The unlocked table lets it sign with its old keystore again.
fn require_no_withheld_keys(facts: &PlanFacts, name: &str, node: &NodeFacts) -> Result<(), NoPlan> {
    let has_old_settings = node.runs_without_ollin || node.presence == NodePresence::Outdated;
    if !has_old_settings || facts.record.stage >= WayBackStage::Cleared || !facts.was_created() {
        return Ok(());
    }
    let old = facts.answers.old_attesters.get(name).ok_or_else(|| Inquiry::OldAttesters(name.to_owned()))?;
    if old.as_ref().is_some_and(|old| old.is_subset(&facts.record.returned_attesters())) {
        return Ok(());
    }
    Err(refusal(format!("{name} still has its old keystore, whose keys may sign elsewhere by now: {}", node.stop_advice)).into())
}

fn require_passed(facts: &PlanFacts, name: &str, check: NodeCheck) -> Result<(), NoPlan> {
    match facts.answers.faults.get(&(name.to_owned(), check)) {
        None => Err(Inquiry::Check(name.to_owned(), check).into()),
        Some(Some(fault)) => Err(refusal(fault).into()),
        Some(None) => Ok(()),
    }
}
