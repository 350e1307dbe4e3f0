//! Gossips transactions. Those from peers are added to the pool and forwarded, and those from wallets are published.
//!
//! A peer is penalized only for a transaction that is invalid regardless of state and settings. Any other transaction that the
//! pool refuses is ignored.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use ollin_archiver::ArchiverTips;
use ollin_clock::slot_to_build;
use ollin_consensus::failpoint;
use ollin_mempool::{CheckedTx, Pool, PoolError, ProofSource, VerifiedTx};
use ollin_p2p::{GossipReceiver, GossipVerdict, Penalty, PublishError, ReceivedGossip, Ticket};
use ollin_protocol::gossip::{GossipTopic, unwrap_message};
use ollin_protocol::header::GlobalVariables;
use ollin_protocol::tx::{Tx, TxHash};
use ollin_protocol::units::BlockNumber;
use tokio::sync::{broadcast, mpsc};
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

use crate::gossip::GossipState;

/// The longest time that the verdict on a peer's transaction is delayed while its anchor block (the block whose state it read)
/// has not arrived.
const ANCHOR_TIMEOUT: Duration = Duration::from_secs(2);
/// The time that official nodes are given to execute a proposed block, before a transaction with that anchor block is gossiped.
/// If it were sent earlier, they would reject the transaction and penalize this replica.
const PEER_EXECUTION_DELAY: Duration = Duration::from_secs(2);
/// The maximum number of peers' transactions that may wait longer than `ANCHOR_TIMEOUT` for their anchor block. Their total
/// size has a separate limit.
const MAX_UNANCHORED: usize = 256;
const MAX_UNANCHORED_BYTES: usize = 32 << 20;
/// The maximum number of transactions that are delayed until official nodes have executed their anchor block.
const MAX_HELD_BACK: usize = 4096;
/// The number of peers' proofs that may be verified or queued before the loop stops reading gossip. Transactions that have
/// waited for their anchor block may come on top of that, so that a flood cannot starve them.
const MAX_VERIFYING: usize = 16;
/// The interval at which transactions that wait for their anchor block, here or on official nodes, are checked again.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The state of transaction gossip: the transactions that wait to enter the pool or to be sent to peers.
struct Relay<'a> {
    shared: &'a GossipState,
    unanchored: Vec<UnanchoredTx>,
    /// The running verifications. They are tasks, so that they give back their `bb` process even while the loop is busy.
    verifying: JoinSet<ProofResult>,
    held_back: Vec<OutgoingTx>,
    shown: ProposedBlockTimes,
}

/// A peer's transaction whose anchor block this replica does not have yet. This can happen because official nodes let wallets use
/// an empty proposed block as the anchor, and Ollin does not.
struct UnanchoredTx {
    tx: CheckedTx,
    received_at: Instant,
    /// The handle for telling the p2p layer whether to forward the transaction. It is dropped after `ANCHOR_TIMEOUT`. The
    /// transaction is then not forwarded, although it may still enter the pool.
    ticket: Option<Ticket>,
}

/// The result of verifying a peer's transaction, with the ticket for its gossip verdict.
type ProofResult = (Result<Option<VerifiedTx>, PoolError>, Option<Ticket>);

/// A transaction in the pool that is waiting to be sent to peers.
struct OutgoingTx {
    hash: TxHash,
    anchor: BlockNumber,
    method: SendMethod,
}

enum SendMethod {
    /// The transaction came from a peer. Accepting its gossip message forwards it.
    Forward(Ticket),
    /// A wallet submitted the transaction to this replica, which publishes it.
    Publish,
    /// A wallet submitted the transaction to another replica that has no peers, so this replica publishes it instead.
    PublishForReplica,
}

/// The time at which this replica's proposed tip reached each block that is not yet on L1.
#[derive(Debug, Default)]
struct ProposedBlockTimes(VecDeque<(BlockNumber, Instant)>);

/// Runs the transaction gossip loop, which validates peers' transactions one at a time and publishes wallets' transactions.
pub(crate) async fn run(shared: &GossipState, mut heard: GossipReceiver, mut delegated: mpsc::Receiver<TxHash>) {
    let mut relay = Relay {
        shared,
        unanchored: Vec::new(),
        verifying: JoinSet::new(),
        held_back: Vec::new(),
        shown: ProposedBlockTimes::default(),
    };
    let mut from_wallets = shared.parts.mempool.announcements();
    let mut tick = tokio::time::interval(CHECK_INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        tokio::select! {
            Some(message) = heard.recv(), if relay.verifying.len() < MAX_VERIFYING => relay.validate(message).await,
            Some(Ok(verified)) = relay.verifying.join_next() => relay.finish_admission(verified).await,
            Some(hash) = delegated.recv() => relay.announce(hash, SendMethod::PublishForReplica).await,
            announced = from_wallets.recv() => match announced {
                Ok(hash) => relay.announce(hash, SendMethod::Publish).await,
                Err(broadcast::error::RecvError::Lagged(count)) => tracing::warn!(count, "transactions came faster than they are gossiped"),
                Err(broadcast::error::RecvError::Closed) => return,
            },
            _ = tick.tick() => relay.check_waiting().await,
        }
    }
}

