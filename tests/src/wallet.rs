//! Official wallet software with the three test accounts: `wallet.mjs`, which takes orders by JSON-RPC.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use ollin_protocol::tx::TxHash;
use serde_json::json;

use crate::agreement::Question;
use crate::child::{Child, Recipe};
use crate::official::wrapper;
use crate::port;
use crate::rpc::Rpc;
use crate::wait::until;

/// A running wallet.
#[derive(Debug)]
pub struct Wallet {
    child: Child,
    rpc: Rpc,
}

impl Wallet {
    /// Starts one that asks the first of `nodes` that is up, and takes its transactions to all in turn.
    ///
    /// # Errors
    /// When it does not come up.
    pub async fn start(nodes: &[&Rpc], directory: &Path) -> Result<Self> {
        std::fs::create_dir_all(directory)?;
        let (script, port) = (directory.join("wallet.mjs"), port::free(1)?[0]);
        std::fs::write(&script, include_str!("wallet.mjs"))?;
        let mut arguments = vec!["script".into(), script.into(), port.to_string().into()];
        arguments.extend(nodes.iter().map(|node| node.url().into()));
        let environment = [("LOG_LEVEL".to_owned(), "warn".to_owned())].into();
        let child = Child::start(Recipe {
            name: "wallet".into(),
            program: wrapper()?,
            arguments,
            environment,
            log: directory.join("log"),
        })?;
        let wallet = Self { child, rpc: Rpc::new(format!("http://127.0.0.1:{port}"))?.patient() };
        let up = until("the wallet", Duration::from_secs(180), || async { wallet.order("accepted").await.ok() }).await;
        up.with_context(|| wallet.child.tail(20))?;
        Ok(wallet)
    }

    /// Has one of the script's orders carried out; gives every transaction that was accepted so far.
    ///
    /// # Errors
    /// What the wallet threw.
    pub async fn order(&self, order: &str) -> Result<Vec<TxHash>> {
        self.rpc.call(order, json!([])).await.with_context(|| self.child.tail(8))
    }

    /// All that it has asked of its nodes, each question once.
    ///
    /// # Errors
    /// When it does not answer.
    pub async fn recorded(&self) -> Result<Vec<Question>> {
        self.rpc.call("recorded", json!([])).await
    }
}
