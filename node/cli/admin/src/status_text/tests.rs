use alloy_primitives::Address;
use ollin_judgement::sample::{judged, member, well, with_full_disk};
use ollin_protocol::units::{L1BlockNumber, ReplicaId, Slot};
use ollin_schema::view::{
    AttestationTally, ClusterHealth, ClusterPhase, MemberStatus, OfficialNode, OutageCause, P2pSection, Protection,
    PublisherBalance, ReleasedSlot, ReplicaFitness, SlotDuties, StatusWarning, WarningCode,
};

use super::*;

fn status() -> ClusterStatus {
    let mut status =
        ClusterStatus { cluster_id: Some("ab".repeat(16)), leader: Some(ReplicaId::new(2)), ..ClusterStatus::default() };
    status.replica.id = ReplicaId::new(1);
    for (id, reachable) in [(1, Some(true)), (2, None), (13, Some(false))] {
        status.members.push(MemberStatus { voter: id < 3, reachable, lag: Some(id), ..member(id) });
    }
    status.publishers.push(PublisherBalance { address: Address::ZERO, balance_wei: 1_234_567_890_123_456_789 });
    status.released = (0..12)
        .map(|slot| ReleasedSlot {
            slot: Slot::new(slot),
            kinds: vec![DutyName::BlockProposal, DutyName::AttestationsAndSigners],
            landed_l1_block: Some(L1BlockNumber::new(100)),
            led_by: vec![ReplicaId::new(1), ReplicaId::new(2)],
            protection: Some(if slot < 11 { Protection::Ready } else { Protection::Unprotected }),
        })
        .collect();
    let (from, to) = (ReplicaId::new(1), ReplicaId::new(2));
    status.last_failover = Some(LeaderChange { from, to, term: 6, at_ms: 45_296_000, gap_ms: 512 });
    judged(ClusterStatus { signing: well().signing, ..status })
}

#[test]
fn the_table_of_members_says_why_one_is_silent_if_the_diagnosis_knows() {
    for (cause, reason) in
        [(OutageCause::DiskFull, "its disk is full"), (OutageCause::Starved, "it runs, but waits for the processor")]
    {
        let mut status = status();
        status.diagnosis.iter_mut().for_each(|outage| outage.cause = cause);
        let text = render(&status, Verbosity::Short, ColourMode::Plain);
        assert!(text.lines().any(|line| line.starts_with("  13 ") && line.ends_with(reason)), "{text}");
    }
}

#[test]
fn status_text_shows_the_last_failover_and_the_leaders_of_each_slot() {
    let text = render(&status(), Verbosity::Verbose, ColourMode::Plain);
    assert!(text.contains("last failover   replica 1 to replica 2, term 6, at 12:34:56 UTC, seen within 512 ms\n"), "{text}");
    assert!(text.contains("1, then 2  ready ") && text.contains("1, then 2  NONE "), "{text}");
}

#[test]
fn a_leader_and_a_follower_show_the_same_table_of_members() {
    let mut leader = well();
    leader.members.iter_mut().for_each(|member| member.version = Some("0.5.0".to_owned()));
    leader.members[2].reachable = Some(false);
    leader.leadership.replicas = vec![with_full_disk(2), ReplicaFitness { age_ms: Some(20_000), ..with_full_disk(3) }];
    let mut follower = leader.clone();
    follower.members.iter_mut().for_each(|member| member.reachable = None);
    let table = "members
  id  role      state   release  reason
  1   leader    fit     0.5.0
  2   follower  unable  0.5.0    its disk has 0 MiB left
  3   follower  DOWN    -        it does not answer
";
    for status in [leader, follower] {
        let text = render(&status, Verbosity::Short, ColourMode::Plain);
        assert!(text.contains(table), "{text}");
    }
}

#[test]
fn the_status_names_the_spare_hosts_the_members_hosts_and_the_time_of_each_miss() {
    let mut status = well();
    status.members[0].address = Some("one.example:7000".to_owned());
    let duties = |slot, missed| SlotDuties {
        rollup: None,
        slot: Slot::new(slot),
        slot_starts_at: Some(slot * 72),
        has_proposal: false,
        done: 1,
        missed,
        reason: None,
    };
    status.last_duties = vec![duties(1, 2), duties(2, 0), duties(3, 1)];
    let text = render(&status, Verbosity::Short, ColourMode::Plain);
    let misses = "1 missed in slot 3 at 1970-01-01T00:03:36Z, 2 missed in slot 1 at 1970-01-01T00:01:12Z";
    assert!(["spare hosts     1 more may fail", "fit    one.example\n", misses].iter().all(|part| text.contains(part)), "{text}");
    assert!(!render(&status.summary(), Verbosity::Short, ColourMode::Plain).contains("one.example"));
}

#[test]
fn status_text_starts_with_cluster_health_and_its_reasons() {
    let text = render(&status(), Verbosity::Short, ColourMode::Plain);
    assert!(text.starts_with("health          degraded\n                replica 13 does not answer"), "{text}");
    assert!(render(&status(), Verbosity::Short, ColourMode::Colour).contains("\u{1b}[33mdegraded\u{1b}[0m"));
}

