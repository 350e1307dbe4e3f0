//! Formats a replica's status as the aligned text that `ollin status` prints.

mod builder;
mod duties;

use ollin_schema::view::{
    AttestationTally, ClusterStatus, DutyName, DutyState, L2Tips, LeaderChange, LeadershipSection, MemberStatus,
    OfficialNodesSection, P2pSection, ProtectionName, ReleasedSlot, RoleName, RollupSummary, SlashingSection, SlashingStage,
    SlashingState, SlashingTarget, TransactionsSection,
};
use ollin_stake::display::date;
use ollin_text::counted;

use crate::health::ClusterHealth;
use builder::StatusTextBuilder;
pub(crate) use duties::render_next_duties;

const WEI_PER_ETHER: u128 = 1_000_000_000_000_000_000;
/// The number of wei in a millionth of an ether, which is the smallest amount shown.
const WEI_PER_MICROETHER: u128 = 1_000_000_000_000;
/// The number of most recent slots for which `ollin status` lists the released signatures.
const SLOTS_SHOWN: usize = 8;
/// The number of seats named by slashing votes that `ollin status` lists for each rollup.
const SLASHING_TARGETS_SHOWN: usize = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ColourMode {
    Plain,
    Colour,
}

/// Renders the status as text, starting with the cluster's health.
pub(crate) fn render(status: &ClusterStatus, health: &ClusterHealth, ink: ColourMode) -> String {
    let mut text = StatusTextBuilder::default();
    let (word, colour) = health.label_and_colour();
    text.heading("health", word, (ink == ColourMode::Colour).then_some(colour));
    for reason in health.reasons() {
        text.line("", reason);
    }
    duties::overview(&mut text, status);
    for advice in status.official_nodes.as_ref().map_or(&status.advice, |section| &section.advice) {
        text.line("advice", &advice.message);
    }
    text.line("cluster", status.cluster_id.as_deref().unwrap_or("not created"));
    text.line("phase", or_dash(&status.phase));
    let (oldest, newest) = status.rules.supported;
    text.line("rules", &format!("version {}, this program supports {oldest} to {newest}", status.rules.version));
    let replica = &status.replica;
    text.line("replica", &format!("{}, {}, {}", replica.id, role(replica.role), duty_state(replica.duty_state)));
    let leader = status.leader.map_or("none known".to_owned(), |id| format!("replica {id}"));
    text.line("leader", &format!("{leader}, term {}", status.term));
    if let Some(change) = status.last_failover {
        text.line("last failover", &failover(&change));
    }
    let position = status.log;
    let numbers = [position.last, position.committed, position.applied].map(number);
    text.line("log", &format!("last {}, committed {}, applied {}", numbers[0], numbers[1], numbers[2]));
    text.line("floor", &format!("slot {}", number(status.floor.map(|slot| slot.get()))));
    if let Some(closed) = status.closed {
        text.line("closed", &format!("slot {closed}"));
    }
    text.line("watermark", &format!("slot {}", number(status.watermark.map(|slot| slot.get()))));
    let rollups: Vec<_> = status.rollups.iter().map(rollup_row).collect();
    text.table("rollups", &["address", "canonical", "slot length", "slot", "floor", "closed", "watermark"], &rollups);
    status.slashing.iter().for_each(|section| slashing(&mut text, section));

    let members: Vec<_> = status.members.iter().map(|member| member_row(member, status)).collect();
    text.table("members", &["id", "Raft id", "role", "reachable", "behind", "address"], &members);

    leadership(&mut text, &status.leadership);

    let endpoints = status.l1.endpoints.iter().enumerate().map(|(index, endpoint)| {
        vec![
            endpoint.url.clone().unwrap_or_else(|| format!("endpoint {}", index.saturating_add(1))),
            if endpoint.healthy { "healthy".into() } else { "passed over".into() },
            number(endpoint.head.map(|head| head.get())),
            endpoint.error.clone().unwrap_or_default(),
        ]
    });
    text.table("L1 endpoints", &["endpoint", "state", "head", "error"], &endpoints.collect::<Vec<_>>());
    let skew = status.l1.clock_skew_s.map_or("-".to_owned(), |skew| format!("{skew} s"));
    text.line("L1 head", &format!("{}, clock minus head {skew}", number(status.l1.head.map(|head| head.get()))));

    if replica.signs_only {
        text.line("L2", "not followed: this replica only signs");
    } else {
        tips(&mut text, &status.l2_tips);
    }
    if let Some(section) = &status.official_nodes {
        official_nodes(&mut text, section);
    }
    if let Some(section) = &status.transactions {
        transactions(&mut text, section);
    }

    let publishers = status.publishers.iter().map(|publisher| vec![publisher.address.to_string(), ether(publisher.balance_wei)]);
    text.table("publishers", &["address", "ETH"], &publishers.collect::<Vec<_>>());

    let first = status.released.len().saturating_sub(SLOTS_SHOWN);
    let released: Vec<_> = status.released[first..].iter().map(released_row).collect();
    text.table("released", &["slot", "landed in L1 block", "led by", "protection", "duties"], &released);

    p2p(&mut text, &status.p2p);
    text.line("version", or_dash(&status.version));
    text.0
}

