//! Reports gossiped signatures that were made with one of this cluster's keys but not by this cluster. Such a report freezes the
//! attester (safety rule R10).

use std::time::Duration;

use ollin_consensus::{ForeignSignature, LogError, SeenSignature, Sighting};
use ollin_protocol::field::Fr;
use ollin_protocol::gossip::{Attestation, CheckpointProposal, ConsensusMessage};
use tokio::sync::mpsc;

use crate::gate::SignedPart;
use crate::gossip::GossipState;

/// The delay before a failed report is retried.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Queues a report that one of this cluster's attesters made a signature for which the local signing log has no claim. Does
/// nothing if the attester is already frozen, or if the signature does not prove that a second signer is active on this chain.
pub(crate) fn queue_report(shared: &GossipState, message: &ConsensusMessage, part: SignedPart) {
    let SignedPart { duty, root, .. } = part;
    let log = &shared.parts.log;
    let is_frozen = log.attesters().iter().any(|(attester, state)| *attester == duty.attester && state.frozen.is_some());
    if is_frozen || log.evidence_rejection(&ForeignSignature { duty, root, seen: Sighting::Gossip }).is_some() {
        return;
    }
    if !is_of_this_chain(shared, message) {
        tracing::warn!(%duty, %root, "a gossiped message signed with our key builds on no block of this chain: is the key used on another network?");
        return;
    }
    // A full queue already holds enough evidence, so this signature can be dropped.
    let _ = shared.foreign.try_send(part);
}

/// Reports each queued foreign signature to the signing log, and retries until the log accepts or refuses the report. The leader
/// first checks the signature against its own state, which may be ahead of this replica's.
pub(crate) async fn report(shared: &GossipState, mut foreign: mpsc::Receiver<SignedPart>) {
    let log = &shared.parts.log;
    while let Some(SignedPart { duty, root, signature }) = foreign.recv().await {
        let evidence = ForeignSignature { duty, root, seen: Sighting::Gossip };
        let mut has_warned = false;
        while log.evidence_rejection(&evidence).is_none()
            && let Some(seen) = SeenSignature::verified(evidence, signature)
        {
            let obstacle = match log.report_signature(seen).await {
                Ok(()) => {
                    tracing::error!(%duty, %root, "a second signer of our key was heard by gossip: the attester is frozen");
                    break;
                }
                Err(LogError::Refused(_)) => break,
                Err(error) => error.to_string(),
            };
            if !std::mem::replace(&mut has_warned, true) {
                tracing::error!(%duty, %root, obstacle, "cannot yet report a signature by our key that the log does not bind, retrying");
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }
}

/// Checks whether a message was made for this rollup, using its timestamp and parent block. Messages do not name their rollup, so
/// anyone could replay a message from another network where the same key is used.
fn is_of_this_chain(shared: &GossipState, message: &ConsensusMessage) -> bool {
    let (parent, timestamp) = match message {
        ConsensusMessage::Block(block) => (block.header.last_archive.root, block.header.global_variables.timestamp),
        ConsensusMessage::Checkpoint(CheckpointProposal { terms, .. })
        | ConsensusMessage::Attestation(Attestation { terms, .. }) => (terms.header.last_archive_root, terms.header.timestamp),
    };
    // Many networks have the same genesis block, so the timestamp must also match this rollup's slot schedule.
    timestamp == shared.schedule.slot_start(message.slot()) && is_known_archive(shared, parent)
}

fn is_known_archive(shared: &GossipState, root: Fr) -> bool {
    let parts = &shared.parts;
    root == parts.l1.constants().genesis_archive_root
        || parts.archiver.block_by_archive(root).is_ok_and(|block| block.is_some())
        || shared.board.borrow().block_by_archive(root).is_some()
}
