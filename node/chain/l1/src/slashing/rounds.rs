//! Follows the rounds of one slashing contract, from their first vote until they are executed or expire.

use std::collections::{BTreeMap, BTreeSet};

use alloy::primitives::{Address, U256};
use alloy::sol_types::SolCall;
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{Epoch, Slot};

use super::open_round::{OpenRound, Seat};
use super::reader::SlashingReader;
use super::{SlashingRules, abi};
use crate::block::L1Block;
use crate::error::L1Error;
use crate::escape_hatch;

/// The rounds of one slashing contract, as far as they have been read.
#[derive(Clone, Debug)]
pub(super) struct Rounds {
    pub(super) rules: SlashingRules,
    /// The open round once it has a vote, and the closed rounds that have been read.
    rounds: BTreeMap<u64, Round>,
    /// The slot from which the round that has closed last is tallied again.
    next_tally: Slot,
}

/// The inputs of one poll.
pub(super) struct Poll<'a> {
    pub(super) reader: SlashingReader<'a>,
    pub(super) rollup: Address,
    pub(super) head: L1Block,
    /// The slot of `head`.
    pub(super) slot: Slot,
    pub(super) attesters: &'a BTreeSet<Address>,
}

/// A committee seat of a watched attester that slashing votes name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NamedSeat {
    pub attester: Address,
    pub round: u64,
    pub stage: RoundStage,
    /// The amount at stake, in the smallest unit of the staking token.
    pub amount: U256,
    pub quorum: u64,
    /// The Unix time from which the round takes no more votes.
    pub closes_at: u64,
    /// The Unix time from which the round can be executed.
    pub executable_from: u64,
    /// The Unix time from which the round can no longer be executed.
    pub expires_at: u64,
}

impl NamedSeat {
    /// Checks whether the votes that are known can no longer slash the seat at the Unix time `now`.
    pub const fn is_over(&self, now: u64) -> bool {
        let lacks_quorum = matches!(self.stage, RoundStage::Open { votes, .. } if votes < self.quorum);
        now >= self.expires_at || (lacks_quorum && now >= self.closes_at)
    }
}

/// A slash of a watched attester that has been carried out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ExecutedSlash {
    /// The contract, its round and the position among the round's slashes, which together identify the slash.
    pub contract: Address,
    pub round: u64,
    pub position: usize,
    pub attester: Address,
    /// The amount, in the smallest unit of the staking token.
    pub amount: U256,
}

/// The stage of a round, with what is known of a seat in that stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoundStage {
    /// The round takes votes, and `votes` of them name the attester's seat in `epoch`.
    Open { epoch: Epoch, votes: u64 },
    /// The round has closed with a quorum. `payload` is the address by which a veto names the round's slashes, once it has
    /// been read.
    Closed { payload: Option<Address>, is_vetoed: bool },
}

#[derive(Clone, Debug)]
enum Round {
    Open(OpenRound),
    /// The round is closed, and its execution would slash somebody.
    Agreed(AgreedRound),
    /// The round was executed while it was watched, with these slashes.
    Executed(Vec<(Address, U256)>),
    /// The round is closed, and slashes nobody or was executed before it was watched.
    Finished,
}

#[derive(Clone, Debug)]
struct AgreedRound {
    slashes: Vec<(Address, U256)>,
    /// The latest check for a veto and an execution. It is `None` while the round names no watched attester.
    check: Option<VetoCheck>,
}

#[derive(Clone, Copy, Debug)]
struct VetoCheck {
    slot: Slot,
    payload: Address,
    is_vetoed: bool,
}

impl Round {
    fn slashes(&self) -> &[(Address, U256)] {
        match self {
            Self::Agreed(AgreedRound { slashes, .. }) | Self::Executed(slashes) => slashes,
            Self::Open(_) | Self::Finished => &[],
        }
    }

    fn total_amount(&self) -> U256 {
        self.slashes().iter().fold(U256::ZERO, |total, (_, amount)| total.saturating_add(*amount))
    }
}

impl Rounds {
    pub(super) const fn new(rules: SlashingRules) -> Self {
        Self { rules, rounds: BTreeMap::new(), next_tally: Slot::new(0) }
    }

