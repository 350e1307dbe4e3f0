//! Checks that each of our checkpoints pays the `coinbase` in the keystore. The search for other signers has read them already.

use std::collections::BTreeMap;
use std::time::Duration;

use alloy_primitives::Address;
use ollin_consensus::{DutyKind, SigningLog};
use ollin_leader_policy::ChainHandles;
use ollin_schema::view::{CheckpointReward, StatusWarning, WarningCode};
use ollin_text::counted_as;
use tokio::sync::watch;

const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// The time for which a finding is shown. An attester may not propose again for weeks, so a correction would otherwise never show.
const FINDING_LIFETIME_S: u64 = 86_400;

/// Each attester's last checkpoint, with the coinbase that the keystore named when it was first seen.
#[derive(Default)]
struct LastRewards(BTreeMap<Address, CheckpointReward>);

/// Keeps `findings` current, forever. Does nothing on a replica that does not read L1.
pub(crate) async fn watch(chain: Option<ChainHandles>, log: SigningLog, findings: watch::Sender<Vec<CheckpointReward>>) {
    let Some(chain) = chain else { return std::future::pending().await };
    let named =
        |attester: &Address| chain.keystore.attester(attester).filter(|entry| entry.names_coinbase).map(|entry| entry.coinbase);
    let mut last = LastRewards::default();
    loop {
        for served in chain.rollups.all() {
            let rollup = served.l1.rollup().address;
            let Some(log) = log.on_rollup(rollup) else { continue };
            for (slot, paid) in chain.signers.coinbases(rollup) {
                // L1 accepts a checkpoint only with this signature of its proposer.
                let proposal = log.duties_in_slot(slot).into_iter().find(|duty| duty.kind == DutyKind::AttestationsAndSigners);
                if let Some((attester, expected)) = proposal.and_then(|duty| Some((duty.attester, named(&duty.attester)?))) {
                    last.record(CheckpointReward {
                        attester,
                        rollup,
                        slot,
                        at: served.l1.schedule().slot_start(slot),
                        paid,
                        expected,
                    });
                }
            }
        }
        findings.send_replace(last.wrong(ollin_clock::now().as_secs(), named));
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the advice. It names no attester, because advice is public.
pub(crate) fn advice(findings: &[CheckpointReward]) -> Option<StatusWarning> {
    let message = format!(
        "{} paid a reward to another address than the keystore names: see `ollin attester list --attention`, and correct the nodes' \
         `coinbase`",
        counted_as(findings.len(), "attester has", "attesters have")
    );
    (!findings.is_empty()).then_some(StatusWarning { code: WarningCode::WrongCoinbase, message })
}

impl LastRewards {
    fn record(&mut self, new @ CheckpointReward { attester, slot, paid, expected, .. }: CheckpointReward) {
        if self.0.get(&attester).is_none_or(|known| known.at < new.at) {
            if paid != expected {
                tracing::warn!(%attester, %slot, %paid, %expected, "a checkpoint has paid its reward to an unexpected address");
            }
            self.0.insert(attester, new);
        }
    }

    /// Returns the recent rewards that went neither to the coinbase of that time nor to the one that is `named` now.
    fn wrong(&self, now: u64, named: impl Fn(&Address) -> Option<Address>) -> Vec<CheckpointReward> {
        let recent =
            self.0.values().filter(|last| last.paid != last.expected && now.saturating_sub(last.at) < FINDING_LIFETIME_S);
        recent.filter(|last| named(&last.attester).is_some_and(|coinbase| coinbase != last.paid)).copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use ollin_protocol::units::Slot;

    use super::*;

    #[test]
    fn a_wrong_coinbase_is_shown_until_a_right_checkpoint_a_corrected_keystore_or_the_next_day() {
        let [attester, expected, other] = [1, 2, 3].map(Address::repeat_byte);
        let checkpoint = |at, paid| CheckpointReward { attester, rollup: Address::ZERO, slot: Slot::new(at), at, paid, expected };
        let mut last = LastRewards::default();
        last.record(checkpoint(10, other));
        last.record(checkpoint(9, expected));
        assert_eq!(last.wrong(10, |_| Some(expected)), [checkpoint(10, other)]);
        assert_eq!(last.wrong(10, |_| Some(other)), []);
        assert_eq!(last.wrong(10 + FINDING_LIFETIME_S, |_| Some(expected)), []);
        last.record(checkpoint(11, expected));
        assert_eq!(last.wrong(11, |_| Some(other)), [], "a new coinbase does not make an earlier reward wrong");
    }
}
