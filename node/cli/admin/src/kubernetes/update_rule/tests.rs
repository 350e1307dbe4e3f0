use std::assert_matches;

use UpdateStep::{Done, Replace, Wait};
use alloy_primitives::Address;
use ollin_judgement::sample::well;
use ollin_protocol::units::ReplicaId;
use ollin_schema::view::{FitnessClass, KeyDifference, KeyRole, KeysSection, OfficialNodesSection, ReplicaFitness};

use super::*;

type Pods = BTreeMap<u64, ReplicaPod>;

/// Returns the outdated pods of a healthy drop-in cluster that replica 1 leads.
fn outdated_pods() -> Pods {
    let pod = |id| {
        let mut status = well();
        (status.replica.id, status.replica.raft_id, status.replica.signs_only) = (ReplicaId::new(id), id, true);
        env!("CARGO_PKG_VERSION").clone_into(&mut status.version);
        status.official_nodes = Some(OfficialNodesSection {
            ports_open: true,
            attesters: status.attesters.clone(),
            reaching_logins: ["node-1", "node-2"].map(str::to_owned).into(),
            ..OfficialNodesSection::default()
        });
        let class = Some(FitnessClass::Fit);
        status.leadership.replicas =
            vec![ReplicaFitness { id: ReplicaId::new(id), class, reasons: Vec::new(), age_ms: Some(0), round_trip_us: None }];
        let ports = PORTS_FOR_NODES.map(str::to_owned).into();
        (id, ReplicaPod { uid: String::new(), is_outdated: true, ports, state: PodState::Answers(status.into()) })
    };
    (1..=3).map(pod).collect()
}

fn status_of(pod: &mut ReplicaPod) -> &mut ClusterStatus {
    let PodState::Answers(status) = &mut pod.state else { panic!("the pod does not answer") };
    status
}

fn lose_l1(pod: &mut ReplicaPod) {
    status_of(pod).l1.endpoints[0].healthy = false;
}

fn lose_the_quorum(pod: &mut ReplicaPod) {
    status_of(pod).leader = None;
}

fn close_signer_port(pod: &mut ReplicaPod) {
    pod.ports.remove("signer");
}

fn keep_ending(pod: &mut ReplicaPod) {
    pod.state = PodState::Stuck("its state is CrashLoopBackOff".to_owned());
}

/// Runs an update in which each new pod is healthy but for `fault`. Returns the replaced pods and the last step.
fn update(mut pods: Pods, fault: impl Fn(&mut ReplicaPod)) -> (Vec<u64>, UpdateStep) {
    let (mut rule, mut replaced) = (UpdateRule::default(), Vec::new());
    loop {
        let step = rule.next_step(&pods);
        let Replace(id) = step else { return (replaced, step) };
        let mut pod = ReplicaPod { is_outdated: false, ..outdated_pods().remove(&id).unwrap() };
        fault(&mut pod);
        pods.insert(id, pod);
        replaced.push(id);
    }
}

fn pods_with(fault: impl Fn(&mut ReplicaPod), ids: &[u64]) -> Pods {
    let mut pods = outdated_pods();
    pods.iter_mut().filter(|(id, _)| ids.contains(id)).for_each(|(_, pod)| fault(pod));
    pods
}

#[test]
fn an_update_stops_at_the_first_pod_that_locks_a_node_out_and_not_for_a_node_that_is_down() {
    let lose_node =
        |pod: &mut ReplicaPod| status_of(pod).official_nodes.as_mut().unwrap().reaching_logins.retain(|login| login != "node-2");
    for pods in [outdated_pods(), pods_with(lose_node, &[3])] {
        assert_matches!(update(pods, lose_node), (replaced, Wait(reason)) if replaced == [2] && reason.contains("locked out 1 login"));
    }
    assert_eq!(update(pods_with(lose_node, &[1, 2, 3]), lose_node).1, Done, "the node is down");
    let keep_broken_path = |pod: &mut ReplicaPod| {
        if status_of(pod).replica.raft_id == 3 {
            lose_node(pod);
        }
    };
    assert_eq!(update(pods_with(lose_node, &[3]), keep_broken_path).1, Done, "it has never reached that replica");
    assert_matches!(update(pods_with(lose_node, &[2, 3]), lose_node), (replaced, Wait(_)) if replaced == [2]);
}

#[test]
fn broken_pods_are_replaced_first_and_the_leader_last() {
    assert_eq!(update(outdated_pods(), |_| {}), (vec![2, 3, 1], Done));
    for fault in [lose_l1, lose_the_quorum, close_signer_port, keep_ending] {
        assert_eq!(update(pods_with(fault, &[3]), |_| {}), (vec![3, 2, 1], Done));
        assert_eq!(update(pods_with(fault, &[1, 2, 3]), |_| {}).1, Done, "a shared fault is repaired");
    }
}

#[test]
fn an_update_stops_at_the_first_pod_that_works_worse_also_if_it_is_repeated() {
    let lose_key: fn(&mut ReplicaPod) = |pod| {
        let (missing_at, held_by) = (1..=3).map(ReplicaId::new).partition(|id| *id == status_of(pod).replica.id);
        let differences = vec![KeyDifference { address: Address::ZERO, role: KeyRole::Attester, held_by, missing_at }];
        status_of(pod).keys = Some(KeysSection { compared: Some(Vec::new()), differences, omitted: 0 });
    };
    let run_a_sequencer = |pod: &mut ReplicaPod| {
        status_of(pod).replica.signs_only = false;
        status_of(pod).official_nodes.as_mut().unwrap().ports_open = false;
    };
    let faults = [
        (lose_key, "cannot sign for attester"),
        (close_signer_port, "has no signer port"),
        (lose_l1, "does not work"),
        (run_a_sequencer, "--sequencer"),
        (lose_the_quorum, "does not work"),
        (keep_ending, "CrashLoopBackOff"),
    ];
    for (fault, words) in faults {
        for pods in [outdated_pods(), pods_with(fault, &[2])] {
            let outcome = update(pods, fault);
            assert_matches!(&outcome, (replaced, Wait(reason)) if replaced == &[2] && reason.contains(words));
        }
    }
}

#[test]
fn a_pod_that_is_silent_or_restarts_is_replaced_only_if_the_others_are_a_quorum() {
    let silence: fn(&mut ReplicaPod) = |pod| pod.state = PodState::Silent("timed out".to_owned());
    for fault in [silence, |pod| pod.state = PodState::Down("its state is Error".to_owned())] {
        assert_eq!(update(pods_with(fault, &[3]), |_| {}), (vec![3, 2, 1], Done));
        assert_matches!(update(pods_with(fault, &[2, 3]), |_| {}), (replaced, Wait(_)) if replaced.is_empty());
        let mut pods = pods_with(fault, &[3]);
        pods.entry(2).and_modify(keep_ending).and_modify(|pod| pod.is_outdated = false);
        assert_matches!(update(pods, keep_ending), (replaced, Wait(_)) if replaced.is_empty(), "beside a new pod that fails");
    }
}

#[test]
fn only_a_cluster_that_is_not_created_may_end_an_update_without_a_quorum() {
    let seal = |pod: &mut ReplicaPod| status_of(pod).phase = ClusterPhase::Sealed;
    assert_eq!(update(pods_with(seal, &[1, 2, 3]), seal).1, Done);
    assert_matches!(update(pods_with(lose_the_quorum, &[1, 2, 3]), lose_the_quorum).1, Wait(_));
}