fn rollup_row(rollup: &RollupSummary) -> Vec<String> {
    let canonical = rollup.canonical.map_or("-", |canonical| if canonical { "yes" } else { "no" });
    let length = rollup.slot_duration_s.map_or("-".to_owned(), |seconds| format!("{seconds} s"));
    let slots = [rollup.slot, rollup.floor, rollup.closed, rollup.watermark].map(|slot| number(slot.map(|slot| slot.get())));
    [rollup.address.to_string(), canonical.to_owned(), length].into_iter().chain(slots).collect()
}

fn slashing(text: &mut StatusTextBuilder, section: &SlashingSection) {
    let state = match (section.state, section.targets.len().saturating_add(section.omitted)) {
        (SlashingState::Reading, _) => "the current rounds are being read".to_owned(),
        (SlashingState::Watching, 0) => "no vote names an attester of the cluster".to_owned(),
        (SlashingState::Watching, seats) => format!("votes name {seats} of the cluster's committee seats"),
        (SlashingState::NoSlasher, _) => "the rollup has no slasher".to_owned(),
        (SlashingState::Unsupported, _) => "the contract cannot be read, because it is not of the tally kind".to_owned(),
        (SlashingState::Unreadable, _) => {
            format!("the contract cannot be read: {}", section.error.as_deref().unwrap_or("the admin port says why"))
        }
    };
    text.line("slashing", &format!("rollup {}: {state}", section.rollup));
    let rows: Vec<_> = section.targets.iter().take(SLASHING_TARGETS_SHOWN).map(slashing_row).collect();
    text.table("slashing votes", &["attester", "round", "epoch", "tokens", "votes", "executable from", "state"], &rows);
    if section.targets.len() > rows.len() {
        text.line("", "`ollin status --json` lists more");
    }
}

fn slashing_row(target: &SlashingTarget) -> Vec<String> {
    let SlashingTarget { votes, quorum, .. } = target;
    let payload = target.payload.map(|payload| format!(", payload {payload}")).unwrap_or_default();
    let (more, stage) = match target.stage {
        SlashingStage::Open => ("", "open"),
        SlashingStage::Agreed => ("+", "agreed"),
        SlashingStage::Vetoed => ("+", "vetoed"),
    };
    vec![
        target.attester.map_or("see the admin port".to_owned(), |attester| attester.to_string()),
        target.round.to_string(),
        number(target.epoch),
        // The staking token has 18 decimals, as ether does.
        ether(target.amount).trim_end_matches('0').trim_end_matches('.').to_owned(),
        format!("{votes}{more} of {quorum}"),
        date(target.executable_from),
        format!("{stage}{payload}"),
    ]
}

fn tips(text: &mut StatusTextBuilder, tips: &L2Tips) {
    text.line("L2 proposed", &format!("block {}", tips.proposed.number));
    for (name, tip) in [("checkpointed", &tips.checkpointed), ("proven", &tips.proven), ("finalized", &tips.finalized)] {
        text.line(&format!("L2 {name}"), &format!("block {}, checkpoint {}", tip.block.number, tip.checkpoint.number));
    }
}

