//! A model of rule R30. The real policy and the real guard run seeded histories, and the oracle judges only what was signed.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::{Address, B256};
use ollin_consensus::UnknownAttester;
use ollin_doppelganger::{ObservedAttestation, RecentUse, Uncertainty};
use ollin_guard::limit::MAX_ATTESTERS;
use ollin_guard::{Binding, Duty, DutyKind, Guard, GuardCommand, GuardReply, Usage};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{L1BlockNumber, SigningRoot, Slot};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::policy::{AdmissionPolicy, AdmissionRound, INSERT_QUOTA, RESERVED_PLACES};

const SCHEDULE: Schedule = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
const EPOCH_S: u64 = 72 * 32;

/// A cluster's guard and its leader's policy, at the Unix time `now`.
struct ModelCluster {
    guard: Guard,
    policy: AdmissionPolicy,
    term: u64,
    now: u64,
    keystore: BTreeSet<Address>,
    /// The result of every search of L1.
    used: RecentUse,
}

fn key(number: u32) -> Address {
    Address::left_padding_from(&number.to_be_bytes())
}

impl ModelCluster {
    fn new(policy: AdmissionPolicy) -> Self {
        let (mut guard, attesters) = (Guard::new(), [(key(u32::MAX), Usage::DropIn)].into());
        for command in
            [GuardCommand::Bind(Binding { chain_id: 1, rollup: key(1), attesters }), GuardCommand::Open { floor: Slot::new(1) }]
        {
            apply(&mut guard, &command);
        }
        Self { guard, policy, term: 1, now: EPOCH_S, keystore: BTreeSet::new(), used: RecentUse::default() }
    }

    fn begun(&self) -> Slot {
        Slot::new(self.building() + 1)
    }

    /// Returns the slot that official nodes build now.
    fn building(&self) -> u64 {
        (self.now + 12) / 72 + 1
    }

    fn change_leader(&mut self) {
        (self.policy, self.term) = (AdmissionPolicy::new(self.policy.is_allowed()), self.term + 1);
    }

    /// Runs a round in which `login` has sent inserts for the validators `named`. Returns the number of admitted keys.
    fn round(&mut self, login: &str, named: impl IntoIterator<Item = u32>) -> usize {
        let (login, begun) = (Some(login.to_owned().try_into().unwrap()), self.begun());
        let insert = |number| UnknownAttester { rollup: key(1), attester: key(number), login: login.clone(), slot: begun };
        let selected = self.policy.select(&AdmissionRound {
            term: self.term,
            schedule: SCHEDULE,
            begun,
            known: self.guard.attesters().map(|(address, state)| (*address, *state)).collect(),
            room: MAX_ATTESTERS - self.guard.attesters().count(),
            keystore: self.keystore.clone(),
            inserts: named.into_iter().map(insert).collect(),
        });
        let Some((attesters, floor)) = self.policy.conclude(selected, &self.used, begun) else { return 0 };
        for &attester in &attesters {
            apply(&mut self.guard, &GuardCommand::AddAttester { attester, usage: Usage::DropIn, floor });
        }
        attesters.len()
    }

    fn signs(&self, number: u32, slot: u64) -> bool {
        let duty = Duty { attester: key(number), slot: Slot::new(slot), kind: DutyKind::CheckpointProposal };
        self.guard.refusal(&duty, Usage::DropIn, &SigningRoot::new(B256::ZERO)).is_none()
    }
}

/// Returns the result of a search that has found these attestations, each given as the number of a key and a slot.
fn attested(found: &[(u32, u64)]) -> RecentUse {
    let (root, l1_block, transaction) = (SigningRoot::new(B256::ZERO), L1BlockNumber::new(1), B256::ZERO);
    let observed =
        |&(number, slot)| ObservedAttestation { attester: key(number), slot: Slot::new(slot), root, l1_block, transaction };
    RecentUse { attestations: found.iter().map(observed).collect(), ..RecentUse::default() }
}

fn apply(guard: &mut Guard, command: &GuardCommand) {
    let reply = guard.apply(command);
    assert!(!matches!(reply, GuardReply::Rejected(_)), "{command:?}: {reply:?}");
}

/// Every key starts at another signer, whose signatures never reach L1. An operator who has set `OLLIN_AUTO_ADMIT` stops that signer
/// just before the key appears here, and any other operator leaves it running. A released key signs elsewhere after its last slot.
#[test]
fn no_history_lets_the_cluster_sign_a_slot_that_another_signer_has_signed() {
    for seed in 0..200 {
        let (mut random, is_only_signer) = (StdRng::seed_from_u64(seed), seed % 2 == 0);
        let mut cluster = ModelCluster::new(AdmissionPolicy::new(is_only_signer));
        let (mut stopped_after, mut released_after) = (BTreeMap::new(), BTreeMap::new());
        for _ in 0..60 {
            cluster.now += random.random_range(0..40);
            let (number, building) = (random.random_range(1..12), cluster.building());
            match random.random_range(0..8) {
                0 => cluster.change_leader(),
                1 if stopped_after.contains_key(&number) => {
                    let last_slot = *released_after.entry(number).or_insert(cluster.begun());
                    apply(&mut cluster.guard, &GuardCommand::ReleaseAttester { attester: key(number), last_slot });
                }
                step => {
                    if is_only_signer {
                        stopped_after.entry(number).or_insert(building);
                    }
                    cluster.keystore.extend((step < 4).then_some(key(number)));
                    cluster.round("node", (step >= 4).then_some(number));
                }
            }
            for slot in building - 2..building + 6 {
                let (stopped, released) = (stopped_after.get(&number), released_after.get(&number));
                let is_signed_elsewhere =
                    stopped.is_none_or(|last| slot <= *last) || released.is_some_and(|last| slot > last.get());
                let signs = cluster.signs(number, slot);
                assert!(!(signs && is_signed_elsewhere), "seed {seed}: two signers of key {number} in slot {slot}");
                assert!(
                    signs || is_signed_elsewhere || stopped > Some(&(slot - 3)),
                    "seed {seed}: key {number} loses slot {slot}"
                );
            }
        }
    }
}

