//! Detects that someone else holds one of our attester keys, by scanning L1 for signatures that this cluster did not make (safety
//! rule R10).
//!
//! Every checkpoint that was ever proposed counts, even if it was later pruned, found invalid or lost in a reorg, because its
//! signatures were still made. Every counted vote counts too. The scan therefore reads logs and calldata itself instead of
//! relying on the archiver.
//!
//! On a rollup of 4.1.2, each replica runs an [`EvidenceScan`] through its own L1 endpoints:
//!
//! 1. The scan starts just after the floor, where the cluster's records begin, and then follows each new L1 block.
//! 2. It fetches the calldata of each proposed checkpoint (`signature`) and each counted vote (`vote`), and recovers the signers.
//! 3. It looks up each signature by one of our attesters in the signing log.
//! 4. It reports a signature that the log does not account for to the leader. The guard decides whether to freeze the attester.
//! 5. Blocks for which no endpoint had logs or traces are retried later (`gaps`).
//!
//! For a rollup of any release, [`SignerSearch`] keeps a record of who has attested in the last 128 slots, and knows whether that
//! record is complete and recent (safety rule R37). It has these readers:
//!
//! - The [`check`] module asks it before attesters are bound to the cluster (safety rule R9), as the automatic admission does.
//! - [`OtherSigners`] watches it on a rollup of version 5 or 6. An attestation's slot cannot be proved there, so it freezes nobody,
//!   and only stops the key's proposals (safety rule R29).
//! - The [`EvidenceScan`] takes from it the checkpoints whose logs an endpoint has shown late.

pub mod check;
mod checkpoint;
mod coinbase;
mod completeness;
#[cfg(test)]
mod fuzz;
mod gaps;
mod other_signer;
mod proposal_stop;
mod recent_use;
mod record;
#[cfg(test)]
mod recorded_v6;
mod search;
mod signature;
mod vote;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use alloy_primitives::{Address, B256};
use ollin_archiver::fetch_propose;
use ollin_clock::HeadFeed;
use ollin_consensus::{CommandError, DutyKind, ForeignSignature, SeenSignature, SetupPhase, Sighting, SigningLog};
use ollin_l1::{CheckpointProposed, L1, L1Block, L1Error, LogCheck, RetryBackoff, RollupBasics, VoteContracts, VoteCounted};
use ollin_protocol::units::{L1BlockNumber, Slot};
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

pub use checkpoint::{AttestationValidity, Checkpoint};
pub use completeness::explains_tip;
use gaps::Gaps;
use other_signer::OtherSignerCheck;
pub use other_signer::{OtherSigners, UnprovenAttestation};
pub use proposal_stop::{OpenFindings, ProposalStopper, Testifier, Testimonies, Testimony, name_hash};
pub use recent_use::{ObservedAttestation, RecentUse, Uncertainty, last_closed_slot};
pub use record::{CheckpointSigners, RECENT_SLOTS, SignerRecord};
pub use search::SignerSearch;
use vote::VoteContext;

/// The interval between scans for new L1 blocks.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of L1 blocks in one request for logs.
const MAX_BLOCKS_PER_REQUEST: u64 = 1_000;
/// The number of recent blocks that are read again with each new block. An endpoint may serve a block before it serves the
/// block's logs.
const OVERLAP_BLOCKS: u64 = 8;
/// The interval between checks that an endpoint really serves logs, while the scan is at the L1 head. A check is costly because
/// it downloads all logs of one block.
const ENDPOINT_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The number of blocks that are read again after a reorg has removed the last scanned block.
const REORG_REWIND_BLOCKS: u64 = 64;
/// The maximum number of processed L1 events that are remembered, so that they are skipped when recent blocks are read again.
const MAX_PROCESSED_EVENTS: usize = 1_024;
/// The maximum number of foreign signatures queued for reporting to the leader. Scanning pauses when the queue is half full,
/// because one L1 transaction can add a whole committee's signatures.
const MAX_QUEUED_SIGNATURES: usize = 1_024;

/// The factor for the delay before a failed request for an L1 transaction's trace is retried. The delay is the request's
/// duration, times this factor, times the number of traces that are missing. Retries therefore take only a small part of the
/// scan's time.
const TRACE_BACKOFF_FACTOR: u32 = 10;

