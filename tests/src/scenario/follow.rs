//! Checks that an official node agrees with our replicas at every block height. The node starts empty, reads only L1 and the blob
//! store, and keeps following while new slots land.

use alloy::primitives::B256;
use anyhow::Result;
use ollin_protocol::field::Fr;
use ollin_protocol::header::GasFees;
use ollin_protocol::tx::{L2ToL1Message, Padded, PrivateLog, Tx};
use serde_json::json;

use super::{SETTLE_TIMEOUT, ScenarioOptions, failover, reorg, validators};
use crate::failpoint::Failpoint;
use crate::official::OfficialNodeProcess;
use crate::report::ScenarioOutcome;
use crate::world::World;
use crate::{agreement, explorer, traffic};

/// Runs the scenario on a chain that has gone through failovers and an L1 reorg.
pub(super) async fn run_after_faults(world: &mut World, options: ScenarioOptions) -> Result<ScenarioOutcome> {
    let points = options.form.pick(vec![Failpoint::BlockSigned], Failpoint::SLOT_POINTS.to_vec());
    let mut kills = failover::kill_at_each(world, points).await?;
    world.wait_until_settled(SETTLE_TIMEOUT).await?;
    reorg::check_reorg(world, &mut kills).await?;
    print!("{kills}");
    let mut outcome = compare_with_official_node(world, options.form.pick(1, 10)).await?;
    outcome.checks.extend(kills.checks);
    Ok(outcome)
}

/// Starts the official node, lets it follow `live` new slots with transactions, and compares its answers with the replicas'.
async fn compare_with_official_node(world: &mut World, live: u64) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("follower", &[]);
    let start = agreement::height(world).await?;
    let from_l1 =
        world.l1().send_inbox_message(B256::with_last_byte(7), B256::with_last_byte(1), B256::with_last_byte(2)).await?;
    let follower = OfficialNodeProcess::sentinel(world.l1_info(), &world.directory().join("follower")).await?;
    let message = L2ToL1Message { recipient: world.l1_info().inbox, content: Fr::from_u64(3), contract_address: Fr::from_u64(9) };
    let messages = Padded::new(vec![message; 3])?;
    // All logs have the same tag. When they are queried by tag, one page of results therefore ends inside a transaction, and the
    // next page continues into another transaction.
    let logs = Padded::new(
        (1..=13)
            .map(|length| {
                let fields = std::array::from_fn(|index| if index < length as usize { Fr::from_u64(77) } else { Fr::ZERO });
                PrivateLog { fields, emitted_length: length }
            })
            .collect(),
    )?;
    for _ in 0..live {
        let unusual = || {
            traffic::build_tx(world, |tx| {
                let (settings, tip) = (&mut tx.data.constants.gas_settings, GasFees { fee_per_da_gas: 3, fee_per_l2_gas: 7 });
                (settings.max_priority_fees_per_gas, settings.max_fees_per_gas.fee_per_da_gas) = (tip, 2);
                traffic::side_effects(tx).l2_to_l1_messages = messages.clone();
                traffic::side_effects(tx).private_logs = logs.clone();
            })
        };
        let mut sent = traffic::send_round_robin(world, 3).await?;
        let (replica, pair) = (world.replicas()[0].public().with_long_timeout(), [unusual(), unusual()]);
        for tx in &pair {
            sent.push(traffic::send(&replica, tx).await?);
        }
        let held: Vec<Tx> = replica.call("node_getTxsByHash", json!([[pair[0].hash, Fr::ZERO, pair[1].hash]])).await?;
        outcome.check("transactions are served by their hashes", held == pair);
        traffic::check_exactly_once(world, &sent, &mut outcome).await?;
    }
    agreement::compare_chain(world, &follower, agreement::height(world).await?, &mut outcome).await?;
    validators::run_scenario(world, &follower, &mut outcome).await?;
    explorer::compare_block_queries(world, &follower, start, &mut outcome).await?;
    explorer::compare_node_queries(world, &follower, &mut outcome).await?;
    explorer::compare_l1_queries(world, &follower, from_l1.leaf.try_into()?, &mut outcome).await?;
    Ok(outcome)
}
