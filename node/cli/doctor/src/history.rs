//! Checks that the replica can read the part of the chain that its archive still lacks. Sources drop old blobs first, so it tries
//! the oldest blobs that the replica needs.

use std::path::Path;

use ollin_archiver::{ArchiveSummary, fetch_propose};
use ollin_l1::{CheckpointProposed, L1, L1Error, LogCheck};

use crate::check_code::CheckCode;
use crate::report::CheckResult;

/// The number of L1 blocks in one request for logs.
const WINDOW_BLOCKS: u64 = 600;
/// The maximum number of requests for logs. They cover four days of Ethereum.
const MAX_WINDOWS: usize = 48;
/// The maximum number of checkpoints that are searched for one with transactions.
const MAX_CHECKPOINTS: usize = 64;

/// The result of the search for the oldest checkpoint that the archive lacks and that has transactions.
enum OldestNeeded {
    Found(CheckpointProposed),
    /// The archive lacks no such checkpoint.
    Nothing,
    /// The search reached its limits. Any such checkpoint is later than this one, which is the last that was examined.
    After(Option<CheckpointProposed>),
}

pub(crate) async fn check_oldest_blobs(l1: &L1, data_directory: &Path) -> Result<CheckResult, L1Error> {
    // The replica moves an unreadable archive aside, and then needs the whole chain too.
    let archive = ArchiveSummary::read(&data_directory.join("archiver")).ok().flatten();
    let (event, is_needed) = match find_oldest_needed(l1, archive).await? {
        OldestNeeded::Nothing => return Ok(CheckResult::ok("blobs", "the archive needs no old blobs")),
        OldestNeeded::Found(event) => (event, true),
        OldestNeeded::After(Some(event)) => (event, false),
        OldestNeeded::After(None) => return Ok(untried()),
    };
    let missing = || L1Error::Malformed { call: "eth_getBlockByNumber", reason: format!("no block {}", event.l1_block) };
    let (block, number) = (l1.block_at(event.l1_block).await?.ok_or_else(missing)?, event.checkpoint);
    Ok(match l1.blobs(&block, &event.versioned_blob_hashes).await {
        Ok(_) => CheckResult::ok("blobs", format!("a source has those of checkpoint {number}, the oldest that may be needed")),
        Err(_) if is_needed => CheckCode::BlobsMissing.with_message(format!(
            "no source has the blobs of checkpoint {number}, the oldest that the archive needs. If they have expired, the \
             replica copies the archive of another full replica by itself, or you can restore a backup from `ollin archive save`"
        )),
        Err(_) => untried(),
    })
}

fn untried() -> CheckResult {
    CheckCode::BlobsUntried
        .with_message("the first checkpoints that the archive lacks have no transactions to try old blobs with")
}

async fn find_oldest_needed(l1: &L1, archive: Option<ArchiveSummary>) -> Result<OldestNeeded, L1Error> {
    let (head, start) = (l1.head().await?, l1.constants().l1_start_block);
    let (mut from, mut examined, mut last) = (archive.map_or(start, |archive| archive.l1_block.max(start)), 0, None);
    let stored = archive.map(|archive| archive.checkpoint).unwrap_or_default();
    if l1.rollup_status(head.hash, stored).await?.pending <= stored {
        return Ok(OldestNeeded::Nothing);
    }
    for _ in 0..MAX_WINDOWS {
        if from > head.number {
            return Ok(OldestNeeded::Nothing);
        }
        let to = from.saturating_add(WINDOW_BLOCKS - 1).min(head.number);
        let events = l1.checkpoints_proposed(from, to, LogCheck::Trust).await?.events;
        for event in events.into_iter().filter(|event| event.checkpoint > stored) {
            if needs_blobs(l1, &event).await? && l1.archive_at(head.hash, event.checkpoint).await? == event.archive {
                return Ok(OldestNeeded::Found(event));
            }
            (examined, last) = (examined + 1, Some(event));
            if examined == MAX_CHECKPOINTS {
                return Ok(OldestNeeded::After(last));
            }
        }
        from = to.saturating_add(1);
    }
    Ok(OldestNeeded::After(last))
}

/// Checks whether a checkpoint has transactions. The archiver rebuilds any other checkpoint without its blob.
async fn needs_blobs(l1: &L1, event: &CheckpointProposed) -> Result<bool, L1Error> {
    let call = fetch_propose(l1, event).await?.ok().and_then(|raw| raw.parse().ok());
    Ok(call.is_some_and(|call| !call.args.header.total_mana_used.is_zero()))
}
