//! Checks the rules of the plan on random histories, and on one example for each refusal.

mod bypasses;
mod companions;
mod model;
mod old_keys;
mod recovery;
mod repair;
mod routine;

use std::assert_matches;

use alloy_primitives::Address;
use model::{HostsModel, NODES, WRONG_SETTING};
use ollin_hosts::observed::{ObservedHalt, ObservedMember, ObservedReplica};
use ollin_judgement::{NeededKey, ReplicaHealth};
use ollin_schema::RefusalCode;
use ollin_schema::view::KeyRole;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;

/// Lets the operator change the folder, or lets a host fail or recover.
fn disturb(model: &mut HostsModel, random: &mut StdRng) {
    let id = random.random_range(1..=3);
    let node = NODES[random.random_range(0..2)];
    match random.random_range(0..15) {
        0 | 1 => model.folder.setting = format!("LEVEL={}", random.random::<u8>()),
        2 => model.folder.setting = WRONG_SETTING.to_owned(),
        3 => model.folder.release += 1,
        4 => model.folder.keys += 1,
        5 => model.folder.secrets += &format!("login-{} 3\n", model.folder.secrets.len()),
        6 => model.replica(id).is_running = false,
        7 => drop(model.hosts.unreachable.insert(HostName::Replica(id), "down".to_owned())),
        8 => model.hosts.unreachable.clear(),
        9 => model.hosts.nodes.get_mut(node).unwrap().variables = None,
        10 => model.restart_nodes(),
        11 => model.consent.accept = Vec::from_iter(random.random_bool(0.7).then_some(AcceptWord::Unheard)),
        12 => model.consent.start_stopped = random.random_bool(0.3),
        13 => model.folder.companion_setting = format!("LEVEL={}", random.random::<u8>()),
        _ => {
            model.hosts.nodes.get_mut(node).unwrap().is_drained_by_apply = true;
            model.log().drained_nodes.insert(node.to_owned());
        }
    }
}

#[test]
fn a_release_that_is_too_old_is_refused_only_while_it_runs() {
    for name in [HostName::Replica(2), HostName::Node(NODES[0].to_owned())] {
        let mut model = HostsModel::signing();
        let code = |model: &HostsModel, version: &str| {
            let mut model = model.clone();
            model.hosts.host_mut(&name).running_version = Some(version.to_owned());
            model.plan().err().map(|refusal| refusal.code)
        };
        assert_eq!([code(&model, "0.8.0"), code(&model, "0.9.0")], [Some(RefusalCode::OldRelease), None]);
        model.hosts.host_mut(&name).is_running = false;
        assert_eq!(code(&model, "0.8.0"), None);
    }
}

#[test]
fn no_history_of_edits_faults_and_interruptions_breaks_a_rule_and_each_can_be_completed() {
    let start = HostsModel::signing();
    for seed in 0..60 {
        let history = || {
            let mut random = StdRng::seed_from_u64(seed);
            let mut model = start.clone();
            for _ in 0..40 {
                if random.random_bool(0.5) {
                    disturb(&mut model, &mut random);
                } else if let Some(step) = &model.next_step().unwrap() {
                    if random.random_bool(0.2) { model.begin(step) } else { _ = model.perform(step) }
                }
            }
            model.folder.setting.clear();
            model.hosts.unreachable.clear();
            model.consent = Consent { accept: vec![AcceptWord::Unheard], start_stopped: true, ..Consent::default() };
            // Each replica may still have to fail once with the wrong setting, and the nodes' restart then allows further steps.
            for _ in 0..5 {
                model.run().unwrap();
                model.restart_nodes();
            }
            let ApplyPlan { steps, findings, .. } = model.plan().unwrap();
            assert!(steps.is_empty() && findings.errors.is_empty() && findings.remaining.is_empty(), "{steps:?} {findings:?}");
            let folder = Some(model.folder.wanted().folder);
            assert!(model.hosts.replicas.values().all(|replica| replica.host.record.folder == folder));
            assert!(model.hosts.nodes.values().all(|node| node.host.record.folder.is_none()));
            assert!(model.working() == 3 && model.log().drained_nodes.is_empty());
        };
        assert!(std::panic::catch_unwind(history).is_ok(), "seed {seed}");
    }
}

