//! The result of a run of `ollin cluster migrate-back`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use alloy_primitives::Address;
use ollin_apply::plan::ApplyFindings;
use ollin_folder::source::{ReleaseLimits, WAY_BACK_FOLDER};
use ollin_protocol::units::Slot;
use serde::Serialize;

use crate::text::{now, time_of_day};

#[derive(Serialize)]
pub struct WayBackReport {
    state: WayBackState,
    attesters: BTreeSet<Address>,
    /// The last slot of each rollup in which the cluster may sign, once the attesters are released.
    last_slots: BTreeMap<Address, Slot>,
    /// The Unix time at which the first of those slots ends.
    signing_ends_at: Option<u64>,
    #[serde(flatten)]
    findings: ApplyFindings,
    #[serde(skip)]
    awaits_restarts: bool,
    /// The number of warnings that the text leaves out, because the question has shown them.
    #[serde(skip)]
    shown_warnings: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum WayBackState {
    Checked,
    FilesWritten,
    Unfinished,
    Finished,
}

impl WayBackReport {
    pub(super) fn new(
        state: WayBackState,
        attesters: BTreeSet<Address>,
        release: &ReleaseLimits,
        findings: ApplyFindings,
    ) -> Self {
        Self {
            state,
            attesters,
            last_slots: release.last_slots.clone(),
            signing_ends_at: release.signing_ends_at(),
            findings,
            awaits_restarts: false,
            shown_warnings: 0,
        }
    }

    pub(super) fn with_ending(self, awaits_restarts: bool, shown_warnings: usize) -> Self {
        Self { awaits_restarts, shown_warnings, ..self }
    }

    pub fn exit_code(&self) -> u8 {
        self.findings.exit_code()
    }
}

impl fmt::Display for WayBackReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (rollup, slot) in &self.last_slots {
            writeln!(f, "The cluster signs nothing after slot {slot} of rollup {rollup}.")?;
        }
        match self.state {
            WayBackState::Checked => write!(f, "All checks have passed, and nothing was changed.")?,
            WayBackState::FilesWritten => {
                write!(f, "The nodes' files are in the folder {WAY_BACK_FOLDER}. No host was changed.")?
            }
            WayBackState::Unfinished => write!(f, "The way back is not finished yet.")?,
            WayBackState::Finished => write!(f, "The nodes have left, and the cluster is retired.")?,
        }
        let warnings = self.findings.warnings.iter().skip(self.shown_warnings).cloned().collect();
        write!(f, "{}", ApplyFindings { warnings, ..self.findings.clone() })?;
        match (self.state, self.signing_ends_at.filter(|_| self.awaits_restarts)) {
            (WayBackState::Checked, _) => write!(f, "\nto do: run the same command without --dry-run"),
            (WayBackState::Finished, _) => {
                write!(f, "\nto do: move this folder, and the hosts' folders that still have keys, to offline storage")
            }
            (_, Some(end)) if end > now() => {
                write!(f, "\nAll signing stops at {}, unless a node is restarted.", time_of_day(end))
            }
            (_, Some(end)) => write!(f, "\nA node that is not restarted has signed nothing since {}.", time_of_day(end)),
            (WayBackState::FilesWritten | WayBackState::Unfinished, None) => Ok(()),
        }
    }
}
