//! The human-readable output of `ollin sequencer status`.

use std::fmt::{self, Display, Formatter};

use ollin_l1::staking::{StakeState, StakingTerms};

use crate::display::{ether, stake};
use crate::performance::{Performance, Rate};
use crate::status::{AttesterReport, StakeReport};

impl Display for StakeReport {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let terms = &self.terms;
        row(f, "L1", format!("chain {}, block {}", self.chain_id, self.l1_block))?;
        row(f, "registry", self.registry)?;
        row(f, "rollup", format!("{}, version {}", self.rollup, self.rollup_version))?;
        row(f, "GSE", terms.gse)?;
        row(f, "checkpoints", format!("{} on L1, {} proven", self.checkpointed, self.proven))?;
        let [entry, local, global] = [terms.activation_threshold, terms.local_ejection_threshold, terms.ejection_threshold]
            .map(|amount| stake(amount, terms));
        row(f, "thresholds", format!("activation {entry}; ejection below {local} (rollup) or {global} (GSE)"))?;
        self.performance.iter().try_for_each(|performance| row(f, "rates", performance))?;
        self.performance_error.iter().try_for_each(|error| row(f, "rates", format!("not known: {error}")))?;
        for attester in &self.attesters {
            writeln!(f)?;
            write_attester(f, attester, terms)?;
            if let Some((own, all)) = attester.performance.zip(self.performance.as_ref()) {
                let of_attester = attestations(own.attestations, attester.unread_checkpoints.unwrap_or_default());
                let of_committee = attestations(all.committee.attestations, all.unread_checkpoints);
                row(f, "attestations", format!("{of_attester}; committee {of_committee}"))?;
                row(f, "proposals", format!("{}; committee {}", own.proposals, all.committee.proposals))?;
            }
        }
        if self.attesters.is_empty() {
            writeln!(f, "\nFor an attester, give its address or set KEY_STORE_DIRECTORY.")?;
        }
        Ok(())
    }
}

fn write_attester(f: &mut Formatter<'_>, attester: &AttesterReport, terms: &StakingTerms) -> fmt::Result {
    let meaning = match (attester.state, attester.queue_position) {
        (StakeState::None, Some(position)) => &format!("number {position} in the entry queue"),
        (StakeState::None, None) => "no stake in this rollup",
        (StakeState::Validating, _) => "can be drawn for committees",
        (StakeState::Zombie, _) => "out of the set, by its own request or by slashing; `ollin sequencer exit` claims the stake",
        (StakeState::Exiting, _) => "`ollin sequencer finalize` pays the stake out",
    };
    row(f, "attester", attester.address)?;
    row(f, "state", format!("{} ({meaning})", attester.state))?;
    let margin = attester.effective_balance.checked_sub(terms.local_ejection_threshold.max(terms.ejection_threshold));
    let margin = margin.map_or_else(|| "below".to_owned(), |margin| format!("{} above", stake(margin, terms)));
    row(f, "balance", format!("{}, {margin} ejection", stake(attester.effective_balance, terms)))?;
    attester.withdrawer.iter().try_for_each(|withdrawer| row(f, "withdrawer", withdrawer))?;
    if let Some(exit) = &attester.exit {
        let recipient = exit.recipient.map_or_else(|| "nobody yet".to_owned(), |recipient| recipient.to_string());
        row(f, "exit", format!("{} to {recipient}, from {} on", stake(exit.amount, terms), exit.date))?;
    }
    for publisher in &attester.publishers {
        let advice = if publisher.low { ": keep it above 0.1 ETH" } else { "" };
        row(f, "publisher", format!("{} holds {}{advice}", publisher.address, ether(publisher.balance_wei)))?;
    }
    if attester.publishers.is_empty() {
        row(f, "publisher", "not known without its keystore or a checkpoint in these epochs")?;
    }
    Ok(())
}

/// Formats an attestation rate, followed by `unread` if that is not zero. `unread` is the number of checkpoints that are left out
/// of the rate because their attestations could not be read.
fn attestations(rate: Rate, unread: u64) -> String {
    match (rate.due, unread) {
        (_, 0) => rate.to_string(),
        (0, _) => format!("unreadable in {}", checkpoints(unread)),
        _ => format!("{rate}, and unreadable in {}", checkpoints(unread)),
    }
}

fn checkpoints(count: u64) -> String {
    format!("{count} checkpoint{}", if count == 1 { "" } else { "s" })
}

impl Display for Performance {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "over {} slots from slot {}", self.until_slot.get().saturating_sub(self.from_slot.get()), self.from_slot)?;
        match self.unread_checkpoints {
            0 => Ok(()),
            unread => write!(f, ", without the unreadable attestations of {}", checkpoints(unread)),
        }
    }
}

impl Display for Rate {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match (self.done * 100).checked_div(self.due) {
            Some(percent) => write!(f, "{} of {} ({percent}%)", self.done, self.due),
            None => f.write_str("none due"),
        }
    }
}

fn row(f: &mut Formatter<'_>, name: &str, value: impl Display) -> fmt::Result {
    writeln!(f, "{name:<14}{value}")
}
