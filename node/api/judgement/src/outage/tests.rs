use CommandPlace::{Folder, Replica};
use MemberCondition::{CutOff, DiskFull, EmptyData, Failing, PortClosed, Running, Silent, Starved, Stopped, Waiting};

use super::*;
use crate::sample::well;

const START: &str = "ollin cluster apply --start-stopped";
const RECOVER: &str = "ollin cluster recover --from-survivor --replica 1";

fn halted() -> MemberCondition {
    MemberCondition::Halted { reason: "its store is older than it was".to_owned() }
}

fn voters(conditions: &[MemberCondition]) -> Vec<KnownMember> {
    let voter = |(id, condition): (u64, &MemberCondition)| KnownMember {
        id: ReplicaId::new(id),
        is_voter: true,
        is_witness: false,
        is_being_healed: false,
        condition: condition.clone(),
    };
    (1..).zip(conditions).map(voter).collect()
}

/// Diagnoses voters that have a quorum exactly if most of them run.
fn outages_of(conditions: &[MemberCondition], place: CommandPlace) -> Vec<Outage> {
    let has_quorum = conditions.iter().filter(|condition| **condition == Running).count() * 2 > conditions.len();
    diagnose(&voters(conditions), (!has_quorum).then_some(QuorumLoss::NoLeader), place)
}

#[test]
fn each_condition_and_each_pair_has_its_cause_and_its_next_command() {
    #[rustfmt::skip]
    let table = [
        ([Running, Running, Stopped], OutageCause::Stopped, Some("ollin cluster apply")),
        ([Running, Running, Silent], OutageCause::Silent, None),
        ([Running, Running, CutOff], OutageCause::CutOff, None),
        ([Running, Running, Failing], OutageCause::Failing, Some("ollin cluster logs 3")),
        ([Running, Running, DiskFull], OutageCause::DiskFull, None),
        ([Running, Running, Starved], OutageCause::Starved, None),
        ([Running, Running, Waiting], OutageCause::Waiting, None),
        ([Running, Running, halted()], OutageCause::Halted, None),
        ([Running, Running, EmptyData], OutageCause::Halted, Some("ollin cluster heal 3")),
        ([Running, Stopped, Stopped], OutageCause::Stopped, Some(START)),
        ([Running, CutOff, Stopped], OutageCause::Stopped, Some(START)),
        ([Running, Waiting, Stopped], OutageCause::Stopped, Some(START)),
        ([Running, EmptyData, Stopped], OutageCause::Stopped, Some(START)),
        ([Running, CutOff, CutOff], OutageCause::CutOff, None),
        ([Running, Waiting, CutOff], OutageCause::CutOff, None),
        ([Running, EmptyData, CutOff], OutageCause::CutOff, None),
        ([Running, EmptyData, Silent], OutageCause::Silent, None),
        ([Running, Failing, Failing], OutageCause::Failing, Some("ollin cluster logs 2")),
        ([Running, Waiting, Waiting], OutageCause::Waiting, None),
        ([Running, Waiting, EmptyData], OutageCause::Waiting, Some("ollin cluster proceed-without 3 --via 2")),
        ([Running, EmptyData, EmptyData], OutageCause::LogsLost, Some(RECOVER)),
        ([Running, halted(), EmptyData], OutageCause::LogsLost, Some(RECOVER)),
        ([Stopped, EmptyData, EmptyData], OutageCause::LogsLost, Some(RECOVER)),
        ([EmptyData, EmptyData, EmptyData], OutageCause::LogsLost, None),
    ];
    for (conditions, cause, command) in table {
        let outages = outages_of(&conditions, Folder);
        let found = Vec::from_iter(outages.iter().map(|outage| (outage.cause, outage.command.as_deref())));
        assert_eq!(found, [(cause, command)], "{conditions:?}");
    }
}

