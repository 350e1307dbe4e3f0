//! Turns what is known of all members into the cause of an outage and the next step.
//!
//! A recovery beside a living quorum signs twice, so the advice keeps to these rules:
//!
//! - Only a member that is known to have halted or to lack its log counts as lost. Silence never proves that.
//! - Mounting the data directory, or swapping it back, comes before any step that gives a log up.
//! - No command names the lost replicas. The operator has to do that.

#[cfg(test)]
mod tests;

use std::fmt;

use ollin_protocol::units::ReplicaId;
use ollin_schema::view::{MemberCondition, Outage, OutageCause};
use ollin_text::comma_separated;

use crate::facts::{Facts, KnownMember, QuorumLoss};

/// The advice that precedes every step which gives up the log of a replica whose data directory is empty.
pub const MOUNT_FIRST: &str = "If a data directory is only unmounted or swapped, stop its replica, and mount it or swap it back";
/// Without a running majority, only the operator knows whether a recovery has given a replica up.
const NOT_IF_GIVEN_UP: &str = "Start no replica that `cluster recover` has given up";

/// The place at which the operator types the next command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandPlace {
    /// The cluster's folder, from which all hosts are reached.
    Folder,
    /// A replica's host or port.
    Replica,
}

/// The operator's next step.
struct Remedy {
    cause: OutageCause,
    replicas: Vec<ReplicaId>,
    advice: String,
    command: Option<String>,
}

/// Returns the outages among `members`. With a quorum, there is one for each member that takes no part. Without a quorum, there is
/// exactly one, whose step comes before all others. `loss` says how a missing quorum shows.
pub fn diagnose(members: &[KnownMember], loss: Option<QuorumLoss>, place: CommandPlace) -> Vec<Outage> {
    let absent = Vec::from_iter(members.iter().filter(|member| member.condition != MemberCondition::Running));
    let Some(loss) = loss else {
        let outage = |member: &KnownMember| {
            let Remedy { cause, replicas, advice, command } = remedy_for(member, &absent, place);
            Outage { cause, replicas, stops_signing: false, message: format!("{member}: {advice}"), command }
        };
        return absent.iter().copied().map(outage).collect();
    };
    let voters = Vec::from_iter(members.iter().filter(|member| member.is_voter));
    let absent = Vec::from_iter(absent.into_iter().filter(|member| member.is_voter));
    let spare = voters.len().saturating_sub(voters.len() / 2 + 1);
    let first = absent.iter().min_by_key(|member| urgency(&member.condition)).filter(|_| absent.len() > spare);
    let (heading, remedy) = match first {
        None => (loss.to_string(), election()),
        Some(_) if absent.iter().filter(|member| is_lost(member)).count() > spare => {
            ("the quorum is lost".to_owned(), recovery(&voters))
        }
        Some(member) => ("there is no quorum".to_owned(), first_remedy(member, &absent, place)),
    };
    let Remedy { cause, replicas, advice, command } = remedy;
    let facts = String::from_iter(absent.iter().map(|member| format!("; {member}")));
    vec![Outage { cause, replicas, stops_signing: true, message: format!("{heading}{facts}. {advice}"), command }]
}

impl Facts<'_> {
    /// Returns the outages that this replica can see. A halted replica no longer follows the others, and knows only of its own.
    pub fn outages(self) -> Vec<Outage> {
        if let Some(reason) = &self.status.halted {
            let message =
                format!("this replica is halted: {reason}. `ollin status` at another replica shows whether the cluster signs");
            let stops_signing = self.quorum_loss().is_some();
            return vec![Outage {
                cause: OutageCause::Halted,
                replicas: vec![self.status.replica.id],
                stops_signing,
                message,
                command: None,
            }];
        }
        if self.awaits_creation() {
            return Vec::new();
        }
        diagnose(&self.known_members(), self.quorum_loss(), CommandPlace::Replica)
    }
}

const fn is_lost(member: &KnownMember) -> bool {
    matches!(member.condition, MemberCondition::Halted { .. } | MemberCondition::EmptyData)
}

