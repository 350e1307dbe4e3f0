//! A copy of the operator's folder, and the commands that run in it.

use std::rc::Rc;
use std::time::Instant;

use alloy::primitives::Address;
use anyhow::{Context, Result, ensure};
use serde_json::json;
use toml_edit::{DocumentMut, Item, Table};

use super::machine::Machine;
use crate::child::Child;
use crate::cluster::CommandOutput;
use crate::wait::until_ok;

/// The exit code of a command that has succeeded, and leaves a task such as a node's restart to the operator.
pub(super) const WORK_REMAINS: i32 = 5;
/// The exit code of a command that was refused.
pub(super) const REFUSED: i32 = 3;

/// A folder on the operator's machine. Its commands have no terminal, and are printed with their output.
#[derive(Debug)]
pub struct ClusterFolder {
    pub desk: Rc<Machine>,
    path: String,
}

impl ClusterFolder {
    pub(super) async fn create(desk: Rc<Machine>, name: &str) -> Result<Self> {
        let path = format!("/root/{name}");
        desk.run(&format!("mkdir -m 700 {path}")).await?;
        Ok(Self { desk, path })
    }

    /// Copies the folder, as a backup or a second administrator does.
    pub async fn copy(&self, name: &str) -> Result<Self> {
        let copy = Self::create(self.desk.clone(), name).await?;
        self.run(&format!("cp -a . {}", copy.path)).await?;
        Ok(copy)
    }

    /// Runs a shell command that may fail.
    pub async fn try_run(&self, command: &str) -> Result<CommandOutput> {
        println!("{}$ {command}", self.path);
        let started = Instant::now();
        let output = self.try_run_quietly(command).await?;
        let code = output.code.context("a signal has ended the command")?;
        println!("{}(exit code {code} after {:.1} s)", output.text, started.elapsed().as_secs_f64());
        Ok(output)
    }

    /// Runs a shell command that may fail, and prints nothing. It is meant for polling.
    pub async fn try_run_quietly(&self, command: &str) -> Result<CommandOutput> {
        self.desk.try_run(&format!("cd {}; {command}", self.path)).await
    }

    /// Runs a shell command that must succeed. It may leave a task to the operator.
    pub async fn run(&self, command: &str) -> Result<CommandOutput> {
        let output = self.try_run(command).await?;
        ensure!(matches!(output.code, Some(0 | WORK_REMAINS)), "`{command}` has failed: {}", output.text);
        Ok(output)
    }

    /// Runs a shell command that must exit with `code`.
    pub async fn run_with_code(&self, command: &str, code: i32) -> Result<CommandOutput> {
        let output = self.try_run(command).await?;
        ensure!(output.code == Some(code), "`{command}` has not exited with {code}: {}", output.text);
        Ok(output)
    }

    /// Runs an `ollin` command that must be refused with the error `code`, before any step.
    pub async fn is_refused(&self, command: &str, code: &str) -> Result<CommandOutput> {
        let output = self.run_with_code(&format!("{command} --json"), REFUSED).await?;
        ensure!(output.json["error"]["code"] == code, "`{command}` is not refused with `{code}`: {}", output.text);
        ensure!(steps_in(&output.text).next().is_none(), "`{command}` has taken a step before its refusal");
        Ok(output)
    }

    /// Runs a command at a terminal, at which the operator types `answer`.
    pub async fn run_at_terminal(&self, command: &str, answer: &str, code: i32) -> Result<CommandOutput> {
        self.run_with_code(&format!("echo {answer} | script --quiet --return --command '{command}' /dev/null"), code).await
    }

    /// Runs a command at a terminal, at which the operator agrees to each question. It must succeed, but may leave a task.
    pub async fn run_agreeing(&self, command: &str) -> Result<CommandOutput> {
        self.run(&format!("printf 'y\\n%.0s' 1 2 3 | script --quiet --return --command '{command}' /dev/null")).await
    }

    /// Runs a command that must be refused, and lets `change` happen between its question and the operator's consent.
    pub async fn is_refused_after_question(
        &self,
        command: &str,
        change: impl Future<Output = Result<()>>,
    ) -> Result<CommandOutput> {
        self.run("rm -f /tmp/screen /tmp/keyboard; mkfifo /tmp/keyboard").await?;
        let at_terminal = format!("script --quiet --flush --return --command '{command}' /tmp/screen <> /tmp/keyboard");
        let operator = async {
            until_ok("the question", async || self.desk.run("grep 'Go on?' /tmp/screen").await).await?;
            change.await?;
            self.run("echo y > /tmp/keyboard").await
        };
        let (output, _) = tokio::try_join!(self.run_with_code(&at_terminal, REFUSED), operator)?;
        ensure!(steps_in(&output.text).next().is_none(), "`{command}` has taken a step before its refusal");
        Ok(output)
    }

