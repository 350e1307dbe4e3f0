//! Publishes the cluster's signed proposals and attestations, after checking them against the local signing log. There is no
//! other way to publish them on the p2p network (safety rule R4).

use std::collections::BTreeSet;
use std::time::Duration;

use futures::{StreamExt, stream};
use ollin_clock::time_until;
use ollin_consensus::{AccountedSignature, Duty, DutyKind, SigningLog, Unaccounted, failpoint};
use ollin_p2p::PublishError;
use ollin_planted::{Fault, planted};
use ollin_protocol::gossip::{Attestation, BlockProposal, CheckpointProposal, ConsensusMessage};
use ollin_protocol::payload::DutyPayload;
use ollin_protocol::schedule::SlotWindow;
use ollin_protocol::signature::Signature;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::board::MessageSource;
use crate::gate::{CLAIM_APPLY_TIMEOUT, RecoveredMessage, SignedPart};
use crate::gossip::{Gossip, GossipState};

/// The maximum number of messages that the outlet sends concurrently.
const MAX_CONCURRENT_SENDS: usize = 1024;
/// The delay before retrying a message that could not be published because there were no peers.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// The number of recent slots for which the outlet remembers the duties that it has sent and recorded.
const REMEMBERED_SLOTS: u64 = 4;

/// A request to gossip one of the cluster's signatures. It carries no payload, because the payload is read from the signing log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Release {
    pub duty: Duty,
    pub signature: Signature,
    /// The proposer's signature on the checkpoint's last block, if the duty is a checkpoint proposal that embeds that block.
    pub block_signature: Option<Signature>,
}

/// The component that publishes the cluster's own signed messages. Its locks are held for a single lookup or update.
pub(crate) struct Outlet {
    releases: mpsc::Sender<Release>,
    /// The duties whose messages are sent or being sent.
    begun: Mutex<BTreeSet<Duty>>,
    /// The duties that have already been written to the outlet record, the file that lists every signature leaving this replica.
    recorded: Mutex<BTreeSet<Duty>>,
}

#[derive(Debug, thiserror::Error)]
enum GossipSendError {
    #[error(transparent)]
    Unaccounted(#[from] Unaccounted),
    #[error("this replica did not get all of its transactions in time")]
    Bodies,
    #[error("the outlet record cannot be written")]
    Unrecorded,
    #[error("its slot is over: it was signed late, or this replica had no peer")]
    SlotOver,
    #[error(transparent)]
    Network(PublishError),
}

/// The position of the current time relative to the period in which a slot's messages may be gossiped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SendTime {
    After(Duration),
    Now,
    Never,
}

impl Outlet {
    pub(crate) fn new(releases: mpsc::Sender<Release>) -> Self {
        Self { releases, begun: Mutex::default(), recorded: Mutex::default() }
    }

    pub(crate) fn release(&self, release: Release) {
        if !self.begun.lock().contains(&release.duty) && self.releases.try_send(release).is_err() {
            tracing::warn!(duty = %release.duty, "the gossip queue is full: leaving this message to the other replicas");
        }
    }

    pub(crate) async fn run(&self, gossip: &Gossip, mut releases: mpsc::Receiver<Release>) {
        let send = |release: Release| async move {
            if let Err(reason) = self.send(gossip, release).await {
                self.begun.lock().remove(&release.duty);
                metrics::counter!("ollin_p2p_unsent_total").increment(1);
                tracing::warn!(duty = %release.duty, %reason, "a message of ours is not gossiped by this replica");
            }
        };
        stream::poll_fn(|context| releases.poll_recv(context)).for_each_concurrent(MAX_CONCURRENT_SENDS, send).await;
    }

    /// Writes a signature to the outlet record unless it is already there. Returns false if the write fails.
    pub(crate) fn record(&self, shared: &GossipState, accounted: &AccountedSignature) -> bool {
        let duty = *accounted.duty();
        if self.recorded.lock().contains(&duty) {
            return true;
        }
        let written = shared.parts.keystore.record_gossip(accounted);
        written
            .map(|()| remember(&self.recorded, duty))
            .inspect_err(|error| tracing::error!(%duty, %error, "cannot write the outlet record, so the message is not gossiped"))
            .is_ok()
    }

    async fn send(&self, gossip: &Gossip, release: Release) -> Result<(), GossipSendError> {
        let (shared, slot) = (&*gossip.0, release.duty.slot);
        let Some(own) = message_of(&shared.parts.log, release).await? else { return Ok(()) };
        if !remember(&self.begun, release.duty) {
            return Ok(());
        }
        // The message goes onto the board first, because the mirror copies it from there to the other replicas.
        shared.board.send_modify(|board| {
            board.post(&own, MessageSource::Outlet);
        });
        let window = shared.schedule.window(slot);
        if let Some(block) = own.message.block() {
            // The block's transactions must be in the pool before sending, because peers request them from the sender first.
            let fetched = gossip.fetch_bodies(slot, block.archive, &block.tx_hashes, None);
            timeout(time_until(window.execute_until), fetched).await.map_err(|_| GossipSendError::Bodies)?;
        }
        failpoint::reach("before-gossip", slot).await;
        self.publish(shared, &own, &window).await?;
        tracing::debug!(duty = %release.duty, "gossiped");
        if let Some(block) = own.message.block() {
            failpoint::reach_in("block-sent", slot, block.index).await;
        }
        Ok(())
    }

