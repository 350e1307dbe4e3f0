//! Makes the plan of the way back and tries it, before anything has changed.

use anyhow::Result;
use ollin_client::CliError;
use ollin_console::errln;
use ollin_node_table::MarkedTable;

use super::decision::{first_record, forget_retired_hosts};
use super::plan::{NoPlan, WayBackPlan, require_known_cluster};
use super::refusal::refusal;
use super::state::WayBack;
use crate::order::BackWork;

/// The proof that all checks have passed.
pub(super) struct WayBackChecked {
    /// The Unix time at which the cluster would stop signing if it released the keys now.
    signing_would_end_at: Option<u64>,
}

impl WayBackChecked {
    pub(super) const fn signing_would_end_at(&self) -> Option<u64> {
        self.signing_would_end_at
    }
}

impl WayBack<'_> {
    pub(super) async fn check_all(&mut self) -> Result<WayBackChecked, CliError> {
        self.plan = self.make_plan().await?;
        self.leave_out(self.plan.left_out.clone());
        self.findings.warnings.append(&mut self.plan.warnings);
        let signing_would_end_at = self.try_release().await?;
        if let Some(MarkedTable { mark, schema, .. }) = self.table {
            errln!("Trying each node's connection to the table.");
            self.find_databases(mark, schema.version).await?;
        }
        self.try_reopening().await?;
        Ok(WayBackChecked { signing_would_end_at })
    }

    pub(super) fn check_cluster(&self) -> Result<()> {
        Ok(require_known_cluster(&self.facts()?)?)
    }

    /// Repeats all checks, because the question may have been open for long. Refuses if the announced plan no longer holds.
    pub(super) async fn check_again(&mut self) -> Result<WayBackChecked, CliError> {
        let changed = |fact: &str| refusal(format!("{fact} meanwhile: run this command again"));
        errln!("Repeating the checks.");
        self.session.observe_again().await;
        let work = BackWork::at(self.session.stage());
        forget_retired_hosts(&mut self.session);
        self.check_cluster()?;
        if work != BackWork::at(self.stage) {
            return Err(changed("somebody has begun the way back").into());
        }
        let now = first_record(&self.session, self.record.destination.clone(), &self.rendered.attesters)?;
        if now.attesters != self.record.attesters || now.family != self.record.family {
            return Err(changed("the cluster's attesters have changed").into());
        }
        let announced = std::mem::take(&mut self.plan);
        let warning_count = self.findings.warnings.len();
        let checked = self.check_all().await?;
        if let Some(change) = self.plan.change_since(&announced) {
            return Err(changed(change).into());
        }
        let mut new_warnings = self.findings.warnings.split_off(warning_count);
        new_warnings.retain(|warning| !self.findings.warnings.contains(warning));
        self.findings.warnings.extend(new_warnings);
        Ok(checked)
    }

    /// Plans again after each answer, until the planner needs no further fact.
    async fn make_plan(&mut self) -> Result<WayBackPlan> {
        let mut facts = self.facts()?;
        loop {
            match WayBackPlan::of(&facts) {
                Ok(plan) => return Ok(plan),
                Err(NoPlan::Refused(refusal)) => return Err(refusal.into()),
                Err(NoPlan::Needs(inquiry)) => self.answer(inquiry, &mut facts.answers).await?,
            }
        }
    }
}