/// Ranks the members that a missing quorum needs. Those come first whose repair gives nothing up, and needs no other member.
const fn urgency(condition: &MemberCondition) -> u8 {
    match condition {
        MemberCondition::Stopped | MemberCondition::PortClosed => 0,
        MemberCondition::Failing | MemberCondition::DiskFull => 1,
        MemberCondition::CutOff | MemberCondition::Starved => 2,
        MemberCondition::Silent => 3,
        MemberCondition::Waiting => 4,
        MemberCondition::Halted { .. } | MemberCondition::EmptyData | MemberCondition::Running => 5,
    }
}

/// Returns the step that brings one of the `absent` members back.
fn remedy_for(member: &KnownMember, absent: &[&KnownMember], place: CommandPlace) -> Remedy {
    let id = member.id;
    let heal = format!("ollin cluster heal {id}");
    let log = format!("ollin cluster logs {id}");
    let (cause, advice, command) = match (&member.condition, place) {
        (MemberCondition::Silent, _) if member.is_being_healed => {
            (OutageCause::Silent, format!("let `{heal}` finish"), Some(heal))
        }
        (MemberCondition::Silent | MemberCondition::Running, _) => {
            (OutageCause::Silent, "check that it runs, and the load and the network of its host".to_owned(), None)
        }
        (MemberCondition::Stopped | MemberCondition::PortClosed, CommandPlace::Replica) => {
            (OutageCause::Stopped, "start it. If it ends again, its log says why. If it runs, open its port".to_owned(), None)
        }
        (MemberCondition::Stopped | MemberCondition::PortClosed, CommandPlace::Folder) => {
            (OutageCause::Stopped, "start it with `ollin cluster apply`".to_owned(), Some("ollin cluster apply".to_owned()))
        }
        (MemberCondition::Failing, _) => (OutageCause::Failing, format!("`{log}` shows why. {MOUNT_FIRST}"), Some(log)),
        (MemberCondition::DiskFull, _) => (OutageCause::DiskFull, "free some space there, but keep its data".to_owned(), None),
        (MemberCondition::Starved, _) => {
            (OutageCause::Starved, "give it a larger share, or move other work off its host".to_owned(), None)
        }
        (MemberCondition::CutOff, _) => {
            (OutageCause::CutOff, "repair the network between the replicas, or open their ports".to_owned(), None)
        }
        (MemberCondition::Halted { .. }, _) => (OutageCause::Halted, "do what its reason says, on its host".to_owned(), None),
        (MemberCondition::EmptyData, _) => {
            (OutageCause::Halted, format!("check its disk. {MOUNT_FIRST}. If its log is gone, run `{heal}`"), Some(heal))
        }
        (MemberCondition::Waiting, _) => return end_of_wait(member, absent, place),
    };
    Remedy { cause, replicas: vec![id], advice, command }
}

/// Returns the step for a rebooted member, which waits until every other voter has answered or has been excused.
fn end_of_wait(member: &KnownMember, absent: &[&KnownMember], place: CommandPlace) -> Remedy {
    let id = member.id;
    let awaited = absent.iter().filter(|other| other.is_voter && other.condition != MemberCondition::Waiting);
    let remedy = |advice, command| Remedy { cause: OutageCause::Waiting, replicas: vec![id], advice, command };
    let Some(awaited) = awaited.min_by_key(|other| urgency(&other.condition)) else {
        return remedy("wait, because it goes on once they have answered".to_owned(), None);
    };
    if !is_lost(awaited) {
        let advice =
            format!("bring replica {} back, or see docs/trouble.md#after-a-power-cut if it is lost for good", awaited.id);
        return remedy(advice, None);
    }
    let (command, whereabouts) = match place {
        CommandPlace::Folder => (format!("ollin cluster proceed-without {} --via {id}", awaited.id), String::new()),
        CommandPlace::Replica => (format!("ollin cluster proceed-without {}", awaited.id), format!(" at replica {id}")),
    };
    let advice =
        format!("replica {} cannot answer it. {MOUNT_FIRST}. If that log is gone, run `{command}`{whereabouts}", awaited.id);
    remedy(advice, Some(command))
}