fn official_nodes(text: &mut StatusTextBuilder, section: &OfficialNodesSection) {
    let OfficialNodesSection { database, attesters, releases, .. } = section;
    let releases = releases.as_ref().map(|releases| format!(", releases {releases}")).unwrap_or_default();
    text.line("official nodes", &format!("{}, database {database}{releases}", counted(attesters.len(), "attester")));
    text.line("ports", &section.closed_because.as_ref().map_or("open".to_owned(), |reason| format!("closed: {reason}")));
    if !section.looks_for_foreign {
        text.line("evidence", "foreign signatures are not looked for: this replica cannot read the rollup's recent checkpoints");
    }
    let known = section.liveness.iter().filter_map(|known| {
        let state = format!("{}{}", if known.alive { "alive" } else { "SILENT" }, if known.drained { ", drained" } else { "" });
        Some(vec![known.node.clone()?, state, date(known.heard_at?), known.login.clone().unwrap_or_default()])
    });
    text.table("heard by the cluster", &["node", "state", "last", "login"], &known.collect::<Vec<_>>());
    let nodes = section.nodes.iter().map(|node| vec![node.node.clone(), date(node.last_asked_ms / 1000)]);
    text.table("asked here", &["node", "last"], &nodes.collect::<Vec<_>>());
    let standby = section.standby.iter().map(|one| vec![one.node.clone(), one.message.clone()]);
    text.table("on standby", &["node", "reason"], &standby.collect::<Vec<_>>());
    let refusals = section
        .refusals
        .iter()
        .map(|one| vec![one.reason.clone(), one.count.to_string(), date(one.last_ms / 1000), one.last.clone()]);
    text.table("refused here", &["reason", "times", "last", "message"], &refusals.collect::<Vec<_>>());
}

fn transactions(text: &mut StatusTextBuilder, section: &TransactionsSection) {
    let pool = section.pool;
    let waiting = pool.oldest_ms.map(|oldest| format!(", {} KiB, the oldest for {} s", pool.bytes / 1024, oldest / 1000));
    text.line("pool", &format!("{} pending{}", pool.pending, waiting.unwrap_or_default()));
    let state = section.state.map(|state| format!("block {}, archive {}", state.block, state.archive));
    text.line("world state", state.as_deref().unwrap_or("cannot be read"));
    if let Some(block) = section.last_block {
        text.line(
            "last block",
            &format!(
                "{} in slot {}: {}, {} mana",
                block.number,
                block.slot,
                counted(block.transactions, "transaction"),
                block.mana
            ),
        );
    }
    if let Some(block) = section.last_executed {
        let [execution, hashing] = [block.execution_us, block.hashing_us].map(milliseconds);
        let rehearsed = block.rehearsed_by.map(|replica| format!(", rehearsed by replica {replica}")).unwrap_or_default();
        let (number, count) = (block.number, counted(block.transactions, "transaction"));
        text.line("last executed", &format!("block {number}: {count} in {execution}, hashed in {hashing}{rehearsed}"));
    }
    let proofs = section.proofs.map(|proofs| {
        let state = if proofs.verifier_works { "checked" } else { "the verifier is broken" };
        format!("{state}: {} accepted, {} refused, {} without a verdict", proofs.accepted, proofs.refused, proofs.unanswered)
    });
    text.line("proofs", proofs.as_deref().unwrap_or("not checked, as by official nodes on the local network"));
}

fn p2p(text: &mut StatusTextBuilder, section: &P2pSection) {
    if !section.in_use {
        let reason = section.reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
        text.line("p2p", &format!("not in use{reason}"));
        return;
    }
    text.line("p2p peers", &section.peers.map_or("-".to_owned(), |peers| peers.to_string()));
    let mesh: Vec<_> = section.mesh.iter().map(|(topic, peers)| format!("{topic} {peers}")).collect();
    text.line("p2p mesh", or_dash(&mesh.join(", ")));
    text.line("p2p address", section.address.as_deref().unwrap_or("none: this replica only dials out"));
    text.line("p2p peer id", section.peer_id.as_deref().unwrap_or("-"));
    text.line("attestations", &section.attestations.map_or("none known".to_owned(), attestations));
}

fn attestations(AttestationTally { slot, collected, needed, committee }: AttestationTally) -> String {
    format!("slot {slot}: {collected} collected, {needed} needed, committee of {committee}")
}

fn failover(change: &LeaderChange) -> String {
    let LeaderChange { from, to, term, at_ms, gap_ms } = change;
    format!("replica {from} to replica {to}, term {term}, at {} UTC, seen within {gap_ms} ms", time_of_day(*at_ms))
}

fn time_of_day(unix_ms: u64) -> String {
    let second = unix_ms / 1000 % 86_400;
    format!("{:02}:{:02}:{:02}", second / 3600, second / 60 % 60, second % 60)
}

fn leadership(text: &mut StatusTextBuilder, leadership: &LeadershipSection) {
    let rows = leadership.replicas.iter().map(|replica| {
        vec![
            replica.id.to_string(),
            replica.class.map_or("unknown", |class| class.as_str()).to_owned(),
            replica.round_trip_us.map_or("-".to_owned(), milliseconds),
            replica.reasons.join("; "),
        ]
    });
    text.table("fitness to lead", &["id", "class", "round trip", "reasons"], &rows.collect::<Vec<_>>());
    if let Some(decision) = &leadership.decision {
        text.line("leadership", decision);
    }
    let timers = &leadership.timers;
    let sync = timers.sync_us.map_or("-".to_owned(), milliseconds);
    text.line(
        "timers",
        &format!(
            "{}: heartbeat {} ms, lease {} ms, election {} ms; a sync takes {sync}",
            or_dash(&timers.profile),
            timers.heartbeat_ms,
            timers.lease_ms,
            timers.election_timeout_ms
        ),
    );
}

