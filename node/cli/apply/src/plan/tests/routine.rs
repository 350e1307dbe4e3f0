//! Checks the plan for a new admin key, for a renewal, and for hosts that join or are gone.

use ollin_folder::source::{Renewal, Standing};
use ollin_hosts::observed::{HostName, Observed};
use ollin_judgement::ReplicaHealth;
use ollin_schema::RefusalCode;

use super::model::HostsModel;
use crate::plan::{ApplyStep, Consent, Planner};
use crate::wanted::Wanted;

/// Calls `ask` with the planner of a signing cluster, after `change`.
fn after<T>(change: impl FnOnce(&mut Wanted, &mut Observed), ask: impl FnOnce(Planner<'_>) -> T) -> T {
    let model = HostsModel::signing();
    let mut wanted = model.folder.wanted();
    let mut observed = model.observe();
    change(&mut wanted, &mut observed);
    ask(Planner { wanted: &wanted, observed: &observed, consent: &Consent::default() })
}

fn set_admin_key(wanted: &mut Wanted, hash: &str) {
    for files in wanted.rendered.replicas.values_mut() {
        files.get_mut(".env").unwrap().extend(format!("AZTEC_ADMIN_API_KEY_HASH={hash}").bytes());
        files.insert("admin.key".to_owned(), "key".into());
    }
}

#[test]
fn a_new_admin_key_reaches_a_host_only_with_the_restart_for_its_hash() {
    let steps = after(|wanted, _| set_admin_key(wanted, "new"), |planner| planner.plan().unwrap().steps);
    let restarts = steps.iter().filter(|step| matches!(step, ApplyStep::Restart { files, .. } if files.contains("admin.key")));
    assert_eq!((restarts.count(), steps.len()), (3, 6), "{steps:?}");
    let refusal = after(|wanted, _| set_admin_key(wanted, "of another key"), |planner| planner.plan().unwrap_err());
    assert_eq!(refusal.code, RefusalCode::ByHand);
}

#[test]
fn a_certificate_is_renewed_only_while_all_others_are_healthy() {
    let obstacle = |change: fn(&mut Observed)| after(|_, observed| change(observed), |planner| planner.renewal_obstacle(1));
    assert_eq!(obstacle(|_| ()), None);
    assert_eq!(
        obstacle(|hosts| hosts.replicas.get_mut(&1).unwrap().health = Some(ReplicaHealth::Idle)),
        None,
        "its own has expired"
    );
    let faults: [fn(&mut Observed); 6] = [
        |hosts| hosts.replicas.get_mut(&2).unwrap().health = Some(ReplicaHealth::Serving),
        |hosts| hosts.cluster.as_mut().unwrap().members.get_mut(&3).unwrap().is_heard = false,
        |hosts| drop(hosts.replicas.remove(&3)),
        |hosts| hosts.cluster = None,
        |hosts| hosts.replicas.get_mut(&2).unwrap().host.running_release = Some("earlier".to_owned()),
        |hosts| hosts.nodes.get_mut("a").unwrap().has_outdated_companion = true,
    ];
    for (number, fault) in faults.into_iter().enumerate() {
        assert!(obstacle(fault).is_some(), "fault {number}");
    }
}

#[test]
fn a_replica_that_has_left_for_its_renewal_is_not_taken_for_a_removed_one() {
    let leave = |wanted: &mut Wanted, observed: &mut Observed| {
        wanted.history.renewal =
            Some(Renewal { replica: 1, is_voter: true, reached_before: [].into(), logins_before: [].into() });
        observed.cluster.as_mut().unwrap().members.remove(&1);
        observed.replicas.get_mut(&2).unwrap().health = Some(ReplicaHealth::Serving);
    };
    let (plan, obstacle) = after(leave, |planner| (planner.plan().unwrap(), planner.renewal_obstacle(1)));
    assert!(plan.steps.is_empty() && plan.findings.remaining.is_empty() && obstacle.is_none(), "{plan:?} {obstacle:?}");
}

#[test]
fn a_joining_host_is_added_and_promoted_also_after_an_interruption() {
    let commands = |change: fn(&mut Observed)| {
        let join = |wanted: &mut Wanted, observed: &mut Observed| {
            wanted.description.hosts.get_mut(&3).unwrap().standing = Standing::Joining;
            change(observed);
        };
        after(join, |planner| planner.plan().unwrap().findings.member_commands)
    };
    let both = ["add 3 --cluster-file certificates/cluster.json --via 1", "promote 3 --via 1"];
    assert_eq!(commands(|hosts| drop(hosts.cluster.as_mut().unwrap().members.remove(&3))), both);
    assert_eq!(commands(|hosts| hosts.cluster.as_mut().unwrap().members.get_mut(&3).unwrap().is_voter = false), both[1..]);
}

#[test]
fn the_error_about_a_dead_host_names_its_removal() {
    let die = |_: &mut Wanted, observed: &mut Observed| {
        observed.replicas.remove(&3);
        observed.unreachable.insert(HostName::Replica(3), "down".to_owned());
    };
    assert!(after(die, |planner| planner.plan().unwrap().findings.errors)[0].ends_with("`ollin cluster remove 3`"));
}
