//! The decision on whether the rules version may be raised. The code is pure and takes everything that the leader knows as an
//! argument.

use std::collections::BTreeMap;

use ollin_planted::{Fault, planted};
use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

use super::{RulesVersion, SupportedRules};
use crate::primitives::incarnation::RaftId;

/// The maximum age of a member's report of its supported rules versions, in milliseconds. An older report is ignored, because the
/// member's binary may have been replaced since.
pub(crate) const MAX_REPORT_AGE_MS: u64 = 3_000;

/// The leader's view of the cluster, from which an upgrade of the rules version is decided.
#[derive(Clone, Debug)]
pub(crate) struct UpgradeContext {
    /// True if the membership is committed and no joint change is in progress.
    pub(crate) settled: bool,
    pub(crate) version: RulesVersion,
    pub(crate) leader: RaftId,
    /// All members by Raft id, including learners and witnesses. Each has its replica number and the rules versions that it
    /// supports, or `None` if it has not reported them recently.
    pub(crate) members: BTreeMap<RaftId, (ReplicaId, Option<SupportedRules>)>,
}

/// The decision on a request to raise the rules version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpgradePlan {
    /// The rules version is to be raised to this value.
    Raise(RulesVersion),
    /// No member supports a newer version than the current version, so nothing changes.
    Newest,
}

/// The result of a successful request to raise the rules version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upgraded {
    /// The rules version that is now in force.
    pub version: RulesVersion,
    /// True if no member supports a newer version, so nothing was written to the log.
    pub already: bool,
}

/// The reason why the rules version was not raised. Nothing was written to the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum UpgradeRefusal {
    /// The cluster is not created yet. No leader sends this, but its position is part of the frames.
    #[error("the cluster is not created: run `ollin cluster create` once")]
    Sealed,
    /// A membership change or another upgrade is in progress.
    #[error("a change of the members is under way: ask again when it is done (`ollin status` shows the members)")]
    UnderWay,
    /// Some members run a release that does not support the next rules version.
    #[error(
        "version {version} of the rules is not supported by {}: install a newer release there first, or remove that replica",
        .lacking.iter().map(|(replica, supported)| format!("replica {replica} ({supported})")).collect::<Vec<_>>().join(", ")
    )]
    Unsupported {
        version: RulesVersion,
        /// The replicas that do not support the next rules version, each with the versions that it does support.
        lacking: Vec<(ReplicaId, SupportedRules)>,
    },
    /// Some members have not recently reported which rules versions they support.
    #[error(
        "nothing was heard lately from {}: every member must report which rules it supports. Start each replica that does not run, or remove it",
        .replicas.iter().map(|replica| format!("replica {replica}")).collect::<Vec<_>>().join(", ")
    )]
    Unheard { replicas: Vec<ReplicaId> },
    /// The request was sent to a witness, which may not request an upgrade.
    #[error("replica {replica} is a witness, which cannot request an upgrade: use a full replica's admin port")]
    FromWitness { replica: ReplicaId },
    /// The cluster is not created yet, and the upgrade failed in its first step, which makes the replicas of `cluster.json` the
    /// Raft members.
    #[error("{reason}")]
    NoMembers { reason: String },
}

/// Decides whether the rules version can be raised, which requires that every member supports the next version.
pub(crate) fn plan(now: &UpgradeContext) -> Result<UpgradePlan, UpgradeRefusal> {
    if !now.settled {
        return Err(UpgradeRefusal::UnderWay);
    }
    let version = now.version.next();
    let asked = now.members.iter().filter(|(id, _)| **id == now.leader || !planted(Fault::UpgradeOfSome));
    let (mut lacking, mut unheard, mut supporting) = (Vec::new(), Vec::new(), 0_usize);
    for (_, (replica, supported)) in asked {
        match supported {
            Some(supported) if supported.includes(version) => supporting += 1,
            Some(supported) => lacking.push((*replica, *supported)),
            None => unheard.push(*replica),
        }
    }
    match (supporting, lacking.is_empty(), unheard.is_empty()) {
        (1.., false, _) => Err(UpgradeRefusal::Unsupported { version, lacking }),
        (_, _, false) => Err(UpgradeRefusal::Unheard { replicas: unheard }),
        (0, _, true) => Ok(UpgradePlan::Newest),
        (1.., true, true) => Ok(UpgradePlan::Raise(version)),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;

    use super::*;

    const OLD: SupportedRules = SupportedRules::FIRST;
    const NEW: SupportedRules = SupportedRules::RELEASED;

    fn upgrade_context(supported: &[Option<SupportedRules>]) -> UpgradeContext {
        let members = (1..).zip(supported).map(|(id, supported)| (RaftId::new(id), (ReplicaId::new(id), *supported))).collect();
        UpgradeContext { settled: true, version: RulesVersion::FIRST, leader: RaftId::new(1), members }
    }

    #[test]
    fn an_upgrade_is_planned_when_every_member_supports_the_next_rules_version() {
        assert_eq!(plan(&upgrade_context(&[Some(NEW); 4])), Ok(UpgradePlan::Raise(RulesVersion::DROP_IN)));
        let raised = UpgradeContext { version: RulesVersion::LASTING_STOPS, ..upgrade_context(&[Some(NEW); 4]) };
        assert_eq!(plan(&raised), Ok(UpgradePlan::Newest));
        assert_eq!(plan(&upgrade_context(&[Some(OLD); 3])), Ok(UpgradePlan::Newest), "there is no newer one here");
    }

    #[test]
    fn a_refused_rules_upgrade_lists_the_outdated_or_unresponsive_members() {
        let (two, four) = (ReplicaId::new(2), ReplicaId::new(4));
        let refused = plan(&upgrade_context(&[Some(NEW), Some(OLD), Some(NEW), Some(OLD)])).unwrap_err();
        let lacking = vec![(two, OLD), (four, OLD)];
        assert_eq!(refused, UpgradeRefusal::Unsupported { version: RulesVersion::DROP_IN, lacking });
        assert!(refused.to_string().contains("replica 2 (version 1), replica 4 (version 1)"), "{refused}");
        let silent = plan(&upgrade_context(&[Some(NEW), Some(NEW), Some(NEW), None]));
        assert_eq!(silent, Err(UpgradeRefusal::Unheard { replicas: vec![four] }), "a learner counts as a voter does");
        assert_matches!(plan(&upgrade_context(&[Some(OLD), Some(NEW), None])), Err(UpgradeRefusal::Unsupported { .. }));
        assert_matches!(plan(&upgrade_context(&[Some(OLD), None, None])), Err(UpgradeRefusal::Unheard { .. }));
    }

    #[test]
    fn a_rules_upgrade_is_refused_during_a_membership_change() {
        let all = upgrade_context(&[Some(NEW); 3]);
        assert_eq!(plan(&UpgradeContext { settled: false, ..all }), Err(UpgradeRefusal::UnderWay));
    }

    proptest! {
        /// Checks that, whatever the members report, the version is never raised to one that some member does not support.
        #[test]
        fn the_rules_version_is_never_raised_beyond_what_every_member_supports(reported in prop::collection::vec(prop::option::of(prop::bool::ANY), 1..8)) {
            let reported: Vec<_> = reported.into_iter().map(|new| new.map(|new| if new { NEW } else { OLD })).collect();
            if let Ok(UpgradePlan::Raise(version)) = plan(&upgrade_context(&reported)) {
                prop_assert!(reported.iter().all(|supported| supported.is_some_and(|supported| supported.includes(version))));
            }
        }
    }
}