#[test]
fn a_run_that_is_interrupted_after_every_step_does_exactly_what_was_announced() {
    let mut upgraded = HostsModel::signing();
    upgraded.folder.release += 1;
    upgraded.folder.setting = "LEVEL=1".to_owned();
    for (mut model, steps) in [(HostsModel::empty(), 14), (upgraded, 12)] {
        assert_eq!(model.plan().unwrap().steps.len(), steps);
        assert_eq!(model.plan().unwrap().steps, model.run().unwrap());
        assert_eq!(model.run().unwrap(), []);
    }
}

#[test]
fn a_wrong_setting_stops_one_replica_which_is_then_restored() {
    let mut model = HostsModel::signing();
    model.folder.setting = WRONG_SETTING.to_owned();
    assert_matches!(model.run().unwrap()[..], [ApplyStep::Restart { .. }]);
    assert_eq!(model.working(), 3);
}

#[test]
fn a_restart_that_is_held_back_is_worth_waiting_for_only_while_all_replicas_run() {
    let obstacle_after = |change: fn(&mut Observed)| {
        let mut model = HostsModel::signing();
        model.replica(1).running_release = Some("earlier".to_owned());
        let mut observed = model.observe();
        change(&mut observed);
        Planner { wanted: &model.folder.wanted(), observed: &observed, consent: &model.consent }
            .plan()
            .unwrap()
            .temporary_obstacle
    };
    fn second(observed: &mut Observed) -> &mut ObservedReplica {
        observed.replicas.get_mut(&2).unwrap()
    }
    fn silence_second(observed: &mut Observed) {
        observed.cluster.as_mut().unwrap().members.get_mut(&2).unwrap().is_heard = false;
    }

    assert_eq!(obstacle_after(|_| ()), None, "nothing holds the restart back");
    let starting = obstacle_after(|observed| second(observed).health = Some(ReplicaHealth::Voting));
    assert!(starting.unwrap().starts_with("replica 1 needs a restart, but"));
    assert!(obstacle_after(|observed| second(observed).health = None).is_some(), "a status has timed out");
    assert!(obstacle_after(silence_second).is_some(), "the leader has not heard a replica for a moment");
    let halted = obstacle_after(|observed| {
        second(observed).health = Some(ReplicaHealth::Idle);
        second(observed).halt = Some(ObservedHalt::WithEntries);
    });
    assert_eq!(halted, None);
    let switched_off = obstacle_after(|observed| {
        silence_second(observed);
        observed.replicas.remove(&2);
        observed.unreachable.insert(HostName::Replica(2), "down".to_owned());
    });
    assert_eq!(switched_off, None);
}

#[test]
fn a_stopped_cluster_starts_only_on_request_and_then_all_at_once() {
    let mut model = HostsModel::signing();
    (1..=3).for_each(|id| model.replica(id).is_running = false);
    assert_eq!(model.run().unwrap(), []);
    model.consent.start_stopped = true;
    assert!(model.run().unwrap()[..3].iter().all(|step| matches!(step, ApplyStep::Start { .. })));
}

#[test]
fn a_removed_member_is_reported_and_never_started_and_an_empty_one_needs_healing() {
    let mut model = HostsModel::signing();
    model.replica(3).is_running = false;
    model.hosts.replicas.get_mut(&3).unwrap().has_data = false;
    assert!(model.plan().unwrap().findings.remaining[0].contains("ollin cluster heal 3"));
    model.log().members.remove(&3);
    model.consent.start_stopped = true;
    assert_eq!(model.run().unwrap(), []);
    assert!(model.plan().unwrap().findings.remaining[0].contains("holds keys"));
}

#[test]
fn a_revocation_comes_first_and_does_not_wait_for_a_host_that_is_down() {
    let mut model = HostsModel::signing();
    model.hosts.unreachable.insert(HostName::Replica(1), "down".to_owned());
    model.folder.secrets = "a 1\n".to_owned();
    model.consent.remove.push("b".to_owned());
    let ApplyPlan { steps, findings, .. } = model.plan().unwrap();
    assert_eq!([0, 1].map(|index| steps[index].to_string()), [2, 3].map(|id| format!("replica {id}: update cluster/secrets")));
    let way_out = "If that host is gone for good, replace it, or run `ollin cluster remove 1`";
    assert_eq!(findings.errors, [format!("replica 1 is not up to date: down. {way_out}")]);
}