    /// Reads what is new. After an error, the next call goes on where this one has stopped.
    pub(super) async fn update(&mut self, poll: &Poll<'_>) -> Result<(), L1Error> {
        let current = self.rules.round_of(poll.slot);
        let oldest = current.saturating_sub(self.rules.lifetime);
        self.rounds.retain(|round, _| (oldest..=current).contains(round));
        // A vote that cannot be read must not hide the closed rounds.
        let counted = self.count_new_votes(poll, current).await;
        for round in oldest..current {
            if matches!(self.rounds.get(&round), None | Some(Round::Open(_))) {
                let closed = self.read_closed(poll, round).await?;
                self.rounds.insert(round, closed);
                self.next_tally = poll.slot.saturating_add(1);
            } else if round + 1 == current && poll.slot >= self.next_tally {
                self.tally_again(poll, round).await?;
            }
        }
        for round in self.due_for_check(poll.attesters) {
            self.check(poll, round).await?;
        }
        counted
    }

    /// Returns the seats of `attesters` that votes name.
    pub(super) fn named(&self, attesters: &BTreeSet<Address>, schedule: &Schedule) -> Vec<NamedSeat> {
        let SlashingRules { quorum, amounts, round_size, execution_delay, lifetime, .. } = self.rules;
        let end_of = |round: u64| schedule.slot_start(Slot::new(round.saturating_add(1).saturating_mul(round_size.get())));
        let mut named = Vec::new();
        for (&round, state) in &self.rounds {
            let executable_from = end_of(round.saturating_add(execution_delay));
            let (closes_at, expires_at) = (end_of(round), end_of(round.saturating_add(lifetime)));
            let seat = |attester, amount, stage| NamedSeat {
                attester,
                round,
                stage,
                amount,
                quorum,
                closes_at,
                executable_from,
                expires_at,
            };
            match state {
                Round::Open(open) => named.extend(open.seats.iter().filter(|one| one.votes() > 0).filter_map(|one| {
                    let stage = RoundStage::Open { epoch: one.epoch, votes: one.votes() };
                    Some(seat(one.member?, amounts[one.amount_index(quorum)], stage))
                })),
                Round::Agreed(AgreedRound { slashes, check }) => {
                    let is_vetoed = check.is_some_and(|check| check.is_vetoed);
                    let stage = RoundStage::Closed { payload: check.map(|check| check.payload), is_vetoed };
                    named.extend(slashes.iter().map(|(attester, amount)| seat(*attester, *amount, stage)));
                }
                Round::Executed(_) | Round::Finished => {}
            }
        }
        named.retain(|seat| attesters.contains(&seat.attester));
        named
    }

    /// Returns the slashes of the rounds that were executed while they were watched.
    pub(super) fn executed(&self) -> impl Iterator<Item = ExecutedSlash> {
        let contract = self.rules.contract;
        self.rounds.iter().filter(|(_, state)| matches!(state, Round::Executed(_))).flat_map(move |(&round, state)| {
            let slashes = state.slashes().iter().enumerate();
            slashes.map(move |(position, &(attester, amount))| ExecutedSlash { contract, round, position, attester, amount })
        })
    }

    async fn count_new_votes(&mut self, poll: &Poll<'_>, round: u64) -> Result<(), L1Error> {
        let count = poll.reader.vote_count(&self.rules, round).await?.unwrap_or_default();
        if count > 0 && !self.rounds.contains_key(&round) {
            let seats = self.read_seats(poll, round).await?;
            self.rounds.insert(round, Round::Open(OpenRound::new(seats)));
        }
        let Some(Round::Open(open)) = self.rounds.get_mut(&round) else { return Ok(()) };
        let has_watched_seat = open.seats.iter().filter_map(|seat| seat.member).any(|member| poll.attesters.contains(&member));
        for index in open.votes_to_read(count).into_iter().filter(|_| has_watched_seat) {
            let call = abi::getVotesCall { round: U256::from(round), index: U256::from(index) };
            open.count(index, &poll.reader.call(self.rules.contract, call).await?)?;
        }
        Ok(())
    }

    async fn read_seats(&self, poll: &Poll<'_>, round: u64) -> Result<Vec<Seat>, L1Error> {
        let mut epoch = Epoch::new(round.saturating_sub(self.rules.offset).saturating_mul(self.rules.epochs_per_round));
        let mut seats = Vec::new();
        for committee in poll.reader.committees(&self.rules, round).await? {
            poll.reader.pace().await;
            let is_exempt = escape_hatch::is_open(poll.reader.l1, poll.rollup, poll.head.hash, epoch).await?;
            let member = |position: usize| committee.get(position).copied().filter(|_| !is_exempt);
            seats.extend((0..self.rules.committee_size).map(|position| Seat::new(epoch, member(position))));
            epoch = epoch.saturating_add(1);
        }
        Ok(seats)
    }