/// Formats microseconds as milliseconds, truncated to one decimal.
fn milliseconds(micros: u64) -> String {
    format!("{}.{} ms", micros / 1000, micros % 1000 / 100)
}

fn member_row(member: &MemberStatus, status: &ClusterStatus) -> Vec<String> {
    let role = match (member.voter, status.leader == Some(member.id)) {
        (_, true) => "leader",
        (true, false) => "follower",
        (false, false) => "learner",
    };
    let role = if member.witness { format!("{role}, witness") } else { role.to_owned() };
    let reachable = match member.reachable {
        Some(true) => "yes",
        Some(false) => "NO",
        None => "-",
    };
    let own = if member.id == status.replica.id { " (this)" } else { "" };
    let address = member.address.clone().unwrap_or_default();
    // A founding member's Raft id equals its replica id, so the column is left empty.
    let raft_id = if member.raft_id == member.id.get() { String::new() } else { member.raft_id.to_string() };
    // Hide the lag of an unreachable member. A leader that has never reached a member counts it as lacking the whole log.
    let lag = member.lag.filter(|_| member.reachable != Some(false));
    vec![format!("{}{own}", member.id), raft_id, role, reachable.into(), number(lag), address]
}

fn released_row(released: &ReleasedSlot) -> Vec<String> {
    let kinds: Vec<_> = released.kinds.iter().map(|kind| duty_label(*kind)).collect();
    let leaders: Vec<_> = released.led_by.iter().map(ToString::to_string).collect();
    let landed = number(released.landed_l1_block.map(|block| block.get()));
    let protection = match released.protection {
        Some(ProtectionName::Ready) => "ready",
        Some(ProtectionName::Unprotected) => "NONE",
        None => "-",
    };
    vec![released.slot.to_string(), landed, leaders.join(", then "), protection.to_owned(), kinds.join(", ")]
}

fn role(role: RoleName) -> &'static str {
    match role {
        RoleName::Leader => "leader",
        RoleName::Follower => "follower",
        RoleName::Learner => "learner",
    }
}

fn duty_state(state: DutyState) -> &'static str {
    match state {
        DutyState::Standby => "standby",
        DutyState::CatchingUp => "catching up",
        DutyState::Active => "active",
    }
}

pub(crate) fn duty_label(kind: DutyName) -> &'static str {
    match kind {
        DutyName::BlockProposal => "block",
        DutyName::CheckpointProposal => "checkpoint",
        DutyName::Attestation => "attestation",
        DutyName::AttestationsAndSigners => "bundle",
        DutyName::GovernanceVote => "governance vote",
        DutyName::SlashingVote => "slashing vote",
    }
}

fn number(number: Option<u64>) -> String {
    number.map_or("-".into(), |number| number.to_string())
}

fn or_dash(text: &str) -> &str {
    if text.is_empty() { "-" } else { text }
}

/// Formats wei as ether, truncated to six decimals.
fn ether(wei: u128) -> String {
    format!("{}.{:06}", wei / WEI_PER_ETHER, wei % WEI_PER_ETHER / WEI_PER_MICROETHER)
}

#[cfg(test)]
mod tests {
    use alloy_primitives::Address;
    use ollin_protocol::units::{L1BlockNumber, ReplicaId, Slot};
    use ollin_schema::view::{OfficialNode, PublisherBalance, StatusWarning, WarningCode};

    use super::*;

    fn status() -> ClusterStatus {
        let mut status =
            ClusterStatus { cluster_id: Some("ab".repeat(16)), leader: Some(ReplicaId::new(2)), ..ClusterStatus::default() };
        status.replica.id = ReplicaId::new(1);
        for (id, reachable) in [(1, Some(true)), (2, None), (13, Some(false))] {
            let (id, raft_id) = (ReplicaId::new(id), id);
            let (voter, lag) = (raft_id < 3, Some(raft_id));
            status.members.push(MemberStatus {
                id,
                raft_id,
                address: None,
                voter,
                witness: false,
                reachable,
                rules: None,
                version: None,
                lag,
            });
        }
        status.publishers.push(PublisherBalance { address: Address::ZERO, balance_wei: 1_234_567_890_123_456_789 });
        status.released = (0..12)
            .map(|slot| ReleasedSlot {
                slot: Slot::new(slot),
                kinds: vec![DutyName::BlockProposal, DutyName::AttestationsAndSigners],
                landed_l1_block: Some(L1BlockNumber::new(100)),
                led_by: vec![ReplicaId::new(1), ReplicaId::new(2)],
                protection: Some(if slot < 11 { ProtectionName::Ready } else { ProtectionName::Unprotected }),
            })
            .collect();
        let (from, to) = (ReplicaId::new(1), ReplicaId::new(2));
        status.last_failover = Some(LeaderChange { from, to, term: 6, at_ms: 45_296_000, gap_ms: 512 });
        status
    }