    async fn publish(&self, shared: &GossipState, own: &RecoveredMessage, window: &SlotWindow) -> Result<(), GossipSendError> {
        let (topic, bytes) = (own.message.topic(), own.message.encode());
        loop {
            if !wait_for_window(window).await {
                return Err(GossipSendError::SlotOver);
            }
            // The signatures are checked against the log after every wait, because the attester may have been frozen in the
            // meantime.
            for SignedPart { duty, signature, .. } in own.parts() {
                if !self.record(shared, &shared.parts.log.check_for_gossip(duty, signature)?) {
                    return Err(GossipSendError::Unrecorded);
                }
            }
            match shared.parts.network.publish(topic, &bytes).await {
                Err(PublishError::NoPeers) => sleep(RETRY_BACKOFF).await,
                published => return published.map_err(GossipSendError::Network),
            }
        }
    }
}

/// Builds the gossip message for a released signature, using the payload in the local signing log. Returns `None` if the duty has
/// no message of its own, or if a part of the message is missing.
async fn message_of(
    log: &SigningLog,
    Release { duty, signature, block_signature }: Release,
) -> Result<Option<RecoveredMessage>, Unaccounted> {
    let accounted = log.wait_and_check_for_gossip(duty, signature, CLAIM_APPLY_TIMEOUT).await?;
    let mut companion = None;
    let message = match accounted.payload() {
        Some(DutyPayload::Block(block)) if !block.is_last => ConsensusMessage::Block(BlockProposal::new(block, signature)),
        Some(DutyPayload::Checkpoint(checkpoint)) => {
            let Some(proposal) = CheckpointProposal::new(checkpoint, signature, block_signature) else { return Ok(None) };
            if let Some(block) = &proposal.last_block {
                let block_duty = Duty { kind: DutyKind::BlockProposal { index: block.index }, ..duty };
                companion =
                    Some(part_of(&log.wait_and_check_for_gossip(block_duty, block.signature, CLAIM_APPLY_TIMEOUT).await?));
            }
            ConsensusMessage::Checkpoint(proposal)
        }
        Some(DutyPayload::Attestation(attestation)) => ConsensusMessage::Attestation(Attestation::new(attestation, signature)),
        // A checkpoint's last block is sent inside the checkpoint proposal, and official nodes gossip their own messages.
        Some(_) | None => return Ok(None),
    };
    Ok(Some(RecoveredMessage { message, signer: part_of(&accounted), embedded_signer: companion }))
}

const fn part_of(accounted: &AccountedSignature) -> SignedPart {
    SignedPart { duty: *accounted.duty(), root: *accounted.root(), signature: accounted.signature() }
}

/// Waits until the slot's window for sending messages opens. Returns `false` if the window has already closed.
pub(crate) async fn wait_for_window(window: &SlotWindow) -> bool {
    loop {
        match send_time(window, ollin_clock::now()) {
            SendTime::After(pause) => sleep(pause).await,
            SendTime::Now => return true,
            SendTime::Never => return false,
        }
    }
}

fn send_time(window: &SlotWindow, now: Duration) -> SendTime {
    if now >= window.closes {
        SendTime::Never
    } else if now < window.send_from && !planted(Fault::GossipTooEarly) {
        SendTime::After(window.send_from - now)
    } else {
        SendTime::Now
    }
}

/// Inserts a duty into the set and removes the duties of old slots. Returns true if the duty was not yet in the set.
fn remember(duties: &Mutex<BTreeSet<Duty>>, duty: Duty) -> bool {
    let mut duties = duties.lock();
    duties.retain(|known| known.slot.saturating_add(REMEMBERED_SLOTS) > duty.slot);
    duties.insert(duty)
}

#[cfg(test)]
mod tests {
    use ollin_protocol::schedule::Schedule;
    use ollin_protocol::units::Slot;

    use super::*;

    #[test]
    fn gossip_is_sent_from_500_ms_after_the_build_start_until_the_slot_ends() {
        let schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
        let at = |ms| send_time(&schedule.window(Slot::new(1)), Duration::from_millis(ms));
        assert_eq!(at(60_010), SendTime::After(Duration::from_millis(490)), "a peer whose clock is behind would reject it");
        assert_eq!([at(60_500), at(143_999), at(144_000)], [SendTime::Now, SendTime::Now, SendTime::Never]);
    }
}
