//! The part of the replicated state that records which official node holds each claimed duty.

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256};
use ollin_guard::{Duty, DutyKind, Guard};
use ollin_protocol::official::Family;
use ollin_protocol::units::{BlockIndex, Slot};
use serde::{Deserialize, Serialize};

use crate::state::holder::{Holder, HolderProgress, HolderToken, LoginName};

/// The holders of the duties that official nodes have claimed. An entry is kept as long as its duty is bound.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "BTreeMap<Duty, HolderRecord>")]
pub(crate) struct HolderRegister {
    holdings: BTreeMap<Duty, HolderRecord>,
    /// An index from attester and message hash to the duty. It is needed because a request to the signer port includes neither
    /// the slot nor the block index.
    #[serde(skip)]
    by_hash: BTreeMap<(Address, B256), Duty>,
}

/// The latest holder of a duty, with the claimed message hash and the signing progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HolderRecord {
    pub(crate) hash: B256,
    pub(crate) holder: Holder,
    progress: HolderProgress,
}

impl HolderRegister {
    pub(crate) fn of(&self, duty: &Duty) -> Option<&HolderRecord> {
        self.holdings.get(duty)
    }

    pub(crate) fn is(&self, duty: &Duty, progress: HolderProgress) -> bool {
        self.of(duty).is_some_and(|holding| holding.progress == progress)
    }

    pub(crate) fn duties(&self) -> impl DoubleEndedIterator<Item = &Duty> {
        self.holdings.keys()
    }

    /// Returns the claimed duties of one slot and kind, sorted by attester.
    pub(crate) fn duties_of(&self, slot: Slot, kind: DutyKind) -> impl Iterator<Item = &Duty> {
        let bound = |byte| Duty { slot, kind, attester: Address::repeat_byte(byte) };
        self.holdings.range(bound(0)..=bound(u8::MAX)).map(|(duty, _)| duty)
    }

    /// Returns the holders of the attester's blocks in the slot of `duty`, except for blocks that were given back.
    pub(crate) fn block_holders(&self, duty: &Duty) -> impl Iterator<Item = &Holder> {
        let Duty { slot, attester, .. } = *duty;
        let first = Duty { slot, kind: DutyKind::BlockProposal { index: BlockIndex::new(0) }, attester };
        self.holdings
            .range(first..)
            .take_while(move |(held, _)| held.slot == slot && held.kind.is_block())
            .filter(move |(held, holding)| held.attester == attester && holding.progress != HolderProgress::GivenBack)
            .map(|(_, holding)| &holding.holder)
    }

    /// Returns the token of the duty's current holder, or `None` if the duty has no holder or was given back.
    pub(crate) fn token(&self, duty: &Duty) -> Option<&HolderToken> {
        self.of(duty).filter(|holding| holding.progress != HolderProgress::GivenBack).map(|holding| &holding.holder.token)
    }

    pub(crate) fn duty_of(&self, attester: Address, hash: B256) -> Option<Duty> {
        self.by_hash.get(&(attester, hash)).copied()
    }

    /// Returns the logins of the holders that have one. A snapshot stores them separately from the register.
    pub(super) fn logins(&self) -> BTreeMap<Duty, LoginName> {
        self.holdings.iter().filter_map(|(duty, holding)| Some((*duty, holding.holder.login.clone()?))).collect()
    }

    /// Gives the holders of a decoded register the logins that `logins` has returned.
    pub(super) fn restore_logins(&mut self, mut logins: BTreeMap<Duty, LoginName>) {
        for (duty, holding) in &mut self.holdings {
            holding.holder.login = logins.remove(duty);
        }
    }

    pub(super) fn set_holder(&mut self, duty: Duty, hash: B256, holder: Holder) {
        self.by_hash.insert((duty.attester, hash), duty);
        self.holdings.insert(duty, HolderRecord { hash, holder, progress: HolderProgress::Signing });
    }

    pub(super) fn give_back(&mut self, duty: &Duty, token: &HolderToken) {
        if let Some(holding) = self.holdings.get_mut(duty).filter(|holding| holding.holder.token == *token)
            && holding.progress == HolderProgress::Signing
        {
            holding.progress = HolderProgress::GivenBack;
        }
    }

    pub(super) fn finish(&mut self, duty: &Duty) {
        if let Some(holding) = self.holdings.get_mut(duty) {
            holding.progress = HolderProgress::Signed;
        }
    }

    /// Removes the entries at or below the guard's watermark, whose duties the guard has already removed.
    pub(super) fn forget(&mut self, watermark: Option<Slot>) {
        while let Some(first) = self.holdings.first_entry().filter(|first| Some(first.key().slot) <= watermark) {
            let (duty, holding) = first.remove_entry();
            self.by_hash.remove(&(duty.attester, holding.hash));
        }
    }

    pub(super) fn is_consistent(&self, guard: &Guard, family: Option<Family>) -> bool {
        let is_bound = |(duty, holding): (&Duty, &HolderRecord)| {
            guard.bound(duty).zip(family).is_some_and(|(bound, family)| bound.root == family.form(duty.kind).root(holding.hash))
        };
        self.by_hash.len() == self.holdings.len() && self.holdings.iter().all(is_bound)
    }
}

impl From<BTreeMap<Duty, HolderRecord>> for HolderRegister {
    fn from(holdings: BTreeMap<Duty, HolderRecord>) -> Self {
        let by_hash = holdings.iter().map(|(duty, holding)| ((duty.attester, holding.hash), *duty)).collect();
        Self { holdings, by_hash }
    }
}