#[test]
fn status_text_shows_the_served_health_in_place_of_its_own() {
    let health = ClusterHealth { verdict: HealthVerdict::NoQuorum, reasons: vec!["the replica knows why".to_owned()] };
    let text = render(&ClusterStatus { health, ..well() }, Verbosity::Short, ColourMode::Plain);
    assert!(text.starts_with("health          no quorum\n                the replica knows why\n"), "{text}");
}

#[test]
fn the_short_status_shows_the_pace_and_the_delays_of_a_slow_replica() {
    let mut status = well();
    assert!(render(&status, Verbosity::Short, ColourMode::Plain).contains("\npace            1\n"));
    status.leadership.timers.pace = 4.5.into();
    status.leadership.timers.quorum_round_trip_us = Some(600_000);
    let text = render(&status, Verbosity::Short, ColourMode::Plain);
    assert!(text.contains("\npace            4.5: round trip to a quorum 600.0 ms, sync -,"), "{text}");
}

#[test]
fn a_column_without_any_value_is_left_out() {
    let mut status = status();
    status.released.iter_mut().for_each(|slot| slot.landed_l1_block = None);
    let text = render(&status, Verbosity::Verbose, ColourMode::Plain);
    assert!(text.contains("  slot  led by ") && text.contains("1.234567"), "{text}");
}

#[test]
fn status_text_shows_only_the_newest_slots() {
    let text = render(&status(), Verbosity::Verbose, ColourMode::Plain);
    assert!(!text.contains("\n  3 ") && text.contains("\n  4 ") && text.contains("\n  11 "), "{text}");
    assert!(text.contains("block, bundle"));
}

#[test]
fn status_text_replaces_control_characters_in_warnings() {
    let mut hostile = status();
    hostile.warnings.push(StatusWarning { code: WarningCode::Unknown("x\u{1b}[2J".into()), message: "a\nb".into() });
    let text = render(&judged(hostile), Verbosity::Short, ColourMode::Plain);
    assert!(!text.contains('\u{1b}') && text.contains("a\u{fffd}b"));
}

/// Renders a sample cluster status whose p2p section is `p2p`, and returns only the lines of that section.
fn p2p_lines(p2p: P2pSection) -> Vec<String> {
    let text = render(&ClusterStatus { p2p, ..status() }, Verbosity::Verbose, ColourMode::Plain);
    let lines = text.lines().skip_while(|line| !line.starts_with("p2p"));
    lines.take_while(|line| !line.starts_with("version")).map(str::to_owned).collect()
}

#[test]
fn status_text_shows_p2p_peers_and_collected_and_required_attestations() {
    let section = P2pSection {
        in_use: true,
        reason: None,
        peer_id: Some("16Uiu2HAk".to_owned()),
        address: Some("203.0.113.7:40400".to_owned()),
        peers: Some(5),
        mesh: [("block_proposal".to_owned(), 4), ("tx".to_owned(), 3)].into(),
        attestations: Some(AttestationTally { slot: Slot::new(12), collected: 2, needed: 3, committee: 4 }),
    };
    let expected = [
        "p2p peers       5",
        "p2p mesh        block_proposal 4, tx 3",
        "p2p address     203.0.113.7:40400",
        "p2p peer id     16Uiu2HAk",
        "attestations    slot 12: 2 collected, 3 needed, committee of 4",
    ];
    assert_eq!(p2p_lines(section), expected);
}

#[test]
fn status_text_says_that_a_replica_without_a_p2p_address_only_dials_out() {
    let lines = p2p_lines(P2pSection { in_use: true, peers: Some(0), ..P2pSection::default() });
    assert_eq!(lines[2], "p2p address     none: this replica only dials out");
    assert_eq!(lines[4], "attestations    none known");
}

#[test]
fn status_text_gives_the_reason_why_p2p_is_off_in_one_line() {
    let section = P2pSection { reason: Some("P2P_ENABLED is off".to_owned()), ..P2pSection::default() };
    assert_eq!(p2p_lines(section), ["p2p             not in use: P2P_ENABLED is off"]);
}

#[test]
fn the_short_status_of_a_sealed_cluster_says_not_created() {
    let sealed = judged(ClusterStatus { phase: ClusterPhase::Sealed, ..ClusterStatus::default() });
    assert!(render(&sealed, Verbosity::Short, ColourMode::Plain).contains("not created"));
}

#[test]
fn status_text_of_a_signing_only_replica_lists_official_nodes_and_omits_l2_tips() {
    let nodes = vec![OfficialNode { node: "node-1".to_owned(), last_asked_ms: 45_296_000 }];
    let mut status =
        ClusterStatus { official_nodes: Some(OfficialNodesSection { nodes, ..OfficialNodesSection::default() }), ..status() };
    status.replica.signs_only = true;
    let text = render(&status, Verbosity::Verbose, ColourMode::Plain);
    assert!(text.contains("node-1  1970-01-01T12:34:56Z") && text.contains("foreign signatures are not looked for"), "{text}");
    assert!(!text.contains("L2 proven"), "{text}");
}
