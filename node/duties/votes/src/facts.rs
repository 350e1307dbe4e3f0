//! Reads in the background what votes need from L1, so that deciding a vote takes few requests and a new leader is ready at once.

use std::collections::BTreeSet;
use std::time::Duration;

use alloy_primitives::{Address, U256};
use ollin_clock::current_slot;
use ollin_l1::{GovernanceRules, L1Error, SlashingRules};
use ollin_protocol::units::{Epoch, L1BlockNumber, Slot};
use ollin_schema::view::SignalState;

use crate::Votes;

/// The interval between checks of whether anything must be read.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The number of L1 blocks whose logs are searched in one step.
const BLOCKS_PER_STEP: u64 = 10_000;
/// The number of the newest L1 blocks that are searched again in the next step, because a reorg may replace them.
const REORG_BLOCKS: u64 = 64;

/// The facts from L1 that change rarely. A field is `None` until it has been read.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct L1Facts {
    pub(crate) governance: Option<GovernanceRules>,
    pub(crate) slashing: Option<SlashingContract>,
    /// The governance payload that was checked last, and whether it may be signalled for.
    pub(crate) payload: Option<(Address, SignalState)>,
    /// The slot in which the rollup became canonical. It is read only if a grace period is configured.
    pub(crate) registered: Option<Slot>,
}

/// The kind of contract that counts the rollup's slashing votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "there is one value in a process")]
pub(crate) enum SlashingContract {
    Tally(SlashingRules),
    /// The rollup has no slasher, or one of another kind.
    Unsupported,
}

/// The task that keeps [`L1Facts`] current.
pub(crate) struct FactsReader<'a> {
    votes: &'a Votes,
    /// The epoch in which the governance contract was last read. Governance can replace it.
    governance_epoch: Option<Epoch>,
    /// The epoch in which the slashing contract was last read. Governance can replace it.
    slashing_epoch: Option<Epoch>,
    /// The slot in which the governance payload was last checked, and that payload.
    payload_checked: Option<(Slot, Address)>,
    submitted: Option<SubmittedPayloads>,
    /// The next L1 block to search for the rollup's registration, or `None` once it is found.
    registration_from: Option<L1BlockNumber>,
    /// The epoch in which the search for the registration last reached the head without finding it.
    unregistered_in: Option<Epoch>,
}

/// The payloads that one contract has submitted to governance, in the L1 blocks before `next_block`.
struct SubmittedPayloads {
    contract: Address,
    payloads: BTreeSet<Address>,
    next_block: L1BlockNumber,
}

impl<'a> FactsReader<'a> {
    pub(crate) fn new(votes: &'a Votes) -> Self {
        let registration_from = Some(votes.l1.constants().l1_start_block);
        Self {
            votes,
            governance_epoch: None,
            slashing_epoch: None,
            payload_checked: None,
            submitted: None,
            registration_from,
            unregistered_in: None,
        }
    }

    /// Reads the facts whenever they are due, and never returns. While one fact cannot be read, the others are still read, but
    /// only once in each L1 slot.
    pub(crate) async fn run(mut self) {
        let schedule = self.votes.l1.schedule();
        let mut warned_in: Option<Epoch> = None;
        loop {
            let mut pause = POLL_INTERVAL;
            if let Some(slot) = current_slot(&schedule) {
                let epoch = schedule.epoch_of(slot);
                let results = [
                    self.read_governance(epoch).await,
                    self.read_slashing(epoch).await,
                    self.check_payload(slot).await,
                    self.find_registration(epoch).await,
                ];
                if let Some(error) = results.into_iter().find_map(Result::err) {
                    if warned_in.replace(epoch) != Some(epoch) {
                        tracing::warn!(%error, "votes may be missed, because L1 cannot be read: check the L1 endpoints");
                    }
                    pause = Duration::from_secs(schedule.ethereum_slot_duration).max(POLL_INTERVAL);
                }
            }
            tokio::time::sleep(pause).await;
        }
    }

    async fn read_governance(&mut self, epoch: Epoch) -> Result<(), L1Error> {
        if self.governance_epoch != Some(epoch) && self.votes.governance_payload().is_some() {
            let rules = self.votes.l1.governance_rules().await?;
            self.votes.facts.send_modify(|facts| facts.governance = Some(rules));
            self.governance_epoch = Some(epoch);
        }
        Ok(())
    }

