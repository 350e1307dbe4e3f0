//! Before a cluster is created: are its keys at work elsewhere (safety rule R9)?
//!
//! Heard is what came to L1: attestations in checkpoints that were proposed in the latest slots. The p2p network, where they are heard
//! first, is not taken part in yet. Silence proves nothing, for a key may not have been in any of those committees; a sound is proof.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_archiver::{AtWork, keys_at_work};
use ollin_consensus::{Duty, DutyKind, SigningLog};
use ollin_l1::{L1, Shown};
use ollin_planted::{Fault, planted};
use ollin_protocol::units::{SigningRoot, Slot};
use ollin_rpc::{CommandRefused, CreateOrder};

/// The chain of every development L1. Its keys are everybody's, and clusters on it come and go.
const DEVELOPMENT_CHAIN: u64 = 31_337;
/// Slots that are listened to at least: four epochs of mainnet.
const LISTEN_SLOTS: u64 = 128;
/// The refusal, and what accepts it.
const AT_WORK: &str = "at_work";

/// Listens, and refuses if a key of `attesters` has signed in the latest slots what no cluster that handed it over can have signed.
pub async fn listen(
    log: &SigningLog,
    l1: &L1,
    attesters: &BTreeSet<Address>,
    begun: Slot,
    order: &CreateOrder,
) -> Result<(), CommandRefused> {
    if let Some(unknown) = order.accept.iter().find(|word| *word != AT_WORK) {
        return Err(CommandRefused::new("accept", format!("nothing is accepted as {unknown}; only {AT_WORK} can be")));
    }
    let slots = listened_slots(l1.constants().chain_id, order.listen_slots);
    if slots == 0 || order.accept.iter().any(|word| word == AT_WORK) {
        tracing::warn!(slots, accepted = ?order.accept, "the cluster is created without listening for its keys on L1");
        return Ok(());
    }
    let heard = keys_at_work(l1, attesters, begun.saturating_sub(slots)).await;
    let heard = heard.map_err(|error| CommandRefused::new("l1", format!("L1 cannot be read for the keys at work: {error}")))?;
    judge(heard, &log.duties().into_iter().collect(), slots)
}

fn judge(heard: Shown<AtWork>, imported: &BTreeMap<Duty, SigningRoot>, slots: u64) -> Result<(), CommandRefused> {
    match heard.events.into_iter().find(|one| !is_handed_over(imported, one)) {
        None if heard.is_partial => Err(CommandRefused::new(
            "l1",
            format!(
                "no L1 endpoint that answers has the logs of the last {slots} slots, so the keys may be at work unheard: add one that keeps \
                 receipts to ETHEREUM_HOSTS. If you know that nothing else signs with them: `ollin cluster create --accept {AT_WORK}`"
            ),
        )),
        None => Ok(()),
        Some(one) => Err(CommandRefused::new(AT_WORK, says(&one, slots))),
    }
}

/// Whether an attestation is of the cluster that handed its attester over: the very one that the import binds, or one before the last duty that
/// it has for the attester, for not every duty of that time was kept.
fn is_handed_over(imported: &BTreeMap<Duty, SigningRoot>, one: &AtWork) -> bool {
    let duty = Duty { slot: one.slot, kind: DutyKind::Attestation, attester: one.attester };
    let last = || imported.keys().filter(|known| known.attester == one.attester).map(|known| known.slot).max();
    imported.get(&duty).map_or_else(|| Some(one.slot) <= last(), |root| *root == one.root)
}

/// How far back is listened. On the development chain only if it is asked for; elsewhere never less than the standard.
fn listened_slots(chain_id: u64, asked: Option<u64>) -> u64 {
    let least = if chain_id == DEVELOPMENT_CHAIN || planted(Fault::CreationUnlistened) { 0 } else { LISTEN_SLOTS };
    asked.unwrap_or_default().max(least)
}

fn says(one: &AtWork, slots: u64) -> String {
    let AtWork { attester, slot, l1_block, transaction, .. } = one;
    format!(
        "the key of attester {attester} is at work elsewhere: it attested in slot {slot} (L1 block {l1_block}, transaction \
         {transaction}). Two signers of one key cost its stake. Stop that one for good, take over its duties (`ollin duties import`) or \
         wait until {slots} slots have passed without it, and create the cluster then. If you know that it is stopped: \
         `ollin cluster create --accept {AT_WORK}`"
    )
}

#[cfg(test)]
mod tests {
    use alloy_primitives::B256;
    use ollin_protocol::units::L1BlockNumber;

    use super::*;

    #[test]
    fn an_import_accounts_for_what_its_cluster_signed_and_for_nothing_else() {
        let [ours, other] = [1, 2].map(Address::repeat_byte);
        let [root, another] = [3, 4].map(|byte| SigningRoot::new(B256::repeat_byte(byte)));
        let duty = Duty { slot: Slot::new(20), kind: DutyKind::Attestation, attester: ours };
        let is_known = |attester, slot, root| {
            let (l1_block, transaction) = (L1BlockNumber::new(1), B256::ZERO);
            is_handed_over(
                &BTreeMap::from([(duty, SigningRoot::new(B256::repeat_byte(3)))]),
                &AtWork { attester, slot: Slot::new(slot), root, l1_block, transaction },
            )
        };
        assert!(is_known(ours, 20, root) && is_known(ours, 10, another), "it did not keep every duty");
        assert!(!is_known(ours, 20, another), "somebody else signed the same duty");
        assert!(!is_known(ours, 21, root) && !is_known(other, 10, root));
    }

    #[test]
    fn the_silence_of_endpoints_that_have_pruned_their_logs_is_not_believed() {
        let is_created = |is_partial| judge(Shown { events: Vec::new(), is_partial }, &BTreeMap::new(), 128).is_ok();
        assert_eq!([false, true].map(is_created), [true, false]);
    }

    #[test]
    fn every_chain_but_the_development_one_is_listened_to() {
        assert_eq!(listened_slots(DEVELOPMENT_CHAIN, None), 0);
        assert_eq!(listened_slots(DEVELOPMENT_CHAIN, Some(16)), 16, "it can be asked for");
        for chain_id in [1, 11_155_111] {
            assert_eq!(listened_slots(chain_id, None), LISTEN_SLOTS);
            assert_eq!(listened_slots(chain_id, Some(3)), LISTEN_SLOTS, "never less");
            assert_eq!(listened_slots(chain_id, Some(1_000)), 1_000);
        }
    }
}
