//! Transactions by gossip: peers' go into the pool and on to other peers, and wallets' are published.
//!
//! Only what is wrong whatever the state and the settings is rejected. All else that the pool does not take is ignored.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use ollin_archiver::Tips;
use ollin_clock::slot_to_build;
use ollin_consensus::failpoint;
use ollin_mempool::{CheckedTx, Pool};
use ollin_p2p::{Heard, Penalty, PublishError, Ticket, Verdict};
use ollin_protocol::gossip::{Topic, unwrap_message};
use ollin_protocol::header::GlobalVariables;
use ollin_protocol::tx::{Tx, TxHash};
use ollin_protocol::units::BlockNumber;
use tokio::sync::{broadcast, mpsc};
use tokio::time::MissedTickBehavior;

use crate::gossip::Shared;

/// Longest time for which a verdict waits for the transaction's anchor block.
const ANCHOR_PATIENCE: Duration = Duration::from_secs(2);
/// Time that official nodes get to execute a proposed block. Until then they would reject a transaction that has read it, and punish us.
const EXECUTION_ALLOWANCE: Duration = Duration::from_secs(2);
/// Most transactions that wait for their anchor block, and their most bytes.
const MAX_UNANCHORED: usize = 256;
const MAX_UNANCHORED_BYTES: usize = 32 << 20;
/// Most transactions that wait for official nodes to execute their anchor block.
const MAX_HELD_BACK: usize = 4096;
/// Pause between two checks of the waiting transactions.
const CHECK_EVERY: Duration = Duration::from_millis(100);

/// The transactions that wait to be pooled or to be passed on.
struct Relay<'a> {
    shared: &'a Shared,
    unanchored: Vec<Unanchored>,
    held_back: Vec<Outgoing>,
    shown: ShownBlocks,
}

/// A peer's transaction whose anchor block is ahead of our chain. Official nodes show empty proposed blocks, and we do not.
struct Unanchored {
    tx: CheckedTx,
    heard_at: Instant,
    /// The pending verdict. The transaction is ignored when its time is up, and waits on without one.
    ticket: Option<Ticket>,
}

/// A pooled transaction that is to reach our peers.
struct Outgoing {
    hash: TxHash,
    anchor: BlockNumber,
    way: Way,
}

enum Way {
    /// A peer has brought it, and accepting the message forwards it.
    Forward(Ticket),
    /// A wallet has brought it here.
    Publish,
    /// A wallet has brought it to a replica without peers.
    PublishForReplica,
}

/// The times at which the proposed tip reached each block that L1 does not hold yet.
#[derive(Debug, Default)]
struct ShownBlocks(VecDeque<(BlockNumber, Instant)>);

/// Judges peers' transactions one at a time, and publishes those of wallets, for ever.
pub(crate) async fn run(shared: &Shared, mut heard: mpsc::Receiver<Heard>, mut delegated: mpsc::Receiver<TxHash>) {
    let mut relay = Relay { shared, unanchored: Vec::new(), held_back: Vec::new(), shown: ShownBlocks::default() };
    let mut from_wallets = shared.parts.mempool.announcements();
    let mut tick = tokio::time::interval(CHECK_EVERY);
    tick.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        tokio::select! {
            Some(message) = heard.recv() => relay.judge(message).await,
            Some(hash) = delegated.recv() => relay.announce(hash, Way::PublishForReplica).await,
            announced = from_wallets.recv() => match announced {
                Ok(hash) => relay.announce(hash, Way::Publish).await,
                Err(broadcast::error::RecvError::Lagged(count)) => tracing::warn!(count, "transactions came faster than they are gossiped"),
                Err(broadcast::error::RecvError::Closed) => return,
            },
            _ = tick.tick() => relay.check_waiting().await,
        }
    }
}

