//! The case in which a cluster that has signed on two rollups goes back to PostgreSQL.

use anyhow::{Context, Result, ensure};
use ollin_dev_l1::NextRollup;
use ollin_schema::view::ClusterStatus;

use crate::drop_in::TestRollup;
use crate::machines::OperatorSite;
use crate::machines::folder::WORK_REMAINS;
use crate::machines::site::{ASK_TO_MIGRATE_BACK, MIGRATE_BACK};
use crate::wait::until_ok;

/// Lets the second node sign on a younger rollup, whose slots have much lower numbers. No single minimum slot would suit both.
pub(super) async fn go_back(site: &mut OperatorSite) -> Result<()> {
    let first = site.chain.first_rollup();
    let second = site.chain.deploy_rollup(NextRollup::default()).await?;
    let offset_s = (second.clock.genesis_time - first.clock.genesis_time) % second.clock.slot_duration;
    println!("the slots of the second rollup begin {offset_s} s after those of the first");
    let add = format!("ollin rollup add {} --accept unheard", second.address());
    site.folder.run(&add).await?;
    wait_until_status_shows(site, [first, first]).await?;

    // The node changes its rollup while the question is open.
    site.nodes[1].use_rollup(second)?;
    let restart = async {
        site.nodes[1].restart().await?;
        site.wait_for_signatures(&site.attester).await?;
        wait_until_status_shows(site, [first, second]).await
    };
    site.folder.is_refused_after_question(ASK_TO_MIGRATE_BACK, restart).await?.ensure_mentions(&["different rollups"])?;
    site.folder.is_refused(MIGRATE_BACK, "way_back").await?.ensure_mentions(&["different rollups"])?;
    ensure!(site.is_table_locked().await?, "the refused command has unlocked the table");

    let last_of_first = site.nodes[0].wait_for_signature(&site.attester).await?;
    site.nodes[0].use_rollup(second)?;
    site.nodes[0].restart().await?;
    let last_of_second = site.nodes[0].wait_for_signature(&site.attester).await?;
    wait_until_status_shows(site, [second, second]).await?;
    site.folder.run_with_code(MIGRATE_BACK, WORK_REMAINS).await?;
    site.ensure_pause_is_short(first).await?;
    site.ensure_pause_is_short(second).await?;
    site.restart_nodes().await?;
    site.finish_way_back().await?;

    for (rollup, last) in [(second, last_of_second), (first, last_of_first)] {
        site.nodes.iter_mut().try_for_each(|node| node.use_rollup(rollup))?;
        site.restart_nodes().await?;
        site.nodes[1].ensure_cannot_sign(&last.conflicting()).await?;
        site.wait_for_signatures(&site.attester).await?;
    }
    Ok(())
}

/// Waits until every replica shows `node-1` and `node-2` on these rollups. The status trails a node's request by a second or two.
async fn wait_until_status_shows(site: &OperatorSite, rollups: [TestRollup; 2]) -> Result<()> {
    let expected = rollups.map(|rollup| vec![rollup.address()]);
    for host in &site.hosts {
        until_ok("the nodes' rollups in the status", async || {
            let output = site.folder.try_run_quietly(&format!("ollin status --json --via {}", host.id)).await?;
            let status: ClusterStatus = serde_json::from_value(output.json).context(output.text)?;
            let shown = Vec::from_iter(status.official_nodes.unwrap_or_default().liveness.into_iter().map(|node| node.rollups));
            ensure!(shown == expected, "replica {} shows {shown:?}", host.id);
            Ok(())
        })
        .await?;
    }
    Ok(())
}
