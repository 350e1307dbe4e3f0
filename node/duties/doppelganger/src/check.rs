//! Checks that attester keys are not in use elsewhere before they are bound to this cluster (safety rule R9).
//!
//! The check looks for attestations in the checkpoints proposed on L1 in recent slots. A replica with p2p also checks the
//! attestations that it has received by gossip since it started. Finding an attestation proves that the key is in use. Finding
//! none proves nothing, because the key may not have been on any of those committees.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use futures::future::join_all;
use ollin_guard::{Binding, Duty, DutyKind, Usage};
use ollin_l1::{ServedRollup, ServedRollups};
use ollin_planted::{Fault, planted};
use ollin_protocol::schedule::Schedule;
use ollin_protocol::units::{SigningRoot, Slot};
use ollin_schema::{AcceptedRisk, CommandRefused, RefusalCode};
use ollin_text::comma_separated;

use crate::recent_use::{ObservedAttestation, RecentUse};
use crate::record::RECENT_SLOTS;
use crate::search::SignerSearch;

/// The chain id of every development L1. Its keys are public and its clusters are short-lived, so the doppelganger check is off
/// there by default.
pub const DEVELOPMENT_CHAIN: u64 = 31_337;

/// The known signing history of keys from before they are bound to this cluster.
#[derive(Clone, Debug)]
pub enum SigningHistory {
    Unknown,
    /// The previous signer's duties were imported, with these signing roots.
    Imported(BTreeMap<Duty, SigningRoot>),
    /// A file from the previous signer guarantees that it signs nothing for each of these attesters above its slot. The history of
    /// any other attester is unknown.
    StopLines(BTreeMap<Address, Slot>),
}

/// A check that the attesters about to be bound are not signing anywhere else.
#[derive(Clone, Debug)]
pub struct DoppelgangerCheck<'a> {
    /// The attesters to bind, with their chain and whether each is native or drop-in.
    pub binding: &'a Binding,
    pub history: SigningHistory,
    pub accept: &'a [AcceptedRisk],
    /// The number of past slots to search for attestations, or `None` if the operator did not pass `--listen`.
    pub slots: Option<u64>,
    /// The slot and signing root of the latest attestation received by gossip from each key.
    pub gossiped: BTreeMap<Address, (Slot, SigningRoot)>,
    /// The last slot of the first rollup that the cluster has closed.
    pub closed: Option<Slot>,
}

impl SigningHistory {
    /// Checks whether an attestation cannot be attributed to the key's previous signer, given what is known of that signer's
    /// history. Such an attestation shows that the key is still in use elsewhere.
    fn is_foreign(&self, attester: Address, slot: Slot, root: &SigningRoot) -> bool {
        match self {
            Self::Unknown => true,
            Self::Imported(duties) => !is_handed_over(duties, Duty { attester, slot, kind: DutyKind::Attestation }, root),
            Self::StopLines(lines) => lines.get(&attester).is_none_or(|line| slot > *line),
        }
    }

    fn covers(&self, attester: &Address) -> bool {
        match self {
            Self::Unknown => false,
            Self::Imported(_) => true,
            Self::StopLines(lines) => lines.contains_key(attester),
        }
    }

    /// Returns the history in the slots of another rollup. Imported duties stay as they are, because a cluster has only one
    /// rollup until it is created.
    fn on_schedule(&self, from: &Schedule, to: &Schedule) -> Cow<'_, Self> {
        let Self::StopLines(lines) = self else { return Cow::Borrowed(self) };
        Cow::Owned(Self::StopLines(
            lines.iter().map(|(attester, line)| (*attester, convert_stop_line(*line, from, to))).collect(),
        ))
    }
}

/// Converts a stop line into the slots of another rollup. The result covers every slot that official nodes can have signed there
/// by the end of `line`, given that they build one slot early.
pub fn convert_stop_line(line: Slot, from: &Schedule, to: &Schedule) -> Slot {
    if from == to {
        return line;
    }
    to.slot_at(from.slot_end(line).saturating_sub(1)).unwrap_or_default().saturating_add(1)
}

