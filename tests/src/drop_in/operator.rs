//! Runs an operator's commands at the leader of a test cluster.

use std::path::PathBuf;

use alloy::primitives::Address;
use anyhow::{Context, Result};
use ollin_schema::view::DutyList;
use serde_json::Value;

use crate::cluster::{CommandOutput, TestCluster};
use crate::program::program;
use crate::wait::until_ok;

/// An operator who looks the leader up, and sends it each command once.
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

    /// Runs a command that may fail, with `--json`.
    pub async fn try_run(&self, words: &[&str]) -> Result<CommandOutput> {
        let leader = self.status().await?["leader"].as_u64().context("the cluster has no leader")?;
        self.cluster.run_program(&self.program, leader, &[words, &["--json"]].concat()).await
    }

    /// Runs a command that must succeed, and returns its result.
    pub async fn run(&self, words: &[&str]) -> Result<Value> {
        let output = self.try_run(words).await?.ensure_success();
        Ok(output.with_context(|| format!("`ollin {:.60}`", words.join(" ")))?.json)
    }

    /// Returns the leader's status, once there is a leader.
    pub async fn status(&self) -> Result<Value> {
        until_ok("an election", async || {
            for id in 1..=3 {
                let status = self.cluster.status(id).await;
                if status["leader"] == id {
                    return Ok(status);
                }
            }
            anyhow::bail!("no replica leads")
        })
        .await
    }

    /// Returns the floors and attesters of a rollup that the cluster serves.
    pub async fn duty_list(&self, rollup: Address) -> Result<DutyList> {
        Ok(serde_json::from_value(self.run(&["duties", "list", "--rollup", &rollup.to_string()]).await?)?)
    }
}