    async fn read_closed(&self, poll: &Poll<'_>, round: u64) -> Result<Round, L1Error> {
        let rules = &self.rules;
        let count = poll.reader.vote_count(rules, round).await?;
        // A round without a delay can close and be executed between two polls.
        let was_open = matches!(self.rounds.get(&round), Some(Round::Open(_)));
        if count.map_or(!was_open, |count| count < rules.quorum) {
            return Ok(Round::Finished);
        }
        let mut committees = poll.reader.committees(rules, round).await?;
        // `getTally` reverts if votes name a seat of an empty committee.
        committees.iter_mut().for_each(|committee| committee.resize(rules.committee_size, Address::ZERO));
        let seats = committees.len() * rules.committee_size;
        let actions = poll.reader.call(rules.contract, abi::getTallyCall { round: U256::from(round), committees }).await?;
        if actions.len() > seats {
            let reason = format!("{} slashes do not fit {seats} seats", actions.len());
            return Err(L1Error::Malformed { call: abi::getTallyCall::SIGNATURE, reason });
        }
        let slashes: Vec<_> = actions.iter().map(|action| (action.validator, action.slashAmount)).collect();
        Ok(match count {
            _ if slashes.is_empty() => Round::Finished,
            None => Round::Executed(slashes),
            Some(_) => Round::Agreed(AgreedRound { slashes, check: None }),
        })
    }

    /// Reads the round that has closed last once more, at doubling intervals. An endpoint that lagged may have lacked its last votes.
    async fn tally_again(&mut self, poll: &Poll<'_>, round: u64) -> Result<(), L1Error> {
        let closed = self.read_closed(poll, round).await?;
        if let Some(known) = self.rounds.get_mut(&round).filter(|known| known.total_amount() < closed.total_amount()) {
            *known = closed;
        }
        self.next_tally = poll.slot.saturating_add(poll.slot.get() % self.rules.round_size + 1);
        Ok(())
    }

    /// Returns the agreed rounds against `attesters` that have never been checked, and the one whose check is oldest. Taking turns
    /// keeps the number of requests the same however many rounds wait for their execution. A veto is permanent.
    fn due_for_check(&self, attesters: &BTreeSet<Address>) -> Vec<u64> {
        let (mut unchecked, mut checked) = (Vec::new(), Vec::new());
        for (&round, state) in &self.rounds {
            if let Round::Agreed(AgreedRound { slashes, check }) = state
                && slashes.iter().any(|(attester, _)| attesters.contains(attester))
            {
                match check {
                    None => unchecked.push(round),
                    Some(VetoCheck { slot, is_vetoed: false, .. }) => checked.push((*slot, round)),
                    Some(_) => {}
                }
            }
        }
        unchecked.extend(checked.into_iter().min().map(|(_, round)| round));
        unchecked
    }

    /// Checks whether an agreed round has been executed or vetoed.
    async fn check(&mut self, poll: &Poll<'_>, round: u64) -> Result<(), L1Error> {
        let (rules, reader) = (&self.rules, &poll.reader);
        let is_executable = rules.round_of(poll.slot) > round.saturating_add(rules.execution_delay);
        if is_executable && reader.vote_count(rules, round).await?.is_none() {
            self.rounds.entry(round).and_modify(|state| *state = Round::Executed(state.slashes().to_vec()));
        }
        let Some(Round::Agreed(agreed)) = self.rounds.get_mut(&round) else { return Ok(()) };
        let payload = match agreed.check {
            Some(check) => check.payload,
            None => {
                let action = |&(validator, amount): &(Address, U256)| abi::SlashAction { validator, slashAmount: amount };
                let actions = agreed.slashes.iter().map(action).collect();
                reader.call(rules.contract, abi::getPayloadAddressCall { round: U256::from(round), actions }).await?
            }
        };
        let is_vetoed = reader.call(rules.slasher, abi::vetoedPayloadsCall { payload }).await?;
        agreed.check = Some(VetoCheck { slot: poll.slot, payload, is_vetoed });
        Ok(())
    }
}
