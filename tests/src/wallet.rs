//! Runs the official wallet software with the three test accounts. The script `wallet.mjs` hosts it in a separate process, which
//! is controlled over JSON-RPC.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use ollin_protocol::tx::TxHash;
use serde_json::json;

use crate::agreement::RpcQuery;
use crate::child::{Child, ProcessSpec};
use crate::official::launcher_path;
use crate::port;
use crate::rpc::Rpc;
use crate::wait::until;

/// A running process of the official wallet software.
#[derive(Debug)]
pub struct OfficialWallet {
    child: Child,
    rpc: Rpc,
}

impl OfficialWallet {
    /// Starts a wallet that queries the first of `nodes` that is up, and submits its transactions to each node in turn.
    ///
    /// # Errors
    /// When the wallet fails to start.
    pub async fn start(nodes: &[&Rpc], directory: &Path) -> Result<Self> {
        std::fs::create_dir_all(directory)?;
        let (script, port) = (directory.join("wallet.mjs"), port::free(1)?[0]);
        std::fs::write(&script, include_str!("wallet.mjs"))?;
        let mut arguments = vec!["script".into(), script.into(), port.to_string().into()];
        arguments.extend(nodes.iter().map(|node| node.url().into()));
        let environment = [("LOG_LEVEL".to_owned(), "warn".to_owned())].into();
        let child = Child::start(ProcessSpec {
            name: "wallet".into(),
            program: launcher_path()?,
            arguments,
            environment,
            log: directory.join("log"),
        })?;
        let wallet = Self { child, rpc: Rpc::new(format!("http://127.0.0.1:{port}"))?.with_long_timeout() };
        let up = until("the wallet", Duration::from_secs(180), || async { wallet.call("accepted").await.ok() }).await;
        up.with_context(|| wallet.child.tail(20))?;
        Ok(wallet)
    }

    /// Calls the method `order` of the `wallet.mjs` script, and returns the hashes of all transactions accepted so far.
    ///
    /// # Errors
    /// When the wallet throws an exception.
    pub async fn call(&self, order: &str) -> Result<Vec<TxHash>> {
        self.rpc.call(order, json!([])).await.with_context(|| self.child.tail(8))
    }

    /// Returns all distinct JSON-RPC requests that the wallet has sent to its nodes.
    ///
    /// # Errors
    /// When the wallet does not respond.
    pub async fn recorded_requests(&self) -> Result<Vec<RpcQuery>> {
        self.rpc.call("recorded", json!([])).await
    }
}
