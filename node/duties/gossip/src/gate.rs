//! Validates each proposal and attestation, whether it comes from a peer or from another replica, and stores valid messages on
//! the board.
//!
//! The gate never waits for a block's execution. It delays a message only until the slot's committee is fetched, the slot's
//! gossip window opens, and, for this cluster's own signatures, the local signing log has applied the claim.

mod recent;
mod rules;

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use ollin_clock::time_until;
use ollin_consensus::{AccountedSignature, DutyKind, Unaccounted};
use ollin_p2p::{GossipReceiver, GossipVerdict, ReceivedGossip};
use ollin_protocol::gossip::{ConsensusMessage, EmbeddedTxs, GossipTopic, unwrap_message};
use parking_lot::Mutex;
use recent::RecentMessages;
use rules::{GateRefusal, check_timing};
pub(crate) use rules::{RecoveredMessage, SignedPart};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use crate::board::{MessageSource, PostOutcome};
use crate::evidence;
use crate::gossip::Gossip;
use crate::outlet::{Release, wait_for_window};

/// The longest wait for the local signing log to apply the claim behind one of this cluster's own signatures.
pub(crate) const CLAIM_APPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// The size up to which decoding a message costs less than passing it to a blocking thread.
const SMALL_MESSAGE_BYTES: usize = 8 << 10;

/// A decoded message with its signers, and the transactions that are embedded in it.
type DecodedMessage = (RecoveredMessage, Option<EmbeddedTxs>);

/// The component that validates incoming proposals and attestations, and decides whether they are forwarded.
pub(crate) struct Gate {
    gossip: Gossip,
    /// Single-permit semaphores that give proposals and attestations one blocking thread each for decoding and signer recovery. A
    /// flood of one kind therefore does not delay the other kind.
    proposal_thread: Arc<Semaphore>,
    attestation_thread: Arc<Semaphore>,
    /// The proposer's signature that was embedded in the latest attestation, with its recovered signer. All attestations of a
    /// slot embed the same signature, so caching it saves a recovery each time. The lock is held only to copy the value.
    latest_proposal: Mutex<Option<SignedPart>>,
    /// The latest small messages. The blocking threads share them, and hold the lock for one lookup or insertion.
    recent: Arc<Mutex<RecentMessages>>,
}

impl Gate {
    pub(crate) fn new(gossip: Gossip) -> Self {
        let [proposal_thread, attestation_thread] = [(); 2].map(|()| Arc::new(Semaphore::new(1)));
        Self { gossip, proposal_thread, attestation_thread, latest_proposal: Mutex::default(), recent: Arc::default() }
    }

    /// Validates the messages from `queue`. They are taken and decoded one at a time, so that the queue decides which peer is next.
    /// The later steps run concurrently, and the p2p layer limits how many messages can await a verdict.
    pub(crate) async fn validate_all(&self, queue: GossipReceiver) {
        let decoded = stream::unfold(queue, |mut queue| async move {
            let ReceivedGossip { topic, bytes, ticket } = queue.recv().await?;
            let decoded = self.decode_and_recover(topic, bytes).await;
            Some(((topic, decoded, ticket), queue))
        });
        let validated = decoded.for_each_concurrent(None, |(topic, decoded, ticket)| async move {
            let verdict = self.decide(topic, decoded, MessageSource::Peer(ticket.peer())).await;
            ticket.report(verdict);
        });
        validated.await;
    }

    /// Validates a message, stores it on the board if it passes, and returns the verdict for the p2p layer. `wrapped` is the
    /// message with its length prefix.
    pub(crate) async fn validate(&self, topic: GossipTopic, wrapped: Vec<u8>, source: MessageSource) -> GossipVerdict {
        self.decide(topic, self.decode_and_recover(topic, wrapped).await, source).await
    }

    async fn decide(
        &self,
        topic: GossipTopic,
        decoded: Result<DecodedMessage, GateRefusal>,
        source: MessageSource,
    ) -> GossipVerdict {
        let admitted = async { self.admit(decoded?, source).await };
        let Err(refusal) = admitted.await else { return GossipVerdict::Accept };
        // The mirror resends whole boards, including past slots. Refusing those messages is no sign of clock skew, so it is not
        // counted.
        let is_repeated = source == MessageSource::Mirror && matches!(refusal, GateRefusal::NearSlot | GateRefusal::FarSlot);
        if refusal != GateRefusal::Known && !is_repeated {
            metrics::counter!("ollin_p2p_refusals_total", "reason" => refusal.to_string()).increment(1);
            tracing::debug!(topic = topic.name(), reason = %refusal, "a message is not accepted");
        }
        refusal.verdict(topic)
    }

