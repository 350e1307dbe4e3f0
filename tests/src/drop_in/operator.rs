//! Runs an operator's commands on a test cluster whose leader may change at any time.

use std::cell::RefCell;
use std::path::PathBuf;
use std::time::Duration;

use alloy::primitives::Address;
use anyhow::{Context, Result};
use ollin_schema::view::DutyList;
use serde_json::Value;

use crate::cluster::{CommandOutput, TestCluster};
use crate::program::program;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until_every;

const RETRY_BACKOFF: Duration = Duration::from_millis(250);

/// An operator who sends each command to the leader, and repeats it if it fails.
#[derive(Debug)]
pub struct Operator<'a> {
    cluster: &'a TestCluster,
    /// The `ollin` program that the operator runs. It is the current build unless a test changes it.
    pub program: PathBuf,
}

impl<'a> Operator<'a> {
    pub fn new(cluster: &'a TestCluster) -> Result<Self> {
        Ok(Self { cluster, program: program("ollin")? })
    }

    /// Runs a command once, with `--json`.
    pub async fn try_run(&self, words: &[&str]) -> Result<CommandOutput> {
        let leader = self.status().await?["leader"].as_u64().context("the cluster has no leader")?;
        self.cluster.run_program(&self.program, leader, &[words, &["--json"]].concat()).await
    }

    /// Runs a command until it succeeds, and returns its result.
    pub async fn run(&self, words: &[&str]) -> Result<Value> {
        let what = format!("a success of `ollin {:.60}`", words.join(" "));
        retry(&what, async || Ok(self.try_run(words).await?.ensure_success()?.json)).await
    }

    /// Returns the status of the first replica that knows a leader.
    pub async fn status(&self) -> Result<Value> {
        retry("an election", async || {
            for id in 1..=3 {
                let status = self.cluster.status(id).await;
                if status["leader"].is_u64() {
                    return Ok(status);
                }
            }
            anyhow::bail!("no replica knows a leader")
        })
        .await
    }

    /// Returns the floors and attesters of `rollup`, once the cluster serves it.
    pub async fn duty_list(&self, rollup: Address) -> Result<DutyList> {
        Ok(serde_json::from_value(self.run(&["duties", "list", "--rollup", &rollup.to_string()]).await?)?)
    }
}

/// Repeats `attempt` until it succeeds, as an operator or a supervisor would.
///
/// # Errors
/// After [`STEP_TIMEOUT`], with `what` and the error of the last attempt.
pub async fn retry<T>(what: &str, attempt: impl AsyncFn() -> Result<T>) -> Result<T> {
    let last_error = RefCell::new(String::new());
    let poll = || async { attempt().await.map_err(|error| last_error.replace(format!("{error:#}"))).ok() };
    until_every(RETRY_BACKOFF, what, STEP_TIMEOUT, poll).await.with_context(|| last_error.take())
}
