//! Checks the L1 consensus endpoints and the blob stores, using the blobs of a real checkpoint.

use futures::future::join_all;
use ollin_l1::checkup::Beacon;
use ollin_l1::{L1, L1Config, L1Error, Scrutiny, SourceFailure};
use ollin_protocol::propose::PROPOSE_SELECTOR;

use crate::ailment::Ailment;
use crate::endpoint::Endpoint;
use crate::report::Line;

/// The number of recent L1 blocks that are searched for a checkpoint to test with.
const RECENT_BLOCKS: u64 = 300;

pub(crate) async fn beacons(config: &L1Config) -> Vec<Line> {
    let judge = |answer| match (answer, config.expected_chain_id) {
        (Err(SourceFailure { source, reason }), _) => Ailment::BeaconUnreachable.found(format!("{source}: {reason}")),
        (Ok(Beacon { name, chain_id: Some(found), .. }), Some(expected)) if found != expected => {
            Ailment::BeaconWrongChain.found(format!("{name} serves chain {found}, expected {expected}"))
        }
        (Ok(Beacon { name, is_synced: false, .. }), _) => Ailment::BeaconSyncing.found(format!("{name} is not synced")),
        (Ok(Beacon { name, .. }), _) => Line::ok("consensus", format!("{name} is synced")),
    };
    join_all(config.consensus_urls.iter().map(|beacon| Beacon::ask(beacon, config.request_timeout)))
        .await
        .into_iter()
        .map(judge)
        .collect()
}

/// Checks that each blob source has the blobs of a recent checkpoint, and that each execution endpoint can trace that
/// checkpoint's transaction.
pub(crate) async fn sources(l1: &L1, endpoints: &[Endpoint], lines: &mut Vec<Line>) -> Result<(), L1Error> {
    let head = l1.head().await?.number;
    let recent = l1.checkpoints_proposed(head.saturating_sub(RECENT_BLOCKS), head, Scrutiny::Believe).await?.events;
    // Prefer the second newest checkpoint, because blob stores lag a little behind L1.
    let Some(event) = recent.get(recent.len().saturating_sub(2)) else {
        lines.push(
            Ailment::BlobsUntried.found(format!("no checkpoint in {RECENT_BLOCKS} L1 blocks to try blobs and traces with")),
        );
        return Ok(());
    };
    let (number, hashes) = (event.checkpoint, &event.versioned_blob_hashes);
    for Endpoint { client, .. } in endpoints {
        lines.push(match client.trace_method(event.transaction).await {
            Some(method) => Line::ok("L1", format!("{} gives traces by {method}", client.name)),
            None => Ailment::L1NoTraces.found(format!("{} gives no traces", client.name)),
        });
    }
    // Request the trace in the same way as the archiver, which also tries the endpoints in `ETHEREUM_DEBUG_HOSTS`.
    if l1.find_traced_call(event.transaction, PROPOSE_SELECTOR, |_| Some(())).await.is_err() {
        let consequence = "a checkpoint that is proposed through another contract may stop this replica";
        lines.push(Ailment::L1TracesMissing.found(format!("no endpoint gives the trace of checkpoint {number}: {consequence}")));
    }
    let missing = || L1Error::Malformed { call: "eth_getBlockByNumber", reason: format!("no block {}", event.l1_block) };
    let block = l1.block_at(event.l1_block).await?.ok_or_else(missing)?;
    let answers = l1.blobs_at_each(&block, hashes).await;
    lines.extend(answers.iter().map(|answer| match answer {
        Ok(source) => Line::ok("blobs", format!("{source} has those of checkpoint {number}")),
        Err(SourceFailure { source, reason }) => {
            Ailment::BlobSourceLacks.found(format!("{source} lacks the blobs of checkpoint {number}: {reason}"))
        }
    }));
    // Also try the replica's normal lookup, because on the development chain it can fetch blobs from the L1 execution endpoint.
    if answers.iter().all(Result::is_err) && l1.blobs(&block, hashes).await.is_err() {
        lines.push(Ailment::BlobsMissing.found(format!("no source has the blobs of checkpoint {number}")));
    }
    Ok(())
}
