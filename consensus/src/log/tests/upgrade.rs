//! Tests of raising the rules version in a cluster whose replicas run different releases (safety rule R13).

use std::assert_matches;

use super::cluster::{Cluster, attestation, claim_one, until};
use super::*;
use crate::log_error::UpgradeError;
use crate::membership::{MemberKind, MemberRequest};
use crate::primitives::rules::{RulesVersion, SupportedRules, UpgradeRefusal, Upgraded};

fn name(number: u64) -> ReplicaId {
    ReplicaId::new(number)
}

pub(super) async fn under_todays_rules() -> Cluster {
    let cluster = Cluster::created().await;
    for version in [
        RulesVersion::DROP_IN,
        RulesVersion::GOSSIP,
        RulesVersion::VOTES,
        RulesVersion::LOGINS_AND_TIME,
        RulesVersion::ROLLUPS,
        RulesVersion::PROPOSAL_STOPS,
        RulesVersion::PLAIN_CANCELLATION,
        RulesVersion::LASTING_STOPS,
    ] {
        assert_eq!(upgrade(&cluster).await.unwrap().version, version);
    }
    cluster
}

/// Restarts a replica with support for the next rules version.
async fn restart_with_next_rules(cluster: &mut Cluster, id: u64) {
    cluster.stop(name(id)).await;
    cluster.set_rules(id, SupportedRules::BUILD);
    cluster.start(name(id)).await.unwrap();
}

