//! Runs the signer code of the official node 4.1.2 without the rest of the node. The script `classes.mjs` hosts it in a separate
//! process, which is controlled over JSON-RPC.

use std::path::Path;

use anyhow::{Context, Result};
use ollin_protocol::official::Family;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::duty::{Duty, Rollup};
use super::setup::Setup;
use super::site::PATIENCE;
use crate::child::{Child, Recipe};
use crate::official::wrapper;
use crate::port;
use crate::rpc::Rpc;
use crate::wait::until;

/// A process that runs the signer code of one official node.
#[derive(Debug)]
pub struct Classes {
    child: Child,
    rpc: Rpc,
}

impl Classes {
    /// Starts the signer process, which trusts the CA certificate named in `setup`.
    ///
    /// # Errors
    /// When the process does not start responding.
    pub async fn start(setup: Setup, directory: &Path) -> Result<Self> {
        let environment = setup.with("LOG_LEVEL", "warn").install(directory)?;
        let (script, port) = (directory.join("classes.mjs"), port::free(1)?[0]);
        std::fs::write(&script, include_str!("classes.mjs"))?;
        let arguments = vec!["script".into(), script.into(), port.to_string().into()];
        let recipe = Recipe {
            name: "official signer".into(),
            program: wrapper()?,
            arguments,
            environment,
            log: directory.join(format!("{port}.log")),
        };
        let classes = Self { child: Child::start(recipe)?, rpc: Rpc::new(format!("http://127.0.0.1:{port}"))?.patient() };
        let up = until("the official signer", PATIENCE, || async { classes.order::<()>("stop", json!([])).await.ok() }).await;
        up.with_context(|| classes.child.tail(20))?;
        Ok(classes)
    }

    /// Calls the method `order` of the `classes.mjs` script and returns its result.
    ///
    /// # Errors
    /// When the official code throws an exception.
    pub async fn order<T: DeserializeOwned>(&self, order: &str, parameters: Value) -> Result<T> {
        self.rpc.call(order, parameters).await
    }

    /// Starts the official signer inside the process, with the settings of `setup`. Retries as a supervisor would, because the
    /// signer cannot start while its replica is unavailable.
    ///
    /// # Errors
    /// When the signer does not start within [`PATIENCE`].
    pub async fn start_node(&self, setup: &Setup, rollup: &Rollup) -> Result<()> {
        let start = || async { self.order::<()>("start", json!([setup, rollup.address])).await.ok() };
        until("the start of an official signer", PATIENCE, start).await.with_context(|| self.child.tail(20))
    }

    /// Converts a duty to the JSON that the methods of `classes.mjs` expect.
    pub fn stated(duty: &Duty, rollup: &Rollup) -> Value {
        let (kind, index) = (duty.kind.name(), duty.kind.index());
        let context = json!({"slot": duty.slot, "blockNumber": 7, "dutyType": kind, "blockIndexWithinCheckpoint": index});
        let typed = duty.typed_data(Family::V4, rollup);
        json!({"attester": duty.attester.address, "hash": duty.payload, "typed": typed, "context": context})
    }

    /// Checks whether the process has crashed on an unhandled error from its database connection pool.
    pub async fn died_of_its_pool(&self) -> bool {
        self.order::<Value>("statements", json!([])).await.is_err()
            && self.child.tail(usize::MAX).contains("Unhandled 'error' event")
    }
}
