//! A test client that imitates the signer of an official node.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use alloy::primitives::B256;
use alloy::signers::SignerSync;
use alloy::signers::local::PrivateKeySigner;
use anyhow::{Context, Result, bail, ensure};
use ollin_protocol::official::Family;
use serde_json::{Value, json};

use super::access::{HOST_NAME, NodeAccess};
use super::duty::{TestDuty, TestDutyKind, TypedDataContracts, signer_of};
use super::signature_record::RecordedSignature;
use super::statement::{self, Schema};
use super::wire::{PgResult, PgRow, PgTestClient};
use crate::test_chain::STEP_TIMEOUT;

/// The delays, in milliseconds, before the first, second and third retry of a duty's failed `INSERT`. They equal those of the
/// official signer.
const BACKOFF_MS: [u64; 3] = [10, 20, 30];
/// The interval at which the client repeats a duty's `INSERT` while another node is signing that duty.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time after which the client stops waiting for another node to finish signing a duty.
const SIGNING_TIMEOUT: Duration = Duration::from_secs(3);
/// The age in milliseconds at which a node deletes a duty's row.
const RETENTION_MS: &str = "86400000";

/// A test client that imitates one official node's signer. Like the official connection pool, it connects on demand and drops a
/// connection after an error.
///
/// All methods fail with either the server's error ([`super::wire::PgServerError`] from a database) or a connection error.
#[derive(Debug)]
pub struct SignerClient {
    /// The family of official nodes whose messages the client signs.
    pub family: Family,
    /// The schema whose SQL statements the client sends. It is that of the family unless a test changes it.
    pub schema: Schema,
    /// The chain id and the contract addresses that go into the EIP-712 data that the client signs.
    pub rollup: TypedDataContracts,
    /// The id that the client states for itself. It is the database user unless a test changes it.
    pub node_id: String,
    /// The path in the signer's URL. It is the secret unless a test changes it.
    pub signer_path: String,
    /// The difference between a slot and the checkpoint number that the client states for it. It is 0 unless a test changes it.
    pub checkpoints_behind: u64,
    access: NodeAccess,
    connection: Option<PgTestClient>,
    http: reqwest::Client,
}

/// The result of an official node's attempt to sign a duty.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum SigningOutcome {
    /// The node has the attester's signature and may send it.
    Signed,
    /// The database row for the duty shows that the node with this id has already signed the same message hash. An id of the form
    /// `ollin: <reason>` instead means that the signing log refused the duty.
    AlreadySigned(String),
    /// The database row for the duty shows that a different message hash has already been signed.
    OtherData,
    /// The node gave up after waiting 3 s for another node that held the duty.
    GaveUp,
    /// The `UPDATE` that stores the signature in the database matched no row. A node of version 5 or 6 then discards the
    /// signature.
    Discarded,
}

impl SignerClient {
    /// Creates a client whose node id is the database user in `access`.
    pub fn new(access: NodeAccess, family: Family, rollup: TypedDataContracts) -> Result<Self> {
        let addresses: Vec<SocketAddr> = access.hosts.iter().map(|host| (*host, 0).into()).collect();
        let http =
            reqwest::Client::builder().no_proxy().http1_only().timeout(STEP_TIMEOUT).resolve_to_addrs(HOST_NAME, &addresses);
        let http = http
            .user_agent(access.client_name)
            .pool_idle_timeout(Duration::from_secs(4))
            .tls_backend_preconfigured(access.tls()?)
            .build()?;
        Ok(Self {
            family,
            schema: Schema::of(family),
            rollup,
            node_id: access.user.clone(),
            signer_path: access.secret.clone(),
            checkpoints_behind: 0,
            access,
            connection: None,
            http,
        })
    }

    /// Sends the SQL statements that an official node sends at start-up. These check the schema version and delete outdated
    /// duties. The deletions of every release in the client's family are sent.
    pub async fn start(&mut self) -> Result<()> {
        let expected = self.schema.version().to_string();
        let rows = self.query(statement::VERSION, &[]).await?.rows;
        ensure!(rows.len() == 1 && rows[0]["version"] == expected, "the schema has {rows:?}, expected version {expected}");
        self.query(statement::DELETE_OTHER_ROLLUPS, &[format!("{:#x}", self.rollup.address)]).await?;
        self.query(statement::DELETE_STUCK, &[self.node_id.clone(), "144000".into()]).await?;
        self.query(statement::DELETE_OLD_SIGNED, &[RETENTION_MS.into()]).await?;
        if self.family == Family::V5 {
            self.query(statement::DELETE_OLD, &[RETENTION_MS.into()]).await?;
        }
        if self.schema == Schema::WithExpiry {
            self.query(statement::DELETE_EXPIRED, &[]).await?;
        }
        Ok(())
    }

