//! Implements `ollin kubernetes`, whose commands are the hooks of the Helm chart.

mod api;
mod update_rule;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use futures::future::try_join_all;
use ollin_client::AdminClient;
use ollin_console::{errln, outln};
use ollin_judgement::StopRule;
use ollin_schema::view::ClusterStatus;
use serde_json::json;

use self::api::KubernetesApi;
use self::update_rule::{PodState, ReplicaPod, UpdateRule, UpdateStep};
use crate::refusal::exit;

/// The public port of the chart's pods.
const PUBLIC_PORT: u16 = 8080;
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The time for which a step must stay due before it is taken. An election, or a warning that is yet to come, shows within it.
const STEADY_TIME: Duration = Duration::from_secs(8);

/// The arguments of `ollin kubernetes`.
#[derive(Debug, Args)]
pub struct KubernetesArgs {
    #[command(subcommand)]
    hook: ChartHook,
    /// The time after which a wait fails
    #[arg(long, global = true, value_name = "SECONDS", default_value_t = 300)]
    timeout: u32,
    /// Print the result, or the error, as one JSON object
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum ChartHook {
    /// Replace the outdated pods of a StatefulSet one at a time, and stop at the first that works worse
    Update {
        /// The StatefulSet, which is in the namespace of this pod
        name: String,
    },
    /// Wait until the cluster can sign without the replica of this pod
    AwaitStop,
}

pub(crate) async fn run(KubernetesArgs { hook, timeout, json }: &KubernetesArgs) -> ExitCode {
    let timeout = Duration::from_secs((*timeout).into());
    let done = match hook {
        ChartHook::Update { name } => update(name, timeout).await.map(|()| "all pods are current"),
        ChartHook::AwaitStop => await_stop(timeout).await.map(|()| "this replica may stop"),
    };
    let print = |done: &str| {
        outln!("{}", if *json { json!({ "done": done }).to_string() } else { done.to_owned() });
        ExitCode::SUCCESS
    };
    exit(*json, done.map(print).map_err(Into::into))
}

async fn update(name: &str, timeout: Duration) -> Result<()> {
    let api = KubernetesApi::of_this_pod()?;
    let mut rule = UpdateRule::default();
    let mut progressed = Instant::now();
    let mut previous = None;
    let mut steady_since = Instant::now();
    loop {
        let pods = observe(&api, name).await;
        let step = pods.as_ref().map_or_else(|error| UpdateStep::Wait(format!("{error:#}")), |pods| rule.next_step(pods));
        if previous.as_ref() != Some(&step) {
            steady_since = Instant::now();
            if let UpdateStep::Wait(reason) = &step {
                errln!("waiting: {reason}");
            }
        }
        let is_steady = steady_since.elapsed() >= STEADY_TIME;
        match (&step, &pods) {
            (UpdateStep::Done, _) if is_steady => return Ok(()),
            // A container that keeps ending does not stay in one state.
            (UpdateStep::Replace(id), Ok(pods)) if is_steady || matches!(pods[id].state, PodState::Stuck(_)) => {
                errln!("replacing the pod {name}-{id}");
                api.delete_pod(&format!("{name}-{id}"), &pods[id].uid, pods[id].takes_part()).await?;
                progressed = Instant::now();
            }
            (UpdateStep::Wait(reason), _) => ensure!(
                progressed.elapsed() < timeout,
                "the update has stopped, because after {} s {reason}. Correct the values and upgrade again, or roll back: see \
                 docs/kubernetes.md#update",
                timeout.as_secs()
            ),
            _ => {}
        }
        previous = Some(step);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the pods of a StatefulSet by their replicas' numbers.
async fn observe(api: &KubernetesApi, name: &str) -> Result<BTreeMap<u64, ReplicaPod>> {
    let (count, revision) = api.stateful_set(name).await?;
    let pods = try_join_all((1..=count).map(async |id| {
        let pod = api.pod(&format!("{name}-{id}")).await?;
        let state = match pod.address() {
            Err(reason) if pod.is_stuck() => PodState::Stuck(reason),
            Err(reason) => PodState::Down(reason),
            Ok(address) => status_at(SocketAddr::new(address, PUBLIC_PORT))
                .await
                .map_or_else(|error| PodState::Silent(format!("{error:#}")), |status| PodState::Answers(status.into())),
        };
        let is_outdated = pod.is_outdated(&revision);
        anyhow::Ok((id, ReplicaPod { uid: pod.uid(), is_outdated, ports: pod.port_names(), state }))
    }));
    Ok(pods.await?.into_iter().collect())
}

async fn await_stop(timeout: Duration) -> Result<()> {
    let started = Instant::now();
    // A replica that does not answer, or takes no part, is of no use to the others.
    while let Ok(status) = status_at((Ipv4Addr::LOCALHOST, PUBLIC_PORT).into()).await
        && let Some(obstacle) = StopRule::of(&status).obstacle(status.replica.id.get())
    {
        ensure!(started.elapsed() < timeout, "the cluster still needs this replica, because {obstacle}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

async fn status_at(address: SocketAddr) -> Result<ClusterStatus> {
    AdminClient::at_address(address)?.status().await
}
