//! Reads L1 for signatures of our attesters that are not ours (safety rule R10): somebody else holds a key.
//!
//! Every checkpoint that was ever proposed counts, whatever became of it: pruned, invalid, or gone with a reorg, its signatures were
//! made; and so does every vote that was counted. So the scan reads logs and calldata by itself and does not follow the archiver's
//! verdict. It begins behind the floor, where the cluster's memory begins, and goes on with every L1 block. Each replica scans, through
//! its own endpoints; what is foreign goes to the leader, and the guard decides.

#[cfg(test)]
mod fuzz;
mod gaps;
pub mod listen;
mod signature;
mod vote;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use alloy_primitives::{Address, B256};
use ollin_archiver::fetch_propose;
use ollin_clock::HeadFeed;
use ollin_consensus::{CommandError, Evidence, Phase, SeenSignature, Sighting, SigningLog};
use ollin_l1::{CheckpointProposed, L1, L1Block, L1Error, Scrutiny, VoteCounted};
use ollin_protocol::units::{L1BlockNumber, Slot};
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

use gaps::Gaps;
use vote::Ballot;

/// Pause between two looks.
const EVERY: Duration = Duration::from_secs(1);
/// L1 blocks in one request for logs.
const BATCH: u64 = 1_000;
/// How many of the last blocks are read again with each new one: an endpoint may know a block before its logs.
const OVERLAP: u64 = 8;
/// How often an endpoint must show that it has logs while the scan is at the head: that costs all logs of one block.
const CHECK_EVERY: Duration = Duration::from_secs(60);
/// How far is read again when the last block that was read is not on L1 any more.
const REWIND: u64 = 64;
/// Transactions that are remembered as read: those of the blocks that may be read again.
const READ: usize = 1_024;
/// Signatures that wait to be reported. With half of it no further transaction is read: one holds those of a committee.
const WAITING: usize = 1_024;

/// The pause before a trace is asked for again is the time that the attempt took, times this, times the number of missing traces. So
/// repeated attempts take a small part of the scan's time.
const TRACE_PAUSE_FACTOR: u32 = 10;

/// A log that was read: its block, its transaction, and which of that transaction's logs it is.
type Read = (L1BlockNumber, B256, Logged);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Logged {
    /// One transaction can propose several times, with an invalidation in between.
    Checkpoint {
        payload_digest: B256,
        attestations_hash: B256,
    },
    Vote {
        contract: Address,
        voter: Address,
    },
}

/// How far a range of blocks was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reading {
    Whole,
    /// No endpoint that answered has all its logs and the traces that they need.
    Partial,
    /// Too many signatures wait to be reported.
    Interrupted,
}

/// Scans for one replica.
pub struct EvidenceScan {
    log: SigningLog,
    l1: L1,
    head: HeadFeed,
    /// The last block that was read.
    read_to: Option<L1Block>,
    read: BTreeSet<Read>,
    /// Checkpoints whose trace could not be had, with the time of the next attempt.
    untraced: BTreeMap<Read, Instant>,
    /// Foreign as far as this replica knows, and not taken in by the log yet.
    waiting: BTreeMap<(Address, Slot, B256), SeenSignature>,
    /// Attesters that were frozen when the present look began.
    frozen: BTreeMap<Address, Slot>,
    /// When an endpoint last showed that it has logs.
    checked: Option<Instant>,
    gaps: Gaps,
    said: Option<String>,
}

impl EvidenceScan {
    /// A scan that has read nothing yet.
    pub fn new(log: SigningLog, l1: L1, head: HeadFeed) -> Self {
        Self {
            log,
            l1,
            head,
            read_to: None,
            read: BTreeSet::new(),
            untraced: BTreeMap::new(),
            waiting: BTreeMap::new(),
            frozen: BTreeMap::new(),
            checked: None,
            gaps: Gaps::default(),
            said: None,
        }
    }

