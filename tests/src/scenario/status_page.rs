//! The scenario that opens the status page (`GET /cluster`) in a browser. The page must render, and must show a failover without
//! being reloaded.

use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;

use super::leader_kill::FAILOVER_TIMEOUT;
use crate::browser::Browser;
use crate::report::ScenarioOutcome;
use crate::wait::until;
use crate::world::World;

/// The timeout for the status page to show a change in its replica's status.
const PAGE_UPDATE_TIMEOUT: Duration = Duration::from_secs(15);
/// The JavaScript that reads the status page. It returns the replica ids, the leader's id, the landed slots, and the text of the
/// page's sections.
const READ_PAGE_SCRIPT: &str = "
    const text = id => document.getElementById(id).textContent;
    const rows = [...document.querySelectorAll('#members tr')];
    const idOf = row => Number.parseInt(row.cells[0].textContent, 10);
    const leading = rows.find(row => row.cells[1].textContent === 'leader');
    const landed = [...document.querySelectorAll('.slot.landed')];
    return {
        ids: rows.map(idOf), leader: leading ? idOf(leading) : null,
        landed: landed.map(box => Number.parseInt(box.firstChild.textContent, 10)),
        led: landed.filter(box => /by \\d/.test(box.textContent)).length,
        health: text('health'), failover: text('failover'), changes: text('changes'), warnings: text('warnings'),
        facts: text('facts'), transactions: text('transactions'), cluster: text('cluster'), p2p: text('p2p'),
    };";
/// The JavaScript that lists the URL of every resource that the page has loaded since it was opened.
const LIST_RESOURCES_SCRIPT: &str = "return performance.getEntriesByType('resource').map(entry => entry.name);";

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let browser = Browser::start(world.directory()).await?;
    let mut outcome = ScenarioOutcome::new("status-page", &[]);
    let leader = world.wait_until_settled(super::SETTLE_TIMEOUT).await?;
    let viewer = world.replicas().iter().find(|replica| replica.id() != leader).context("a cluster of one")?;
    let url = viewer.public().url().to_owned();
    browser.open(&format!("{url}/cluster")).await?;
    check_rendering(world, &browser, leader, &mut outcome).await?;

    browser.run::<Value>("window.loadedOnce = 'yes'; performance.setResourceTimingBufferSize(100000); return null;").await?;
    let before = until("a landed slot on the page", PAGE_UPDATE_TIMEOUT, || newest_landed_slot(&browser)).await?;
    let killed_ms = world.kill(leader)?;
    let (successor, _) = world.wait_for_leader(Some(leader), FAILOVER_TIMEOUT).await?;
    check_failover_shown(&browser, leader, successor, &mut outcome).await?;
    outcome.figure("kill to the new leader on the page", format!("{} ms", crate::clock::now_ms().saturating_sub(killed_ms)));
    let max_wait = world.clock().slots(3);
    let next = || async { newest_landed_slot(&browser).await.filter(|slot| *slot > before) };
    outcome.check("the page shows a slot that landed after the kill", until("a later slot", max_wait, next).await.is_ok());
    check_self_contained(&browser, &url, &mut outcome).await?;

    // Switch to the new leader's page, because the leader knows which replicas are unreachable and how far each lags.
    let leader_url = world.replica(successor).public().url().to_owned();
    browser.open(&format!("{leader_url}/cluster")).await?;
    let silent = format!("replica {leader} does not answer, and nothing listens at its address: start it");
    let has_reason = |page: &Value| page["warnings"].as_str().is_some_and(|reasons| reasons.contains(&silent));
    let told = || async { page(&browser).await.filter(|page| page["health"] == "degraded" && has_reason(page)) };
    outcome
        .check(format!("the new leader's page says: {silent}"), until(silent.clone(), PAGE_UPDATE_TIMEOUT, told).await.is_ok());
    world.restart(leader).await?;
    check_unreachable_replica(world, &browser, successor, &mut outcome).await?;
    browser.stop().await?;
    Ok(outcome)
}

async fn page(browser: &Browser) -> Option<Value> {
    browser.run(READ_PAGE_SCRIPT).await.ok()
}

async fn newest_landed_slot(browser: &Browser) -> Option<u64> {
    page(browser).await?["landed"].as_array()?.iter().filter_map(Value::as_u64).max()
}

