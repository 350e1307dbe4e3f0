//! Simulates an operator's shell: a working directory, some environment variables, and no program other than `ollin`.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};

use alloy_primitives::{Address, U256};
use ollin_dev_l1::{DevL1, Options, RollupProfile};
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

pub(crate) const RECIPIENT: &str = "0x0000000000000000000000000000000000000000000000000000000000000111";
/// The timeout for a command or a wait. Only a failing test reaches it.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(240);

#[derive(Clone)]
pub(crate) struct OperatorShell {
    folder: Arc<TempDir>,
    pub(crate) variables: BTreeMap<&'static str, String>,
}

#[derive(Debug)]
pub(crate) struct FinishedCommand {
    pub(crate) exit: i32,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl OperatorShell {
    /// Creates a shell with an empty working directory. The directory is under Cargo's target directory, because `/tmp` may not
    /// be on a real disk.
    pub(crate) fn new() -> Self {
        fs::create_dir_all(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        Self { folder: folder.into(), variables: [("PATH", String::new())].into() }
    }

    /// Returns a copy of this shell, with the same working directory and the variable `name` set to `value`.
    pub(crate) fn with(&self, name: &'static str, value: impl ToString) -> Self {
        let mut host = self.clone();
        host.variables.insert(name, value.to_string());
        host
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    pub(crate) fn read_json(&self, name: &str) -> Value {
        serde_json::from_str(&self.read(name)).unwrap()
    }

    pub(crate) fn write(&self, name: &str, text: impl ToString) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text.to_string()).unwrap();
        self.chmod(name, 0o600);
    }

    pub(crate) fn chmod(&self, name: &str, mode: u32) {
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(mode)).unwrap();
    }

    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ollin"));
        command.args(line.split(' ')).env_clear().envs(&self.variables).current_dir(self.folder.path()).kill_on_drop(true);
        command
    }

    pub(crate) async fn run(&self, line: &str) -> FinishedCommand {
        self.run_with_input(line, "").await
    }

    pub(crate) async fn run_with_input(&self, line: &str, typed: &str) -> FinishedCommand {
        let mut child = self.command(line).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        // A write error is ignored, because a command that reads no input may have exited already.
        let _ = child.stdin.take().unwrap().write_all(typed.as_bytes()).await;
        let output = tokio::time::timeout(COMMAND_TIMEOUT, child.wait_with_output()).await.expect(line).unwrap();
        let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        FinishedCommand { exit: output.status.code().unwrap(), out, err }
    }

    /// Runs a command with `--json`, asserts that it succeeds, and returns its parsed output.
    pub(crate) async fn run_json(&self, line: &str) -> Value {
        self.run(&format!("{line} --json")).await.assert_exit(0).json()
    }

    pub(crate) async fn refused(&self, line: &str, code: &str) -> FinishedCommand {
        let ran = self.run(&format!("{line} --json")).await;
        assert_eq!((ran.exit, ran.json()["error"]["code"].as_str()), (3, Some(code)), "{line}: {ran:?}");
        ran
    }
}

impl FinishedCommand {
    #[track_caller]
    pub(crate) fn assert_exit(self, exit: i32) -> Self {
        assert_eq!(self.exit, exit, "{}{}", self.out, self.err);
        self
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap_or_else(|_| panic!("no JSON: {self:?}"))
    }

    #[track_caller]
    pub(crate) fn assert_contains(&self, words: &str) -> &Self {
        assert!(self.out.contains(words) || self.err.contains(words), "no {words:?} in\n{}{}", self.out, self.err);
        self
    }

    #[track_caller]
    pub(crate) fn assert_omits(&self, secret: &str) -> &Self {
        assert!(!self.out.contains(secret) && !self.err.contains(secret), "{secret:?} in {self:?}");
        self
    }
}

/// Reruns `command` every second until `is_wanted` accepts its output. Panics after a timeout.
pub(crate) async fn until(
    what: &str,
    command: impl AsyncFn() -> FinishedCommand,
    is_wanted: impl Fn(&FinishedCommand) -> bool,
) -> FinishedCommand {
    let (start, mut tick) = (Instant::now(), tokio::time::interval(Duration::from_secs(1)));
    loop {
        tick.tick().await;
        let ran = command().await;
        if is_wanted(&ran) {
            return ran;
        }
        assert!(start.elapsed() < COMMAND_TIMEOUT, "waited for {what}:\n{}{}", ran.out, ran.err);
    }
}

/// Starts a development L1, and creates a shell that knows only its endpoint. The shell's `withdrawer.key` is the key of an
/// account with ether and enough tokens for three stakes. That account's address is returned too.
pub(crate) async fn on_l1() -> (DevL1, OperatorShell, Address) {
    let l1 = ollin_dev_l1::start(Options::new(RollupProfile::Demo)).await.unwrap();
    let (host, withdrawer) =
        (OperatorShell::new().with("ETHEREUM_HOSTS", &l1.info().rpc_url), l1.info().publisher_keys[1].clone());
    host.write("withdrawer.key", withdrawer.private_key);
    l1.mint_stake(withdrawer.address, whole(300)).await.unwrap();
    (l1, host, withdrawer.address)
}

/// Converts `count` whole ether or tokens to wei or the token's smallest unit, by multiplying by 10^18.
pub(crate) fn whole(count: u128) -> U256 {
    U256::from(count * 10_u128.pow(18))
}

pub(crate) fn address(value: &Value) -> Address {
    serde_json::from_value(value.clone()).unwrap()
}
