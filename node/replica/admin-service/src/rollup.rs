//! The admin command that adds a rollup, and the queries that cover all rollups of a cluster.

use alloy_primitives::Address;
use ollin_consensus::{CommandError, LogError, RollupView};
use ollin_protocol::schedule::Schedule;
use ollin_rollup_connector::{RollupAdmission, RollupAdmissionError};
use ollin_schema::view::RollupAdded;
use ollin_schema::{AcceptedRisk, CommandRefused, RefusalCode};

use crate::context::AdminContext;
use crate::refusal::{code, from_command_error, from_log_error, refused};

impl AdminContext {
    /// Adds a rollup on the operator's word that nothing else signs on it with the cluster's keys. Repeating the command is safe.
    pub(crate) async fn add_rollup(&self, rollup: Address, accept: &[AcceptedRisk]) -> Result<RollupAdded, CommandRefused> {
        let admission = RollupAdmission { log: &self.log, chain: self.chain()? };
        if let Some(served) = self.served(rollup) {
            return Ok(served);
        }
        // The leader may admit the same rollup by itself at any moment.
        let unless_served = |error| self.served(rollup).ok_or_else(|| refusal(&error));
        let checked = match admission.check(rollup).await {
            Ok(checked) => checked,
            Err(error) => return unless_served(error),
        };
        if !accept.contains(&AcceptedRisk::Unheard) {
            let message = format!(
                "another cluster or database may sign on rollup {rollup} with these keys, and both together would sign twice. If \
                 none does, add --accept unheard. A rollup cannot be removed again"
            );
            return Err(refused(RefusalCode::Unheard, message));
        }
        if let Err(error) = admission.admit(checked).await {
            return unless_served(error);
        }
        let added = self.served(rollup).map(|served| RollupAdded { already: false, ..served });
        added.ok_or_else(|| {
            refused(RefusalCode::Unknown, "this replica has not applied the rollup yet: see `ollin status`".to_owned())
        })
    }

    /// Returns the Unix time at which a released attester's last slot has ended on every rollup (rule R31). It also covers the
    /// floors, because up to a floor the attester may have signed duties that the log does not hold.
    pub(crate) fn end_of_signing(&self, attester: Address) -> Option<u64> {
        let end = |rollup: RollupView| {
            let state = self.log.on_rollup(rollup.address)?.attester(&attester)?;
            Some(self.schedule_of(&rollup)?.slot_end(state.released.max(state.floor).max(rollup.floor)?))
        };
        self.log.rollups().into_iter().filter_map(end).max()
    }

    /// Returns a rollup's schedule, or `None` on a replica that does not read L1.
    pub(crate) fn schedule_of(&self, rollup: &RollupView) -> Option<Schedule> {
        let first = &self.chain.as_ref()?.rollup;
        if rollup.address == first.rollup().address {
            return Some(first.schedule());
        }
        Some(rollup.parameters?.schedule(first.schedule().ethereum_slot_duration))
    }

    fn served(&self, rollup: Address) -> Option<RollupAdded> {
        let view = self.log.on_rollup(rollup)?.view()?;
        let floor = view.floor?;
        Some(RollupAdded { rollup, floor, over_at: self.schedule_of(&view)?.slot_end(floor), already: true })
    }
}

fn refusal(error: &RollupAdmissionError) -> CommandRefused {
    let code = match error {
        RollupAdmissionError::NoAnswer => RefusalCode::L1,
        RollupAdmissionError::Disagreement { .. } => RefusalCode::Disagreement,
        RollupAdmissionError::NotARollup { .. } => RefusalCode::NotARollup,
        RollupAdmissionError::SlotDuration { .. }
        | RollupAdmissionError::NotBegun { .. }
        | RollupAdmissionError::FirstSchedule => RefusalCode::Schedule,
        RollupAdmissionError::Clock(_) => RefusalCode::Clock,
        RollupAdmissionError::Log(LogError::NotLeader { leader }) => {
            return from_command_error(&CommandError::NotLeader { leader: *leader });
        }
        RollupAdmissionError::Log(error) => return from_log_error(error, code::of_rollup, "it is safe to ask again"),
    };
    refused(code, error.to_string())
}