#[test]
fn without_an_import_the_nodes_get_their_settings_only_at_the_operators_word() {
    let mut model = HostsModel::created();
    assert_eq!(model.run().unwrap(), []);
    model.consent.accept.push(AcceptWord::OldNodesStopped);
    assert_eq!(model.run().unwrap().len(), 2);
}

#[test]
fn a_node_of_version_4_and_an_override_of_the_operator_are_left_to_the_operator() {
    let mut model = HostsModel::signing();
    model.log().nodes_exit_without_companion = true;
    model.hosts.nodes.get_mut("b").unwrap().host.files.insert("docker-compose.override.yml".to_owned(), "own".into());
    model.consent.overwrite = true;
    model.folder.release += 1;
    assert!(model.run().unwrap().iter().all(|step| step.host() != Some(HostName::Node("b".to_owned()))));
    assert!(model.plan().unwrap().findings.remaining[0].contains("together with its companion"));
}

#[test]
fn the_only_replica_with_a_publisher_of_the_nodes_is_not_restarted() {
    let mut model = HostsModel::signing();
    model.log().differing_publishers.push(NeededKey { role: KeyRole::Publisher, address: Address::ZERO, held_by: [2].into() });
    model.folder.setting = "LEVEL=1".to_owned();
    let hosts = Vec::from_iter(model.run().unwrap().iter().filter_map(ApplyStep::host));
    assert_eq!(hosts, [1, 1, 3, 3].map(HostName::Replica), "the others are restarted and confirmed");
    assert!(model.plan().unwrap().findings.errors[0].contains("only replica 2 can sign for publisher"));
}

#[test]
fn a_cluster_is_settled_unless_it_compares_its_keys_or_may_be_electing() {
    assert!(HostsModel::empty().observe().is_settled());
    let mut model = HostsModel::signing();
    model.folder.setting = "LEVEL=1".to_owned();
    assert!(model.observe().is_settled());
    model.log().awaits_key_comparison = true;
    assert!(model.plan().unwrap().steps.is_empty() && !model.observe().is_settled());
    model.log().awaits_key_comparison = false;
    (1..=2).for_each(|id| model.replica(id).is_running = false);
    assert!(!model.observe().is_settled(), "the others may be about to return");
    model.replica(3).is_running = false;
    assert!(model.observe().is_settled());
}

#[test]
fn the_advice_to_heal_a_replica_follows_from_its_state_and_not_from_its_words() {
    let tasks = |halt, fault: &str| {
        let mut model = HostsModel::signing();
        let replica = model.hosts.replicas.get_mut(&2).unwrap();
        replica.halt = halt;
        replica.fault = fault.to_owned();
        model.plan().unwrap().findings.remaining.concat()
    };
    assert!(tasks(Some(ObservedHalt::WithEmptyLog), "any words").ends_with("ollin cluster heal 2 --via 1"));
    assert!(tasks(Some(ObservedHalt::WithEntries), "its disk fails").starts_with("replica 2 is halted: its disk fails"));
    assert_eq!(tasks(None, "the log of replica 3 differs: `ollin cluster heal 3`"), "");
}

#[test]
fn a_companion_is_restarted_only_if_another_node_runs_on_its_rollup() {
    for (rollups, restarts) in [([1, 1], 2), ([1, 2], 0)] {
        let mut model = HostsModel::signing();
        let rollups = rollups.map(|byte| [Address::repeat_byte(byte)].into());
        model.log().rollups_of_logins = NODES.map(str::to_owned).into_iter().zip(rollups).collect();
        model.folder.release += 1;
        assert_eq!(
            model.run().unwrap().iter().filter(|step| matches!(step, ApplyStep::RestartCompanion { .. })).count(),
            restarts
        );
    }
}