    /// Signs a duty as the official signer does, including its retries. Inserts the duty's row, obtains the signature, and
    /// updates the row with it.
    pub async fn sign(&mut self, duty: &TestDuty) -> Result<SigningOutcome> {
        let started = Instant::now();
        loop {
            let token = new_lock_token();
            let row = self.insert_with_retries(duty, &token).await?;
            if row["is_new"] == "t" {
                return self.finish(duty, &token).await;
            }
            if row["status"] == "signed" {
                let same = row["message_hash"] == duty.hash(self.family, &self.rollup).to_string();
                return Ok(if same { SigningOutcome::AlreadySigned(row["node_id"].clone()) } else { SigningOutcome::OtherData });
            }
            if started.elapsed() > SIGNING_TIMEOUT {
                return Ok(SigningOutcome::GaveUp);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Completes a duty whose row this client has just inserted, by obtaining the signature and storing it. Deletes the row if
    /// signing fails.
    pub async fn finish(&mut self, duty: &TestDuty, token: &str) -> Result<SigningOutcome> {
        let signature = self.signature(duty).await;
        if signature.is_err() {
            self.delete(duty, token).await?;
        }
        let signature = signature?;
        if self.update(duty, &signature, token).await? != "UPDATE 1" && self.family == Family::V5 {
            return Ok(SigningOutcome::Discarded);
        }
        self.record_for_oracles(duty, &signature)?;
        Ok(SigningOutcome::Signed)
    }

    /// Signs a duty without any database, as a node does whose high-availability signing is off.
    pub async fn sign_alone(&self, duty: &TestDuty) -> Result<SigningOutcome> {
        self.record_for_oracles(duty, &self.signature(duty).await?)?;
        Ok(SigningOutcome::Signed)
    }

    fn record_for_oracles(&self, duty: &TestDuty, signature: &str) -> Result<()> {
        let Some(path) = &self.access.signatures_file else { return Ok(()) };
        let recorded = RecordedSignature {
            node: format!("{}/{}", self.access.user, self.node_id),
            is_later_version: self.family == Family::V5,
            rollup: self.rollup.address,
            attester: duty.attester.address,
            slot: duty.slot,
            duty_type: duty.kind.name().to_owned(),
            block_index: duty.kind.index(),
            signature: signature.parse()?,
        };
        recorded.append_to(path)
    }

    /// Inserts the duty's row, retrying up to three times on an error.
    pub async fn insert_with_retries(&mut self, duty: &TestDuty, token: &str) -> Result<PgRow> {
        for pause_ms in BACKOFF_MS {
            if let Ok(row) = self.insert(duty, token).await {
                return Ok(row);
            }
            tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        }
        self.insert(duty, token).await
    }

    /// Sends the insert statement for a duty once, and returns the new or existing row.
    pub async fn insert(&mut self, duty: &TestDuty, token: &str) -> Result<PgRow> {
        let parameters: Vec<String> = self.columns(duty, token).into_iter().map(|(_, value)| value).collect();
        let mut rows = self.query(&self.schema.insert(), &parameters).await?.rows;
        ensure!(rows.len() == 1, "an insert gave {} rows", rows.len());
        Ok(rows.remove(0))
    }

    /// Returns the parameters of a duty's insert statement, each with its column name.
    pub fn columns(&self, duty: &TestDuty, token: &str) -> Vec<(&'static str, String)> {
        let [rollup, attester, slot, kind, index, token] = self.key(duty, token);
        let block = if matches!(duty.kind, TestDutyKind::Block(_)) { "7" } else { "0" };
        let mut columns =
            vec![("rollup_address", rollup), ("validator_address", attester), ("slot", slot), ("block_number", block.into())];
        if self.schema != Schema::First {
            let is_vote = matches!(duty.kind, TestDutyKind::SlashingVote | TestDutyKind::GovernanceVote);
            let number = if is_vote { 0 } else { duty.slot.saturating_sub(self.checkpoints_behind) };
            columns.push(("checkpoint_number", number.to_string()));
        }
        columns.extend([
            ("block_index_within_checkpoint", index),
            ("duty_type", kind),
            ("message_hash", duty.hash(self.family, &self.rollup).to_string()),
            ("node_id", self.node_id.clone()),
            ("lock_token", token),
        ]);
        if self.schema == Schema::WithExpiry {
            columns.push(("expires_at", RETENTION_MS.into()));
        }
        columns
    }

    /// Stores `signature` in the duty's row. Returns the command tag, `UPDATE 1` or `UPDATE 0`.
    pub async fn update(&mut self, duty: &TestDuty, signature: &str, token: &str) -> Result<String> {
        let parameters = [&[signature.to_owned()][..], &self.key(duty, token)].concat();
        Ok(self.query(statement::UPDATE, &parameters).await?.tag)
    }

    /// Deletes the duty's row, which releases the duty to other nodes. Returns the command tag, `DELETE 1` or `DELETE 0`.
    pub async fn delete(&mut self, duty: &TestDuty, token: &str) -> Result<String> {
        Ok(self.query(statement::DELETE, &self.key(duty, token)).await?.tag)
    }

    /// Runs an arbitrary SQL statement, connecting first if needed.
    pub async fn query(&mut self, text: &str, parameters: &[String]) -> Result<PgResult> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => PgTestClient::open(&self.access).await?,
        };
        let answer = connection.query(text, parameters).await?;
        self.connection = Some(connection);
        Ok(answer)
    }

    /// Requests the duty's signature from the signer port and verifies it. Without a signer port, signs locally with the
    /// attester's key.
    pub async fn signature(&self, duty: &TestDuty) -> Result<String> {
        if self.access.signer_port.is_none() {
            return self.own_signature(duty);
        }
        let attester = duty.attester.address;
        let answer = match duty.typed_data(self.family, &self.rollup) {
            Some(typed) => self.call("eth_signTypedData", json!([attester, typed.to_string()])).await?,
            None => self.call("eth_sign", json!([attester, duty.payload])).await?,
        };
        let is_valid = |signature: &&str| signer_of(signature, self.root(duty)) == Some(attester);
        Ok(answer.as_str().filter(is_valid).with_context(|| format!("{answer} is no signature of {attester}"))?.to_owned())
    }

    /// Signs the duty locally with the attester's key, as a node that holds the key would.
    pub fn own_signature(&self, duty: &TestDuty) -> Result<String> {
        let signature = PrivateKeySigner::from_bytes(&duty.attester.private_key)?.sign_hash_sync(&self.root(duty))?;
        Ok(alloy::hex::encode_prefixed(signature.as_bytes()))
    }

    /// Makes one JSON-RPC call to the signer port. An error response becomes a [`SignerRpcError`].
    pub async fn call(&self, method: &str, params: Value) -> Result<Value> {
        let id = &new_lock_token()[..8];
        let body = json!({"jsonrpc": "2.0", "id": id, "method": method, "params": params});
        let mut answer: Value = self.post(body.to_string()).await?.error_for_status()?.json().await?;
        ensure!(answer["id"] == id, "the answer to call {id} is {answer}");
        if let Some(error) = answer.get("error") {
            ensure!(answer.get("result").is_none(), "an error with a result: {answer}");
            bail!(serde_json::from_value::<SignerRpcError>(error.clone())?);
        }
        Ok(answer["result"].take())
    }

    /// Posts an arbitrary body to the signer's URL.
    pub async fn post(&self, body: String) -> Result<reqwest::Response> {
        let url = self.signer_url(&format!("/{}", self.signer_path))?;
        Ok(self.http.post(url).header("content-type", "application/json").body(body).send().await?)
    }

    /// Requests the health check at `path` on the signer port, and returns the HTTP status and the body.
    pub async fn upcheck(&self, path: &str) -> Result<(u16, String)> {
        let response = self.http.get(self.signer_url(path)?).send().await?;
        Ok((response.status().as_u16(), response.text().await?))
    }

    fn signer_url(&self, path: &str) -> Result<String> {
        let scheme = if self.access.authority.is_some() { "https" } else { "http" };
        Ok(format!("{scheme}://{HOST_NAME}:{}{path}", self.access.signer_port.context("no signer port")?))
    }

    /// Returns the duty's signing root, as this client's family of nodes computes it.
    pub fn root(&self, duty: &TestDuty) -> B256 {
        duty.root(self.family, &self.rollup)
    }

    fn key(&self, duty: &TestDuty, token: &str) -> [String; 6] {
        let [rollup, attester] = [self.rollup.address, duty.attester.address].map(|address| format!("{address:#x}"));
        [rollup, attester, duty.slot.to_string(), duty.kind.name().into(), duty.kind.index().to_string(), token.into()]
    }
}

impl SigningOutcome {
    /// Returns the reason if the signing log refused the duty.
    pub fn refusal(&self) -> Option<&str> {
        if let Self::AlreadySigned(node) = self { node.strip_prefix("ollin: ") } else { None }
    }
}

#[derive(Debug, serde::Deserialize, thiserror::Error)]
#[error("{code}: {message}")]
pub struct SignerRpcError {
    pub code: i64,
    pub message: String,
}

impl SignerRpcError {
    /// Returns the signer's error if `result` failed with one.
    pub fn of<T>(result: &Result<T>) -> Option<&Self> {
        result.as_ref().err()?.downcast_ref()
    }
}

/// Returns a random value for the `lock_token` column.
pub fn new_lock_token() -> String {
    alloy::hex::encode(rand::random::<[u8; 16]>())
}
