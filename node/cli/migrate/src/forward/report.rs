//! The end of a run of `ollin cluster migrate`.

use std::fmt;

use ollin_apply::report::ApplyReport;
use ollin_client::CliError;
use ollin_node_table::DryRunReport;
use ollin_schema::{ClusterCreated, RefusalExit};
use serde_json::{Value, json};

use super::state::NodeMove;
use crate::order::MoveOutcome;

pub struct MoveReport {
    created: Option<ClusterCreated>,
    apply: ApplyReport,
    /// The duties that Ollin would have refused, after a dry run on a table.
    replay: Option<DryRunReport>,
    /// The end of a dry run, which says what the operator does next.
    next_steps: Option<String>,
}

impl NodeMove<'_> {
    pub(super) fn into_report(mut self, outcome: MoveOutcome, replay: Option<DryRunReport>) -> Result<MoveReport, CliError> {
        let mut next_steps = None;
        match outcome {
            MoveOutcome::Checked => next_steps = Some(self.next_steps(replay.as_ref())?),
            MoveOutcome::AwaitsStop => self.report.findings.remaining = self.tasks_before_creation()?,
            MoveOutcome::Delivered => {}
        }
        Ok(MoveReport { created: self.created, apply: self.report, replay, next_steps })
    }

    fn next_steps(&self, replay: Option<&DryRunReport>) -> Result<String, CliError> {
        let passed = "All checks have passed, and nothing was changed.";
        let is_before_stop = replay.is_none() && self.session.observed.cluster.is_none() && self.awaits_operator();
        if is_before_stop {
            return Ok(self
                .tasks_before_creation()?
                .iter()
                .fold(passed.to_owned(), |text, task| format!("{text}\nto do: {task}")));
        }
        let is_url_from_flag = self.arguments.from_postgres != std::env::var("OLLIN_FROM_POSTGRES").ok();
        let url = if is_url_from_flag && replay.is_some() { " with the same --from-postgres" } else { "" };
        let command = format!("run `{}`{url}", self.arguments.command_line()?);
        Ok(if replay.is_some_and(DryRunReport::has_refusals) {
            format!(
                "to do: find out why Ollin would have refused those duties. If it may refuse such duties from now on, {command}"
            )
        } else {
            format!("{passed}\nto do: {command}")
        })
    }

    /// Returns the operator's tasks between the two runs that move nodes without a database.
    fn tasks_before_creation(&self) -> Result<Vec<String>, CliError> {
        let mut tasks = [self.stop_tasks(), self.old_key_tasks()].concat();
        tasks.push(format!(
            "if nothing else signs with these keys, then run `{}`. The word at_work is there because the search for other signers \
             will often find this node's own recent signatures",
            self.arguments.after_stop().command_line()?
        ));
        Ok(tasks)
    }
}

impl MoveReport {
    pub fn exit_code(&self) -> u8 {
        if self.replay.as_ref().is_some_and(DryRunReport::has_refusals) {
            RefusalExit::Refused.code()
        } else {
            self.apply.exit_code()
        }
    }

    /// Returns the document of `--json`. A dry run has the field `next`, with the end of its text.
    pub fn to_json(&self) -> Value {
        let mut document =
            self.replay.as_ref().map_or_else(|| json!({ "created": self.created, "apply": self.apply }), |replay| json!(replay));
        if let Some(next_steps) = &self.next_steps {
            document["next"] = json!(next_steps);
        }
        document
    }
}

impl fmt::Display for MoveReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(next_steps) = &self.next_steps else { return self.apply.fmt(f) };
        self.replay.iter().try_for_each(|replay| replay.write_findings(f))?;
        f.write_str(next_steps)
    }
}
