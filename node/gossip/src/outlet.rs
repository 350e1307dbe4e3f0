//! The one way by which a signature of ours reaches the p2p network (safety rule R4).

use std::collections::BTreeSet;
use std::time::Duration;

use futures::{StreamExt, stream};
use ollin_clock::time_until;
use ollin_consensus::{Accounted, Duty, DutyKind, SigningLog, Unaccounted, failpoint};
use ollin_p2p::PublishError;
use ollin_planted::{Fault, planted};
use ollin_protocol::gossip::{Attestation, BlockProposal, CheckpointProposal, ConsensusMessage};
use ollin_protocol::payload::DutyPayload;
use ollin_protocol::schedule::SlotWindow;
use ollin_protocol::signature::Signature;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::board::Source;
use crate::gate::{CLAIM_PATIENCE, Recovered, SignedPart};
use crate::gossip::{Gossip, Shared};

/// Messages that may be on their way at once.
const SENDING: usize = 1024;
/// Pause before a message that found no peer is published again.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// Slots for which it is remembered what was sent.
const REMEMBERED_SLOTS: u64 = 4;

/// A signature of ours that is to be gossiped. The payload is taken from the signing log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Release {
    /// The duty that was signed.
    pub duty: Duty,
    /// The attester's signature.
    pub signature: Signature,
    /// For a checkpoint that embeds its last block, the signature of that block.
    pub block_signature: Option<Signature>,
}

/// Publishes our messages. Its locks are held for one look-up or update.
pub(crate) struct Outlet {
    releases: mpsc::Sender<Release>,
    /// The duties whose messages are sent or being sent.
    begun: Mutex<BTreeSet<Duty>>,
    /// The duties that have their line in the outlet record.
    recorded: Mutex<BTreeSet<Duty>>,
}

/// The reason why a message was not sent.
#[derive(Debug, thiserror::Error)]
enum NotSent {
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

/// The time in which a message may be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Moment {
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
            tracing::warn!(duty = %release.duty, "too many messages wait to be gossiped: this one is left to the other replicas");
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
        stream::poll_fn(|context| releases.poll_recv(context)).for_each_concurrent(SENDING, send).await;
    }

    /// Writes a signature's line into the outlet record, once. Tells whether the line is there.
    pub(crate) fn record(&self, shared: &Shared, accounted: &Accounted) -> bool {
        let duty = *accounted.duty();
        if self.recorded.lock().contains(&duty) {
            return true;
        }
        let written = shared.parts.keystore.record_gossip(accounted);
        written
            .map(|()| remember(&self.recorded, duty))
            .inspect_err(|error| tracing::error!(%duty, %error, "nothing is gossiped"))
            .is_ok()
    }

    async fn send(&self, gossip: &Gossip, release: Release) -> Result<(), NotSent> {
        let (shared, slot) = (&*gossip.0, release.duty.slot);
        let Some(own) = message_of(&shared.parts.log, release).await? else { return Ok(()) };
        if !remember(&self.begun, release.duty) {
            return Ok(());
        }
        // The board first: the mirror takes the message from there to the other replicas.
        shared.board.send_modify(|board| {
            board.post(&own, Source::Outlet);
        });
        let window = shared.schedule.window(slot);
        if let Some(block) = own.message.block() {
            // Peers ask the sender for a block's transactions first.
            let fetched = gossip.fetch_bodies(slot, block.archive, &block.tx_hashes, None);
            timeout(time_until(window.execute_until), fetched).await.map_err(|_| NotSent::Bodies)?;
        }
        failpoint::reach("before-gossip", slot).await;
        self.publish(shared, &own, &window).await?;
        tracing::debug!(duty = %release.duty, "gossiped");
        if let Some(block) = own.message.block() {
            failpoint::reach_in("block-sent", slot, block.index).await;
        }
        Ok(())
    }

    async fn publish(&self, shared: &Shared, own: &Recovered, window: &SlotWindow) -> Result<(), NotSent> {
        let (topic, bytes) = (own.message.topic(), own.message.encode());
        loop {
            if !wait_for_window(window).await {
                return Err(NotSent::SlotOver);
            }
            // Again after every wait: the attester may have been frozen meanwhile.
            for SignedPart { duty, signature, .. } in own.parts() {
                if !self.record(shared, &shared.parts.log.account(duty, signature)?) {
                    return Err(NotSent::Unrecorded);
                }
            }
            match shared.parts.network.publish(topic, &bytes).await {
                Err(PublishError::NoPeers) => sleep(RETRY_BACKOFF).await,
                published => return published.map_err(NotSent::Network),
            }
        }
    }
}

/// Makes the message of a release from this replica's own log. `None` if the duty has no message of its own, or a part is missing.
async fn message_of(
    log: &SigningLog,
    Release { duty, signature, block_signature }: Release,
) -> Result<Option<Recovered>, Unaccounted> {
    let accounted = log.accounted(duty, signature, CLAIM_PATIENCE).await?;
    let mut companion = None;
    let message = match accounted.payload() {
        Some(DutyPayload::Block(block)) if !block.is_last => ConsensusMessage::Block(BlockProposal::new(block, signature)),
        Some(DutyPayload::Checkpoint(checkpoint)) => {
            let Some(proposal) = CheckpointProposal::new(checkpoint, signature, block_signature) else { return Ok(None) };
            if let Some(block) = &proposal.last_block {
                let block_duty = Duty { kind: DutyKind::BlockProposal { index: block.index }, ..duty };
                companion = Some(part_of(&log.accounted(block_duty, block.signature, CLAIM_PATIENCE).await?));
            }
            ConsensusMessage::Checkpoint(proposal)
        }
        Some(DutyPayload::Attestation(attestation)) => ConsensusMessage::Attestation(Attestation::new(attestation, signature)),
        // A last block travels in its checkpoint, and an official node gossips what it has built by itself.
        Some(_) | None => return Ok(None),
    };
    Ok(Some(Recovered { message, signer: part_of(&accounted), companion }))
}

const fn part_of(accounted: &Accounted) -> SignedPart {
    SignedPart { duty: *accounted.duty(), root: *accounted.root(), signature: accounted.signature() }
}

/// Waits until a message of ours may leave. Returns `false` if its slot is over.
pub(crate) async fn wait_for_window(window: &SlotWindow) -> bool {
    loop {
        match moment(window, ollin_clock::now()) {
            Moment::After(pause) => sleep(pause).await,
            Moment::Now => return true,
            Moment::Never => return false,
        }
    }
}

fn moment(window: &SlotWindow, now: Duration) -> Moment {
    if now >= window.closes {
        Moment::Never
    } else if now < window.send_from && !planted(Fault::GossipTooEarly) {
        Moment::After(window.send_from - now)
    } else {
        Moment::Now
    }
}

/// Adds a duty to a set, forgets old ones, and tells whether it is new.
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
    fn a_message_leaves_from_half_a_second_after_the_build_start_until_the_end_of_its_slot() {
        let schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
        let at = |ms| moment(&schedule.window(Slot::new(1)), Duration::from_millis(ms));
        assert_eq!(at(60_010), Moment::After(Duration::from_millis(490)), "a peer whose clock is behind would reject it");
        assert_eq!([at(60_500), at(143_999), at(144_000)], [Moment::Now, Moment::Now, Moment::Never]);
    }
}
