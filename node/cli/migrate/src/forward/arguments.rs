//! The command line of `ollin cluster migrate`.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use clap::{Args, ValueEnum};
use ollin_client::CliError;
use ollin_console::address::{AddressArgument, AddressList};
use ollin_console::path::PathArgument;
use ollin_hosts::finding::{Finding, FindingVerdict};
use ollin_protocol::official::Family;
use ollin_schema::{AcceptedRisk, CreateRequest};

use crate::order::RunMode;

/// The arguments of `ollin cluster migrate`, apart from those that name the replica.
#[derive(Clone, Debug, Args)]
pub struct MoveArgs {
    /// The official nodes' database. Its table validator_duties is locked after all checks have passed. Connect as the table's
    /// owner or as a superuser [default: in the cluster's folder, a node's own URL]
    #[arg(long, value_name = "URL", hide_env_values = true, env = "OLLIN_FROM_POSTGRES")]
    pub from_postgres: Option<String>,
    /// Give your word for these nodes where a check has no result: each is stopped for good or signs through this table, and can
    /// use its new files
    #[arg(long, value_name = "NODE,...", value_delimiter = ',')]
    vouch_for: Vec<String>,
    /// Go on although no node would have these attesters, which then stop signing
    #[arg(long, value_name = "ADDRESS,...")]
    remove: Vec<AddressList>,
    /// Make all checks, change nothing, and list the duties in the table that Ollin would have refused
    #[arg(long)]
    pub dry_run: bool,
    /// The nodes' keystore, whose attesters are imported too. None of them may sign by another database [default: the folder's keys]
    #[arg(long, value_name = "PATH")]
    pub keystore: Option<PathArgument>,
    /// The chain id of L1 [default: that in cluster.toml]
    #[arg(long, value_name = "NUMBER")]
    pub l1_chain_id: Option<u64>,
    /// L1 execution endpoints, separated by commas. With them, --dry-run also finds duties that came too early or too late
    #[arg(long, value_name = "URLS", env = "ETHEREUM_HOSTS", hide_env_values = true)]
    pub l1_rpc_urls: Option<String>,
    /// The rollup whose duties to import, if the table holds duties of several
    #[arg(long, value_name = "ADDRESS")]
    pub rollup: Option<AddressArgument>,
    /// Release family of the official nodes, 4.x or 5/6. Needed if it cannot be detected from the rollup
    #[arg(long)]
    pub family: Option<Family>,
    /// Override a refusal: `unheard` (the recent signing history is unknown), `at_work` (a key has recently signed elsewhere),
    /// `coinbases` (the folder's coinbases are right, although a node has others), `rehearsal` (the nodes' releases work with
    /// Ollin, although a rehearsal has failed) or `old-keys` (a node that may keep its old keys never signs with them). Repeatable
    #[arg(long, value_name = "WORD")]
    accept: Vec<MoveWord>,
    /// Do not ask before the lock, or before the stopped nodes' files change. The command asks only at a terminal, and only in the cluster's folder
    #[arg(long)]
    pub(super) yes: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "snake_case")]
enum MoveWord {
    Unheard,
    AtWork,
    Coinbases,
    Rehearsal,
    #[value(name = "old-keys", alias = "old_keys")]
    OldKeys,
}

/// The operator's words for one move.
pub(crate) struct MoveConsent {
    /// The nodes for which a check may stay without a result.
    pub(crate) vouched_nodes: BTreeSet<String>,
    pub(crate) given_up_attesters: BTreeSet<Address>,
    pub(crate) accepts_coinbases: bool,
    pub(crate) accepts_failed_rehearsal: bool,
    pub(crate) accepts_old_keys: bool,
}

impl MoveArgs {
    /// Returns the words of `--accept` that concern the replica. The others concern the nodes.
    pub fn risks(&self) -> Vec<AcceptedRisk> {
        let risk = |word: &MoveWord| match word {
            MoveWord::Unheard => Some(AcceptedRisk::Unheard),
            MoveWord::AtWork => Some(AcceptedRisk::AtWork),
            MoveWord::Coinbases | MoveWord::Rehearsal | MoveWord::OldKeys => None,
        };
        self.accept.iter().filter_map(risk).collect()
    }

    pub(super) fn consent(&self) -> Result<MoveConsent, CliError> {
        Ok(MoveConsent {
            vouched_nodes: self.vouch_for.iter().cloned().collect(),
            given_up_attesters: AddressList::join(&self.remove)?.into_iter().collect(),
            accepts_coinbases: self.accept.contains(&MoveWord::Coinbases),
            accepts_failed_rehearsal: self.accept.contains(&MoveWord::Rehearsal),
            accepts_old_keys: self.accept.contains(&MoveWord::OldKeys),
        })
    }