#[test]
fn a_login_admits_one_committee_in_an_epoch_even_across_a_change_of_leader() {
    let mut cluster = ModelCluster::new(AdmissionPolicy::new(true));
    assert_eq!([cluster.round("stolen", 1..100), cluster.round("stolen", 100..200)], [INSERT_QUOTA, 0]);
    assert_eq!(cluster.round("honest", [200]), 1);
    cluster.change_leader();
    assert_eq!(cluster.round("stolen", 100..200), 0);
    cluster.now += EPOCH_S;
    assert_eq!(cluster.round("stolen", 100..200), INSERT_QUOTA);
}

#[test]
fn inserts_never_take_the_places_that_are_reserved_for_the_operator() {
    let mut cluster = ModelCluster::new(AdmissionPolicy::new(true));
    for epoch in 1..100 {
        cluster.now += EPOCH_S;
        cluster.round("stolen", epoch * 100..epoch * 100 + 50);
    }
    cluster.keystore = (20_000..).take(RESERVED_PLACES).map(key).collect();
    assert_eq!((cluster.round("stolen", [1]), cluster.guard.attesters().count()), (RESERVED_PLACES, MAX_ATTESTERS));
}

#[test]
fn a_key_whose_recent_use_is_uncertain_waits_and_delays_no_other_key() {
    let mut cluster = ModelCluster::new(AdmissionPolicy::new(true));
    cluster.used.uncertain.insert(key(1), Uncertainty::MissingLogs);
    assert_eq!(cluster.round("node", 1..=3), 2);
    cluster.used.uncertain.clear();
    assert_eq!(cluster.round("node", 1..=3), 1);
}

#[test]
fn beside_native_attesters_only_an_insert_shows_that_a_key_is_for_official_nodes() {
    let mut cluster = ModelCluster::new(AdmissionPolicy::new(true));
    apply(&mut cluster.guard, &GuardCommand::AddAttester { attester: key(9), usage: Usage::Native, floor: Slot::new(1) });
    cluster.keystore.insert(key(1));
    assert_eq!([cluster.round("node", []), cluster.round("node", [1])], [0, 1]);
}

#[test]
fn a_new_leader_refuses_a_key_that_it_found_at_work_as_a_follower_although_l1_no_longer_shows_that() {
    let mut cluster = ModelCluster::new(AdmissionPolicy::new(true));
    let [busy, uncertain, idle] = [1, 2, 3].map(key);
    cluster.keystore = [busy, uncertain, idle].into();
    let uncertain = [(uncertain, Uncertainty::L1Fails)].into();
    cluster.policy.remember_at_work(&RecentUse { uncertain, ..attested(&[(1, 1)]) });

    cluster.round("node", [1]);
    assert_eq!([1, 2, 3].map(|number| cluster.signs(number, cluster.begun().get() + 1)), [false, true, true]);
}

#[test]
fn a_key_that_attested_in_a_closed_slot_is_not_idle_and_is_admitted_once_that_attestation_is_old() {
    let mut cluster = ModelCluster::new(AdmissionPolicy::new(true));
    cluster.keystore = [1, 2].map(key).into();
    cluster.used = attested(&[(2, 21), (1, 20), (2, 19)]).doubting_closed_slots(Some(Slot::new(20)));
    assert_eq!(cluster.used.uncertain[&key(1)], Uncertainty::InClosedSlot { slot: Slot::new(20) });
    assert_eq!(cluster.round("node", []), 0);
    cluster.used = RecentUse::default();
    cluster.round("node", []);
    assert_eq!([1, 2].map(|number| cluster.signs(number, cluster.begun().get() + 1)), [true, false], "key 2 has another signer");
}

#[test]
fn keys_over_the_quota_are_reported_for_one_epoch_whether_or_not_further_rounds_run() {
    let mut cluster = ModelCluster::new(AdmissionPolicy::new(true));
    cluster.round("stolen", 1..=50);
    cluster.round("honest", [50]);
    cluster.now += EPOCH_S;
    assert_eq!(Vec::from_iter(cluster.policy.over_limit(cluster.begun())), [&key(49)]);
    cluster.now += SCHEDULE.slot_duration;
    assert_eq!(cluster.policy.over_limit(cluster.begun()).count(), 0);
}