/// The identity of a processed L1 event: its block number, its transaction hash, and which event of that transaction it is.
type ScannedEventKey = (L1BlockNumber, B256, ScannedEvent);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ScannedEvent {
    /// The rollup logged a proposed checkpoint. The fields identify the checkpoint within its L1 transaction, which can propose
    /// several if it invalidates each before the next.
    Checkpoint {
        payload_digest: B256,
        attestations_hash: B256,
    },
    Vote {
        contract: Address,
        voter: Address,
    },
}

/// The outcome of scanning a range of L1 blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ScanOutcome {
    Whole,
    /// No reachable endpoint had all of the range's logs and the transaction traces needed to decode them.
    Partial,
    /// The scan paused because too many foreign signatures are waiting to be reported to the leader.
    Interrupted,
}

/// A task that scans a rollup of 4.1.2 for signatures by our attesters that this cluster did not make. Each replica runs one.
pub struct EvidenceScan {
    other_signers: OtherSignerCheck,
    log: SigningLog,
    l1: L1,
    head: HeadFeed,
    /// The number of the last addition to the record of recent signers that the scan has considered.
    last_addition: u64,
    /// The last L1 block that was scanned.
    read_to: Option<L1Block>,
    read: BTreeSet<ScannedEventKey>,
    /// The checkpoints whose transaction trace could not be fetched, each with the time of its next retry.
    untraced: BTreeMap<ScannedEventKey, Instant>,
    /// The signatures by our attesters that were found on L1 without a matching claim in the signing log, and that have not been
    /// recorded as evidence yet. The key is the attester, the slot and the signing root.
    waiting: BTreeMap<(Address, Slot, B256), SeenSignature>,
    /// The attesters that were frozen when the current scan began, each with the slot of its latest evidence.
    frozen: BTreeMap<Address, Slot>,
    /// The last time that an L1 endpoint was verified to return logs. An endpoint that returns none would hide every checkpoint
    /// from the scan.
    checked: Option<Instant>,
    gaps: Gaps,
    vote_contracts: VoteContracts,
    vote_contracts_read_at: Option<L1BlockNumber>,
    /// True if the last lookup of the vote contracts has reverted.
    lacks_vote_contracts: bool,
    /// The first block that was scanned without them. The blocks from there on are scanned again once a lookup succeeds.
    votes_unread_from: Option<L1BlockNumber>,
    backoff: RetryBackoff,
    last_logged_error: Option<String>,
}

impl EvidenceScan {
    /// Creates a scan of the cluster's first rollup, which must be of release 4.1.2. It starts just after the signing log's floor,
    /// where the cluster's records begin.
    pub fn new(log: SigningLog, l1: L1, head: HeadFeed, results: OtherSigners) -> Self {
        Self {
            other_signers: OtherSignerCheck::new(l1.contracts().rollup, l1.schedule(), results),
            backoff: RetryBackoff::new(&l1.schedule()),
            log,
            l1,
            head,
            last_addition: 0,
            read_to: None,
            read: BTreeSet::new(),
            untraced: BTreeMap::new(),
            waiting: BTreeMap::new(),
            frozen: BTreeMap::new(),
            checked: None,
            gaps: Gaps::default(),
            vote_contracts: VoteContracts::default(),
            vote_contracts_read_at: None,
            lacks_vote_contracts: false,
            votes_unread_from: None,
            last_logged_error: None,
        }
    }

