//! Says what the way back will do, and asks the operator.

use anyhow::{Result, ensure};
use ollin_console::errln;
use ollin_folder::source::Destination;
use ollin_hosts::list::first_few;
use ollin_hosts::session::confirm;
use ollin_schema::{CommandRefused, RefusalCode};
use ollin_text::counted;

use super::arguments::WayBackWord;
use super::checks::WayBackChecked;
use super::state::WayBack;
use crate::text::{database_name, time_of_day};

/// The number of changed coinbases up to which each is named.
const MAX_LISTED_COINBASES: usize = 20;

impl WayBack<'_> {
    /// Prints what the remaining steps mean.
    pub(super) async fn announce(&self, checked: &WayBackChecked) -> Result<()> {
        let attesters = &self.record.attesters;
        if !self.was_created() && self.awaits_key_release() {
            errln!("The cluster was never created, and is retired without a release.");
        } else if checked.signing_would_end_at().is_some() {
            errln!("The cluster releases {} for good: {}", counted(attesters.len(), "attester"), first_few(attesters));
        } else {
            errln!("An earlier run has ended the cluster's signing.");
        }
        self.session.observed.nodes.keys().for_each(|name| errln!("  {name} {}", self.fate_of(name)));
        if matches!(self.record.destination, Destination::AsBefore(_)) {
            errln!("  Each node gets only the attesters that it had before the move, even with --to-node.");
        }
        if !self.was_created() && !self.plan.returned_keys.is_empty() {
            errln!("  The old keys that the move has set aside are put back.");
        }
        for (name, keys) in &self.plan.keys_in_the_way {
            errln!("  The old keys of {name} are set aside, and none is deleted: {}.", first_few(&keys.places()));
        }
        if !self.is_resumed() && !self.record.keeps_settings {
            self.announce_coinbases().await?;
        }
        if let Some(end) = checked.signing_would_end_at() {
            let restart = match self.record.destination {
                Destination::Postgres => "unless you have restarted the nodes by then",
                Destination::Node(_) | Destination::AsBefore(_) => {
                    "and resumes only when you restart the node, which gets its keys one slot later"
                }
            };
            errln!("If you go on now, all signing stops at about {}, {restart}.", time_of_day(end));
        }
        Ok(())
    }

    /// Asks the operator, or checks the flags that replace the question.
    pub(super) async fn require_word(&mut self, releases: bool) -> Result<()> {
        if self.arguments.yes {
            ensure!(
                self.arguments.accept.contains(&WayBackWord::Release) || !releases,
                CommandRefused::new(RefusalCode::Unconfirmed, "a release cannot be undone, so --yes needs `--accept release`")
            );
            return Ok(());
        }
        self.findings.warnings.iter().for_each(|warning| errln!("warning: {warning}"));
        self.shown_warnings = self.findings.warnings.len();
        confirm("--yes --accept release").await
    }

    async fn announce_coinbases(&self) -> Result<()> {
        let before = self.session.folder.before_move()?.keys;
        let changes = self.checks().compare_keys().await?.coinbases_after_leaving(&self.record.returned_attesters(), &before);
        changes.iter().take(MAX_LISTED_COINBASES).for_each(|change| errln!("  {change}"));
        if changes.len() > MAX_LISTED_COINBASES {
            errln!("  The same holds for {}.", counted(changes.len() - MAX_LISTED_COINBASES, "more attester"));
        }
        Ok(())
    }

    fn fate_of(&self, name: &str) -> String {
        match (self.plan.databases.get(name), self.plan.keystores.contains_key(name)) {
            (Some(view), _) => {
                format!("will sign with its keys, through {} as the role {:?}.", database_name(&view.url), view.role)
            }
            (None, true) => "will sign alone with its keys, without a database.".to_owned(),
            (None, false) if !self.record.keeps_settings => "gets no key, and will sign nothing.".to_owned(),
            (None, false) => "keeps its settings.".to_owned(),
        }
    }
}
