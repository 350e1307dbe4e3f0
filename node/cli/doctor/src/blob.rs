//! Checks the L1 consensus endpoints and the blob stores, using the blobs of a real checkpoint.

use futures::future::join_all;
use ollin_l1::diagnostics::BeaconStatus;
use ollin_l1::{L1, L1ClientConfig, L1Error, LogCheck, SourceFailure};
use ollin_protocol::propose::PROPOSE_SELECTOR;

use crate::check_code::CheckCode;
use crate::endpoint::ProbedEndpoint;
use crate::report::CheckResult;

/// The number of recent L1 blocks in which the doctor searches for a checkpoint. It then tests the blob sources by fetching that
/// checkpoint's blobs.
const RECENT_BLOCKS: u64 = 300;

pub(crate) async fn check_beacons(config: &L1ClientConfig) -> Vec<CheckResult> {
    let judge = |answer| match (answer, config.expected_chain_id) {
        (Err(SourceFailure { source, reason }), _) => CheckCode::BeaconUnreachable.with_message(format!("{source}: {reason}")),
        (Ok(BeaconStatus { name, chain_id: Some(found), .. }), Some(expected)) if found != expected => {
            CheckCode::BeaconWrongChain.with_message(format!("{name} serves chain {found}, expected {expected}"))
        }
        (Ok(BeaconStatus { name, is_synced: false, .. }), _) => {
            CheckCode::BeaconSyncing.with_message(format!("{name} is not synced"))
        }
        (Ok(BeaconStatus { name, .. }), _) => CheckResult::ok("consensus", format!("{name} is synced")),
    };
    join_all(config.consensus_urls.iter().map(|beacon| BeaconStatus::fetch(beacon, config.request_timeout)))
        .await
        .into_iter()
        .map(judge)
        .collect()
}

/// Checks that each blob source has the blobs of a recent checkpoint, and that each execution endpoint can trace that
/// checkpoint's transaction.
pub(crate) async fn check_sources(l1: &L1, endpoints: &[ProbedEndpoint], lines: &mut Vec<CheckResult>) -> Result<(), L1Error> {
    let head = l1.head().await?.number;
    let recent = l1.checkpoints_proposed(head.saturating_sub(RECENT_BLOCKS), head, LogCheck::Trust).await?.events;
    // Prefer the second newest checkpoint, because blob stores lag a little behind L1.
    let Some(event) = recent.get(recent.len().saturating_sub(2)) else {
        lines.push(
            CheckCode::BlobsUntried
                .with_message(format!("no checkpoint in {RECENT_BLOCKS} L1 blocks to try blobs and traces with")),
        );
        return Ok(());
    };
    let (number, hashes) = (event.checkpoint, &event.versioned_blob_hashes);
    for ProbedEndpoint { client, .. } in endpoints {
        lines.push(match client.trace_method(event.transaction).await {
            Some(method) => CheckResult::ok("L1", format!("{} gives traces by {method}", client.name)),
            None => CheckCode::L1NoTraces.with_message(format!("{} gives no traces", client.name)),
        });
    }
    // Request the trace in the same way as the archiver, which also tries the endpoints in `ETHEREUM_DEBUG_HOSTS`.
    if l1.find_traced_call(event.transaction, PROPOSE_SELECTOR, |_| Some(())).await.is_err() {
        let consequence = "a checkpoint that is proposed through another contract may stop this replica";
        lines.push(
            CheckCode::L1TracesMissing.with_message(format!("no endpoint gives the trace of checkpoint {number}: {consequence}")),
        );
    }
    let missing = || L1Error::Malformed { call: "eth_getBlockByNumber", reason: format!("no block {}", event.l1_block) };
    let block = l1.block_at(event.l1_block).await?.ok_or_else(missing)?;
    let answers = l1.check_blob_sources(&block, hashes).await;
    lines.extend(answers.iter().map(|answer| match answer {
        Ok(source) => CheckResult::ok("blobs", format!("{source} has those of checkpoint {number}")),
        Err(SourceFailure { source, reason }) => {
            CheckCode::BlobSourceLacks.with_message(format!("{source} lacks the blobs of checkpoint {number}: {reason}"))
        }
    }));
    // Also try the replica's normal lookup, because on the development chain it can fetch blobs from the L1 execution endpoint.
    if answers.iter().all(Result::is_err) && l1.blobs(&block, hashes).await.is_err() {
        lines.push(CheckCode::BlobsMissing.with_message(format!("no source has the blobs of checkpoint {number}")));
    }
    Ok(())
}