/// Checks that the status page shows every part of the public status, and none of the addresses that only the admin port may
/// reveal.
async fn check_rendering(world: &World, browser: &Browser, leader: u64, outcome: &mut ScenarioOutcome) -> Result<()> {
    let complete = || async {
        let shown = page(browser).await?;
        (shown["health"] == "healthy" && shown["leader"] == leader && shown["led"].as_u64() > Some(0)).then_some(shown)
    };
    let shown =
        until("the page shows a healthy cluster, the leader, and landed slots with who led them", PAGE_UPDATE_TIMEOUT, complete)
            .await?;
    outcome.check("three replicas are shown", shown["ids"] == serde_json::json!([1, 2, 3]));
    outcome.check(format!("replica {leader} is shown as leader, landed slots with who led them"), true);
    outcome.check("it shows no warning", shown["warnings"] == "none");
    let transactions = shown["transactions"].as_str().unwrap_or_default();
    outcome.check(
        "it shows pool, state, the last block and proofs",
        ["pending", ", 0x", "mana", "not checked"].iter().all(|words| transactions.contains(words)),
    );
    let p2p = shown["p2p"].as_str().unwrap_or_default();
    outcome.check("it says why p2p is not in use", p2p.starts_with("not in use: P2P_ENABLED is off"));
    let facts = shown["facts"].as_str().unwrap_or_default();
    let names = ["term", "pace", "log applied", "floor", "L1 head", "checkpointed", "proven"];
    outcome.check(format!("it shows {names:?}"), names.iter().all(|name| facts.contains(name)));
    let cluster_ports: Vec<String> = world.replicas().iter().map(|replica| replica.ports().cluster.to_string()).collect();
    let text: String = browser.run("return document.body.innerText;").await?;
    outcome.check("addresses are for the admin port only", !cluster_ports.iter().any(|port| text.contains(port)));
    Ok(())
}

async fn check_failover_shown(browser: &Browser, old: u64, new: u64, outcome: &mut ScenarioOutcome) -> Result<()> {
    let from_to = format!("replica {old} to replica {new}");
    let seen = || async {
        let shown = page(browser).await?;
        let told = shown["failover"].as_str()?.contains(&from_to);
        let watched = shown["changes"].as_str()?.contains(&format!("replica {new} leads"));
        (shown["leader"] == new && told && watched).then_some(())
    };
    let followed = until("the failover on the page", FAILOVER_TIMEOUT, seen).await;
    outcome.check(format!("the page shows the failover, {from_to}"), followed.is_ok());
    let once: Option<String> = browser.run("return window.loadedOnce ?? null;").await?;
    let loads: u64 = browser.run("return performance.getEntriesByType('navigation').length;").await?;
    outcome.check("it was not loaded again", once.as_deref() == Some("yes") && loads == 1);
    Ok(())
}

/// Checks that the page requested nothing but `/cluster/status`, and that the browser's console is empty.
async fn check_self_contained(browser: &Browser, url: &str, outcome: &mut ScenarioOutcome) -> Result<()> {
    let resources: Vec<String> = browser.run(LIST_RESOURCES_SCRIPT).await?;
    let status = format!("{url}/cluster/status");
    let others: Vec<_> = resources.iter().filter(|name| **name != status && !name.starts_with("data:")).collect();
    outcome.check(
        format!("it asked for its status, {} times, and for nothing else {others:?}", resources.len()),
        resources.contains(&status) && others.is_empty(),
    );
    let console = browser.console().await?;
    outcome.check(format!("the console is empty {console:?}"), console.is_empty());
    Ok(())
}

/// Kills the replica that serves the page and checks that the page reports it as unreachable. Then restarts the replica and
/// checks that the page recovers.
async fn check_unreachable_replica(
    world: &mut World,
    browser: &Browser,
    shown: u64,
    outcome: &mut ScenarioOutcome,
) -> Result<()> {
    world.kill(shown)?;
    let stale = || async {
        page(browser).await.filter(|page| page["health"].as_str().is_some_and(|text| text.contains("does not answer")))
    };
    outcome.check("a page whose replica is gone says so", until("a stale page", PAGE_UPDATE_TIMEOUT, stale).await.is_ok());
    world.wait_for_leader(Some(shown), FAILOVER_TIMEOUT).await?;
    world.restart(shown).await?;
    let back = || async { page(browser).await.filter(|page| page["health"] == "healthy") };
    outcome.check("and goes on when it is back", until("the page goes on", PAGE_UPDATE_TIMEOUT, back).await.is_ok());
    Ok(())
}