    async fn admit(&self, (recovered, embedded): DecodedMessage, source: MessageSource) -> Result<(), GateRefusal> {
        let shared = &self.gossip.0;
        let (topic, slot) = (recovered.message.topic(), recovered.message.slot());
        let window = shared.schedule.window(slot);
        let turn = timeout(time_until(window.closes), self.gossip.wait_for_committee(slot))
            .await
            .map_err(|_| GateRefusal::NoCommittee)?;
        recovered.check_signers(&turn)?;
        let has_txs = embedded.as_ref().is_some_and(|embedded| !embedded.txs.is_empty());
        if let Some(embedded) = embedded {
            self.store_embedded(&recovered, embedded).await?;
        }
        if !time_until(window.opens).is_zero() {
            sleep(time_until(window.opens)).await;
        }
        self.note_our_key(&recovered.signer);
        let ours = self.check_own_signatures(&recovered).await?;
        let mut posted = PostOutcome::Known;
        shared.board.send_if_modified(|board| {
            posted = if has_txs { board.post_with_txs(&recovered, source) } else { board.post(&recovered, source) };
            !matches!(posted, PostOutcome::Known | PostOutcome::BoardFull)
        });
        if ours.first().is_some_and(|accounted| *accounted.duty() == recovered.signer.duty) {
            let block_signature =
                recovered.embedded_signer.filter(|_| topic == GossipTopic::CheckpointProposal).map(|block| block.signature);
            self.gossip.release(Release { duty: recovered.signer.duty, signature: recovered.signer.signature, block_signature });
        }
        check_posted(posted, &recovered)?;
        // This check follows the posting, so that the validator sees the proposal and can say why it does not attest.
        let pool = shared.parts.mempool.pool();
        recovered.check_transaction_count(pool.is_open().then(|| pool.limits()))?;
        if source == MessageSource::Mirror {
            return Ok(());
        }
        if ours.is_empty() {
            // The slot may have ended during the validation, and official nodes penalize a peer that forwards late messages.
            return check_timing(shared.schedule.timing(slot, ollin_clock::now()));
        }
        // Forwarding one of this cluster's own signatures counts as publishing it. It must therefore wait for the gossip window
        // and be written to the outlet record.
        if !wait_for_window(&window).await {
            return Err(GateRefusal::NearSlot);
        }
        let is_recorded = ours.iter().all(|accounted| shared.outlet.record(shared, accounted));
        if is_recorded { Ok(()) } else { Err(GateRefusal::Internal) }
    }

    /// Decodes a message, checks that its slot is current, and recovers its signers.
    async fn decode_and_recover(&self, topic: GossipTopic, wrapped: Vec<u8>) -> Result<DecodedMessage, GateRefusal> {
        let (schedule, domain, known) = (self.gossip.0.schedule, self.gossip.0.domain, *self.latest_proposal.lock());
        let is_small = wrapped.len() <= SMALL_MESSAGE_BYTES;
        let decode = move || {
            let (message, embedded) = ConsensusMessage::decode(topic, unwrap_message(&wrapped)?)?;
            check_timing(schedule.timing(message.slot(), ollin_clock::now()))?;
            Ok::<_, GateRefusal>((message, embedded))
        };
        // Refusing a small message awaits nothing else, so without this a flood would keep the task from its other work.
        tokio::task::coop::consume_budget().await;
        let (message, embedded) = if is_small { decode()? } else { self.blocking(topic, decode).await? };
        let recent = Arc::clone(&self.recent);
        let recovery = self.blocking(topic, move || {
            if let Some(recovered) = recent.lock().find(&message) {
                return Ok(recovered);
            }
            let recovered = RecoveredMessage::of(message, &domain, known)?;
            if is_small {
                recent.lock().insert(recovered.clone());
            }
            Ok(recovered)
        });
        let recovered = recovery.await?;
        if topic == GossipTopic::CheckpointAttestation {
            *self.latest_proposal.lock() = recovered.embedded_signer;
        }
        Ok((recovered, embedded))
    }