/// Requests an upgrade of the rules version, and retries while the leader is still waiting for members to report the versions
/// that they support.
pub(super) async fn upgrade(cluster: &Cluster) -> Result<Upgraded, UpgradeError> {
    let attempt = async || match cluster.leader().await.upgrade().await {
        // These errors are temporary after a start or an election, so retry.
        Err(
            UpgradeError::NotLeader { .. }
            | UpgradeError::Unknown { .. }
            | UpgradeError::Refused(UpgradeRefusal::Unheard { .. } | UpgradeRefusal::UnderWay),
        ) => None,
        answer => Some(answer),
    };
    cluster::eventually("an upgrade", attempt).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_log_opens_and_grants_claims_under_every_rules_version() {
    let mut cluster = Cluster::created().await;
    for slot in 10.. {
        cluster.stop(name(1)).await;
        cluster.start(name(1)).await.unwrap();
        let leader = cluster.leader().await;
        assert_matches!(claim_one(&leader, &attestation(slot, 1)).await, Ok(_), "version {}", leader.rules());
        assert_matches!(claim_one(&leader, &attestation(slot, 2)).await, Err(Refusal::Conflict { .. }));
        drop(leader);
        if upgrade(&cluster).await.unwrap().already {
            break;
        }
    }
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_rules_version_is_raised_only_when_every_member_supports_it() {
    let mut cluster = under_todays_rules().await;
    let nothing_newer = upgrade(&cluster).await.unwrap();
    assert_eq!(nothing_newer, Upgraded { version: RulesVersion::LASTING_STOPS, already: true });
    for id in [1, 2] {
        restart_with_next_rules(&mut cluster, id).await;
    }
    let heard = |cluster: &Cluster, log: &SigningLog| {
        let supports = |id: u64| if id == 3 { SupportedRules::RELEASED } else { cluster.config(id).rules };
        log.view()
            .members
            .iter()
            .all(|member| member.program.as_ref().map(|program| program.rules) == Some(supports(member.id.get())))
    };
    for log in cluster.logs() {
        until(|| heard(&cluster, &log)).await;
    }
    let refused = upgrade(&cluster).await;
    let lacking = vec![(name(3), SupportedRules::RELEASED)];
    let expected = UpgradeRefusal::Unsupported { version: RulesVersion::NEXT, lacking };
    assert_matches!(&refused, Err(UpgradeError::Refused(refusal)) if *refusal == expected);
    // A stopped member blocks the upgrade, because the leader cannot know which release it runs.
    cluster.stop(name(3)).await;
    cluster.set_rules(3, SupportedRules::BUILD);
    until(|| cluster.logs().iter().all(|log| log.view().members[2].program.as_ref().map(|program| program.rules).is_none()))
        .await;
    let silent = cluster.leader().await.upgrade().await;
    assert_matches!(silent, Err(UpgradeError::Refused(UpgradeRefusal::Unheard { .. })));
    cluster.start(name(3)).await.unwrap();
    until(|| {
        cluster
            .logs()
            .iter()
            .all(|log| log.view().members[2].program.as_ref().map(|program| program.rules) == Some(SupportedRules::BUILD))
    })
    .await;

    let raised = upgrade(&cluster).await.unwrap();
    assert_eq!(raised.version, RulesVersion::NEXT);
    let again = upgrade(&cluster).await.unwrap();
    assert_eq!(again, Upgraded { version: RulesVersion::NEXT, already: true });
    claim_one(&cluster.leader().await, &attestation(40, 1)).await.unwrap();
    for log in cluster.logs() {
        until(|| log.view().floor == Some(Slot::new(38))).await;
        assert_eq!(log.rules(), RulesVersion::NEXT);
    }
    let heads: BTreeSet<String> = cluster.logs().iter().map(|log| log.audit_head().to_string()).collect();
    assert_eq!(heads.len(), 1, "all judge alike: {heads:?}");
    cluster.kill_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_old_release_cannot_start_or_join_after_the_rules_version_is_raised() {
    let mut cluster = under_todays_rules().await;
    for id in 1..=3 {
        restart_with_next_rules(&mut cluster, id).await;
    }
    assert_eq!(upgrade(&cluster).await.unwrap().version, RulesVersion::NEXT);
    let follower = cluster.ids().into_iter().find(|id| cluster.log(id.get()).view().leader != Some(*id)).unwrap();
    let behind = cluster.log(follower.get());
    until(|| behind.rules() == RulesVersion::NEXT).await;
    drop(behind);
    cluster.stop(follower).await;
    cluster.set_rules(follower.get(), SupportedRules::RELEASED);
    // The old release fails to start when it reaches the `Upgrade` entry in its own log.
    let refused = cluster.start(follower).await.err().expect("the old program goes on");
    assert_matches!(refused, OpenError::Apply { .. });
    let reason = refused.to_string();
    assert!(reason.contains("raises the rules to version 10") && reason.contains("supports versions 1 to 9"), "{reason}");
    // Wipe the replica and write enough entries that it can catch up only from a snapshot.
    cluster.wipe(follower);
    for slot in 100..150 {
        claim_one(&cluster.leader().await, &attestation(slot, 1)).await.unwrap();
    }
    // The old release is also refused when it tries to join as a new member.
    let order = MemberRequest::Renew { replica: follower };
    cluster::eventually("a new id", async || cluster.leader().await.change_members(order.clone()).await.ok()).await;
    let old = cluster.start(follower).await.unwrap();
    let reason = old.view().halted.unwrap();
    assert!(reason.contains("version 10 of the rules is in force") && reason.contains("supports versions 1 to 9"), "{reason}");
    drop(old);
    cluster.kill(follower).await;
    cluster.set_rules(follower.get(), SupportedRules::BUILD);
    let exchanged = cluster.start(follower).await.unwrap();
    until(|| exchanged.rules() == RulesVersion::NEXT && exchanged.view().floor == Some(Slot::new(147))).await;
    // The store now holds a snapshot under the new rules version, so the old release cannot even open it.
    drop(exchanged);
    cluster.stop(follower).await;
    cluster.set_rules(follower.get(), SupportedRules::RELEASED);
    let refused = cluster.start(follower).await.err().unwrap();
    assert_matches!(refused, OpenError::Rules { version: RulesVersion::NEXT, .. });
    cluster.kill_all().await;
}

/// Checks that raising the rules version needs the support of learners as well as voters. A learner that has not started yet
/// blocks the upgrade, because its supported versions are unknown.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_rules_upgrade_also_needs_the_support_of_every_learner() {
    let mut cluster = under_todays_rules().await;
    for id in 1..=3 {
        restart_with_next_rules(&mut cluster, id).await;
    }
    let add = cluster.add_request(4, MemberKind::Witness);
    cluster.leader().await.change_members(add).await.unwrap();
    let leader = cluster.leader().await;
    let others = |log: &SigningLog| {
        log.view()
            .members
            .iter()
            .take(3)
            .all(|member| member.program.as_ref().map(|program| program.rules) == Some(SupportedRules::BUILD))
    };
    until(|| others(&leader)).await;
    let refused = leader.upgrade().await;
    let unheard = |refusal: &UpgradeRefusal| *refusal == UpgradeRefusal::Unheard { replicas: vec![name(4)] };
    assert_matches!(&refused, Err(UpgradeError::Refused(refusal)) if unheard(refusal));
    drop(leader);
    cluster.start(name(4)).await.unwrap();
    until(|| {
        cluster.logs().iter().any(|log| {
            log.view()
                .members
                .iter()
                .any(|member| member.program.as_ref().map(|program| program.rules) == Some(SupportedRules::RELEASED))
        })
    })
    .await;
    let refused = upgrade(&cluster).await;
    assert_matches!(refused, Err(UpgradeError::Refused(UpgradeRefusal::Unsupported { .. })));
    restart_with_next_rules(&mut cluster, 4).await;
    let attempt = async || match upgrade(&cluster).await {
        // The leader may still have the learner's report from before its restart, so retry.
        Err(UpgradeError::Refused(UpgradeRefusal::Unsupported { .. })) => None,
        answer => Some(answer.unwrap()),
    };
    let raised = cluster::eventually("an upgrade by the exchanged one", attempt).await;
    assert_eq!(raised.version, RulesVersion::NEXT);
    cluster.kill_all().await;
}