impl DoppelgangerCheck<'_> {
    /// Runs the check, and returns `Ok` if the attesters may be bound.
    ///
    /// It refuses a drop-in attester whose signing history is unknown. It also refuses a key with an attestation, in the slots
    /// before `begun`, that the known history does not explain. It asks `search` about each of the `rollups`.
    ///
    /// # Errors
    /// [`CommandRefused`] with the code `unheard` (unknown history), `at_work` (key in use), `accept` (invalid `--accept` value)
    /// or `l1` (L1 does not show whether the keys are in use).
    pub async fn run(&self, rollups: &ServedRollups, search: &SignerSearch, begun: Slot) -> Result<(), CommandRefused> {
        self.require_known_history()?;
        let slots = slots_to_check(self.binding.chain_id, self.slots);
        if slots == 0 || self.accept.contains(&AcceptedRisk::AtWork) {
            let accepted = comma_separated(self.accept.iter());
            tracing::warn!(slots, accepted, "attesters are bound without listening for their keys on L1");
            return Ok(());
        }
        self.check_gossip(begun.saturating_sub(slots))?;
        let (rollups, keys) = (rollups.all(), self.binding.attesters.keys().copied().collect());
        let Some(first) = rollups.first().map(ServedRollup::schedule) else { return Ok(()) };
        let findings = join_all(rollups.iter().map(|rollup| search.recent_use(&rollup.l1, &keys, slots))).await;
        for (rollup, found) in rollups.iter().zip(findings) {
            let history = self.history.on_schedule(&first, &rollup.schedule());
            let closed = self.closed.map(|closed| convert_stop_line(closed, &first, &rollup.schedule()));
            match found {
                Some(found) => check_l1_attestations(found, &history, slots, closed)?,
                None => {
                    tracing::warn!(rollup = %rollup.address(), "this rollup's checkpoints cannot be searched for the new keys")
                }
            }
        }
        Ok(())
    }

    /// Refuses a key if gossip has carried an attestation by it, in slot `from` or later, that its known signing history does not
    /// explain. Gossip can reveal more than L1, because a checkpoint on L1 needs only two thirds of the attestations.
    fn check_gossip(&self, from: Slot) -> Result<(), CommandRefused> {
        let mut heard =
            self.gossiped.iter().filter(|(attester, (slot, _))| *slot >= from && self.binding.attesters.contains_key(*attester));
        let Some((attester, (slot, _))) = heard.find(|(attester, (slot, root))| self.history.is_foreign(**attester, *slot, root))
        else {
            return Ok(());
        };
        let message = format!(
            "the key of attester {attester} is at work elsewhere: its attestation in slot {slot} was heard by gossip. Two signers of one key \
             cost its stake. Stop the other signer permanently, and take over its duties (`ollin duties import`). If you know that it is \
             stopped, give the command again with `--accept at_work`"
        );
        Err(CommandRefused::new(RefusalCode::AtWork, message))
    }

    /// Validates the `--accept` values, and refuses drop-in attesters with an unknown signing history unless `--accept unheard`
    /// was given. Such keys are usually still in use on official nodes, and finding no attestation on L1 does not prove
    /// otherwise.
    fn require_known_history(&self) -> Result<(), CommandRefused> {
        if let Some(unknown) = self.accept.iter().find(|risk| !risk.concerns_other_signers()) {
            return Err(CommandRefused::new(
                RefusalCode::Accept,
                format!("unknown `--accept` value {unknown}: use at_work or unheard"),
            ));
        }
        let is_waived = self.accept.contains(&AcceptedRisk::Unheard) || self.binding.chain_id == DEVELOPMENT_CHAIN;
        let mut unknown = self.binding.attesters.iter().filter(|(attester, _)| !self.history.covers(attester));
        let Some((attester, _)) = unknown.find(|(_, usage)| **usage == Usage::DropIn && !is_waived) else {
            return Ok(());
        };
        let message = format!(
            "it is not known who has signed for attester {attester} so far, and two signers of one key cost its stake. Take the official \
             nodes' table over with `ollin duties import --drop-in` and OLLIN_FROM_POSTGRES: before `cluster create`, or with `--out FILE` for \
             `attester add --after FILE`. If nobody signs with the key on this rollup, give the command again with `--accept unheard`"
        );
        Err(CommandRefused::new(RefusalCode::Unheard, message))
    }
}

