//! Checks the steps after `cluster recover` has made replica 3 the only member.

use ollin_folder::source::{Standing, env_file};
use ollin_hosts::companion_files::COMPANION_SETTINGS;
use ollin_hosts::observed::{HostName, Observed};
use ollin_judgement::ReplicaHealth;
use ollin_schema::CommandRefused;

use super::model::HostsModel;
use crate::plan::{AcceptWord, ApplyPlan, ApplyStep, Consent, Planner};

const RETIRED: &str = "old";

/// Returns the hosts while the survivor runs. The lost replicas are stopped, and they and the nodes have the old cluster's files.
fn recovered() -> Observed {
    let mut observed = HostsModel::signing().observe();
    observed.cluster.as_mut().unwrap().members.retain(|id, _| *id == 3);
    for replica in observed.replicas.values_mut().take(2) {
        replica.cluster_ids = [RETIRED.to_owned()].into();
        replica.host.is_running = false;
        replica.health = None;
    }
    for node in observed.nodes.values_mut() {
        let variables = "VALIDATOR_HA_DATABASE_URL=postgresql://companion/ollin-old";
        node.variables = Some(env_file::parse(variables));
        for (path, text) in [(COMPANION_SETTINGS, "OLLIN_DATABASE_NAME=ollin-old"), ("node.env", variables)] {
            node.host.files.insert(path.to_owned(), text.into());
            node.host.record.expect(&node.host.files, path);
        }
    }
    observed
}

fn plan(observed: &Observed, consent: &Consent) -> Result<ApplyPlan, CommandRefused> {
    let mut wanted = HostsModel::empty().folder.wanted();
    wanted.history.retired_clusters.insert(RETIRED.to_owned());
    wanted.description.hosts.values_mut().take(2).for_each(|host| host.standing = Standing::Joining);
    wanted.rendered.replicas.values_mut().for_each(|files| drop(files.insert("cluster/cluster.json".to_owned(), "new".into())));
    Planner { wanted: &wanted, observed, consent }.plan()
}

fn started(plan: &ApplyPlan) -> Vec<HostName> {
    let starts = plan.steps.iter().filter(|step| matches!(step, ApplyStep::Start { .. } | ApplyStep::StartCompanion { .. }));
    starts.filter_map(ApplyStep::host).collect()
}

#[test]
fn no_flag_gives_a_step_to_a_lost_replica_with_its_old_data() {
    let consent = Consent { accept: vec![AcceptWord::Recovered], start_stopped: true, overwrite: true, remove: Vec::new() };
    let plan = plan(&recovered(), &consent).unwrap();
    assert!(plan.steps.iter().all(|step| !matches!(step.host(), Some(HostName::Replica(1 | 2)))), "{:?}", plan.steps);
    assert_eq!(plan.findings.errors.iter().filter(|error| error.contains("was given up")).count(), 2);
}

#[test]
fn an_emptied_host_joins_and_the_nodes_get_the_new_database() {
    let mut observed = recovered();
    observed.replicas.get_mut(&1).unwrap().has_data = false;
    let plan = plan(&observed, &Consent::default()).unwrap();
    assert_eq!(Vec::from_iter(started(&plan).iter().map(ToString::to_string)), ["replica 1", "a", "b"]);
    let tasks = plan.findings.remaining.join("\n");
    assert!(["cluster add 1", "restart a", "restart b"].iter().all(|task| tasks.contains(task)), "{tasks}");
}

#[test]
fn the_stopped_survivor_starts_alone_and_only_at_the_operators_word() {
    let mut observed = Observed { replicas: recovered().replicas, ..Observed::default() };
    observed.replicas.get_mut(&1).unwrap().has_data = false;
    observed.host_mut(&HostName::Replica(3)).is_running = false;
    assert_eq!(started(&plan(&observed, &Consent::default()).unwrap()), []);
    let consent = Consent { accept: vec![AcceptWord::Recovered], ..Consent::default() };
    assert_eq!(started(&plan(&observed, &consent).unwrap()), [HostName::Replica(3)]);
}

#[test]
fn a_running_lost_replica_stops_a_run_while_it_could_sign() {
    let is_refused = |observed: &Observed| plan(observed, &Consent::default()).is_err();
    let mut observed = recovered();
    observed.host_mut(&HostName::Replica(1)).is_running = true;
    assert!(is_refused(&observed), "the companions still use it");
    observed.nodes = HostsModel::signing().observe().nodes;
    assert!(!is_refused(&observed), "it is alone, and no companion uses it");
    observed.replicas.get_mut(&1).unwrap().health = Some(ReplicaHealth::Voting);
    assert!(is_refused(&observed), "it has a quorum");
}