    /// Scans until `shutdown`.
    pub async fn run(mut self, shutdown: CancellationToken) {
        let mut tick = tokio::time::interval(EVERY);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = shutdown.cancelled() => return,
                _ = tick.tick() => {}
            }
            let look = async {
                if let Err(error) = self.read_on().await {
                    let error = error.to_string();
                    if self.said.as_ref() != Some(&error) {
                        tracing::warn!(error, "L1 is not read for foreign signatures: trying again");
                    }
                    self.said = Some(error);
                } else {
                    self.said = None;
                }
                self.report().await;
            };
            tokio::select! {
                () = shutdown.cancelled() => return,
                () = look => {}
            }
        }
    }

    /// Reads the blocks from the last read one to L1's head.
    async fn read_on(&mut self) -> Result<(), L1Error> {
        let Some(head) = self.head.latest() else { return Ok(()) };
        if self.read_to.as_ref().is_some_and(|read_to| read_to.hash == head.hash) {
            return Ok(());
        }
        let view = self.log.view();
        if view.phase != Phase::Open || view.halted.is_some() {
            return Ok(());
        }
        self.frozen = self.frozen();
        let ours: BTreeSet<Address> = self.log.attesters().into_iter().map(|(attester, _)| attester).collect();
        let mut from = self.next_block(&head, view.floor).await?;
        while from <= head.number {
            let to = from.saturating_add(BATCH - 1).min(head.number);
            // Before its logs: if the block is replaced in between, they are read again.
            let Some(block) = self.l1.block_at(to).await? else { return Ok(()) };
            let is_recent = head.number <= from.saturating_add(2 * OVERLAP);
            let is_checked = is_recent && self.checked.is_some_and(|checked| checked.elapsed() < CHECK_EVERY);
            let scrutiny = if is_checked { Scrutiny::Believe } else { Scrutiny::Check };
            match self.read_blocks(from, to, scrutiny, &ours).await? {
                Reading::Interrupted => return Ok(()),
                Reading::Whole if is_checked => {}
                Reading::Whole => self.checked = Some(Instant::now()),
                // The scan goes on: a copy that signs now matters more than one that did.
                Reading::Partial => self.gaps.note(from, to, Instant::now()),
            }
            self.read_to = Some(block);
            from = to.saturating_add(1);
        }
        if let Some((from, to)) = self.gaps.due(Instant::now()) {
            // What was found at the head does not wait for an old range.
            self.report().await;
            if self.read_blocks(from, to, Scrutiny::Check, &ours).await? == Reading::Whole {
                self.gaps.close();
            }
        }
        Ok(())
    }

    async fn read_blocks(
        &mut self,
        from: L1BlockNumber,
        to: L1BlockNumber,
        scrutiny: Scrutiny,
        ours: &BTreeSet<Address>,
    ) -> Result<Reading, L1Error> {
        let checkpoints = self.l1.checkpoints_proposed(from, to, scrutiny).await?;
        let mut is_partial = checkpoints.is_partial;
        for event in checkpoints.events {
            if self.is_full() {
                return Ok(Reading::Interrupted);
            }
            is_partial |= self.read_checkpoint(&event, ours).await? == Reading::Partial;
        }
        let votes = self.l1.votes_counted(from, to, scrutiny).await?;
        for vote in votes.events.iter().filter(|vote| ours.contains(&vote.voter)) {
            if self.is_full() {
                return Ok(Reading::Interrupted);
            }
            self.read_vote(vote, ours).await?;
        }
        Ok(if is_partial || votes.is_partial { Reading::Partial } else { Reading::Whole })
    }

    /// The first block to read: behind the last read one, some way before it if that is gone, or where the memory begins.
    async fn next_block(&self, head: &L1Block, floor: Option<Slot>) -> Result<L1BlockNumber, L1Error> {
        let Some(read_to) = &self.read_to else {
            return self.first_block(head, floor.unwrap_or_default()).await;
        };
        let block = self.l1.block_at(read_to.number).await?;
        let is_there = block.is_some_and(|block| block.hash == read_to.hash);
        Ok(read_to.number.saturating_sub(if is_there { OVERLAP } else { REWIND }))
    }

    /// The first block that can carry a checkpoint of a slot above `floor`.
    async fn first_block(&self, head: &L1Block, floor: Slot) -> Result<L1BlockNumber, L1Error> {
        let first = self.l1.first_block_from(self.l1.schedule().slot_end(floor), head.number).await?;
        tracing::info!(from = %first, to = %head.number, %floor, "reading L1 for signatures of our attesters that are not ours");
        Ok(first)
    }

    async fn read_checkpoint(&mut self, event: &CheckpointProposed, ours: &BTreeSet<Address>) -> Result<Reading, L1Error> {
        let CheckpointProposed { checkpoint, payload_digest, attestations_hash, l1_block, transaction, .. } = *event;
        let key = (l1_block, transaction, Logged::Checkpoint { payload_digest, attestations_hash });
        if self.read.contains(&key) {
            return Ok(Reading::Whole);
        }
        let began = Instant::now();
        self.untraced.retain(|_, next_attempt| began < *next_attempt);
        if self.untraced.contains_key(&key) {
            return Ok(Reading::Partial);
        }
        match fetch_propose(&self.l1, event).await? {
            Ok(call) => {
                for signature in signature::of_attesters(&call, Sighting::L1 { block: l1_block, transaction }, ours) {
                    self.take(signature);
                }
                self.has_read(key);
                Ok(Reading::Whole)
            }
            Err(error) => {
                tracing::warn!(%checkpoint, %error, "the signatures of a checkpoint on L1 cannot be read yet");
                let missing = u32::try_from(self.untraced.len().min(READ) + 1).expect("it is small");
                self.untraced.insert(key, began + began.elapsed() * TRACE_PAUSE_FACTOR * missing);
                Ok(Reading::Partial)
            }
        }
    }

    fn has_read(&mut self, key: Read) {
        self.read.insert(key);
        while self.read.len() > READ {
            self.read.pop_first();
        }
    }

    async fn read_vote(&mut self, vote: &VoteCounted, ours: &BTreeSet<Address>) -> Result<(), L1Error> {
        let VoteCounted { contract, voter, l1_block, transaction } = *vote;
        let key = (l1_block, transaction, Logged::Vote { contract, voter });
        if self.read.contains(&key) {
            return Ok(());
        }
        let found = self.l1.logged_transaction(l1_block, transaction).await?;
        let gone = || L1Error::Malformed { call: "eth_getBlock", reason: format!("no block {l1_block}, whose log was shown") };
        let block = self.l1.block_at(l1_block).await?.ok_or_else(gone)?;
        let Some(slot) = self.l1.schedule().slot_at(block.timestamp) else { return Ok(()) };
        let ballot = Ballot { chain_id: self.l1.constants().chain_id, rollup: self.l1.contracts().rollup, contract, slot };
        let signatures = ballot.of_attesters(&found, Sighting::L1 { block: l1_block, transaction }, ours);
        if signatures.is_empty() {
            tracing::warn!(%voter, %slot, %transaction, "a vote of ours on L1 shows no signature: who holds the key?");
        }
        for signature in signatures {
            self.take(signature);
        }
        self.has_read(key);
        Ok(())
    }

    /// What comes next is read after the report has made room: nothing is passed over.
    fn is_full(&self) -> bool {
        self.waiting.len() >= WAITING / 2
    }

    /// The slots of the last proofs against frozen attesters.
    fn frozen(&self) -> BTreeMap<Address, Slot> {
        self.log.attesters().into_iter().filter_map(|(attester, state)| Some((attester, state.frozen?.duty.slot))).collect()
    }

    fn take(&mut self, signature: SeenSignature) {
        let Evidence { duty, root, .. } = signature.evidence();
        if self.frozen.get(&duty.attester).is_some_and(|known| duty.slot <= *known) {
            return;
        }
        if self.log.no_evidence(signature.evidence()).is_none() && self.waiting.len() < WAITING {
            self.waiting.insert((duty.attester, duty.slot, *root.get()), signature);
        }
    }

    /// Reports what is still foreign. The latest proof is enough for an attester: whoever answers it must know that the copy signs on.
    async fn report(&mut self) {
        let (log, frozen) = (&self.log, self.frozen());
        self.waiting.retain(|(attester, slot, _), signature| {
            frozen.get(attester).is_none_or(|known| known < slot) && log.no_evidence(signature.evidence()).is_none()
        });
        let mut reported = BTreeSet::new();
        for signature in self.waiting.values().rev() {
            let Evidence { duty, root, seen } = signature.evidence();
            if !reported.insert(duty.attester) {
                continue;
            }
            match log.report_signature(*signature).await {
                Ok(()) => tracing::error!(%duty, %root, %seen, "a key of ours has signed elsewhere: its attester is frozen"),
                // This replica is behind; the next look sees the same.
                Err(CommandError::Refused(rejection)) => tracing::debug!(%duty, %rejection, "no evidence"),
                Err(error) => tracing::warn!(%duty, %root, %error, "a foreign signature is not reported yet"),
            }
        }
    }
}