#[test]
fn the_operator_is_told_of_keys_and_publishers_that_reach_no_node() {
    let mut model = HostsModel::signing();
    model.folder.keys += 1;
    let mut wanted = model.folder.wanted();
    wanted.description.nodes.get_mut("a").unwrap().own_keystore = true;
    wanted.description.nodes.get_mut("b").unwrap().ssh = None;
    wanted.rendered.nodes.get_mut("b").unwrap().lacks_publisher = true;
    wanted.rendered.replicas.get_mut(&1).unwrap().extend([
        (".env".to_owned(), "OLLIN_PORTS_LOGIN_KEYS_FILE=/etc/ollin/cluster/keys".into()),
        ("cluster/keys".to_owned(), format!("a {}", Address::repeat_byte(1)).into()),
    ]);
    let planner = Planner { wanted: &wanted, observed: &model.observe(), consent: &model.consent };
    let tasks = planner.findings().remaining.join("\n");
    assert!(tasks.contains("b has no publisher") && tasks.contains("no node may sign for 1 attester, such as 0x0202"), "{tasks}");
    assert_matches!(&planner.own_keystore_tasks(&model.plan().unwrap().steps)[..], [task] if task.starts_with("a has"));
    assert!(planner.own_keystore_tasks(&[]).is_empty());
}

#[test]
fn each_dangerous_change_is_refused_with_its_code() {
    let signing = HostsModel::signing();
    let assert_refused = |code: &str, change: fn(&mut HostsModel)| {
        let mut model = signing.clone();
        change(&mut model);
        assert_eq!(model.plan().unwrap_err().code.as_str(), code);
        model
    };
    assert_refused("other_cluster", |model| model.hosts.replicas.get_mut(&2).unwrap().cluster_ids = ["d".to_owned()].into());
    assert_refused("other_cluster", |model| model.replica(2).files = model.replica(1).files.clone());
    assert_refused("stale_folder", |model| model.replica(2).record.run = "later".to_owned());
    assert_refused("unlisted_member", |model| model.log().members.extend([(4, ObservedMember::default())]));
    assert_refused("by_hand", |model| model.folder.setting = "DATA_DIRECTORY=/other".to_owned());
    assert_refused("in_use", |model| model.folder.secrets = "a 1\n".to_owned());
    assert_refused("in_use", |model| model.folder.secrets = "a 1\nb other\n".to_owned());
    assert_refused("in_use", |model| model.folder.setting = "OLLIN_PORTS_LOGIN_KEYS_FILE=/etc/ollin/cluster/keys".to_owned());
    assert_refused("unheard", |model| {
        model.folder.setting = "OLLIN_AUTO_ADMIT=true".to_owned();
        model.run().unwrap();
        model.folder.keys += 1;
    });
    assert_refused("released", |model| {
        model.log().frozen.insert(Address::repeat_byte(3));
        model.folder.keys += 1;
    });
    assert_refused("released", |model| {
        model.log().released.insert(Address::repeat_byte(2));
        model.replica(2).files.remove("keys/k.json");
        model.consent.overwrite = true;
    });
    assert_refused("edited_on_host", |model| {
        model.replica(2).files.remove("keys/k.json");
        model.replica(2).record.files.clear();
    });
    assert_refused("by_hand", |model| model.folder.setting = "KEY_STORE_DIRECTORY=/other".to_owned());
    assert_refused("in_use", |model| model.hosts.nodes.get_mut("a").unwrap().host.record.accounts.extend([Address::ZERO]));
    let mut without_key = assert_refused("in_use", |model| model.folder.keys -= 1);
    without_key.log().released.insert(Address::repeat_byte(2));
    assert_eq!(without_key.run().unwrap().len(), 5);
    assert_refused("edited_on_host", |model| drop(model.replica(2).files.remove("cluster/secrets")));
    let mut edited =
        assert_refused("edited_on_host", |model| drop(model.replica(2).files.insert("keys/new.json".to_owned(), Vec::new())));
    edited.consent.overwrite = true;
    assert_eq!(edited.run().unwrap().len(), 1);
}

#[test]
fn a_live_node_that_the_folder_lacks_is_named() {
    let mut model = HostsModel::signing();
    model.log().heard_logins = ["a", "b", "c"].map(str::to_owned).into();
    assert!(model.plan().unwrap().findings.warnings.is_empty(), "a revoked login needs no node");
    model.folder.secrets += "c 3\n";
    assert!(model.plan().unwrap().findings.warnings[0].contains("lacks the live node c,"));
}
