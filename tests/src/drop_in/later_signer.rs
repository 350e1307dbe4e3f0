//! Runs the signing code of the official node 4.1.2 in the role of a node of version 5 or later.
//!
//! Those versions are not on npm. Their keystore, remote signer, retries and connection pool are those of 4.1.2, so `classes.mjs`
//! changes only the schema version, the insert and the reaction to an update that matches no row.

use alloy::primitives::{Address, U256};
use anyhow::{Result, bail, ensure};
use ollin_protocol::official::Family;
use serde::Serialize;
use serde_json::{Value, json};

use super::client::SigningOutcome;
use super::duty::{TestDuty, TypedDataContracts, signer_of};
use super::setup::SigningSetup;
use super::signer_script::OfficialSignerScript;
use super::statement::Schema;

/// One node's signer inside an [`OfficialSignerScript`], which can host many. Methods fail with the official code's error.
#[derive(Debug)]
pub struct LaterSigner<'a> {
    script: &'a OfficialSignerScript,
    /// The number by which the script knows this signer.
    number: u64,
    rollup: TypedDataContracts,
}

/// The SQL in which a later release differs from 4.1.2.
#[derive(Clone, Debug, Serialize)]
pub struct LaterRelease {
    /// The schema version that the release demands.
    pub version: u32,
    pub insert: String,
}

impl<'a> LaterSigner<'a> {
    /// Starts a signer, which checks the schema version and the remote signer's keys.
    pub async fn start(
        script: &'a OfficialSignerScript,
        setup: &SigningSetup,
        rollup: TypedDataContracts,
        release: &LaterRelease,
    ) -> Result<Self> {
        Ok(Self { script, number: script.call("startLater", json!([setup, rollup.address, release])).await?, rollup })
    }

    /// Signs a duty, and verifies the signature.
    pub async fn sign(&self, duty: &TestDuty) -> Result<SigningOutcome> {
        let mut request = OfficialSignerScript::duty_json(duty, &self.rollup);
        request["typed"] = json!(duty.typed_data(Family::V5, &self.rollup));
        let result: Value = self.script.call("signLater", json!([self.number, request])).await?;
        if let Some(signature) = result["signature"].as_str() {
            let signer = signer_of(signature, duty.root(Family::V5, &self.rollup));
            ensure!(signer == Some(duty.attester.address), "{signature} is not the attester's signature");
            return Ok(SigningOutcome::Signed);
        }
        match (result["error"].as_str(), result["signedByNode"].as_str()) {
            (Some("SlashingProtectionError"), _) => Ok(SigningOutcome::OtherData),
            (_, Some("unknown (timeout)")) => Ok(SigningOutcome::GaveUp),
            (_, Some(node)) => Ok(SigningOutcome::AlreadySigned(node.to_owned())),
            _ => bail!("{}", result["message"]),
        }
    }

    /// Has the node's publisher sign a transaction with an empty Multicall3 batch as its input, and returns the signer's address.
    pub async fn sign_transaction(&self, to: Address, value_wei: U256) -> Result<Address> {
        self.script.call("signTransaction", json!([self.number, self.rollup.chain_id, to, value_wei])).await
    }

    /// Stops the signer, and closes its connections.
    pub async fn stop(&self) -> Result<()> {
        self.script.call("stopLater", json!([self.number])).await
    }
}

impl From<Schema> for LaterRelease {
    fn from(schema: Schema) -> Self {
        Self { version: schema.version(), insert: schema.insert() }
    }
}
