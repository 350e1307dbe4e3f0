//! The official signer classes of 4.1.2 in a process of their own: `classes.mjs`, which takes orders by JSON-RPC.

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

/// The process of one node.
#[derive(Debug)]
pub struct Classes {
    child: Child,
    rpc: Rpc,
}

impl Classes {
    /// Starts a process that trusts the authority of `setup`.
    ///
    /// # Errors
    /// When it does not come up.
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

    /// Has one of the script's orders carried out.
    ///
    /// # Errors
    /// What the classes threw.
    pub async fn order<T: DeserializeOwned>(&self, order: &str, parameters: Value) -> Result<T> {
        self.rpc.call(order, parameters).await
    }

    /// Starts a node in the process. Like a supervisor it tries again, since a node does not start while its replica fails.
    ///
    /// # Errors
    /// When the node does not start within [`PATIENCE`].
    pub async fn start_node(&self, setup: &Setup, rollup: &Rollup) -> Result<()> {
        let start = || async { self.order::<()>("start", json!([setup, rollup.address])).await.ok() };
        until("the start of an official signer", PATIENCE, start).await.with_context(|| self.child.tail(20))
    }

    /// Returns a duty as the script's orders take it.
    pub fn stated(duty: &Duty, rollup: &Rollup) -> Value {
        let (kind, index) = (duty.kind.name(), duty.kind.index());
        let context = json!({"slot": duty.slot, "blockNumber": 7, "dutyType": kind, "blockIndexWithinCheckpoint": index});
        let typed = duty.typed_data(Family::V4, rollup);
        json!({"attester": duty.attester.address, "hash": duty.payload, "typed": typed, "context": context})
    }

    /// Whether it answers no more because its pool of connections threw an error that nobody handled.
    pub async fn died_of_its_pool(&self) -> bool {
        self.order::<Value>("statements", json!([])).await.is_err()
            && self.child.tail(usize::MAX).contains("Unhandled 'error' event")
    }
}
