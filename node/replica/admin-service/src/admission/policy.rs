//! Decides which keys are admitted automatically, and with which floor (rule R30). This module does no IO.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_consensus::{LoginName, UnknownAttester, Usage};
use ollin_doppelganger::RecentUse;
use ollin_guard::AttesterState;
use ollin_planted::{Fault, planted};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{Epoch, Slot};

/// The maximum number of attesters that the inserts of one login admit in an epoch. It is the size of a mainnet committee.
pub(super) const INSERT_QUOTA: usize = 48;
/// The number of places in the list of attesters that inserts never take. They remain for the operator, even if a client with a
/// stolen secret has used its quota for days.
pub(super) const RESERVED_PLACES: usize = 1_024;

/// The rules of automatic admission, with this process's memory of its earlier decisions.
#[derive(Debug, Default)]
pub(super) struct AdmissionPolicy {
    is_allowed: bool,
    /// The keys that were found at work elsewhere. They stay refused, because a key that is off the committee for a few epochs
    /// looks idle although its signer still runs.
    at_work: BTreeSet<Address>,
    quota: Option<InsertQuota>,
    /// The validators for which the quota or the list had no room, each with the last slot in which it is reported.
    over_limit: BTreeMap<Address, Slot>,
}

/// The facts on which one round of admission is decided. Slots and epochs are those of the cluster's first rollup.
pub(super) struct AdmissionRound {
    /// The Raft term in which this replica leads.
    pub(super) term: u64,
    pub(super) schedule: Schedule,
    /// The latest slot for which any signer may have started work.
    pub(super) begun: Slot,
    /// Every attester that was ever bound, including the released ones.
    pub(super) known: BTreeMap<Address, AttesterState>,
    /// The number of attesters that can still be added.
    pub(super) room: usize,
    pub(super) keystore: BTreeSet<Address>,
    /// The refused inserts whose attester the rollup lists as a validator.
    pub(super) inserts: Vec<UnknownAttester>,
}

/// The use of the logins' quotas in one term and epoch.
#[derive(Debug)]
struct InsertQuota {
    period: (u64, Epoch),
    /// The number of attesters that earlier leaders may have admitted from inserts in this epoch. The log does not record their
    /// logins, so they count against every login.
    inherited: usize,
    charged: BTreeMap<Option<LoginName>, BTreeSet<Address>>,
}

impl AdmissionPolicy {
    pub(super) fn new(is_allowed: bool) -> Self {
        Self { is_allowed, ..Self::default() }
    }

    pub(super) fn is_allowed(&self) -> bool {
        self.is_allowed || planted(Fault::AdmittedWithoutSetting)
    }

    pub(super) const fn at_work(&self) -> &BTreeSet<Address> {
        &self.at_work
    }

    /// Returns the validators for which the quota or the list had no room, up to the length of an epoch before `now`.
    pub(super) fn over_limit(&self, now: Slot) -> impl Iterator<Item = &Address> {
        self.over_limit.iter().filter(move |(_, last)| now <= **last).map(|(attester, _)| attester)
    }

    /// Remembers the keys that `used` shows to be at work, so that they stay refused.
    pub(super) fn remember_at_work(&mut self, used: &RecentUse) {
        self.at_work.extend(used.attestations.iter().map(|attestation| attestation.attester));
    }

    /// Returns the keys that may be admitted unless they are at work elsewhere. An insert uses its login's quota even if its key
    /// is then refused, which limits the searches of L1 that a client can cause.
    pub(super) fn select(&mut self, round: &AdmissionRound) -> BTreeSet<Address> {
        if !self.is_allowed() {
            return BTreeSet::new();
        }
        let is_new = |attester: &Address| !round.known.contains_key(attester) && !self.at_work.contains(attester);
        // Beside native attesters, a new key in the keystore may be meant as native too, and its mode could never be corrected.
        let has_native = round.known.values().any(|state| state.usage == Usage::Native && state.released.is_none());
        let mut selected: BTreeSet<_> = round.keystore.iter().copied().filter(|key| !has_native && is_new(key)).collect();
        let mut quota = InsertQuota::for_round(self.quota.take(), round);
        self.over_limit.retain(|_, last| round.begun <= *last);
        for insert in round.inserts.iter().filter(|insert| is_new(&insert.attester)) {
            let has_room = selected.len() + RESERVED_PLACES < round.room;
            if selected.contains(&insert.attester) || has_room && quota.charge(insert) {
                selected.insert(insert.attester);
                self.over_limit.remove(&insert.attester);
            } else {
                self.over_limit.insert(insert.attester, round.begun.saturating_add(round.schedule.epoch_duration));
            }
        }
        self.quota = Some(quota);
        selected
    }

    /// Returns the `selected` keys that L1 shows to be idle, with their floor, or `None` if there are none.
    ///
    /// The floor is needed even so. Another signer may have signed a block seconds ago, which no checkpoint shows yet.
    pub(super) fn conclude(
        &mut self,
        mut selected: BTreeSet<Address>,
        used: &RecentUse,
        begun: Slot,
    ) -> Option<(BTreeSet<Address>, Slot)> {
        self.remember_at_work(used);
        selected.retain(|attester| !self.at_work.contains(attester) && !used.uncertain.contains_key(attester));
        let floor = if planted(Fault::AdmittedWithoutFloor) { Slot::default() } else { begun };
        (!selected.is_empty()).then_some((selected, floor))
    }
}

impl InsertQuota {
    /// Returns the `earlier` quota if it still applies, and a new one otherwise.
    fn for_round(earlier: Option<Self>, round: &AdmissionRound) -> Self {
        let epoch = round.schedule.epoch_of(round.begun);
        let is_of_epoch = |state: &AttesterState| state.floor.is_some_and(|floor| round.schedule.epoch_of(floor) == epoch);
        let inherited = match earlier {
            Some(quota) if quota.period >= (round.term, epoch) => return quota,
            Some(quota) if quota.period.0 == round.term => 0,
            Some(_) | None => {
                round.known.iter().filter(|(key, state)| is_of_epoch(state) && !round.keystore.contains(*key)).count()
            }
        };
        Self { period: (round.term, epoch), inherited, charged: BTreeMap::new() }
    }

    /// Counts the insert's attester against its login. Returns false if the login has used its quota for other attesters.
    fn charge(&mut self, insert: &UnknownAttester) -> bool {
        let charged = self.charged.entry(insert.login.clone()).or_default();
        if self.inherited + charged.len() < INSERT_QUOTA {
            charged.insert(insert.attester);
        }
        charged.contains(&insert.attester)
    }
}
