//! Formats the part of the status that only `ollin status --verbose` shows.

use ollin_judgement::{Judgement, ProblemKind};
use ollin_schema::view::{
    AttestationTally, ClusterStatus, DutyState, L2Tips, OfficialNodesSection, P2pSection, Protection, ReleasedSlot, RoleName,
    RollupSummary, SlashingSection, SlashingStage, SlashingState, SlashingTarget, TransactionsSection,
};
use ollin_stake::display::date;
use ollin_text::counted;

use super::builder::StatusTextBuilder;
use super::publishers::append_transactions;
use super::{duty_label, members};

/// The number of wei in a millionth of an ether, which is the smallest amount shown.
const WEI_PER_MICROETHER: u128 = 1_000_000_000_000;
/// The number of most recent slots for which `ollin status` lists the released signatures.
const SLOTS_SHOWN: usize = 8;
/// The number of seats named by slashing votes that `ollin status` lists for each rollup.
const SLASHING_TARGETS_SHOWN: usize = 20;

pub(super) fn append(text: &mut StatusTextBuilder, status: &ClusterStatus) {
    let problems = Judgement::of(status).problems.into_iter();
    for warning in problems.filter(|problem| problem.is_consequence && matches!(problem.kind, ProblemKind::Warning(_))) {
        text.line("consequence", &warning.message);
    }
    text.line("cluster", status.cluster_id.as_deref().unwrap_or("not created"));
    text.line("phase", or_dash(&status.phase.to_string()));
    let (oldest, newest) = status.rules.supported;
    text.line("rules", &format!("version {}, this program supports {oldest} to {newest}", status.rules.version));
    let replica = &status.replica;
    text.line("replica", &format!("{}, {}, {}", replica.id, role(replica.role), duty_state(replica.duty_state)));
    let leader = status.leader.map_or("none known".to_owned(), |id| format!("replica {id}"));
    text.line("leader", &format!("{leader}, term {}", status.term));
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
    status.slashing.iter().for_each(|section| slashing(text, section));

    members::connections(text, status);
    if let Some(decision) = &status.leadership.decision {
        text.line("leadership", decision);
    }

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

    if !replica.signs_only {
        tips(text, &status.l2_tips);
    }
    if let Some(section) = &status.official_nodes {
        official_nodes(text, section);
    }
    if let Some(section) = &status.transactions {
        transactions(text, section);
    }

    let publishers = status.publishers.iter().map(|publisher| vec![publisher.address.to_string(), tokens(publisher.balance_wei)]);
    text.table("publishers", &["address", "ETH"], &publishers.collect::<Vec<_>>());
    append_transactions(text, status);

    let first = status.released.len().saturating_sub(SLOTS_SHOWN);
    let released: Vec<_> = status.released[first..].iter().map(released_row).collect();
    text.table("released", &["slot", "landed in L1 block", "led by", "protection", "duties"], &released);

    if !replica.signs_only {
        p2p(text, &status.p2p);
    }
    text.line("version", or_dash(&status.version));
}

fn rollup_row(rollup: &RollupSummary) -> Vec<String> {
    let canonical = rollup.canonical.map_or("-", |canonical| if canonical { "yes" } else { "no" });
    let length = rollup.slot_duration_s.map_or("-".to_owned(), |seconds| format!("{seconds} s"));
    let slots = [rollup.slot, rollup.floor, rollup.closed, rollup.watermark].map(|slot| number(slot.map(|slot| slot.get())));
    [rollup.address.to_string(), canonical.to_owned(), length].into_iter().chain(slots).collect()
}

pub(super) fn slashing(text: &mut StatusTextBuilder, section: &SlashingSection) {
    let state = match (section.state, section.targets.len().saturating_add(section.omitted)) {
        (SlashingState::Reading, _) => "the current rounds are being read".to_owned(),
        (SlashingState::Watching, 0) => "no vote names an attester of the cluster".to_owned(),
        (SlashingState::Watching, seats) => format!("votes name {seats} of the cluster's committee seats"),
        (SlashingState::NoSlasher, _) => "the rollup has no slasher".to_owned(),
        (SlashingState::Unsupported, _) => "the contract cannot be read, because it is not of the tally kind".to_owned(),
        (SlashingState::Unreadable, _) => {
            format!("the contract cannot be read: {}", section.error.as_deref().unwrap_or("the reason needs the admin key"))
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
        target.attester.map_or("needs the admin key".to_owned(), |attester| attester.to_string()),
        target.round.to_string(),
        number(target.epoch),
        tokens(target.amount),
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

/// Formats microseconds as milliseconds, truncated to one decimal.
pub(super) fn milliseconds(micros: u64) -> String {
    format!("{}.{} ms", micros / 1000, micros % 1000 / 100)
}

fn released_row(released: &ReleasedSlot) -> Vec<String> {
    let kinds: Vec<_> = released.kinds.iter().map(|kind| duty_label(*kind)).collect();
    let leaders: Vec<_> = released.led_by.iter().map(ToString::to_string).collect();
    let landed = number(released.landed_l1_block.map(|block| block.get()));
    let protection = match released.protection {
        Some(Protection::Ready) => "ready",
        Some(Protection::Unprotected) => "NONE",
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

fn number(number: Option<u64>) -> String {
    number.map_or("-".into(), |number| number.to_string())
}

fn or_dash(text: &str) -> &str {
    if text.is_empty() { "-" } else { text }
}

/// Formats an amount of ether or of the staking token, which both have 18 decimals. It is truncated to six of them.
pub(super) fn tokens(amount: u128) -> String {
    ollin_protocol::amount::as_ether(amount - amount % WEI_PER_MICROETHER)
}