/// Returns the step for the most urgent `member` of a cluster without a quorum.
fn first_remedy(member: &KnownMember, absent: &[&KnownMember], place: CommandPlace) -> Remedy {
    const START: &str = "ollin cluster apply --start-stopped";
    let remedy = remedy_for(member, absent, place);
    if remedy.cause != OutageCause::Stopped || place == CommandPlace::Replica {
        let advice = format!("Begin with replica {}: {}{}", member.id, remedy.advice, reservations(remedy.cause, absent));
        return Remedy { advice, ..remedy };
    }
    Remedy {
        replicas: absent.iter().filter(|other| other.condition == member.condition).map(|other| other.id).collect(),
        advice: format!("Start the stopped replicas with `{START}`. {NOT_IF_GIVEN_UP}"),
        command: Some(START.to_owned()),
        ..remedy
    }
}

/// Returns the sentences for the cases in which a replica that does not answer must not, or cannot, come back.
fn reservations(cause: OutageCause, absent: &[&KnownMember]) -> String {
    if !matches!(cause, OutageCause::Stopped | OutageCause::Failing | OutageCause::DiskFull | OutageCause::Silent) {
        return String::new();
    }
    let is_awaited = absent.iter().any(|member| member.condition == MemberCondition::Waiting);
    let section = if is_awaited { "after-a-power-cut" } else { "when-the-quorum-is-lost" };
    format!(". {NOT_IF_GIVEN_UP}. Only if its disk is gone for good, see docs/trouble.md#{section}")
}

fn election() -> Remedy {
    let advice = "An election, or the closing of slots after a reboot, ends by itself. If this lasts, check the hosts' clocks and disks, \
                  and the network between them";
    Remedy { cause: OutageCause::NoLeader, replicas: Vec::new(), advice: advice.to_owned(), command: None }
}

/// Returns the step for a quorum that no start, no wait and no repair of the network can restore.
fn recovery(voters: &[&KnownMember]) -> Remedy {
    let survivors = Vec::from_iter(voters.iter().filter(|member| !is_lost(member) && !member.is_witness).map(|member| member.id));
    let command = match survivors[..] {
        [id] => Some(format!("ollin cluster recover --from-survivor --replica {id}")),
        _ => None,
    };
    // Some halts leave the log intact.
    let halted = Vec::from_iter(voters.iter().filter(|member| matches!(member.condition, MemberCondition::Halted { .. })));
    let candidates = if survivors.is_empty() {
        halted.iter().filter(|member| !member.is_witness).map(|member| member.id).collect()
    } else {
        survivors
    };
    let step = match (&command, &candidates[..]) {
        (Some(command), _) => {
            format!("run `{command}` on that replica's host and as its user, with its two directories and the lost replicas")
        }
        (None, []) => "make a new cluster, because no replica with keys has a log".to_owned(),
        (None, _) => {
            format!("run `ollin cluster recover` for the one of replicas {} with the newest log", comma_separated(&candidates))
        }
    };
    let first = if halted.is_empty() { "" } else { " First do what the reason for each halt says." };
    Remedy {
        cause: OutageCause::LogsLost,
        replicas: voters.iter().filter(|member| is_lost(member)).map(|member| member.id).collect(),
        advice: format!(
            "No replica can be healed without a quorum, and a halt does not prove a loss.{first} {MOUNT_FIRST}. Only if those logs are gone for \
             good, stop all replicas, and {step}: see docs/recover.md"
        ),
        command,
    }
}

impl fmt::Display for KnownMember {
    /// Writes the member's condition as a clause.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "replica {} ", self.id)?;
        match &self.condition {
            MemberCondition::Running => f.write_str("runs"),
            MemberCondition::Waiting => f.write_str("waits for the other voters after a reboot"),
            MemberCondition::Halted { reason } => write!(f, "has halted ({reason})"),
            MemberCondition::EmptyData => {
                f.write_str("has halted or cannot start, because its data directory has no signing log")
            }
            MemberCondition::CutOff => f.write_str("runs, but is cut off from other replicas"),
            MemberCondition::PortClosed => f.write_str("does not answer, and nothing listens at its address"),
            MemberCondition::Stopped => f.write_str("is stopped"),
            MemberCondition::Failing => f.write_str("is started, but ends or hangs before it answers"),
            MemberCondition::DiskFull => f.write_str("does not answer, and its disk is full"),
            MemberCondition::Starved => f.write_str("runs, but waits for the processor"),
            MemberCondition::Silent => f.write_str("does not answer"),
        }
    }
}