#[test]
fn no_advice_gives_up_a_silent_member_skips_the_mount_or_confirms_a_loss() {
    let all = [Running, Waiting, halted(), EmptyData, CutOff, PortClosed, Stopped, Failing, DiskFull, Starved, Silent];
    for (size, place) in [(3, Folder), (3, Replica), (4, Folder)] {
        for number in 0..all.len().pow(size) {
            let conditions = Vec::from_iter((0..size).map(|digit| all[number / all.len().pow(digit) % all.len()].clone()));
            let lost = conditions.iter().filter(|condition| [halted(), EmptyData].contains(condition)).count();
            let outages = outages_of(&conditions, place);
            assert!(outages.len() == 1 || outages.iter().all(|outage| !outage.stops_signing), "{conditions:?}");
            for Outage { cause, message, command, stops_signing, .. } in outages {
                assert_eq!(cause == OutageCause::LogsLost, lost * 2 >= conditions.len(), "{message}");
                assert!(!message.contains("--confirm-lost"), "{message}");
                assert!(!stops_signing || !message.contains("cluster heal"), "{message}");
                assert!(command.is_none_or(|command| message.contains(&command)), "{message}");
                let gives_up = ["`ollin cluster heal", "`ollin cluster recover", "`ollin cluster proceed-without"];
                for step in gives_up.iter().filter_map(|step| message.find(step)) {
                    assert!(message.find(MOUNT_FIRST).is_some_and(|mount| mount < step), "{message}");
                }
            }
        }
    }
}

#[test]
fn neither_a_witness_nor_a_learner_is_named_as_the_survivor() {
    let mut members = voters(&[Running, EmptyData, EmptyData, Running]);
    members[0].is_witness = true;
    members[3].is_voter = false;
    let outages = diagnose(&members, Some(QuorumLoss::NoLeader), Folder);
    assert!(outages[0].command.is_none() && outages[0].message.contains("make a new cluster"), "{outages:?}");
    let several = outages_of(&[Running, Running, EmptyData, EmptyData, EmptyData], Folder);
    assert!(several[0].command.is_none() && several[0].message.contains("replicas 1, 2 with the newest log"), "{several:?}");
}

#[test]
fn a_host_that_may_be_gone_for_good_is_no_dead_end() {
    let table = [
        ([Running, Waiting, Silent], "#after-a-power-cut"),
        ([Running, Silent, Silent], "#when-the-quorum-is-lost"),
        ([Running, EmptyData, PortClosed], "#when-the-quorum-is-lost"),
        ([Running, Failing, Failing], "#when-the-quorum-is-lost"),
    ];
    for (conditions, section) in table {
        let message = &outages_of(&conditions, Replica)[0].message;
        assert!(message.contains(NOT_IF_GIVEN_UP) && message.ends_with(section), "{message}");
    }
}

#[test]
fn the_log_of_a_halted_replica_is_never_given_up_for_a_new_cluster() {
    for conditions in [[halted(), EmptyData, EmptyData], [halted(), halted(), halted()]] {
        let message = &outages_of(&conditions, Folder)[0].message;
        assert!(message.contains("First do what the reason") && !message.contains("new cluster"), "{message}");
    }
}

#[test]
fn only_a_replica_that_is_known_not_to_run_is_one_to_start() {
    for (condition, is_stopped) in [(Silent, false), (Starved, false), (CutOff, false), (PortClosed, true), (Stopped, true)] {
        let message = &outages_of(&[Running, Running, condition], Replica)[0].message;
        assert_eq!(message.contains("start"), is_stopped, "{message}");
    }
}

#[test]
fn an_election_among_enough_voters_may_pass() {
    let outages = diagnose(&voters(&[Running, Running, Stopped]), Some(QuorumLoss::NoLeader), Replica);
    assert!(outages[0].may_pass() && outages[0].message.starts_with("no leader is known; replica 3 is stopped."), "{outages:?}");
}

#[test]
fn a_status_shows_a_halted_member_with_its_reason_and_counts_it_as_down() {
    let mut status = well();
    status.members[2].reachable = Some(false);
    status.members[2].condition = Some(halted());
    assert!(Facts::of(&status).outages()[0].message.starts_with("replica 3 has halted (its store is older than it was)"));
    assert_eq!(Facts::of(&status).quorum_loss(), None);
    status.members[1].condition = Some(EmptyData);
    assert_eq!(Facts::of(&status).outages()[0].cause, OutageCause::LogsLost);
}

#[test]
fn a_state_of_another_release_is_read_as_silence() {
    assert_eq!(serde_json::from_str::<MemberCondition>(r#"{"state": "later", "since": 1}"#).unwrap(), Silent);
    assert_eq!(serde_json::from_str::<OutageCause>(r#""later""#).unwrap(), OutageCause::Silent);
}
