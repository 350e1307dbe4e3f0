//! The scenario that checks that the proven and finalized tips advance when checkpoints are proven on L1.

use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("tips", &["proposed", "proven (guide)", "proven (4.1.2)", "finalized"]);
    let public = world.replicas().first().context("no replicas")?.public();
    let epochs = u32::try_from(world.l1_info().epoch_duration)?.saturating_mul(5);
    let max_wait = world.clock().slots(epochs) + Duration::from_secs(30);
    let moved = || async {
        let tips: Value = public.call("node_getL2Tips", json!([])).await.ok()?;
        let seen = TipNumbers::read(&tips)?;
        (seen.finalized > 0).then_some(seen)
    };
    let tips = until("a finalized checkpoint", max_wait, moved).await?;
    let cells = [tips.proposed, tips.proven_guide, tips.proven, tips.finalized];
    outcome.table.row(cells.map(|cell| cell.to_string()));
    outcome.check("the guide's proven.number is 4.1.2's proven.block.number", tips.proven_guide == tips.proven);
    let ordered = tips.finalized <= tips.proven && tips.proven <= tips.proposed;
    outcome.check("finalized, proven and proposed tips stand in this order", ordered);
    Ok(outcome)
}

struct TipNumbers {
    proposed: u64,
    proven_guide: u64,
    proven: u64,
    finalized: u64,
}

impl TipNumbers {
    fn read(tips: &Value) -> Option<Self> {
        let number = |path: &str| tips.pointer(path).and_then(Value::as_u64);
        Some(Self {
            proposed: number("/proposed/number")?,
            proven_guide: number("/proven/number")?,
            proven: number("/proven/block/number")?,
            finalized: number("/finalized/block/number")?,
        })
    }
}
