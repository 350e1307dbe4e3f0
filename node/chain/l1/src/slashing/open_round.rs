//! Counts the votes of a slashing round that is still open, as the contract does once the round is executed.
//!
//! The contract counts each committee seat by itself. An attester with seats in several epochs can be slashed once for each seat,
//! and the votes against different seats are never added up.

use std::collections::BTreeMap;

use alloy::primitives::Address;
use alloy::sol_types::SolCall;
use ollin_protocol::units::Epoch;
use ollin_protocol::vote::{SlashLevel, unpack_votes};

use super::abi;
use crate::error::L1Error;

/// The number of polls in a row in which an empty vote is read. After that, the empty votes take turns.
const PROMPT_READS: u32 = 3;

/// The votes that have been read of an open round.
#[derive(Clone, Debug)]
pub(crate) struct OpenRound {
    /// The seats, in the order in which a vote lists them.
    pub(crate) seats: Vec<Seat>,
    /// The number of votes that have been read, which is also the index of the next one.
    read: u64,
    /// The indexes of the votes that named nobody, each with the number of times that it was read. The contract also gives that
    /// answer for a vote that it does not have, and so does a load balancer's member that lags.
    empty: BTreeMap<u64, u32>,
}

/// A place in one epoch's committee.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Seat {
    pub(crate) epoch: Epoch,
    /// The member, or `None` if the epoch has no committee or its escape hatch was open. Nobody is slashed for such an epoch.
    pub(crate) member: Option<Address>,
    /// The numbers of votes for at least the small, at least the medium, and the large amount.
    at_least: [u64; 3],
}

impl OpenRound {
    pub(crate) const fn new(seats: Vec<Seat>) -> Self {
        Self { seats, read: 0, empty: BTreeMap::new() }
    }

    /// Returns the indexes of the votes that a poll should read, if the round has `count` votes.
    pub(super) fn votes_to_read(&self, count: u64) -> Vec<u64> {
        let (recent, older): (Vec<_>, Vec<_>) = self.empty.iter().partition(|(_, reads)| **reads < PROMPT_READS);
        let again = recent.into_iter().chain(older.into_iter().min_by_key(|(_, reads)| **reads));
        (self.read..count).chain(again.map(|(index, _)| *index)).collect()
    }

    /// Adds a vote from [`Self::votes_to_read`], as `getVotes` returns it.
    pub(crate) fn count(&mut self, index: u64, vote: &[u8]) -> Result<(), L1Error> {
        if vote.len().checked_mul(4) != Some(self.seats.len()) {
            let reason = format!("a vote of {} bytes does not fit {} seats", vote.len(), self.seats.len());
            return Err(L1Error::Malformed { call: abi::getVotesCall::SIGNATURE, reason });
        }
        for (seat, level) in self.seats.iter_mut().zip(unpack_votes(vote)) {
            for (votes, least) in seat.at_least.iter_mut().zip([SlashLevel::Small, SlashLevel::Medium, SlashLevel::Large]) {
                *votes += u64::from(level >= least);
            }
        }
        self.read = self.read.max(index + 1);
        let reads = self.empty.remove(&index).unwrap_or_default();
        if vote.iter().all(|byte| *byte == 0) {
            self.empty.insert(index, reads.saturating_add(1));
        }
        Ok(())
    }
}

impl Seat {
    pub(crate) const fn new(epoch: Epoch, member: Option<Address>) -> Self {
        Self { epoch, member, at_least: [0; 3] }
    }

    /// Returns the number of votes for any amount. The seat is slashed if they reach the quorum.
    pub(crate) const fn votes(&self) -> u64 {
        self.at_least[0]
    }

    /// Returns the index of the highest amount that has the `quorum`. While none has, returns the highest that half of the votes
    /// ask for, so that one proposer cannot inflate the amount shown.
    pub(super) fn amount_index(&self, quorum: u64) -> usize {
        let needed = if self.votes() >= quorum { quorum } else { self.votes().div_ceil(2) };
        self.at_least.iter().rposition(|votes| *votes >= needed).unwrap_or_default()
    }
}