    pub(super) const fn mode(&self) -> RunMode {
        if self.dry_run { RunMode::DryRun } else { RunMode::Real }
    }

    pub(super) fn create_request(&self, attesters: &BTreeSet<Address>) -> CreateRequest {
        CreateRequest {
            listen_slots: None,
            accept: self.risks(),
            drop_in: attesters.iter().copied().collect(),
            family: self.family,
        }
    }

    /// Returns the arguments of the run that follows the stop of nodes without a database.
    pub(super) fn after_stop(&self) -> Self {
        let mut accept = vec![MoveWord::Unheard, MoveWord::AtWork];
        accept.extend(self.accept.iter().filter(|word| ![MoveWord::Unheard, MoveWord::AtWork].contains(word)));
        Self { accept, ..self.clone() }
    }

    /// Returns the real run with these arguments as a command line. It leaves out the database's URL, which has a password.
    pub(super) fn command_line(&self) -> Result<String, CliError> {
        let words = self.accept.iter().filter_map(ValueEnum::to_possible_value);
        let mut flags = Vec::from_iter(words.map(|word| ("accept", word.get_name().to_owned())));
        flags.extend(self.family.map(|family| ("family", family.to_string())));
        flags.extend(self.vouch_for.iter().map(|node| ("vouch-for", node.clone())));
        flags.extend(AddressList::join(&self.remove)?.iter().map(|attester| ("remove", attester.to_string())));
        flags.extend(self.rollup.map(|rollup| ("rollup", rollup.get().to_string())));
        flags.extend(self.l1_chain_id.map(|id| ("l1-chain-id", id.to_string())));
        flags.extend(self.keystore.as_ref().map(|path| ("keystore", path.display().to_string())));
        let quoted = |value: &str| shlex::try_quote(value).map_or_else(|_| value.to_owned(), Into::into);
        Ok(flags
            .iter()
            .fold("ollin cluster migrate".to_owned(), |line, (flag, value)| format!("{line} --{flag} {}", quoted(value))))
    }
}

impl MoveConsent {
    /// Returns the message of a finding that stops the move. The operator's word overrides only what is unknown.
    pub(super) fn objection(&self, finding: &Finding) -> Option<String> {
        match finding.verdict {
            FindingVerdict::Ok | FindingVerdict::Note | FindingVerdict::Warn => None,
            FindingVerdict::Unknown if self.vouched_nodes.contains(&finding.host) => None,
            FindingVerdict::Unknown => Some(format!(
                "{finding}. If you know that it is stopped for good or signs through the table to be locked, and that it can use its new files, \
                 add `--vouch-for {}`",
                finding.host
            )),
            FindingVerdict::Fail => Some(finding.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use ollin_hosts::finding::CheckTopic;

    #[derive(Parser)]
    struct CommandLine {
        #[command(flatten)]
        arguments: MoveArgs,
    }

    #[test]
    fn the_next_command_has_the_given_flags_and_further_words_only_after_a_stop() {
        let given =
            "migrate --dry-run --accept rehearsal --family 5/6 --vouch-for a --from-postgres postgres://a:secret@db/aztec";
        let arguments = CommandLine::parse_from(given.split(' ')).arguments;
        let flags = "--accept rehearsal --family 5/6 --vouch-for a";
        assert_eq!(arguments.command_line().unwrap(), format!("ollin cluster migrate {flags}"));
        let after_stop = arguments.after_stop().after_stop().command_line().unwrap();
        assert_eq!(after_stop, format!("ollin cluster migrate --accept unheard --accept at_work {flags}"));
    }

    #[test]
    fn the_word_for_a_node_overrides_neither_a_seen_fault_nor_another_node() {
        let consent = MoveConsent {
            vouched_nodes: ["a".to_owned()].into(),
            given_up_attesters: BTreeSet::new(),
            accepts_coinbases: false,
            accepts_failed_rehearsal: false,
            accepts_old_keys: false,
        };
        let [vouched, other] = ["a", "b"].map(|host| CheckTopic { host, subject: "signing" });
        assert_eq!(consent.objection(&vouched.unknown("why", "remedy")), None);
        assert_eq!(consent.objection(&vouched.fail("why", "remedy")).unwrap(), "a: why: remedy");
        assert!(consent.objection(&other.unknown("why", "remedy")).unwrap().contains("--vouch-for b"));
    }
}
