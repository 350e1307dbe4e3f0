//! Keeps the result of a scan in a file, so that the next scan needs only the logs of later blocks.

use std::collections::BTreeMap;
use std::io;

use alloy::primitives::B256;
use ollin_console::errln;
use ollin_l1::diagnostics::DepositEvent;
use ollin_schema::RefusalCode;
use ollin_text::limit::SizeLimit;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};

use super::json_file;
use super::target::ScanTarget;
use crate::error::StakeError;

const FILE: &str = ".ollin-delegations";
const FILE_LIMIT: SizeLimit = SizeLimit::of_own_file(256);

/// The file's entries by [`entry_name`]. Those of 0.6.0 have other names and stay unused, because they lack the rollups' events.
type ProgressFile = BTreeMap<String, Box<RawValue>>;

#[derive(Serialize, Deserialize)]
pub(super) struct ScanProgress {
    pub(super) next_block: u64,
    /// The events before `next_block`, in log order.
    pub(super) events: Vec<DepositEvent>,
    /// The block before which at least two endpoints have agreed on all events.
    agreed_before: u64,
    /// The hash of the endpoints that have read the last blocks.
    endpoints_hash: B256,
}

impl ScanProgress {
    /// Returns the progress from which the target's endpoints continue. They read again what only one other endpoint has shown,
    /// if they still have those logs.
    pub(super) async fn resume(target: &ScanTarget) -> Result<Self, StakeError> {
        let ScanTarget { first_block, endpoints_hash, .. } = *target;
        let saved = Self::load(target).unwrap_or_else(|error| {
            errln!("warning: {FILE} cannot be read ({error}), so the scan starts anew");
            None
        });
        let mut progress =
            saved.unwrap_or(Self { next_block: first_block, events: Vec::new(), agreed_before: first_block, endpoints_hash });
        progress.rewind_to(target.settled_block.saturating_add(1).max(first_block));
        if progress.agreed_before < progress.next_block && progress.endpoints_hash != endpoints_hash {
            let block = progress.agreed_before;
            match target.endpoint_without_logs_of(block).await? {
                None => progress.rewind_to(block),
                Some(endpoint) => {
                    errln!("warning: {} cannot confirm what a single endpoint has shown from block {block} on", endpoint.name);
                }
            }
        }
        if let Some(endpoint) = target.endpoint_without_logs_of(progress.next_block).await? {
            let message = format!(
                "{} has no logs of block {} any more: scan once with endpoints that keep all logs",
                endpoint.name, progress.next_block
            );
            return Err(StakeError::refused(RefusalCode::EndpointLimits, message));
        }
        Ok(progress)
    }

    /// Adds the events that all of the target's endpoints show up to `last_block`.
    pub(super) fn extend(&mut self, target: &ScanTarget, events: Vec<DepositEvent>, last_block: u64) {
        let is_all_agreed = self.agreed_before == self.next_block && target.endpoints.len() > 1;
        self.events.extend(events);
        self.next_block = last_block.saturating_add(1);
        self.endpoints_hash = target.endpoints_hash;
        if is_all_agreed {
            self.agreed_before = self.next_block;
        }
    }

    pub(super) fn save(&self, target: &ScanTarget) {
        // `resume` has already reported a damaged file.
        let mut file: ProgressFile = json_file::read(FILE, FILE_LIMIT).unwrap_or_default();
        file.insert(entry_name(target), to_raw_value(self).expect("the progress has only numbers, strings and lists"));
        if let Err(error) = json_file::replace(FILE, &file) {
            errln!("warning: {FILE} cannot be written ({error}), so the next scan reads these blocks again");
        }
    }

    fn load(target: &ScanTarget) -> io::Result<Option<Self>> {
        let file: ProgressFile = json_file::read(FILE, FILE_LIMIT)?;
        Ok(file.get(&entry_name(target)).map(|entry| serde_json::from_str(entry.get())).transpose()?)
    }

    /// Forgets `block` and all later blocks.
    fn rewind_to(&mut self, block: u64) {
        self.events.retain(|event| event.block < block);
        self.next_block = self.next_block.min(block);
        self.agreed_before = self.agreed_before.min(block);
    }
}

fn entry_name(target: &ScanTarget) -> String {
    format!("{} {} {}", target.chain_id, target.staking_registry, target.first_block)
}
