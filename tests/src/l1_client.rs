//! The Ethereum client for a test that may use only standard methods.
//!
//! `OLLIN_L1_CLIENT` names a development client that runs already, and `OLLIN_L1_RESTART` a shell command that stops it and starts it
//! again with its chain. Without them, the test starts an anvil behind a proxy that refuses anvil's own methods.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use axum::http::StatusCode;
use axum::{Json, Router};
use ollin_test_servers::json_rpc::serve_router;
use reqwest::Url;
use serde_json::{Value, json};

use crate::child::{Child, ProcessSpec};
use crate::clock::now_ms;
use crate::port;
use crate::rpc::Rpc;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until_ok;

/// The settings that make anvil resemble reth's development chain. It keeps that chain over a restart.
const ANVIL_ARGUMENTS: &str =
    "--chain-id 1337 --block-time 1 --accounts 1 --gas-limit 30000000 --preserve-historical-states --silent";
/// The beginnings of the methods that every client serves.
const STANDARD_NAMESPACES: [&str; 3] = ["eth_", "net_", "web3_"];

#[derive(Debug)]
pub struct L1Client {
    pub url: Url,
    kind: ClientKind,
}

#[derive(Debug)]
enum ClientKind {
    Given { restart_command: String },
    Anvil(Box<OwnAnvil>),
}

#[derive(Debug)]
struct OwnAnvil {
    spec: ProcessSpec,
    process: Child,
    /// The connection that bypasses the proxy.
    rpc: Rpc,
}

impl L1Client {
    /// Returns the client that the environment names, or else starts an anvil whose files are in `directory`.
    ///
    /// # Errors
    /// When a variable is invalid or missing, or anvil does not start.
    pub async fn provide(directory: &Path) -> Result<Self> {
        let Ok(url) = std::env::var("OLLIN_L1_CLIENT") else {
            let anvil = OwnAnvil::start(directory).await?;
            return Ok(Self {
                url: serve_standard_methods(anvil.rpc.with_long_timeout()).await,
                kind: ClientKind::Anvil(Box::new(anvil)),
            });
        };
        let url =
            url.parse().with_context(|| format!("OLLIN_L1_CLIENT is '{url}', expected a URL such as http://127.0.0.1:8545"))?;
        let restart_command = std::env::var("OLLIN_L1_RESTART")
            .context("set OLLIN_L1_RESTART to a shell command that stops the client and starts it again with its chain")?;
        Ok(Self { url, kind: ClientKind::Given { restart_command } })
    }

    /// Stops the client, starts it again with its chain, and waits until it answers.
    ///
    /// # Errors
    /// When the client does not return.
    pub async fn restart(&mut self) -> Result<()> {
        match &mut self.kind {
            ClientKind::Given { restart_command } => {
                let status = tokio::process::Command::new("sh").args(["-c", restart_command]).status().await?;
                ensure!(status.success(), "OLLIN_L1_RESTART has failed ({status})");
            }
            ClientKind::Anvil(anvil) => anvil.restart().await?,
        }
        wait_for_answer(&Rpc::new(self.url.as_str())?).await
    }
}

impl OwnAnvil {
    async fn start(directory: &Path) -> Result<Self> {
        std::fs::create_dir_all(directory)?;
        let address = port::free_address()?;
        let mut arguments: Vec<_> = ANVIL_ARGUMENTS.split(' ').map(Into::into).collect();
        arguments.extend(["--port".into(), address.port().to_string().into()]);
        arguments.extend(["--state".into(), directory.join("anvil.json").into(), "--cache-path".into(), directory.into()]);
        let program = ollin_dev_l1::anvil_program().await?;
        let environment = BTreeMap::from([("RAYON_NUM_THREADS".to_owned(), "1".to_owned())]);
        let spec = ProcessSpec { name: "anvil".to_owned(), program, arguments, environment, log: directory.join("anvil.log") };
        let anvil = Self { process: Child::start(spec.clone())?, spec, rpc: Rpc::new(format!("http://{address}"))? };
        wait_for_answer(&anvil.rpc).await.map(|()| anvil)
    }

    async fn restart(&mut self) -> Result<()> {
        self.process.terminate(STEP_TIMEOUT).await?;
        self.process = Child::start(self.spec.clone())?;
        wait_for_answer(&self.rpc).await?;
        // A real client takes each block's time from the wall clock, whereas anvil goes on from the time of its last block.
        self.rpc.call::<Value>("evm_setTime", json!([now_ms() / 1000])).await.map(drop)
    }
}

async fn wait_for_answer(rpc: &Rpc) -> Result<()> {
    until_ok("an answer from the L1 client", async || rpc.call::<Value>("eth_blockNumber", json!([])).await.map(drop)).await
}

/// Starts a proxy for `anvil` that lacks all but the standard methods, and returns its URL.
async fn serve_standard_methods(anvil: Rpc) -> Url {
    let handler = async move |Json(request): Json<Value>| {
        let mut answers = Vec::new();
        for call in request.as_array().map_or(std::slice::from_ref(&request), Vec::as_slice) {
            answers.push(answer(&anvil, call).await.map_err(|_| StatusCode::BAD_GATEWAY)?);
        }
        Ok::<_, StatusCode>(Json(if request.is_array() { Value::Array(answers) } else { answers.remove(0) }))
    };
    serve_router(Router::new().fallback(handler)).await
}

async fn answer(anvil: &Rpc, call: &Value) -> Result<Value> {
    let method = call["method"].as_str().unwrap_or_default();
    // Only anvil has the keys with which `eth_sendTransaction` would sign.
    let is_standard =
        STANDARD_NAMESPACES.iter().any(|namespace| method.starts_with(namespace)) && method != "eth_sendTransaction";
    let mut answer = if is_standard {
        anvil.call_raw(method, call.get("params").unwrap_or(&json!([]))).await?
    } else {
        json!({"jsonrpc": "2.0", "error": {"code": -32601, "message": "Method not found"}})
    };
    answer["id"] = call["id"].clone();
    Ok(answer)
}