    async fn read_slashing(&mut self, epoch: Epoch) -> Result<(), L1Error> {
        if self.slashing_epoch != Some(epoch) && self.votes.are_allowed() {
            let contract = self.votes.l1.slashing_rules().await?.map_or(SlashingContract::Unsupported, SlashingContract::Tally);
            if self.votes.facts.borrow().slashing != Some(contract) {
                warn_of_abstention(&contract, self.votes.config.penalty);
            }
            self.votes.facts.send_modify(|facts| facts.slashing = Some(contract));
            self.slashing_epoch = Some(epoch);
        }
        Ok(())
    }

    /// Checks once a slot whether the governance payload may be signalled for. The first check takes several steps on an old
    /// rollup, because it searches all logs since the rollup's start.
    async fn check_payload(&mut self, slot: Slot) -> Result<(), L1Error> {
        let (l1, governance) = (&self.votes.l1, self.votes.facts.borrow().governance);
        let (Some(payload), Some(rules)) = (self.votes.governance_payload(), governance) else { return Ok(()) };
        if self.payload_checked == Some((slot, payload)) {
            return Ok(());
        }
        let state = if rules.instance != l1.contracts().rollup {
            SignalState::OtherRollup
        } else if l1.has_code(payload).await? {
            let Some(is_submitted) = self.search_submitted(rules.contract, payload).await? else { return Ok(()) };
            if is_submitted { SignalState::Submitted } else { SignalState::Signalling }
        } else {
            SignalState::NoCode
        };
        self.votes.facts.send_modify(|facts| facts.payload = Some((payload, state)));
        self.payload_checked = Some((slot, payload));
        Ok(())
    }

    /// Searches the next range of L1 blocks for submitted payloads. Once the search has reached the head, returns whether
    /// `payload` is among them.
    async fn search_submitted(&mut self, contract: Address, payload: Address) -> Result<Option<bool>, L1Error> {
        let l1 = &self.votes.l1;
        let first_block = l1.constants().l1_start_block;
        self.submitted.take_if(|search| search.contract != contract);
        let search = self.submitted.get_or_insert_with(|| SubmittedPayloads {
            contract,
            payloads: BTreeSet::new(),
            next_block: first_block,
        });
        let head = l1.head().await?.number;
        let last_block = search.next_block.saturating_add(BLOCKS_PER_STEP).min(head);
        search.payloads.extend(l1.payloads_submitted(contract, search.next_block.min(last_block), last_block).await?);
        search.next_block = last_block.saturating_sub(REORG_BLOCKS).max(first_block);
        Ok((last_block == head).then(|| search.payloads.contains(&payload)))
    }

    /// Searches the next range of L1 blocks for the moment at which the rollup became canonical. While there is none, the grace
    /// period counts from slot 0, as in the official node, and the search goes on once an epoch.
    async fn find_registration(&mut self, epoch: Epoch) -> Result<(), L1Error> {
        let is_due = self.votes.config.grace_slots > 0 && self.unregistered_in != Some(epoch);
        let (l1, Some(first_block)) = (&self.votes.l1, self.registration_from.filter(|_| is_due)) else { return Ok(()) };
        let head = l1.head().await?.number;
        let last_block = first_block.saturating_add(BLOCKS_PER_STEP).min(head);
        let found = l1.slot_of_registration(first_block.min(last_block), last_block).await?;
        self.registration_from = found.is_none().then_some(last_block.saturating_sub(REORG_BLOCKS));
        if found.is_some() || last_block == head {
            self.unregistered_in = found.is_none().then_some(epoch);
            self.votes.facts.send_modify(|facts| facts.registered = Some(found.unwrap_or_default()));
        }
        Ok(())
    }
}

/// Logs a warning if the cluster would abstain on a single offence, although `penalty` asks for a vote.
fn warn_of_abstention(contract: &SlashingContract, penalty: u128) {
    match contract {
        SlashingContract::Unsupported => {
            tracing::warn!("the rollup has no slashing contract of the tally kind, so the cluster casts no slashing votes");
        }
        SlashingContract::Tally(SlashingRules { amounts: [smallest, ..], .. })
            if penalty > 0 && U256::from(penalty) < *smallest =>
        {
            tracing::warn!(
                %penalty,
                %smallest,
                "one offence gets no vote, because its penalty is below the rollup's smallest: raise SLASH_PROPOSE_INVALID_ATTESTATIONS_PENALTY"
            );
        }
        SlashingContract::Tally(_) => {}
    }
}
