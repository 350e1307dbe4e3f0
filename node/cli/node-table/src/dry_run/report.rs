//! The findings of a dry run, as text and as JSON.

use std::fmt;

use alloy_primitives::Address;
use ollin_protocol::official::Family;
use ollin_text::{counted, counted_as};
use serde::Serialize;

use super::replay::RowRefusal;
use crate::postgres::{RecordedClaim, TableSchema};

/// The maximum number of refused duties that are listed for one rollup. Further ones are only counted.
const MAX_LISTED_REFUSALS: usize = 100_000;

#[derive(Serialize)]
pub struct DryRunReport {
    schema_version: i32,
    family: Family,
    rollups: Vec<RollupReport>,
    /// The things that the operator should know before the real import.
    notes: Vec<String>,
}

#[derive(Default, Serialize)]
pub(super) struct RollupReport {
    pub(super) rollup: Address,
    pub(super) duties: usize,
    /// The number of attesters that have rows.
    pub(super) attesters: usize,
    /// The number of further attesters in `--keystore`.
    pub(super) attesters_without_rows: usize,
    pub(super) times_checked: bool,
    pub(super) refused_count: usize,
    pub(super) refused: Vec<RefusedDuty>,
}

/// A row that Ollin would have refused, with its values as the table has them.
#[derive(Serialize)]
pub(super) struct RefusedDuty {
    attester: String,
    slot: i64,
    duty_type: String,
    block_index: Option<u32>,
    node: String,
    reason: String,
}

impl DryRunReport {
    pub(super) fn new(schema: TableSchema, rollups: Vec<RollupReport>) -> Self {
        let mut notes = Vec::from_iter(schema.advice());
        if rollups.len() > 1 {
            notes
                .push("the import takes the one rollup that --rollup names, and locks the table for the nodes of all".to_owned());
        }
        if rollups.iter().any(|rollup| !rollup.times_checked) {
            notes.push("to also find duties that came too early or too late for their slots, add --l1-rpc-urls".to_owned());
        }
        Self { schema_version: schema.version, family: schema.family, rollups, notes }
    }

    /// Writes all lines but the last, which says that nothing was changed.
    pub fn write_findings(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "schema version {}, nodes of {}", self.schema_version, self.family)?;
        self.rollups.iter().try_for_each(|rollup| write!(f, "{rollup}"))?;
        self.notes.iter().try_for_each(|note| writeln!(f, "note: {note}"))
    }

    pub fn has_refusals(&self) -> bool {
        self.rollups.iter().any(|rollup| rollup.refused_count > 0)
    }
}

impl RollupReport {
    pub(super) fn add(&mut self, RecordedClaim { row, node, .. }: &RecordedClaim, verdict: Result<(), RowRefusal>) {
        self.duties += 1;
        let Err(refusal) = verdict else { return };
        self.refused_count += 1;
        if self.refused.len() < MAX_LISTED_REFUSALS {
            self.refused.push(RefusedDuty {
                attester: row.validator_address.clone(),
                slot: row.slot,
                duty_type: row.duty_type.clone(),
                block_index: row.block_index.try_into().ok(),
                node: node.clone(),
                reason: refusal.to_string(),
            });
        }
    }
}

impl fmt::Display for DryRunReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_findings(f)?;
        f.write_str("This was a dry run. Nothing was changed")
    }
}

impl fmt::Display for RollupReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rollup, duties, attesters, attesters_without_rows, refused_count, refused, .. } = self;
        writeln!(
            f,
            "rollup {rollup}: {} of {}, of which Ollin would have refused {refused_count}",
            counted_as(duties, "duty", "duties"),
            counted(attesters, "attester")
        )?;
        for RefusedDuty { attester, slot, duty_type, block_index, node, reason } in refused {
            let index = block_index.map(|index| format!(" {index}")).unwrap_or_default();
            let line = format!("slot {slot}, {duty_type}{index} of {attester}, by {node}: {reason}");
            writeln!(f, "  {}", line.replace(char::is_control, " "))?;
        }
        if *refused_count > refused.len() {
            writeln!(f, "  and {} more", refused_count - refused.len())?;
        }
        if *attesters_without_rows > 0 {
            writeln!(f, "  the keystore has {} without rows", counted(attesters_without_rows, "more attester"))?;
        }
        Ok(())
    }
}
