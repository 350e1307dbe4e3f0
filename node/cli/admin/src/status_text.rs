//! Formats a replica's status as the aligned text that `ollin status` prints.

mod attesters;
mod builder;
mod details;
mod duties;
mod members;
mod pace;
mod publishers;
#[cfg(test)]
mod tests;

pub(crate) use attesters::render_attesters;
use builder::StatusTextBuilder;
pub(crate) use duties::render_next_duties;
use ollin_judgement::Facts;
use ollin_migrate::WayBackProgress;
use ollin_schema::view::{ClusterStatus, DutyName, HealthVerdict, LeaderChange, OfficialNodesSection, WarningCode};
use ollin_text::counted;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ColourMode {
    Plain,
    Colour,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verbosity {
    /// The status of a healthy cluster has at most 20 lines, however many keys and nodes there are.
    Short,
    Verbose,
}

/// Renders the line that precedes the status in a folder whose way back has begun.
pub(crate) fn render_way_back(progress: &WayBackProgress) -> String {
    let mut text = StatusTextBuilder::default();
    text.line("way back", &progress.to_string());
    text.0
}

/// Renders the status as text. Released `start` scripts look for the label `health` and for the words `not created`.
pub(crate) fn render(status: &ClusterStatus, verbosity: Verbosity, ink: ColourMode) -> String {
    let mut text = StatusTextBuilder::default();
    let health = &status.health;
    let (word, colour) = label_and_colour(health.verdict);
    text.heading("health", word, (ink == ColourMode::Colour).then_some(colour));
    for reason in &health.reasons {
        text.line("", reason);
    }
    text.line("can sign", &status.signing.reason.as_ref().map_or("yes".to_owned(), |reason| format!("no: {reason}")));
    let facts = Facts::of(status);
    match facts.spare_hosts().filter(|_| health.verdict != HealthVerdict::NoQuorum && !facts.awaits_creation()) {
        Some(0) => text.line("spare hosts", "none: the loss of one more can stop all signing"),
        Some(spare) => text.line("spare hosts", &format!("{spare} more may fail")),
        None => {}
    }
    for advice in &status.advice {
        text.line("advice", &advice.message);
    }
    members::table(&mut text, status);
    pace::append(&mut text, &status.leadership.timers, verbosity);
    if let Some(change) = status.last_failover {
        text.line("last failover", &failover(&change));
    }
    if let Some(section) = status.official_nodes.as_ref().filter(|section| section.without_node.is_some()) {
        text.line("nodes", &nodes(section));
    }
    if status.transactions.is_some() {
        text.line("chain", &chain(status));
    }
    text.line("attesters", &status.attesters.len().to_string());
    duties::overview(&mut text, status, verbosity);
    match verbosity {
        Verbosity::Short => {
            if status
                .warnings
                .iter()
                .any(|warning| matches!(warning.code, WarningCode::SlashingVotes | WarningCode::SlashingUnreadable))
            {
                status.slashing.iter().for_each(|section| details::slashing(&mut text, section));
            }
            text.line("answered by", &format!("replica {}; --verbose shows more", status.replica.id));
        }
        Verbosity::Verbose => details::append(&mut text, status),
    }
    text.0
}

/// Returns the label to display and its ANSI colour code.
fn label_and_colour(verdict: HealthVerdict) -> (&'static str, u8) {
    match verdict {
        HealthVerdict::Healthy => ("healthy", 32),
        HealthVerdict::Degraded => ("degraded", 33),
        HealthVerdict::NoQuorum => ("no quorum", 31),
    }
}

fn nodes(section: &OfficialNodesSection) -> String {
    if section.liveness.is_empty() {
        return "none has connected yet".to_owned();
    }
    let alive = section.liveness.iter().filter(|node| node.alive).count();
    let standby = if section.standby.is_empty() { String::new() } else { format!(", {} on standby", section.standby.len()) };
    let unable = section.liveness.iter().filter(|node| node.alive && node.problem.is_some()).count();
    let unable = if unable == 0 { String::new() } else { format!(", but {unable} cannot work") };
    format!("{alive} of {} alive{unable}{standby}", section.liveness.len())
}

fn chain(ClusterStatus { l2_tips: tips, p2p, .. }: &ClusterStatus) -> String {
    let peers = p2p.peers.map(|peers| format!(", {}", counted(peers, "peer"))).unwrap_or_default();
    format!(
        "block {}, checkpoint {} on L1 and {} proven{peers}",
        tips.proposed.number, tips.checkpointed.checkpoint.number, tips.proven.checkpoint.number
    )
}

fn failover(change: &LeaderChange) -> String {
    let LeaderChange { from, to, term, at_ms, gap_ms } = change;
    format!("replica {from} to replica {to}, term {term}, at {} UTC, seen within {gap_ms} ms", time_of_day(*at_ms))
}

fn time_of_day(unix_ms: u64) -> String {
    let second = unix_ms / 1000 % 86_400;
    format!("{:02}:{:02}:{:02}", second / 3600, second / 60 % 60, second % 60)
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