impl Relay<'_> {
    async fn judge(&mut self, Heard { bytes, ticket, .. }: Heard) {
        match self.shared.parts.mempool.blocking(move |pool| Ok(read(pool, &bytes))).await {
            Ok(Ok(tx)) => self.admit(Unanchored { tx, heard_at: Instant::now(), ticket: Some(ticket) }).await,
            Err(_) => ticket.judge(Verdict::Ignore),
            Ok(Err(penalty)) => {
                metrics::counter!("ollin_p2p_refusals_total", "reason" => "bad_transaction").increment(1);
                ticket.judge(Verdict::Reject(penalty));
            }
        }
    }

    /// Offers a transaction to the pool, or keeps it until its anchor block has come. A dropped ticket ignores its message.
    async fn admit(&mut self, mut waiting: Unanchored) {
        let (hash, GlobalVariables { block_number: anchor, slot, .. }) = (waiting.tx.hash, anchor_of(&waiting.tx));
        if anchor > self.tips().proposed.block {
            // The anchor's checkpoint may reach L1 at the very end of its slot, and is read a moment later.
            let may_come = slot_to_build(&self.shared.schedule).is_some_and(|now| slot <= now && now <= slot.saturating_add(1));
            let bytes = self.unanchored.iter().chain([&waiting]).map(|one| one.tx.size()).sum::<usize>();
            if may_come && self.unanchored.len() < MAX_UNANCHORED && bytes <= MAX_UNANCHORED_BYTES {
                waiting.ticket = waiting.ticket.filter(|_| waiting.heard_at.elapsed() < ANCHOR_PATIENCE);
                self.unanchored.push(waiting);
            }
            return;
        }
        let Unanchored { tx, ticket, .. } = waiting;
        let is_new = self.shared.parts.mempool.blocking(move |pool| pool.admit(&tx)).await;
        if let (Ok(true), Some(ticket)) = (is_new, ticket) {
            self.pass_on(Outgoing { hash, anchor, way: Way::Forward(ticket) }).await;
        }
    }

    async fn announce(&mut self, hash: TxHash, way: Way) {
        failpoint::reach("before-announcing", slot_to_build(&self.shared.schedule).unwrap_or_default()).await;
        if let Ok(Some(tx)) = self.shared.parts.mempool.blocking(move |pool| Ok(pool.body(hash))).await {
            self.pass_on(Outgoing { hash, anchor: anchor_of(&tx).block_number, way }).await;
        }
    }

    async fn check_waiting(&mut self) {
        self.shown.follow(&self.tips(), Instant::now());
        for waiting in std::mem::take(&mut self.unanchored) {
            self.admit(waiting).await;
        }
        for outgoing in std::mem::take(&mut self.held_back) {
            self.pass_on(outgoing).await;
        }
    }

    /// Sends a transaction once official nodes know its anchor block, if it is still valid then.
    async fn pass_on(&mut self, outgoing: Outgoing) {
        let (parts, tips, hash) = (&self.shared.parts, self.tips(), outgoing.hash);
        if outgoing.anchor > tips.proposed.block || !parts.mempool.pool().is_pending(hash) {
            return;
        }
        if outgoing.anchor > tips.checkpointed.block && !self.shown.is_executed_elsewhere(outgoing.anchor, Instant::now()) {
            return self.held_back.extend((self.held_back.len() < MAX_HELD_BACK).then_some(outgoing));
        }
        let may_delegate = match outgoing.way {
            Way::Forward(ticket) => return ticket.judge(Verdict::Accept),
            Way::Publish => true,
            Way::PublishForReplica => false,
        };
        let Ok(Some(bytes)) = parts.mempool.blocking(move |pool| Ok(pool.bytes(hash))).await else { return };
        match parts.network.publish(Topic::Tx, &bytes).await {
            Ok(()) => {}
            Err(PublishError::NoPeers) if may_delegate => self.shared.mirror.delegate(self.shared, hash).await,
            Err(error) => tracing::debug!(%hash, %error, "a transaction is not gossiped"),
        }
    }

    fn tips(&self) -> Tips {
        self.shared.parts.archiver.view().borrow().tips
    }
}

impl ShownBlocks {
    fn follow(&mut self, tips: &Tips, now: Instant) {
        let (on_l1, proposed) = (tips.checkpointed.block, tips.proposed.block);
        self.0.retain(|(block, _)| on_l1 < *block && *block <= proposed);
        if proposed > on_l1 && self.0.back().is_none_or(|(block, _)| *block < proposed) {
            self.0.push_back((proposed, now));
        }
    }

    /// Tells whether a proposed block has been shown here for so long that official nodes have executed it too.
    fn is_executed_elsewhere(&self, block: BlockNumber, now: Instant) -> bool {
        self.0.iter().find(|(shown, _)| *shown >= block).is_some_and(|(_, at)| now >= *at + EXECUTION_ALLOWANCE)
    }
}

/// Reads and checks a gossiped transaction. `Err` has the penalty for a bad one.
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
    fn a_proposed_block_counts_as_known_elsewhere_two_seconds_after_it_was_shown() {
        let (mut shown, start) = (ShownBlocks::default(), Instant::now());
        let at = |second| start + Duration::from_secs(second);
        let tips = |on_l1, proposed| {
            let tip = |block| Tip { block: BlockNumber::new(block), ..Tip::genesis() };
            Tips { checkpointed: tip(on_l1), proposed: tip(proposed), ..Tips::genesis() }
        };
        let known =
            |shown: &ShownBlocks, second| [6, 7, 8].map(|block| shown.is_executed_elsewhere(BlockNumber::new(block), at(second)));
        [(7, 0), (7, 1), (8, 1)].into_iter().for_each(|(proposed, second)| shown.follow(&tips(5, proposed), at(second)));
        assert_eq!([1, 2, 3].map(|second| known(&shown, second)), [[false; 3], [true, true, false], [true; 3]]);
        // The slot is lost, and the next one proposes other blocks under the same numbers.
        [(5, 12), (6, 13)].into_iter().for_each(|(proposed, second)| shown.follow(&tips(5, proposed), at(second)));
        assert_eq!(known(&shown, 14), [false; 3]);
    }
}
