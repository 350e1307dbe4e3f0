//! Changes an L1 input after the leader has made a claim and before the successor resumes the slot. Either the claimed checkpoint
//! lands unchanged, or the successor gives up the slot and reports why.

use std::collections::BTreeSet;

use anyhow::Result;
use ollin_chaos::{Emitted, OutletHistory};
use ollin_guard::DutyKind;
use ollin_protocol::units::SigningRoot;

use super::leader_kill::{L1ChangeBeforeKill, LeaderKillReport, kill_leader_at, logged_miss_reason};
use crate::failpoint::Failpoint;
use crate::report::ScenarioOutcome;
use crate::world::World;

/// Runs two cases: a new inbox message arrives after the checkpoint is claimed, and the base fee doubles after the bundle is
/// claimed.
pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("input-changed", &LeaderKillReport::HEADINGS);
    let before = kill_leader_at(world, Failpoint::CheckpointClaimed, L1ChangeBeforeKill::InboxMessage).await?;
    let after = kill_leader_at(world, Failpoint::BundleClaimed, L1ChangeBeforeKill::BaseFeeTwofold).await?;
    for (what, one) in [("an inbox message", before), ("twice the base fee", after)] {
        outcome.table.row(one.row());
        match &one.landed {
            Some(landed) => {
                let roots = attestation_roots(&world.outlets()?, one.slot);
                let held = roots == BTreeSet::from([landed.fact.attestation_root()]);
                outcome.check(format!("slot {} after {what}: the landed header is the attested one", one.slot), held);
            }
            None => {
                let reason = logged_miss_reason(world, one.slot)?;
                outcome.check(format!("slot {} after {what}: given up, saying {reason:?}", one.slot), reason.is_some());
            }
        }
    }
    Ok(outcome)
}

/// Returns the signing roots of all attestations for `slot` in the replicas' outlet records.
fn attestation_roots(history: &OutletHistory, slot: u64) -> BTreeSet<SigningRoot> {
    let roots = history.emissions.iter().filter_map(|emission| match &emission.emitted {
        Emitted::Signature(one) if one.key.duty.kind == DutyKind::Attestation && one.key.duty.slot.get() == slot => {
            Some(one.root)
        }
        Emitted::Signature(_) | Emitted::Transaction(_) => None,
    });
    roots.collect()
}