fn check_l1_attestations(
    heard: RecentUse,
    before: &SigningHistory,
    slots: u64,
    closed: Option<Slot>,
) -> Result<(), CommandRefused> {
    let mut foreign = heard.attestations.into_iter().filter(|one| before.is_foreign(one.attester, one.slot, &one.root));
    match foreign.next() {
        None => heard.uncertain.first_key_value().map_or(Ok(()), |(attester, reason)| {
            let message =
                format!("the key of attester {attester} may be in use elsewhere, because {reason}. Then repeat the command");
            Err(CommandRefused::new(RefusalCode::L1, message))
        }),
        Some(one) => {
            let others: BTreeSet<_> = foreign.map(|other| other.attester).filter(|other| *other != one.attester).collect();
            let also = if others.is_empty() { String::new() } else { format!(". Also at work: {}", comma_separated(others)) };
            let restore = if Some(one.slot) <= closed {
                ". If this cluster had the key before a restore from a backup or a power cut, the attestation may be its own"
            } else {
                ""
            };
            Err(CommandRefused::new(RefusalCode::AtWork, key_in_use_message(&one, slots) + restore + &also))
        }
    }
}

/// Checks whether an attestation came from the signer whose duties were imported. If the import has the duty, the roots must
/// match. Otherwise the slot must be no later than the attester's last imported duty, because the import may lack older duties.
fn is_handed_over(imported: &BTreeMap<Duty, SigningRoot>, duty: Duty, root: &SigningRoot) -> bool {
    let last = || imported.keys().filter(|known| known.attester == duty.attester).map(|known| known.slot).max();
    imported.get(&duty).map_or_else(|| Some(duty.slot) <= last(), |imported| imported == root)
}

/// Returns the number of past slots to check. This is at least `RECENT_SLOTS`, except on the development chain, where the
/// default is none.
fn slots_to_check(chain_id: u64, asked: Option<u64>) -> u64 {
    let least = if chain_id == DEVELOPMENT_CHAIN || planted(Fault::CreationUnlistened) { 0 } else { RECENT_SLOTS };
    asked.unwrap_or_default().max(least)
}