impl Relay<'_> {
    async fn validate(&mut self, ReceivedGossip { bytes, ticket, .. }: ReceivedGossip) {
        match self.shared.parts.mempool.blocking(move |pool| Ok(read(pool, &bytes))).await {
            Ok(Ok(tx)) => self.begin_admission(UnanchoredTx { tx, received_at: Instant::now(), ticket: Some(ticket) }).await,
            Err(_) => ticket.report(GossipVerdict::Ignore),
            Ok(Err(penalty)) => {
                metrics::counter!("ollin_p2p_refusals_total", "reason" => "bad_transaction").increment(1);
                ticket.report(GossipVerdict::Reject(penalty));
            }
        }
    }

    /// Starts verifying a peer's transaction, or queues it until its anchor block arrives. Dropping the ticket gives the
    /// message the verdict `Ignore`.
    async fn begin_admission(&mut self, mut waiting: UnanchoredTx) {
        let GlobalVariables { block_number: anchor, slot, .. } = anchor_of(&waiting.tx);
        if anchor > self.tips().proposed.block {
            // The anchor may still arrive in the following slot, because its checkpoint can reach L1 at the very end of its own
            // slot and is read shortly afterwards.
            let may_come = slot_to_build(&self.shared.schedule).is_some_and(|now| slot <= now && now <= slot.saturating_add(1));
            let bytes = self.unanchored.iter().chain([&waiting]).map(|one| one.tx.size()).sum::<usize>();
            let waited = waiting.received_at.elapsed();
            if may_come && has_room_to_wait(waited, self.unanchored.len() + 1, bytes) {
                waiting.ticket = waiting.ticket.filter(|_| waited < ANCHOR_TIMEOUT);
                self.unanchored.push(waiting);
            }
            return;
        }
        let (UnanchoredTx { tx, ticket, .. }, mempool) = (waiting, &self.shared.parts.mempool);
        if mempool.pool().verifier().is_none() {
            return self.finish_admission((mempool.verify(tx, ProofSource::Peer).await, ticket)).await;
        }
        if let Ok(Some(tx)) = mempool.blocking(move |pool| Ok(pool.is_worth_verifying(&tx)?.then_some(tx))).await {
            let mempool = mempool.clone();
            self.verifying.spawn(async move { (mempool.verify(tx, ProofSource::Peer).await, ticket) });
        }
    }

    /// Offers a peer's transaction with a valid proof to the pool, and forwards it if it is new. The peer is penalized for an invalid
    /// proof, but not if the verifier failed.
    async fn finish_admission(&mut self, (verified, ticket): ProofResult) {
        let Ok(verified) = verified else { return };
        let Some(tx) = verified else {
            metrics::counter!("ollin_p2p_refusals_total", "reason" => "bad_proof").increment(1);
            return ticket.into_iter().for_each(|ticket| ticket.report(GossipVerdict::Reject(Penalty::Severe)));
        };
        let (hash, anchor) = (tx.hash, anchor_of(&tx).block_number);
        let is_new = self.shared.parts.mempool.blocking(move |pool| pool.admit(&tx)).await;
        if let (Ok(true), Some(ticket)) = (is_new, ticket) {
            self.send_to_peers(OutgoingTx { hash, anchor, method: SendMethod::Forward(ticket) }).await;
        }
    }

    async fn announce(&mut self, hash: TxHash, way: SendMethod) {
        failpoint::reach("before-announcing", slot_to_build(&self.shared.schedule).unwrap_or_default()).await;
        if let Ok(Some(tx)) = self.shared.parts.mempool.blocking(move |pool| Ok(pool.body(hash))).await {
            self.send_to_peers(OutgoingTx { hash, anchor: anchor_of(&tx).block_number, method: way }).await;
        }
    }

    async fn check_waiting(&mut self) {
        self.shown.follow(&self.tips(), Instant::now());
        for waiting in std::mem::take(&mut self.unanchored) {
            self.begin_admission(waiting).await;
        }
        for outgoing in std::mem::take(&mut self.held_back) {
            self.send_to_peers(outgoing).await;
        }
    }

    /// Sends a transaction to peers, or delays it until official nodes should have executed its anchor block. Does nothing if the
    /// transaction is no longer pending.
    async fn send_to_peers(&mut self, outgoing: OutgoingTx) {
        let (parts, tips, hash) = (&self.shared.parts, self.tips(), outgoing.hash);
        if outgoing.anchor > tips.proposed.block || !parts.mempool.pool().is_pending(hash) {
            return;
        }
        if outgoing.anchor > tips.checkpointed.block && !self.shown.is_executed_elsewhere(outgoing.anchor, Instant::now()) {
            return self.held_back.extend((self.held_back.len() < MAX_HELD_BACK).then_some(outgoing));
        }
        let may_delegate = match outgoing.method {
            SendMethod::Forward(ticket) => return ticket.report(GossipVerdict::Accept),
            SendMethod::Publish => true,
            SendMethod::PublishForReplica => false,
        };
        let Ok(Some(bytes)) = parts.mempool.blocking(move |pool| Ok(pool.bytes(hash))).await else { return };
        match parts.network.publish(GossipTopic::Tx, &bytes).await {
            Ok(()) => {}
            Err(PublishError::NoPeers) if may_delegate => self.shared.mirror.delegate(self.shared, hash).await,
            Err(error) => tracing::debug!(%hash, %error, "a transaction is not gossiped"),
        }
    }

    fn tips(&self) -> ArchiverTips {
        self.shared.parts.archiver.view().borrow().tips
    }
}