    #[test]
    fn status_text_shows_the_last_failover_and_the_leaders_of_each_slot() {
        let text = render(&status(), &ClusterHealth::Healthy, ColourMode::Plain);
        assert!(text.contains("last failover   replica 1 to replica 2, term 6, at 12:34:56 UTC, seen within 512 ms\n"), "{text}");
        assert!(text.contains("1, then 2  ready ") && text.contains("1, then 2  NONE "), "{text}");
    }

    #[test]
    fn the_status_members_table_has_aligned_columns_and_shows_each_role() {
        let text = render(&status(), &ClusterHealth::Healthy, ColourMode::Plain);
        let rows: Vec<_> = text.lines().skip_while(|line| *line != "members").skip(1).take(4).collect();
        let at = |row: &str, word: &str| row.find(word).unwrap_or_else(|| panic!("{word} not in {row}"));
        assert_eq!(at(rows[0], "role"), at(rows[1], "follower"));
        assert_eq!(at(rows[0], "role"), at(rows[2], "leader"));
        assert_eq!(at(rows[0], "reachable"), at(rows[3], "NO"));
        assert!(rows[1].contains("1 (this)") && rows[3].contains("learner"));
        assert!(rows[3].trim_end().ends_with('-'), "how far a silent member is behind is not known: {text}");
        assert!(text.contains("1.234567"), "{text}");
    }

    #[test]
    fn status_text_starts_with_cluster_health_and_its_reasons() {
        let degraded = ClusterHealth::Degraded(vec!["replica 3 does not answer".to_owned()]);
        let text = render(&status(), &degraded, ColourMode::Plain);
        assert!(text.starts_with("health          degraded\n                replica 3 does not answer\n"), "{text}");
        assert!(render(&status(), &degraded, ColourMode::Colour).contains("\u{1b}[33mdegraded\u{1b}[0m"));
    }

    #[test]
    fn status_text_shows_only_the_newest_slots() {
        let text = render(&status(), &ClusterHealth::Healthy, ColourMode::Plain);
        assert!(!text.contains("\n  3 ") && text.contains("\n  4 ") && text.contains("\n  11 "), "{text}");
        assert!(text.contains("block, bundle"));
    }

    #[test]
    fn status_text_replaces_control_characters_in_warnings() {
        let mut hostile = status();
        hostile.warnings.push(StatusWarning { code: WarningCode::Unknown("x\u{1b}[2J".into()), message: "a\nb".into() });
        let text = render(&hostile, &ClusterHealth::from_status(&hostile), ColourMode::Plain);
        assert!(!text.contains('\u{1b}') && text.contains("a\u{fffd}b"));
    }

    /// Renders a sample cluster status whose p2p section is `p2p`, and returns only the lines of that section.
    fn p2p_lines(p2p: P2pSection) -> Vec<String> {
        let text = render(&ClusterStatus { p2p, ..status() }, &ClusterHealth::Healthy, ColourMode::Plain);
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
    fn an_empty_cluster_status_renders_as_not_created() {
        assert!(render(&ClusterStatus::default(), &ClusterHealth::Healthy, ColourMode::Plain).contains("not created"));
    }

    #[test]
    fn status_text_of_a_signing_only_replica_lists_official_nodes_and_omits_l2_tips() {
        let nodes = vec![OfficialNode { node: "node-1".to_owned(), last_asked_ms: 45_296_000 }];
        let mut status =
            ClusterStatus { official_nodes: Some(OfficialNodesSection { nodes, ..OfficialNodesSection::default() }), ..status() };
        status.replica.signs_only = true;
        let text = render(&status, &ClusterHealth::Healthy, ColourMode::Plain);
        assert!(
            text.contains("node-1  1970-01-01T12:34:56Z") && text.contains("foreign signatures are not looked for"),
            "{text}"
        );
        assert!(!text.contains("L2 proven"), "{text}");
    }
}