    /// Validates the transactions embedded in a proposal, and stores the well-formed ones in the pool for the proposal's block.
    /// If proofs are verified, it stores none, because that would delay the verdict. The validator then fetches them.
    async fn store_embedded(&self, recovered: &RecoveredMessage, embedded: EmbeddedTxs) -> Result<(), GateRefusal> {
        let (gossip, recovered) = (self.gossip.clone(), recovered.clone());
        let taken = self.blocking(GossipTopic::BlockProposal, move || {
            recovered.check_embedded(&embedded, &gossip.0.domain)?;
            let (pool, slot) = (gossip.0.parts.mempool.pool(), recovered.message.slot());
            let new = embedded.txs.into_iter().filter(|tx| !pool.holds(tx.hash));
            if let Err(error) =
                pool.hold(slot, &new.filter_map(|tx| pool.without_verification(pool.check_body(tx).ok()?)).collect::<Vec<_>>())
            {
                tracing::warn!(%slot, %error, "cannot store the transactions embedded in a proposal");
            }
            Ok(())
        });
        taken.await
    }

    /// Checks each signature by one of this cluster's attesters in the message against the local signing log. A signature that
    /// the log does not bind is reported, and the message is refused (rules R4 and R10).
    async fn check_own_signatures(&self, recovered: &RecoveredMessage) -> Result<Vec<AccountedSignature>, GateRefusal> {
        let (shared, mut accounted, mut are_all_bound) = (&self.gossip.0, Vec::new(), true);
        let log = &shared.parts.log;
        for part in recovered.parts().filter(|part| log.is_responsible_for(&part.duty.attester, part.duty.slot)) {
            match log.wait_and_check_for_gossip(part.duty, part.signature, CLAIM_APPLY_TIMEOUT).await {
                Ok(one) => accounted.push(one),
                Err(Unaccounted::OtherSignature) => are_all_bound = false,
                Err(Unaccounted::Unbound | Unaccounted::OtherRoot | Unaccounted::Withdrawn(_) | Unaccounted::Closing) => {
                    evidence::queue_report(shared, &recovered.message, part);
                    are_all_bound = false;
                }
            }
        }
        if are_all_bound { Ok(accounted) } else { Err(GateRefusal::Unaccounted) }
    }

    /// Records an attestation if its key is in the local keystore. Before the cluster starts to sign with a key, these records
    /// show whether the key is in use elsewhere (rule R9).
    fn note_our_key(&self, SignedPart { duty, root, .. }: &SignedPart) {
        let shared = &self.gossip.0;
        if duty.kind == DutyKind::Attestation && shared.parts.keystore.holds(&duty.attester) {
            shared.observed_attestations.lock().insert(duty.attester, (duty.slot, *root));
        }
    }

    async fn blocking<T: Send + 'static>(
        &self,
        topic: GossipTopic,
        work: impl FnOnce() -> Result<T, GateRefusal> + Send + 'static,
    ) -> Result<T, GateRefusal> {
        let thread = if topic == GossipTopic::CheckpointAttestation { &self.attestation_thread } else { &self.proposal_thread };
        let permit = Arc::clone(thread).acquire_owned().await;
        let done = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            work()
        });
        done.await.unwrap_or(Err(GateRefusal::Internal))
    }
}

/// Converts the result of adding a message to the board into an error if the message must not be forwarded. Also logs and counts
/// an equivocation.
fn check_posted(posted: PostOutcome, recovered: &RecoveredMessage) -> Result<(), GateRefusal> {
    let equivocation = match posted {
        PostOutcome::Equivocation => Some(recovered.signer),
        PostOutcome::EmbeddedEquivocation => recovered.embedded_signer,
        PostOutcome::New | PostOutcome::Known | PostOutcome::BoardFull => None,
    };
    if let Some(SignedPart { duty, root, .. }) = equivocation {
        metrics::counter!("ollin_p2p_equivocations_total").increment(1);
        tracing::warn!(%duty, %root, "another validator has signed two roots for one duty");
    }
    match posted {
        PostOutcome::New | PostOutcome::Equivocation => Ok(()),
        PostOutcome::EmbeddedEquivocation => Err(GateRefusal::EmbeddedEquivocation),
        PostOutcome::Known => Err(GateRefusal::Known),
        PostOutcome::BoardFull => Err(GateRefusal::BoardFull),
    }
}
