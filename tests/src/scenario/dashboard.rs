//! Runs every query of the Grafana dashboard through a real Prometheus that scrapes a running cluster.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::SETTLE_TIMEOUT;
use crate::cluster::ADMIN_KEY;
use crate::prometheus::{METRICS_KEY, METRICS_KEY_SETTING, MONITORING_DIRECTORY, Prometheus, metrics_key_hash};
use crate::report::ScenarioOutcome;
use crate::rpc::Rpc;
use crate::wait::until_every;
use crate::world::World;

/// The timeout for all panels to have data. Those that show a rate of duties need a few slots.
const DATA_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The cluster's label in the example configuration of Prometheus.
const CLUSTER: &str = "main";
/// The words with which a panel's description says that the panel is empty under official nodes.
const EMPTY_PANEL_NOTE: &str = "Drop-in replicas have no";

/// The kind of replicas that Prometheus scrapes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ScrapedReplicas {
    Native,
    OnlySigning,
}

/// A PromQL query, with the panel that shows its result.
struct PanelQuery<'a> {
    panel: &'a Value,
    expression: &'a str,
}

impl PanelQuery<'_> {
    fn should_have_data(&self, prometheus: &Prometheus, replicas: ScrapedReplicas) -> bool {
        let says = |words| self.panel["description"].as_str().is_some_and(|description| description.contains(words));
        let needs_key = self.expression.contains("ollin_attester_duties_total") || says("needs the metrics key");
        let is_for_other_mode = says(if replicas == ScrapedReplicas::Native { "official nodes" } else { EMPTY_PANEL_NOTE });
        (prometheus.scrapes_attesters || !needs_key) && !is_for_other_mode
    }

    /// Returns the number of series that the panel shows when the dashboard's variable has the value `cluster`.
    async fn count_series(&self, prometheus: &Prometheus, cluster: &str) -> Result<usize> {
        Ok(prometheus.query(&self.expression.replace("$cluster", cluster)).await?.len())
    }

    /// Counts like [`Self::count_series`], over the last ten seconds. The next duty may be unknown for a moment when an epoch begins.
    async fn count_recent_series(&self, prometheus: &Prometheus, cluster: &str) -> Result<usize> {
        let expression = format!("({0}) or last_over_time(({0})[10s:1s])", self.expression);
        PanelQuery { panel: self.panel, expression: &expression }.count_series(prometheus, cluster).await
    }
}

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("dashboard", &[]);
    check_metrics_key(world, &mut outcome).await?;
    let prometheus = Prometheus::start(world.directory(), world.replicas()).await?;
    let leader = world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let follower = (1..=3).find(|id| *id != leader).context("no follower")?;
    // A drained replica shows a warning.
    let (exit, output) = world.cluster_command(follower, &["drain"], SETTLE_TIMEOUT).await?;
    ensure!(exit == 0, "the drain of replica {follower} ended with exit code {exit}: {output}");
    check_queries(&prometheus, ScrapedReplicas::Native, &mut outcome).await?;
    Ok(outcome)
}

/// Gives replica 1 a metrics key, and checks which keys `/metrics/attesters` and the admin port refuse.
async fn check_metrics_key(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    world.replica_mut(1).set_env(METRICS_KEY_SETTING, metrics_key_hash());
    world.kill(1)?;
    world.restart(1).await?;
    let (replica, route) = (world.replica(1), "/metrics/attesters");
    for (what, port, key, path, code) in [
        ("no key", replica.public(), "", route, "401"),
        ("the admin key on the public port", replica.public(), ADMIN_KEY, route, "401"),
        ("the metrics key on the admin port", replica.admin(), METRICS_KEY, "/cluster/status", "401"),
        ("a replica without the setting", world.replica(2).public(), METRICS_KEY, route, "404"),
    ] {
        let refusal =
            Rpc::new(port.url())?.with_key(key).text(path).await.err().map(|error| error.to_string()).unwrap_or_default();
        outcome.check(format!("{what}: {refusal}"), refusal.contains(&format!("({code} ")));
    }
    Ok(())
}

/// Checks that each query has data for the scraped cluster and for the choice "All", and has none for another cluster.
///
/// The cluster must show a warning, because the panel of warnings is empty otherwise.
pub(super) async fn check_queries(
    prometheus: &Prometheus,
    replicas: ScrapedReplicas,
    outcome: &mut ScenarioOutcome,
) -> Result<()> {
    let dashboard: Value = serde_json::from_slice(&std::fs::read(Path::new(MONITORING_DIRECTORY).join("dashboard.json"))?)?;
    let queries = panel_queries(&dashboard)?;
    let variable = cluster_variable(&dashboard)?;
    let all_clusters = variable["allValue"].as_str().context("the variable has no value for all clusters")?;

    let all_have_data = || async {
        for query in queries.iter().filter(|query| query.should_have_data(prometheus, replicas)) {
            query.count_series(prometheus, CLUSTER).await.ok().filter(|series| *series > 0)?;
        }
        Some(())
    };
    let waited = until_every(POLL_INTERVAL, "data in all panels", DATA_TIMEOUT, all_have_data).await;
    outcome.check("the panels get their data in time", waited.is_ok());

    for query in &queries {
        let ours = query.count_recent_series(prometheus, CLUSTER).await?;
        let all = query.count_recent_series(prometheus, all_clusters).await?;
        let other = query.count_series(prometheus, "another").await?;
        let expects_data = query.should_have_data(prometheus, replicas);
        outcome.check(
            format!(
                "the panel {} has {ours} series for this cluster, {all} for all, and {other} for another",
                query.panel["title"]
            ),
            (ours > 0, all > 0, other > 0) == (expects_data, expects_data, false),
        );
    }
    let choices = variable_choices(prometheus, variable).await?;
    outcome.check(format!("the dashboard offers the clusters {choices:?}"), choices == [CLUSTER]);
    Ok(())
}

/// Returns the queries of all panels. Fails if the dashboard has a query anywhere else, such as in an annotation.
fn panel_queries(dashboard: &Value) -> Result<Vec<PanelQuery<'_>>> {
    let mut queries = Vec::new();
    for panel in dashboard["panels"].as_array().context("a dashboard without panels")? {
        for target in panel["targets"].as_array().context("a panel without queries")? {
            queries.push(PanelQuery { panel, expression: target["expr"].as_str().context("a query without an expression")? });
        }
    }
    let total = dashboard.to_string().matches(r#""expr":"#).count();
    ensure!(queries.len() == total, "this test finds only {} of the dashboard's {total} queries", queries.len());
    Ok(queries)
}

/// Returns the variable that selects the cluster. Fails if a further variable has a query.
fn cluster_variable(dashboard: &Value) -> Result<&Value> {
    let variables = dashboard["templating"]["list"].as_array().context("a dashboard without variables")?;
    let queried: Vec<&Value> = variables.iter().filter(|variable| variable["type"] == "query").collect();
    ensure!(queried.len() == 1 && queried[0]["name"] == "cluster", "this test knows only the variable `cluster`");
    Ok(queried[0])
}

/// Evaluates the variable's query, which is a call of Grafana's function `label_values(SELECTOR, LABEL)`.
async fn variable_choices(prometheus: &Prometheus, variable: &Value) -> Result<Vec<String>> {
    let (selector, label) = variable["query"]
        .as_str()
        .and_then(|query| query.strip_prefix("label_values(")?.strip_suffix(')')?.rsplit_once(", "))
        .with_context(|| format!("the variable's query is {}, expected a call of label_values", variable["query"]))?;
    prometheus.label_values(selector, label).await
}
