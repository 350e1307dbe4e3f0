//! Runs the signer code of the official node 4.1.2 without the rest of the node. The script `classes.mjs` hosts it in a separate
//! process, which is controlled over JSON-RPC.

use std::path::Path;

use anyhow::{Context, Result};
use ollin_protocol::official::Family;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::duty::{TestDuty, TypedDataContracts};
use super::setup::SigningSetup;
use crate::child::{Child, ProcessSpec};
use crate::official::launcher_path;
use crate::port;
use crate::rpc::Rpc;
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

/// A process that runs the signer code of one official node.
#[derive(Debug)]
pub struct OfficialSignerScript {
    child: Child,
    rpc: Rpc,
}

impl OfficialSignerScript {
    /// Starts the signer process, which trusts the CA certificate named in `setup`.
    ///
    /// # Errors
    /// When the process does not start responding.
    pub async fn start(setup: SigningSetup, directory: &Path) -> Result<Self> {
        let environment = setup.with("LOG_LEVEL", "warn").install(directory)?;
        let (script, port) = (directory.join("classes.mjs"), port::free(1)?[0]);
        std::fs::write(&script, include_str!("classes.mjs"))?;
        let arguments = vec!["script".into(), script.into(), port.to_string().into()];
        let recipe = ProcessSpec {
            name: "official signer".into(),
            program: launcher_path()?,
            arguments,
            environment,
            log: directory.join(format!("{port}.log")),
        };
        let classes =
            Self { child: Child::start(recipe)?, rpc: Rpc::new(format!("http://127.0.0.1:{port}"))?.with_long_timeout() };
        let up = until("the official signer", STEP_TIMEOUT, || async { classes.call::<()>("stop", json!([])).await.ok() }).await;
        up.with_context(|| classes.child.tail(20))?;
        Ok(classes)
    }

    /// Calls the method `order` of the `classes.mjs` script and returns its result.
    ///
    /// # Errors
    /// When the official code throws an exception.
    pub async fn call<T: DeserializeOwned>(&self, order: &str, parameters: Value) -> Result<T> {
        self.rpc.call(order, parameters).await
    }

    /// Starts the official signer inside the process, with the settings of `setup`. Retries as a supervisor would, because the
    /// signer cannot start while its replica is unavailable.
    ///
    /// # Errors
    /// When the signer does not start within [`STEP_TIMEOUT`].
    pub async fn start_node(&self, setup: &SigningSetup, rollup: &TypedDataContracts) -> Result<()> {
        let start = || async { self.call::<()>("start", json!([setup, rollup.address])).await.ok() };
        until("the start of an official signer", STEP_TIMEOUT, start).await.with_context(|| self.child.tail(20))
    }

    /// Converts a duty to the JSON that the methods of `classes.mjs` expect.
    pub fn duty_json(duty: &TestDuty, rollup: &TypedDataContracts) -> Value {
        let (kind, index) = (duty.kind.name(), duty.kind.index());
        let context = json!({"slot": duty.slot, "blockNumber": 7, "dutyType": kind, "blockIndexWithinCheckpoint": index});
        let typed = duty.typed_data(Family::V4, rollup);
        json!({"attester": duty.attester.address, "hash": duty.payload, "typed": typed, "context": context})
    }

    /// Checks whether the process has crashed on an unhandled error from its database connection pool.
    pub async fn crashed_on_pool_error(&self) -> bool {
        self.call::<Value>("statements", json!([])).await.is_err()
            && self.child.tail(usize::MAX).contains("Unhandled 'error' event")
    }
}