    /// Scans L1 until `shutdown` is cancelled. `search` has the record of recent signers for `rollup`.
    pub async fn run(mut self, rollup: &RollupBasics, search: &SignerSearch, shutdown: CancellationToken) {
        let mut tick = tokio::time::interval(SCAN_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = shutdown.cancelled() => return,
                _ = tick.tick() => {}
            }
            let look = async {
                self.scan_with_backoff().await;
                self.read_missed_checkpoints(rollup, search).await;
                self.report().await;
                self.other_signers.report().await;
            };
            tokio::select! {
                () = shutdown.cancelled() => return,
                () = look => {}
            }
        }
    }

    async fn scan_with_backoff(&mut self) {
        if !self.backoff.is_over() {
            return;
        }
        let error = self.scan_to_head().await.err().map(|error| error.to_string());
        if let Some(error) = &error {
            self.backoff.record_failure();
            if self.last_logged_error.as_ref() != Some(error) {
                tracing::warn!(error, "cannot scan L1 for foreign signatures, retrying");
            }
        } else {
            self.backoff.reset();
        }
        self.last_logged_error = error;
    }

    /// Scans from the last scanned block up to the L1 head. If a retry is due, it then scans one older block range again, for
    /// which logs or traces were missing.
    async fn scan_to_head(&mut self) -> Result<(), L1Error> {
        let Some(head) = self.head.latest() else { return Ok(()) };
        if self.read_to.as_ref().is_some_and(|read_to| read_to.hash == head.hash) {
            return Ok(());
        }
        let view = self.log.view();
        if view.phase != SetupPhase::Open || view.halted.is_some() {
            return Ok(());
        }
        // Governance can replace the contracts. The blocks that are read again cover the time until that is noticed.
        if self.vote_contracts_read_at.is_none_or(|read| read.get().abs_diff(head.number.get()) >= OVERLAP_BLOCKS) {
            self.read_vote_contracts().await?;
            self.vote_contracts_read_at = Some(head.number);
        }
        self.frozen = self.frozen();
        let ours: BTreeSet<Address> = self.log.attesters().into_iter().map(|(attester, _)| attester).collect();
        let mut from = self.next_block(&head, view.floor).await?;
        if self.lacks_vote_contracts {
            self.votes_unread_from.get_or_insert(from);
        } else if let Some(unread_from) = self.votes_unread_from.take() {
            self.gaps.note(unread_from, head.number, Instant::now());
        }
        while from <= head.number {
            let to = from.saturating_add(MAX_BLOCKS_PER_REQUEST - 1).min(head.number);
            // Fetch the block before its logs. If a reorg replaces it in between, the next scan sees a different hash and reads
            // the logs again.
            let block = if to == head.number { Some(head) } else { self.l1.block_at(to).await? };
            let Some(block) = block else { return Ok(()) };
            let is_recent = head.number <= from.saturating_add(2 * OVERLAP_BLOCKS);
            let is_checked = is_recent && self.checked.is_some_and(|checked| checked.elapsed() < ENDPOINT_CHECK_INTERVAL);
            let scrutiny = if is_checked { LogCheck::Trust } else { LogCheck::DetectPruning };
            match self.read_blocks(from, to, scrutiny, &ours).await? {
                ScanOutcome::Interrupted => return Ok(()),
                ScanOutcome::Whole if is_checked => {}
                ScanOutcome::Whole => self.checked = Some(Instant::now()),
                // Record the gap and continue. Catching a second key holder that signs now matters more than one that signed in
                // the past.
                ScanOutcome::Partial => self.gaps.note(from, to, Instant::now()),
            }
            self.read_to = Some(block);
            from = to.saturating_add(1);
        }
        if let Some((from, to)) = self.gaps.due(Instant::now()) {
            // Report findings from the new blocks first, so that retrying an old range does not delay them.
            self.report().await;
            if self.read_blocks(from, to, LogCheck::DetectPruning, &ours).await? == ScanOutcome::Whole {
                self.gaps.close();
            }
        }
        Ok(())
    }

    /// Looks up the vote contracts. A lookup that reverts must not keep the scan from the checkpoints.
    async fn read_vote_contracts(&mut self) -> Result<(), L1Error> {
        match self.l1.vote_contracts_to_scan().await {
            Ok(contracts) => {
                self.vote_contracts = contracts;
                self.lacks_vote_contracts = false;
            }
            Err(error) if error.is_revert_or_missing_contract() => {
                if !std::mem::replace(&mut self.lacks_vote_contracts, true) {
                    tracing::warn!(%error, "cannot find the vote contracts, so foreign votes may go unnoticed");
                }
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Reads the checkpoints that the record of recent signers has, and that the scan has passed without seeing them. The record
    /// notices when an endpoint's logs lag behind its blocks, and the scan does not.
    async fn read_missed_checkpoints(&mut self, rollup: &RollupBasics, search: &SignerSearch) {
        let Some(read_to) = self.read_to else { return };
        for checkpoint in search.added_after(rollup, self.last_addition) {
            if checkpoint.event.l1_block > read_to.number || self.is_full() {
                return;
            }
            self.last_addition = checkpoint.addition;
            if Some(checkpoint.slot) <= self.log.view().floor {
                continue;
            }
            let ours = self.log.attesters().into_iter().map(|(attester, _)| attester).collect();
            if !matches!(self.read_checkpoint(&checkpoint.event, &ours).await, Ok(ScanOutcome::Whole)) {
                self.gaps.note(checkpoint.event.l1_block, checkpoint.event.l1_block, Instant::now());
            }
        }
    }

    async fn read_blocks(
        &mut self,
        from: L1BlockNumber,
        to: L1BlockNumber,
        scrutiny: LogCheck,
        ours: &BTreeSet<Address>,
    ) -> Result<ScanOutcome, L1Error> {
        let checkpoints = self.l1.checkpoints_proposed(from, to, scrutiny).await?;
        let mut is_partial = checkpoints.is_partial;
        for event in checkpoints.events {
            if self.is_full() {
                return Ok(ScanOutcome::Interrupted);
            }
            is_partial |= self.read_checkpoint(&event, ours).await? == ScanOutcome::Partial;
        }
        let votes = self.l1.votes_counted(self.vote_contracts, from, to, scrutiny).await?;
        for vote in votes.events.iter().filter(|vote| ours.contains(&vote.voter)) {
            if self.is_full() {
                return Ok(ScanOutcome::Interrupted);
            }
            self.read_vote(vote, ours).await?;
        }
        Ok(if is_partial || votes.is_partial { ScanOutcome::Partial } else { ScanOutcome::Whole })
    }

    /// Returns the first block to scan. This is shortly before the last scanned block, or further back if a reorg removed that
    /// block. The very first scan starts just after `floor`.
    async fn next_block(&self, head: &L1Block, floor: Option<Slot>) -> Result<L1BlockNumber, L1Error> {
        let Some(read_to) = &self.read_to else {
            return self.first_block(head, floor.unwrap_or_default()).await;
        };
        let is_there = self.l1.follower().leads_to(*read_to, *head).await?;
        Ok(read_to.number.saturating_sub(if is_there { OVERLAP_BLOCKS } else { REORG_REWIND_BLOCKS }))
    }

    /// Returns the first L1 block that can contain a checkpoint of a slot above `floor`.
    async fn first_block(&self, head: &L1Block, floor: Slot) -> Result<L1BlockNumber, L1Error> {
        let first = self.l1.first_block_from(self.l1.schedule().slot_end(floor), head.number).await?;
        tracing::info!(from = %first, to = %head.number, %floor, "reading L1 for signatures of our attesters that are not ours");
        Ok(first)
    }

    async fn read_checkpoint(&mut self, event: &CheckpointProposed, ours: &BTreeSet<Address>) -> Result<ScanOutcome, L1Error> {
        let CheckpointProposed { checkpoint, payload_digest, attestations_hash, l1_block, transaction, .. } = *event;
        let key = (l1_block, transaction, ScannedEvent::Checkpoint { payload_digest, attestations_hash });
        if self.read.contains(&key) {
            return Ok(ScanOutcome::Whole);
        }
        let seen = Sighting::L1 { block: l1_block, transaction };
        let began = Instant::now();
        self.untraced.retain(|_, next_attempt| began < *next_attempt);
        if self.untraced.contains_key(&key) {
            return Ok(ScanOutcome::Partial);
        }
        match fetch_propose(&self.l1, event).await? {
            Ok(call) => {
                for signature in signature::of_attesters(&call, seen, ours) {
                    self.queue_if_foreign(signature);
                }
                self.mark_processed(key);
                Ok(ScanOutcome::Whole)
            }
            Err(error) => {
                tracing::warn!(%checkpoint, %error, "the signatures of a checkpoint on L1 cannot be read yet");
                let missing = u32::try_from(self.untraced.len().min(MAX_PROCESSED_EVENTS) + 1).expect("it is small");
                self.untraced.insert(key, began + began.elapsed() * TRACE_BACKOFF_FACTOR * missing);
                Ok(ScanOutcome::Partial)
            }
        }
    }

    fn mark_processed(&mut self, key: ScannedEventKey) {
        self.read.insert(key);
        while self.read.len() > MAX_PROCESSED_EVENTS {
            self.read.pop_first();
        }
    }

    async fn read_vote(&mut self, vote: &VoteCounted, ours: &BTreeSet<Address>) -> Result<(), L1Error> {
        let VoteCounted { contract, voter, l1_block, transaction } = *vote;
        let key = (l1_block, transaction, ScannedEvent::Vote { contract, voter });
        if self.read.contains(&key) {
            return Ok(());
        }
        let found = self.l1.logged_transaction(l1_block, transaction).await?;
        let gone = || L1Error::Malformed { call: "eth_getBlock", reason: format!("no block {l1_block}, whose log was shown") };
        let block = self.l1.block_at(l1_block).await?.ok_or_else(gone)?;
        let Some(slot) = self.l1.schedule().slot_at(block.timestamp) else { return Ok(()) };
        let ballot = VoteContext { chain_id: self.l1.constants().chain_id, rollup: self.l1.contracts().rollup, contract, slot };
        let signatures = ballot.of_attesters(&found, Sighting::L1 { block: l1_block, transaction }, ours);
        if signatures.is_empty() {
            tracing::warn!(%voter, %slot, %transaction, "L1 counted a vote by our attester, but no signature for it was found in the transaction: check who else holds the key");
        }
        for signature in signatures {
            self.queue_if_foreign(signature);
        }
        self.mark_processed(key);
        Ok(())
    }

    /// Checks whether so many foreign signatures are waiting to be reported that scanning must pause. Scanning resumes once they
    /// are reported, so no signature is skipped.
    fn is_full(&self) -> bool {
        self.waiting.len() >= MAX_QUEUED_SIGNATURES / 2
    }

    /// Returns the frozen attesters, each with the slot of the latest evidence against it.
    fn frozen(&self) -> BTreeMap<Address, Slot> {
        self.log.attesters().into_iter().filter_map(|(attester, state)| Some((attester, state.frozen?.duty.slot))).collect()
    }

    fn queue_if_foreign(&mut self, signature: SeenSignature) {
        let ForeignSignature { duty, root, .. } = signature.evidence();
        if self.frozen.get(&duty.attester).is_some_and(|known| duty.slot <= *known) {
            return;
        }
        if self.log.evidence_rejection(signature.evidence()).is_some() {
            // An attestation just below an admitted key's floor freezes nobody, but may deserve a warning.
            if duty.kind == DutyKind::Attestation {
                self.other_signers.queue(*signature.evidence());
            }
        } else if self.waiting.len() < MAX_QUEUED_SIGNATURES {
            self.waiting.insert((duty.attester, duty.slot, *root.get()), signature);
        }
    }

    /// Reports to the leader the queued signatures that still have no matching claim in the signing log. Only the latest
    /// signature per attester is sent, because it shows the operator how recently someone else used the key.
    async fn report(&mut self) {
        let (log, frozen) = (&self.log, self.frozen());
        self.waiting.retain(|(attester, slot, _), signature| {
            frozen.get(attester).is_none_or(|known| known < slot) && log.evidence_rejection(signature.evidence()).is_none()
        });
        let mut reported = BTreeSet::new();
        for signature in self.waiting.values().rev() {
            let ForeignSignature { duty, root, seen } = signature.evidence();
            if !reported.insert(duty.attester) {
                continue;
            }
            match log.report_signature(*signature).await {
                Ok(()) => tracing::error!(%duty, %root, %seen, "a key of ours has signed elsewhere: its attester is frozen"),
                // The leader refused the report because this replica's log is behind. The next scan checks the signature again.
                Err(CommandError::Refused(rejection)) => {
                    tracing::debug!(%duty, %rejection, "the log rejected the signature as evidence")
                }
                Err(error) => tracing::warn!(%duty, %root, %error, "cannot report a foreign signature, will retry"),
            }
        }
    }
}
