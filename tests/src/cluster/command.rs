//! Runs an operator's commands on a test cluster.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;
use serde_json::Value;

use super::TestCluster;
use crate::child::{ProcessSpec, run};
use crate::program::{command, last_json, program};
use crate::test_chain::STEP_TIMEOUT;

#[derive(Debug)]
pub struct CommandOutput {
    /// The exit code, or `None` if a signal ended the command.
    pub code: Option<i32>,
    /// The command's standard output and standard error.
    pub text: String,
    /// The last JSON object in the output, or null if there is none.
    pub json: Value,
}

impl TestCluster {
    /// Runs `ollin` with the arguments `words` against the admin port of replica `via`.
    pub async fn ollin(&self, via: u64, words: &[&str]) -> Result<CommandOutput> {
        self.run_program(&program("ollin")?, via, words).await
    }

    /// Runs a command like [`Self::ollin`], with the `ollin` program of any release.
    pub async fn run_program(&self, program: &Path, via: u64, words: &[&str]) -> Result<CommandOutput> {
        self.run_at_admin_port(program, via, words, STEP_TIMEOUT).await
    }

    /// Runs `ollin cluster WORDS... --json` against the admin port of replica `via`, and returns the exit code and the JSON.
    pub async fn cluster_command(&self, via: u64, words: &[&str], max_wait: Duration) -> Result<(i32, Value)> {
        let output =
            self.run_at_admin_port(&program("ollin")?, via, &[&["cluster"], words, &["--json"]].concat(), max_wait).await?;
        ensure!(!output.json.is_null(), "no JSON in {:?}", output.text);
        Ok((output.code.unwrap_or(-1), output.json))
    }

    /// Makes replica `id` the active leader with one transfer, once the status shows that it may lead.
    pub async fn make_leader(&self, id: u64) -> Result<()> {
        let leader = self.wait_until_able_to_lead(id).await?;
        self.transfer(leader, id).await
    }

    /// Has replica `via` transfer leadership to replica `to`, and waits until that replica is the active leader.
    pub async fn transfer(&self, via: u64, to: u64) -> Result<()> {
        let said = self.ollin(via, &["cluster", "transfer", "--to", &to.to_string()]).await?;
        said.ensure_success().with_context(|| self.log_tails(6))?;
        self.wait_until_leading(to).await
    }

    /// Starts the replicas that do not run yet, and creates the cluster with the keystore's attesters in native mode.
    pub async fn create_cluster(&mut self) -> Result<()> {
        // Creating the cluster contacts every member, and fails if any is still starting.
        self.start().await?;
        let created = self.ollin(self.replicas[0].id(), &["cluster", "create", "--json"]).await?;
        self.created = created.ensure_success().with_context(|| self.log_tails(10))?.json;
        Ok(())
    }

    /// Creates the cluster with `attesters` as drop-in attesters, and waits for the ports to open.
    /// Returns the cluster's floor.
    pub async fn create(&mut self, family: Family, attesters: &[DevAccount]) -> Result<u64> {
        let addresses = attesters.iter().map(|account| account.address.to_string()).collect::<Vec<_>>().join(",");
        let words =
            ["cluster", "create", "--json", "--drop-in", &addresses, "--family", &family.to_string(), "--accept", "unheard"];
        self.wait_for_l1().await?;
        self.created = self.ollin(1, &words).await?.ensure_success()?.json;
        self.wait_until_serving().await?;
        self.created["floor"].as_u64().context("`cluster create` names no floor")
    }

    /// Returns the JSON that `ollin cluster create --json` printed.
    pub const fn created(&self) -> &Value {
        &self.created
    }

    /// Moves a stopped replica's store aside with `ollin cluster discard`, as the manual describes.
    pub async fn discard(&self, id: u64) -> Result<()> {
        let data = self.replica(id).data_directory().display().to_string();
        let done =
            self.run_locally(&["cluster", "discard", "--json", "--data-directory", &data, "--confirm", &id.to_string()]).await?;
        ensure!(done.json.get("aside").is_some(), "ollin cluster discard: {}", done.text);
        Ok(())
    }

    /// Runs a command that needs no replica, and fails unless it succeeds.
    pub async fn run_locally(&self, words: &[&str]) -> Result<CommandOutput> {
        run_ollin(&self.directory, words).await?.ensure_success()
    }

    async fn run_at_admin_port(&self, program: &Path, via: u64, words: &[&str], max_wait: Duration) -> Result<CommandOutput> {
        let key_file = self.directory.join("admin-key").display().to_string();
        let words = [words, &["--admin-url", self.replica(via).admin().url(), "--api-key-file", &key_file]].concat();
        CommandOutput::of(ProcessSpec { program: program.to_owned(), ..spec(&self.directory, &words)? }, max_wait).await
    }
}

impl CommandOutput {
    /// Runs a process to its end.
    pub async fn of(spec: ProcessSpec, max_wait: Duration) -> Result<Self> {
        let (status, text) = run(spec, max_wait).await?;
        Ok(Self { code: status.code(), json: last_json(&text).unwrap_or_default(), text })
    }

    /// Returns `self` if the command succeeded, and otherwise an error with its output.
    pub fn ensure_success(self) -> Result<Self> {
        ensure!(self.code == Some(0), "a command ended with {:?}: {}", self.code, self.text);
        Ok(self)
    }

    /// Fails unless the output has each of `words`. It ignores the case, in which two spellings of an address may differ.
    pub fn ensure_mentions(&self, words: &[&str]) -> Result<()> {
        for word in words {
            ensure!(self.text.to_lowercase().contains(&word.to_lowercase()), "the output lacks `{word}`: {}", self.text);
        }
        Ok(())
    }
}

/// Runs an `ollin` command that needs neither settings nor the admin key. Its output also goes to a new file in `directory`.
pub async fn run_ollin(directory: &Path, words: &[&str]) -> Result<CommandOutput> {
    CommandOutput::of(spec(directory, words)?, STEP_TIMEOUT).await
}

fn spec(directory: &Path, words: &[&str]) -> Result<ProcessSpec> {
    let arguments: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
    command(&words.join(" "), &arguments, directory.join(format!("command-{:08x}.log", rand::random::<u32>())))
}