impl ProposedBlockTimes {
    fn follow(&mut self, tips: &ArchiverTips, now: Instant) {
        let (on_l1, proposed) = (tips.checkpointed.block, tips.proposed.block);
        self.0.retain(|(block, _)| on_l1 < *block && *block <= proposed);
        if proposed > on_l1 && self.0.back().is_none_or(|(block, _)| *block < proposed) {
            self.0.push_back((proposed, now));
        }
    }

    /// Checks whether this replica has had a proposed block for long enough to assume that official nodes have executed it too.
    fn is_executed_elsewhere(&self, block: BlockNumber, now: Instant) -> bool {
        self.0.iter().find(|(shown, _)| *shown >= block).is_some_and(|(_, at)| now >= *at + PEER_EXECUTION_DELAY)
    }
}

/// Checks whether a transaction may keep waiting for its anchor block, if `count` transactions with `bytes` in total would then
/// wait. Until `ANCHOR_TIMEOUT` it holds one of its sender's places in the inbound queue, so other peers cannot displace it.
fn has_room_to_wait(waited: Duration, count: usize, bytes: usize) -> bool {
    waited < ANCHOR_TIMEOUT || count <= MAX_UNANCHORED && bytes <= MAX_UNANCHORED_BYTES
}

/// Decodes a gossiped transaction and runs the stateless checks. On failure, returns the penalty for the sending peer.
fn read(pool: &Pool, wrapped: &[u8]) -> Result<CheckedTx, Penalty> {
    let tx = unwrap_message(wrapped).ok().and_then(|bytes| Tx::from_peer_bytes(bytes).ok()).ok_or(Penalty::Severe)?;
    pool.check_body(tx).map_err(|_| Penalty::Moderate)
}

const fn anchor_of(tx: &Tx) -> GlobalVariables {
    tx.data.constants.anchor.global_variables
}

#[cfg(test)]
mod tests {
    use ollin_archiver::Tip;

    use super::*;

    #[test]
    fn a_proposed_block_is_assumed_executed_by_peers_after_two_seconds() {
        let (mut shown, start) = (ProposedBlockTimes::default(), Instant::now());
        let at = |second| start + Duration::from_secs(second);
        let tips = |on_l1, proposed| {
            let tip = |block| Tip { block: BlockNumber::new(block), ..Tip::genesis() };
            ArchiverTips { checkpointed: tip(on_l1), proposed: tip(proposed), ..ArchiverTips::genesis() }
        };
        let known = |shown: &ProposedBlockTimes, second| {
            [6, 7, 8].map(|block| shown.is_executed_elsewhere(BlockNumber::new(block), at(second)))
        };
        [(7, 0), (7, 1), (8, 1)].into_iter().for_each(|(proposed, second)| shown.follow(&tips(5, proposed), at(second)));
        assert_eq!([1, 2, 3].map(|second| known(&shown, second)), [[false; 3], [true, true, false], [true; 3]]);
        // The slot's blocks are discarded, and the next slot proposes different blocks with the same numbers.
        [(5, 12), (6, 13)].into_iter().for_each(|(proposed, second)| shown.follow(&tips(5, proposed), at(second)));
        assert_eq!(known(&shown, 14), [false; 3]);
    }

    #[test]
    fn a_flood_of_unanchored_transactions_displaces_none_that_still_awaits_its_verdict() {
        let has_room = |count, bytes| [Duration::ZERO, ANCHOR_TIMEOUT].map(|waited| has_room_to_wait(waited, count, bytes));
        assert_eq!(has_room(MAX_UNANCHORED, MAX_UNANCHORED_BYTES), [true, true]);
        assert_eq!([has_room(MAX_UNANCHORED + 1, 0), has_room(1, MAX_UNANCHORED_BYTES + 1)], [[true, false]; 2]);
    }
}
