//! Talks to `driver.mjs`, the script that calls a release's classes. Each message is a line of JSON.

use std::time::Duration;

use alloy_primitives::Address;
use anyhow::{Context, Result, bail};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStderr, ChildStdin, ChildStdout};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::cleanup::Cleanup;
use crate::relay::{Chunk, PortRelay};
use crate::release::{NodeRelease, ReleaseHost};

const SCRIPT: &str = include_str!("driver.mjs");
/// The limit on all output of one rehearsal, which has less than 1 MiB.
const MAX_OUTPUT_BYTES: u64 = 16 << 20;
const KEPT_ERROR_BYTES: u64 = 4 << 10;
const EXIT_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct ReleaseDriver {
    pub(crate) relay: PortRelay,
    process: Child,
    input: ChildStdin,
    output: tokio::io::Split<BufReader<tokio::io::Take<ChildStdout>>>,
    errors: JoinSet<String>,
    container_removal: Option<Cleanup>,
}

/// The facts that the script reads from a release without starting its classes.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ReleaseFacts {
    pub(crate) schema_version: i32,
    /// The text of the file with the SQL statements.
    pub(crate) schema_source: String,
    pub(crate) duty_types: Vec<String>,
}

/// A message to the script. Each but a chunk calls the script's function of the same name.
#[derive(Serialize)]
#[serde(tag = "action", content = "argument", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(crate) enum DriverRequest<'a> {
    Chunk(Chunk),
    LoadKeystore(NodeSetup<'a>),
    Start,
    Sign(InventedMessage),
    SignOrYield(InventedMessage),
    SignTransaction { to: Address },
    Stop,
}

/// The values from which the script makes a message to sign.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct InventedMessage {
    pub(crate) duty_type: &'static str,
    pub(crate) primary_type: Option<&'static str>,
    pub(crate) slot: u64,
    /// A number that tells two messages for one duty apart. It has no effect on a vote.
    pub(crate) variant: u8,
}

/// The values that a node would have from its settings and from L1.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct NodeSetup<'a> {
    pub(crate) database: String,
    pub(crate) login: &'a str,
    pub(crate) secret: &'a str,
    pub(crate) attester: Address,
    pub(crate) publisher: Address,
    pub(crate) chain_id: u64,
    pub(crate) rollup: Address,
    pub(crate) governance_proposer: Address,
    pub(crate) slashing_proposer: Address,
    pub(crate) slot_duration: u64,
    pub(crate) signs_rollup_types: bool,
}

/// The end of a call of one of the script's functions.
#[derive(Deserialize)]
pub(crate) struct DriverReply {
    pub(crate) exception: Option<DriverException>,
    #[serde(default)]
    pub(crate) value: Value,
}

/// An exception with which one of the script's functions has ended.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DriverException {
    pub(crate) message: String,
    /// True if the exception comes from a call of the release that the replica had answered.
    pub(crate) follows_answer: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum DriverMessage {
    Chunk(Chunk),
    Reply(DriverReply),
    /// The message of an exception outside any call.
    Crash(String),
}

impl ReleaseDriver {
    pub(crate) fn start(release: &NodeRelease, host: &dyn ReleaseHost) -> Result<Self> {
        let (mut process, container_removal) = release.start(host)?;
        let input = process.stdin.take().context("the process has no input")?;
        let output = process.stdout.take().context("the process has no output")?;
        let output = BufReader::new(output.take(MAX_OUTPUT_BYTES)).split(b'\n');
        let mut errors = JoinSet::new();
        errors.spawn(beginning_of(process.stderr.take().context("the process has no error output")?));
        Ok(Self { relay: PortRelay::default(), process, input, output, errors, container_removal })
    }

    /// Loads the script, which replies with the release's facts.
    pub(crate) async fn load(&mut self) -> Result<ReleaseFacts> {
        self.write_line(format!("data:text/javascript,{}", utf8_percent_encode(SCRIPT, NON_ALPHANUMERIC))).await;
        let DriverReply { exception, value } = self.relay_until_reply().await?;
        if let Some(exception) = exception {
            bail!(exception.message);
        }
        serde_json::from_value(value).context("the release's schema version or kinds of duty cannot be read")
    }

    pub(crate) async fn call(&mut self, request: &DriverRequest<'_>) -> Result<DriverReply> {
        self.write_line(serde_json::to_string(request)?).await;
        self.relay_until_reply().await
    }

    /// Ends the process, and removes its container.
    pub(crate) async fn close(mut self) {
        drop(self.input);
        // The end of the input ends the script, unless the release's code is stuck in a loop.
        drop(timeout(EXIT_TIMEOUT, self.process.wait()).await);
        if let Some(removal) = self.container_removal {
            removal.run().await;
            drop(timeout(EXIT_TIMEOUT, self.process.wait()).await);
        }
        drop(self.process.kill().await);
    }

    async fn relay_until_reply(&mut self) -> Result<DriverReply> {
        loop {
            let chunk = tokio::select! {
                Some(chunk) = self.relay.receive() => Some(chunk),
                line = self.output.next_segment() => match line?.map(|line| serde_json::from_slice(&line)) {
                    Some(Ok(DriverMessage::Chunk(chunk))) => self.relay.send(chunk).await?,
                    Some(Ok(DriverMessage::Reply(reply))) => return Ok(reply),
                    Some(Ok(DriverMessage::Crash(message))) => bail!("the release has crashed: {message}"),
                    // The release's code and a login script may print lines of their own.
                    Some(Err(_)) => None,
                    None => bail!(self.reason_for_end().await),
                },
            };
            if let Some(chunk) = chunk {
                self.write_line(serde_json::to_string(&DriverRequest::Chunk(chunk))?).await;
            }
        }
    }

    async fn write_line(&mut self, line: String) {
        // If the process has ended, its own message says more than the broken pipe.
        drop(self.input.write_all((line + "\n").as_bytes()).await);
    }

    async fn reason_for_end(&mut self) -> String {
        match timeout(EXIT_TIMEOUT, self.errors.join_next()).await {
            Ok(Some(Ok(errors))) if !errors.is_empty() => errors,
            Ok(_) => "Node.js has ended without a message".to_owned(),
            Err(_) => format!("the release has closed its output, or has printed more than {MAX_OUTPUT_BYTES} bytes"),
        }
    }
}

/// Reads `errors` to the end, so that the process never blocks, and returns the first bytes.
async fn beginning_of(mut errors: ChildStderr) -> String {
    let mut kept = Vec::new();
    drop((&mut errors).take(KEPT_ERROR_BYTES).read_to_end(&mut kept).await);
    drop(tokio::io::copy(&mut errors, &mut tokio::io::sink()).await);
    String::from_utf8_lossy(&kept).trim().to_owned()
}
