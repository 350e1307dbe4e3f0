//! The replicated log of the signing log model, and the state that results from applying it.

use std::fmt;
use std::hash::{Hash, Hasher};

pub const MAX_LOG_ENTRIES: usize = 7;

/// The number of slots in the model. They are numbered 1 and 2.
pub const SLOT_COUNT: usize = 2;

/// A slot number in the model, starting at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ModelSlot(u8);

/// One of the two payloads that may be claimed for a slot's duty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ModelPayload {
    /// The first payload that is claimed for a slot.
    X,
    /// A competing payload for the same duty.
    Y,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ModelCommand {
    /// A new leader's first entry. Committing it also commits all earlier entries.
    Barrier,
    /// The entry binds the slot's duty to the payload, unless the duty is already bound or the slot is closed.
    Claim(ModelSlot, ModelPayload),
    /// The entry closes every slot up to and including this slot. No claim in a closed slot is granted, even for a duty that is
    /// already bound.
    Close(ModelSlot),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ModelEntry {
    pub term: u8,
    pub command: ModelCommand,
}

/// The term and index of a log entry, ordered as Raft compares logs. The default value represents an empty log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ModelLogId {
    pub term: u8,
    /// The entry's index, starting at 1.
    pub index: u8,
}

/// The Raft log of one modelled replica, with room for [`MAX_LOG_ENTRIES`] entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ModelLog {
    entries: [Option<ModelEntry>; MAX_LOG_ENTRIES],
}

/// The state that results from applying log entries: the payload bound for each slot, and the closed slots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ModelAppliedState {
    bound: [Option<ModelPayload>; SLOT_COUNT],
    /// The highest slot that is closed.
    pub closed: Option<ModelSlot>,
}

impl ModelSlot {
    pub const FIRST: Self = Self(1);

    /// Returns the slots from the first slot up to and including `self`.
    pub fn up_to(self) -> impl Iterator<Item = Self> {
        (1..=self.0).map(Self)
    }

    /// Returns the next slot, or `None` after the model's last slot.
    pub fn next(self) -> Option<Self> {
        (usize::from(self.0) < SLOT_COUNT).then(|| Self(self.0 + 1))
    }

    /// Returns the slot's zero-based index into per-slot arrays.
    pub fn position(self) -> usize {
        usize::from(self.0) - 1
    }

    /// Parses a slot number. Returns `None` if the model has no such slot.
    pub fn parse(text: &str) -> Option<Self> {
        let number: u8 = text.parse().ok()?;
        (1..=SLOT_COUNT).contains(&usize::from(number)).then_some(Self(number))
    }
}

impl fmt::Display for ModelSlot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Hashes the log as one `u64` instead of about twenty separate values. This matters because the checker hashes every state.
impl Hash for ModelLog {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let packed = self.entries.iter().flatten().fold(1_u64, |packed, entry| packed << 8 | u64::from(entry.code()));
        state.write_u64(packed);
    }
}

impl ModelEntry {
    /// Encodes the entry as a byte that is unique to its term and command.
    fn code(self) -> u8 {
        let kind = match self.command {
            ModelCommand::Barrier => 0,
            ModelCommand::Claim(slot, payload) => 2 + (payload as u8) + 2 * slot.0,
            ModelCommand::Close(slot) => 8 + slot.0,
        };
        self.term << 4 | kind
    }
}

impl ModelLog {
    pub fn len(&self) -> u8 {
        self.entries.iter().take_while(|entry| entry.is_some()).fold(0, |count, _| count + 1)
    }

    pub fn is_empty(&self) -> bool {
        self.entries[0].is_none()
    }

    /// Checks whether another entry fits in the log.
    pub fn has_room(&self) -> bool {
        self.entries[MAX_LOG_ENTRIES - 1].is_none()
    }

    /// Returns the entry at `index`, where the first entry has index 1.
    pub fn get(&self, index: u8) -> Option<ModelEntry> {
        self.entries.get(usize::from(index).checked_sub(1)?).copied().flatten()
    }

    /// Returns the entries up to and including `index`.
    pub fn up_to(&self, index: u8) -> impl Iterator<Item = ModelEntry> {
        self.entries.into_iter().take(usize::from(index)).flatten()
    }

    /// Returns the term and index of the last entry, or zero for both if the log is empty.
    pub fn last(&self) -> ModelLogId {
        let index = self.len();
        self.get(index).map_or_else(ModelLogId::default, |entry| ModelLogId { term: entry.term, index })
    }

    /// Appends an entry. Does nothing if the log is full (see [`ModelLog::has_room`]).
    pub fn push(&mut self, entry: ModelEntry) {
        if let Some(free) = self.entries.iter_mut().find(|entry| entry.is_none()) {
            *free = Some(entry);
        }
    }

    /// Removes all entries after `index`.
    pub fn truncate(&mut self, index: u8) {
        for entry in &mut self.entries[usize::from(index)..] {
            *entry = None;
        }
    }

    /// Returns the highest index at which both logs have an entry of the same term. Raft assumes that the logs are identical up
    /// to that index.
    pub fn common_prefix_len(&self, other: &Self) -> u8 {
        let shorter = self.len().min(other.len());
        let same = |index: &u8| self.get(*index).map(|entry| entry.term) == other.get(*index).map(|entry| entry.term);
        (1..=shorter).rev().find(same).unwrap_or(0)
    }

    /// Checks whether both logs have identical entries, including their commands, up to `index`.
    pub fn agrees(&self, other: &Self, index: u8) -> bool {
        self.up_to(index).eq(other.up_to(index))
    }

    /// Returns the state that results from applying the entries up to and including `index`.
    pub fn apply(&self, index: u8) -> ModelAppliedState {
        let mut applied = ModelAppliedState::default();
        for entry in self.up_to(index) {
            match entry.command {
                ModelCommand::Barrier => {}
                ModelCommand::Claim(slot, payload) => applied.claim(slot, payload),
                ModelCommand::Close(slot) => applied.closed = applied.closed.max(Some(slot)),
            }
        }
        applied
    }
}

impl ModelAppliedState {
    fn claim(&mut self, slot: ModelSlot, payload: ModelPayload) {
        if self.closed < Some(slot) {
            self.bound[slot.position()].get_or_insert(payload);
        }
    }

    /// Returns the payload that the duty of `slot` is bound to, if any.
    pub fn bound(&self, slot: ModelSlot) -> Option<ModelPayload> {
        self.bound[slot.position()]
    }
}
