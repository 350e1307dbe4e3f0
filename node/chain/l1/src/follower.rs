//! The one task that follows L1's head. The periodic readers of L1 take the head, and the blocks before it, from here.
//!
//! 1. [`ArrivalSchedule`] learns when blocks reach the preferred endpoint, so that most blocks take one request.
//! 2. Every other endpoint is asked once a block. Each endpoint's own answer reaches the verified clock (safety rules R7 and R36),
//!    and shows whether the endpoint lags.
//! 3. [`RecentBlocks`] keeps the blocks that lead to the head, and so decides what a reorg has removed.
//! 4. A [`SlotTicker`] wakes each reader once a slot.

mod arrival;
mod recent_blocks;
mod ticker;

use std::time::Duration;

use alloy::eips::BlockId;
use alloy::primitives::B256;
use ollin_protocol::units::L1BlockNumber;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::block::{BlockHeader, L1Block};
use crate::error::L1Error;
use crate::probe::probe_each_block;
use crate::reader::ContractReader;
use arrival::ArrivalSchedule;
use recent_blocks::RecentBlocks;
pub use ticker::{RetryBackoff, SlotTicker};

/// The longest time between two requests for an endpoint's head.
const MAX_BLOCK_TIME_S: u64 = 12;

/// The owner of the task that follows L1's head. Dropping it stops the task.
#[derive(Debug)]
pub struct HeadFollower {
    reader: ContractReader,
    blocks: watch::Receiver<RecentBlocks>,
    /// The newest block that another replica has seen.
    announced: watch::Sender<L1BlockNumber>,
    _task: JoinSet<()>,
}

/// A subscription to the heads that a [`HeadFollower`] finds.
#[derive(Clone, Debug)]
pub struct HeadUpdates(watch::Receiver<RecentBlocks>);

impl HeadFollower {
    pub(crate) fn start(reader: ContractReader, block_time_s: u64) -> Self {
        let block_time = Duration::from_secs(block_time_s.clamp(1, MAX_BLOCK_TIME_S));
        let (publisher, blocks) = watch::channel(RecentBlocks::default());
        let (announced, announcements) = watch::channel(L1BlockNumber::new(0));
        let following = follow(reader.clone(), block_time, publisher, announcements);
        let probing = probe_each_block(reader.pool.clone(), block_time);
        let mut task = JoinSet::new();
        task.spawn(async move {
            tokio::join!(following, probing);
        });
        Self { reader, blocks, announced, _task: task }
    }

    pub fn subscribe(&self) -> HeadUpdates {
        HeadUpdates(self.blocks.clone())
    }

    /// Reports that another replica has seen the block `number`. This only makes the follower ask its own endpoint sooner.
    /// Replicas compare the times at which they see a block, so a late request would look like a late endpoint.
    pub fn announce(&self, number: L1BlockNumber) {
        self.announced.send_if_modified(|known| std::mem::replace(known, number) < number);
    }

    /// Returns the latest head that was found. It makes a request only if there is none yet.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn head(&self) -> Result<L1Block, L1Error> {
        let known = self.blocks.borrow().head();
        if let Some(head) = known { Ok(head) } else { self.reader.existing_block(BlockId::latest()).await }
    }

    /// Returns the block with this hash, if it is one of the recent blocks that lead to the head.
    pub fn recent_block(&self, hash: B256) -> Option<L1Block> {
        self.blocks.borrow().find(hash)
    }

    /// Checks whether `block` is `head` or one of its ancestors. It makes a request only if the recent blocks do not show that.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn leads_to(&self, block: L1Block, head: L1Block) -> Result<bool, L1Error> {
        if block.number >= head.number {
            return Ok(block == head);
        }
        let kept = self.blocks.borrow().ancestor(block.number, head.hash);
        match kept {
            Some(kept) => Ok(kept == block),
            None => Ok(self.reader.existing_block(BlockId::number(block.number.get())).await? == block),
        }
    }
}

impl HeadUpdates {
    /// Returns the latest head, or `None` before the first response from L1.
    pub fn latest(&self) -> Option<L1Block> {
        self.0.borrow().head()
    }

    /// Waits for another head. Never returns once the follower has stopped.
    pub async fn changed(&mut self) {
        if self.0.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

async fn follow(
    reader: ContractReader,
    block_time: Duration,
    blocks: watch::Sender<RecentBlocks>,
    mut announcements: watch::Receiver<L1BlockNumber>,
) {
    let mut schedule = ArrivalSchedule::new(block_time, Instant::now());
    loop {
        tokio::select! {
            () = sleep_until(schedule.next_request()) => {
                let sent = Instant::now();
                let answer = reader.block_fields::<BlockHeader>(BlockId::latest()).await;
                let header = answer.inspect_err(|error| tracing::debug!(%error, "cannot read the L1 head")).ok().flatten();
                schedule.record_answer(sent, header.map(|header| header.block().timestamp));
                if let Some(header) = header {
                    blocks.send_if_modified(|blocks| blocks.set_head(header.block(), header.parent_hash));
                }
            }
            Ok(()) = announcements.changed() => {
                if blocks.borrow().head().is_some_and(|head| head.number < *announcements.borrow()) {
                    schedule.record_announcement(Instant::now());
                }
            }
        }
    }
}