fn key_in_use_message(one: &ObservedAttestation, slots: u64) -> String {
    let ObservedAttestation { attester, slot, l1_block, transaction, .. } = one;
    format!(
        "the key of attester {attester} is at work elsewhere: it attested in slot {slot} (L1 block {l1_block}, transaction \
         {transaction}). Two signers of one key cost its stake. Stop the other signer permanently, then take over its duties \
         (`ollin duties import`) or wait until {slots} slots have passed without it. If you know that it is stopped, give the \
         command again with `--accept at_work`"
    )
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Address, B256};
    use ollin_protocol::units::L1BlockNumber;

    use super::*;
    use crate::Uncertainty;

    fn stop_line(attester: Address, slot: u64) -> SigningHistory {
        SigningHistory::StopLines([(attester, Slot::new(slot))].into())
    }

    #[test]
    fn a_stop_line_of_another_rollup_is_converted_by_its_end_time() {
        let first = Schedule { genesis_time: 0, slot_duration: 72, epoch_duration: 32, ethereum_slot_duration: 12 };
        let later = Schedule { genesis_time: 7_200, slot_duration: 36, ..first };
        for (line, from, to, expected) in
            [(100, first, first, 100), (100, first, later, 2), (2, later, first, 102), (5, first, later, 1)]
        {
            assert_eq!(convert_stop_line(Slot::new(line), &from, &to), Slot::new(expected));
        }
    }

    #[test]
    fn imported_history_covers_matching_and_older_signatures_of_its_attesters_only() {
        let [ours, other] = [1, 2].map(Address::repeat_byte);
        let [root, another] = [3, 4].map(|byte| SigningRoot::new(B256::repeat_byte(byte)));
        let duty = Duty { slot: Slot::new(20), kind: DutyKind::Attestation, attester: ours };
        let is_known = |attester, slot, root| {
            let imported = BTreeMap::from([(duty, SigningRoot::new(B256::repeat_byte(3)))]);
            is_handed_over(&imported, Duty { attester, slot: Slot::new(slot), ..duty }, &root)
        };
        assert!(is_known(ours, 20, root) && is_known(ours, 10, another), "it did not keep every duty");
        assert!(!is_known(ours, 20, another), "somebody else signed the same duty");
        assert!(!is_known(ours, 21, root) && !is_known(other, 10, root));
    }

    #[test]
    fn an_uncertain_key_is_refused_without_an_offer_to_skip_the_check() {
        let check = |uncertain| {
            check_l1_attestations(RecentUse { attestations: Vec::new(), uncertain }, &SigningHistory::Unknown, 128, None)
        };
        assert!(check([].into()).is_ok());
        for reason in [Uncertainty::NotReadYet, Uncertainty::L1Fails, Uncertainty::MissingLogs, Uncertainty::Lagging { slots: 9 }]
        {
            let refused = check([(Address::ZERO, reason)].into()).unwrap_err();
            assert!(refused.code == RefusalCode::L1 && !refused.message.contains("--accept"), "{}", refused.message);
        }
    }

    #[test]
    fn the_doppelganger_check_scans_a_minimum_of_slots_except_on_the_development_chain() {
        assert_eq!(slots_to_check(DEVELOPMENT_CHAIN, None), 0);
        assert_eq!(slots_to_check(DEVELOPMENT_CHAIN, Some(16)), 16, "it can be asked for");
        for chain_id in [1, 11_155_111] {
            assert_eq!(slots_to_check(chain_id, None), RECENT_SLOTS);
            assert_eq!(slots_to_check(chain_id, Some(3)), RECENT_SLOTS, "never less");
            assert_eq!(slots_to_check(chain_id, Some(1_000)), 1_000);
        }
    }

    #[test]
    fn an_l1_attestation_after_the_stop_line_fails_the_doppelganger_check() {
        let refusal = |slot| {
            let (root, l1_block) = (SigningRoot::new(B256::ZERO), L1BlockNumber::new(1));
            let events = vec![ObservedAttestation {
                attester: Address::ZERO,
                slot: Slot::new(slot),
                root,
                l1_block,
                transaction: B256::ZERO,
            }];
            check_l1_attestations(
                RecentUse { attestations: events, ..RecentUse::default() },
                &stop_line(Address::ZERO, 20),
                128,
                None,
            )
            .err()
            .map(|refused| refused.code.to_string())
        };
        assert_eq!([20, 21].map(refusal), [None, Some("at_work".to_owned())]);
    }

    #[test]
    fn a_drop_in_attester_on_mainnet_needs_a_signing_history_or_an_operator_override() {
        for (chain_id, usage, before, word, refusal) in [
            (1, Usage::DropIn, SigningHistory::Unknown, "at_work", Some("unheard")),
            (1, Usage::DropIn, SigningHistory::Unknown, "all", Some("accept")),
            (1, Usage::DropIn, SigningHistory::Unknown, "unheard", None),
            (1, Usage::DropIn, SigningHistory::Imported(BTreeMap::new()), "at_work", None),
            (1, Usage::DropIn, stop_line(Address::ZERO, 3), "at_work", None),
            (1, Usage::DropIn, stop_line(Address::repeat_byte(1), 3), "at_work", Some("unheard")),
            (1337, Usage::Native, SigningHistory::Unknown, "at_work", None),
            (DEVELOPMENT_CHAIN, Usage::DropIn, SigningHistory::Unknown, "at_work", None),
        ] {
            let binding = &Binding { chain_id, rollup: Address::ZERO, attesters: [(Address::ZERO, usage)].into() };
            let check = DoppelgangerCheck {
                binding,
                history: before,
                accept: &[word.parse().unwrap()],
                slots: None,
                gossiped: BTreeMap::new(),
                closed: None,
            };
            assert_eq!(
                check.require_known_history().err().map(|refused| refused.code.to_string()).as_deref(),
                refusal,
                "{check:?}"
            );
        }
    }

    #[test]
    fn a_recent_gossiped_signature_after_the_stop_line_fails_the_doppelganger_check() {
        let attester = Address::repeat_byte(1);
        let binding =
            &Binding { chain_id: DEVELOPMENT_CHAIN, rollup: Address::ZERO, attesters: [(attester, Usage::Native)].into() };
        let is_refused = |before, from| {
            let gossiped = [(attester, (Slot::new(9), SigningRoot::new(Default::default())))].into();
            DoppelgangerCheck { binding, history: before, accept: &[], slots: None, gossiped, closed: None }
                .check_gossip(Slot::new(from))
                .is_err()
        };
        assert!(is_refused(SigningHistory::Unknown, 9) && is_refused(stop_line(attester, 8), 0));
        assert!(!is_refused(SigningHistory::Unknown, 10) && !is_refused(stop_line(attester, 9), 0));
    }
}