    /// Waits until a replica of a created cluster knows a leader with a quorum.
    pub async fn wait_for_leader(&self) -> Result<()> {
        until_ok("a leader", async || {
            let status = self.try_run_quietly("ollin status --json").await?.json;
            ensure!(
                status["leader"].is_u64() && status["health"]["verdict"] != "no_quorum",
                "the status is {}",
                status["health"]
            );
            Ok(())
        })
        .await
    }

    /// Runs `ollin doctor`, which must find no failure. The disk is an exception, because it is that of the real machine.
    pub async fn doctor(&self) -> Result<CommandOutput> {
        let output = self.try_run("ollin doctor").await?;
        let mut failures = output.text.lines().filter_map(|line| line.split_once(" FAIL "));
        ensure!(failures.all(|(_, check)| check.trim_start().starts_with("disk")), "the doctor says: {}", output.text);
        output.ensure_mentions(&["checks passed"])?;
        Ok(output)
    }

    /// Starts a program, which is killed when the result is dropped.
    pub fn spawn(&self, command: &str) -> Result<Child> {
        println!("{}$ {command}", self.path);
        self.desk.spawn(&format!("cd {}; exec {command}", self.path))
    }

    /// Runs `ollin cluster apply --yes` with further flags, which must succeed.
    pub async fn apply(&self, flags: &str) -> Result<CommandOutput> {
        let output = self.try_run(&format!("ollin cluster apply --yes {flags}")).await?;
        ensure!(matches!(output.code, Some(0 | WORK_REMAINS)), "`ollin cluster apply` has failed: {}", output.text);
        Ok(output)
    }

    /// Runs `ollin cluster apply --yes` with further flags, of which a step must fail.
    pub async fn apply_fails(&self, flags: &str) -> Result<CommandOutput> {
        let output = self.try_run(&format!("ollin cluster apply --yes {flags}")).await?;
        ensure!(output.code == Some(1), "no step has failed: {}", output.text);
        Ok(output)
    }

    /// Runs `ollin cluster apply --yes` with further flags, which must be refused with the error `code`.
    pub async fn apply_is_refused(&self, flags: &str, code: &str) -> Result<CommandOutput> {
        let output = self.try_run(&format!("ollin cluster apply --yes --json {flags}")).await?;
        ensure!(output.json["error"]["code"] == code, "the run is not refused with `{code}`: {}", output.text);
        Ok(output)
    }

    /// Fails if a further run would take a step, or leave a task to the operator.
    pub async fn ensure_applied(&self) -> Result<()> {
        let output = self.run_with_code("ollin cluster apply --dry-run --json", 0).await?;
        ensure!(output.json["steps"] == json!([]), "the hosts are not up to date: {}", output.text);
        Ok(())
    }

    pub fn read(&self, name: &str) -> Result<String> {
        self.desk.read(&format!("{}/{name}", self.path))
    }

    pub fn write(&self, name: &str, contents: impl ToString) -> Result<()> {
        self.desk.write(&format!("{}/{name}", self.path), contents)
    }

    /// Replaces an address, such as a coinbase, in all keystores. Fails if none has it.
    pub async fn replace_in_keys(&self, old: Address, new: Address) -> Result<()> {
        self.run(&format!("grep -q -i {old} keys/*.json; sed -i s/{old}/{new}/gI keys/*.json")).await.map(drop)
    }

    /// Sets a field of `cluster.toml`, such as `hosts.2.settings.LOG_JSON`.
    pub fn set(&self, field: &str, value: &str) -> Result<()> {
        self.edit(field, |table, name| table[name] = toml_edit::value(value))
    }

    /// Removes a field or a table from `cluster.toml`.
    pub fn remove(&self, field: &str) -> Result<()> {
        self.edit(field, |table, name| drop(table.remove(name)))
    }

    fn edit(&self, field: &str, change: impl FnOnce(&mut Table, &str)) -> Result<()> {
        let mut document: DocumentMut = self.read("cluster.toml")?.parse()?;
        let mut parents = field.split('.');
        let name = parents.next_back().unwrap_or(field);
        let table = parents.try_fold(document.as_table_mut(), |table, name| {
            table.entry(name).or_insert(Item::Table(Table::new())).as_table_mut()
        });
        change(table.with_context(|| format!("{field} is in no table"))?, name);
        self.write("cluster.toml", document)
    }
}

/// Returns the steps that `migrate` or `migrate-back` has announced in the complete lines of its output.
pub(super) fn steps_in(output: &str) -> impl Iterator<Item = &str> {
    output.split_inclusive('\n').filter_map(|line| line.strip_prefix("Step: ")?.strip_suffix('\n'))
}
