//! Finds the slashing votes that name given attesters, on a rollup of any release.
//!
//! Each poll reads the state of the newest L1 block through getters, so it needs neither logs nor old state. It starts from the
//! result of the latest poll whose block is still in the chain, so a vote is read once unless a reorg replaces that poll's block.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use alloy::eips::BlockId;
use alloy::primitives::{Address, U256};
use ollin_protocol::units::Epoch;

use super::abi;
use super::reader::SlashingReader;
use super::rounds::{ExecutedSlash, NamedSeat, Poll, Rounds};
use crate::block::L1Block;
use crate::contract::IRollup;
use crate::error::L1Error;
use crate::rollup_basics::RollupBasics;

/// The number of polls whose results are kept. After a reorg that replaces all of their blocks, everything is read again.
const KEPT_POLLS: usize = 8;

/// A reader of one rollup's slashing rounds, which remembers what it has read.
#[derive(Debug)]
pub struct SlashingWatch {
    l1: RollupBasics,
    pause: Duration,
    /// The blocks of the latest polls with what was known after each, oldest first.
    history: VecDeque<(L1Block, Contracts)>,
}

/// The way in which a rollup slashes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SlashingKind {
    /// The rollup has no slasher.
    #[default]
    Absent,
    /// Proposers vote on each committee seat.
    Tally,
    /// Proposers vote for whole payloads, which only 4.x offers. Such votes are not read.
    Other,
}

/// The contracts that can slash on a rollup.
#[derive(Clone, Debug, Default)]
struct Contracts {
    kind: SlashingKind,
    tallies: Vec<Rounds>,
    /// The epoch in which the contracts were last looked up. Governance can replace them.
    found_in: Option<Epoch>,
}

impl SlashingWatch {
    /// Creates a watch that waits for `pause` before each contract call, so that catching up does not exhaust a provider's rate limit.
    pub const fn new(l1: RollupBasics, pause: Duration) -> Self {
        Self { l1, pause, history: VecDeque::new() }
    }

    /// Reads what has happened to `attesters` up to the L1 block `head`.
    ///
    /// # Errors
    /// [`L1Error`] if L1 or a contract cannot be read. What has been read so far is kept.
    pub async fn poll(&mut self, head: L1Block, attesters: &BTreeSet<Address>) -> Result<SlashingKind, L1Error> {
        let mut contracts = self.latest_in_chain(head).await?;
        let schedule = self.l1.schedule();
        let poll = Poll {
            reader: SlashingReader { l1: &self.l1.reader, block: BlockId::hash(head.hash), pause: self.pause },
            rollup: self.l1.rollup().address,
            head,
            slot: schedule.slot_at(head.timestamp).unwrap_or_default(),
            attesters,
        };
        let result = contracts.update(&poll, schedule.epoch_of(poll.slot)).await.map(|()| contracts.kind);
        self.history.pop_back_if(|(block, _)| *block == head);
        self.history.push_back((head, contracts));
        if self.history.len() > KEPT_POLLS {
            self.history.pop_front();
        }
        result
    }

    /// Returns the seats of `attesters` that votes name, as far as the polls have read.
    pub fn named(&self, attesters: &BTreeSet<Address>) -> Vec<NamedSeat> {
        let tallies = self.history.back().into_iter().flat_map(|(_, contracts)| &contracts.tallies);
        tallies.flat_map(|rounds| rounds.named(attesters, &self.l1.schedule())).collect()
    }

    /// Returns the slashes of `attesters` that the polls have seen executed, until their rounds expire.
    pub fn executed(&self, attesters: &BTreeSet<Address>) -> Vec<ExecutedSlash> {
        let tallies = self.history.back().into_iter().flat_map(|(_, contracts)| &contracts.tallies);
        tallies.flat_map(Rounds::executed).filter(|slash| attesters.contains(&slash.attester)).collect()
    }

    /// Forgets the polls whose blocks do not lead to `head`, and returns the result of the latest one that remains.
    async fn latest_in_chain(&mut self, head: L1Block) -> Result<Contracts, L1Error> {
        while let Some((block, contracts)) = self.history.back() {
            if self.l1.follower().leads_to(*block, head).await? {
                return Ok(contracts.clone());
            }
            self.history.pop_back();
        }
        Ok(Contracts::default())
    }
}

impl Contracts {
    async fn update(&mut self, poll: &Poll<'_>, epoch: Epoch) -> Result<(), L1Error> {
        if self.found_in != Some(epoch) {
            self.find(poll).await?;
            self.found_in = Some(epoch);
        }
        for rounds in &mut self.tallies {
            rounds.update(poll).await?;
        }
        Ok(())
    }

    /// Looks up the rollup's slasher. In versions 5 and 6, a slasher that has been replaced can still slash for some time.
    async fn find(&mut self, poll: &Poll<'_>) -> Result<(), L1Error> {
        let current = poll.reader.call(poll.rollup, IRollup::getSlasherCall {}).await?;
        let replaced = poll.reader.call_if_present(poll.rollup, abi::getLegacySlasherCall {}).await?;
        let replaced = replaced.filter(|old| old.slasher != current && old.authorizedUntil >= U256::from(poll.head.timestamp));
        let slashers: Vec<_> =
            [current].into_iter().chain(replaced.map(|old| old.slasher)).filter(|one| !one.is_zero()).collect();
        self.tallies.retain(|rounds| slashers.contains(&rounds.rules.slasher));
        for slasher in &slashers {
            if self.tallies.iter().all(|rounds| rounds.rules.slasher != *slasher) {
                let rules = poll.reader.rules(*slasher).await?;
                self.tallies.extend(rules.map(Rounds::new));
            }
        }
        self.kind = match slashers.len() {
            0 => SlashingKind::Absent,
            count if count == self.tallies.len() => SlashingKind::Tally,
            _ => SlashingKind::Other,
        };
        Ok(())
    }
}
