//! A test node of version 5 or 6, which signs many duties at once.

use std::cell::RefCell;
use std::collections::BTreeSet;

use alloy::primitives::Address;
use anyhow::{Result, ensure};
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;
use serde_json::json;
use tokio::sync::Semaphore;

use super::access::NodeAccess;
use super::client::{SignerClient, SigningOutcome};
use super::duty::TestDuty;
use super::keys::attester;
use super::later_signer::LaterSigner;
use super::rollup::TestRollup;
use super::setup::SigningSetup;
use super::signer_script::OfficialSignerScript;
use super::statement::{self, Schema};

/// The size of an official node's connection pool.
const CONNECTIONS: usize = 10;
/// The number of slots between two clean-ups of a node's stuck duties, which is also the age at which a duty is stuck.
const CLEAN_UP_SLOTS: u64 = 2;

/// A running node's signer. A [`super::SlotRoutine`] says what a node requests and when.
#[derive(Debug)]
pub struct TestNode<'a> {
    pub settings: NodeSettings,
    signer: Signer<'a>,
}

/// The settings that a node reads at its start.
#[derive(Clone, Debug)]
pub struct NodeSettings {
    pub id: &'static str,
    /// The node's companion, or a PostgreSQL database. In the second case the node holds its own keys.
    pub access: NodeAccess,
    pub rollup: TestRollup,
    pub schema: Schema,
    pub attesters: Vec<DevAccount>,
}

#[derive(Debug)]
enum Signer<'a> {
    Client(ClientPool),
    Official(LaterSigner<'a>),
}

/// Test clients with one database connection each.
#[derive(Debug)]
struct ClientPool {
    idle: RefCell<Vec<SignerClient>>,
    connections: Semaphore,
}

impl<'a> TestNode<'a> {
    /// Starts a node that signs with the test client. It fails unless the signer port lists all of its attesters, and the database
    /// accepts its schema and rollup.
    pub async fn start(settings: NodeSettings) -> Result<Self> {
        let mut client = settings.client()?;
        if settings.access.signer_port.is_some() {
            let listed: BTreeSet<Address> = serde_json::from_value(client.call("eth_accounts", json!([])).await?)?;
            let missing = settings.attesters.iter().filter(|key| !listed.contains(&key.address)).count();
            ensure!(missing == 0, "the signer port lacks {missing} of the node's attesters");
        }
        client.start().await?;
        let pool = ClientPool { idle: RefCell::new(vec![client]), connections: Semaphore::new(CONNECTIONS) };
        Ok(Self { settings, signer: Signer::Client(pool) })
    }

    /// Starts a node that signs with the official code in `script`.
    pub async fn start_official(settings: NodeSettings, script: &'a OfficialSignerScript) -> Result<Self> {
        let unused_publisher = attester(usize::MAX);
        let setup = SigningSetup::on_either(settings.id, &settings.access, &settings.attesters, &unused_publisher)?
            .with("VALIDATOR_HA_MAX_STUCK_DUTIES_AGE_MS", &settings.stuck_age_ms());
        let signer = LaterSigner::start(script, &setup, settings.rollup.contracts, &settings.schema.into()).await?;
        Ok(Self { settings, signer: Signer::Official(signer) })
    }

    pub async fn sign(&self, duty: &TestDuty) -> Result<SigningOutcome> {
        match &self.signer {
            Signer::Client(pool) => pool.lend(&self.settings, async |client| client.sign(duty).await).await,
            Signer::Official(signer) => signer.sign(duty).await,
        }
    }

    /// Deletes the node's stuck duties if that is due in `slot`. The official code has a timer of its own for this.
    pub async fn clean_up(&self, slot: u64) -> Result<()> {
        if let Signer::Client(pool) = &self.signer
            && slot.is_multiple_of(CLEAN_UP_SLOTS)
        {
            let parameters = [self.settings.id.to_owned(), self.settings.stuck_age_ms()];
            pool.lend(&self.settings, async |client| client.query(statement::DELETE_STUCK, &parameters).await).await?;
        }
        Ok(())
    }

    /// Closes the node's connections.
    pub async fn stop(&self) -> Result<()> {
        match &self.signer {
            Signer::Client(pool) => pool.idle.borrow_mut().clear(),
            Signer::Official(signer) => signer.stop().await?,
        }
        Ok(())
    }
}

impl NodeSettings {
    /// Returns a test client with these settings, which has not connected yet.
    pub fn client(&self) -> Result<SignerClient> {
        let mut client = SignerClient::new(self.access.clone(), Family::V5, self.rollup.contracts)?;
        (client.node_id, client.schema, client.signer_path) = (self.id.to_owned(), self.schema, self.access.signer_token());
        Ok(client)
    }

    fn stuck_age_ms(&self) -> String {
        (CLEAN_UP_SLOTS * self.rollup.clock.slot_duration * 1000).to_string()
    }
}

impl ClientPool {
    /// Runs `task` with an idle client, or with a new one if the pool has room.
    async fn lend<T>(&self, settings: &NodeSettings, task: impl AsyncFnOnce(&mut SignerClient) -> Result<T>) -> Result<T> {
        let _connection = self.connections.acquire().await?;
        let mut client = self.idle.borrow_mut().pop().map_or_else(|| settings.client(), Ok)?;
        let result = task(&mut client).await;
        self.idle.borrow_mut().push(client);
        result
    }
}
