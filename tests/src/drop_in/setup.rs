//! The environment variables and keystore that configure how an official node signs.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Result;
use ollin_dev_l1::Account;
use serde_json::{Value, json};

use super::access::Access;
use super::cluster::keystore;
use super::page;
use super::site::Site;
use crate::official::{Official, Peers};

/// The signing configuration of one official node.
#[derive(Clone, Debug, serde::Serialize)]
pub struct Setup {
    /// The node's environment variables.
    pub environment: BTreeMap<String, String>,
    /// The node's keystore, in the official JSON format.
    pub keystore: Value,
}

impl Setup {
    /// Returns the configuration of a standalone node, which holds its own keys and has high-availability signing off.
    pub fn alone(attesters: &[Account], publisher: &Account) -> Self {
        let mut keystore = keystore(attesters);
        keystore["validators"][0]["publisher"] = json!([publisher.private_key]);
        Self { environment: BTreeMap::new(), keystore }
    }

    /// Returns the configuration of one node in a high-availability pair that shares a PostgreSQL database, as Aztec's guide
    /// describes it.
    pub fn on_postgres(id: &str, database: &Access, attesters: &[Account], publisher: &Account) -> Self {
        let setup = Self::alone(attesters, publisher).with("VALIDATOR_HA_SIGNING_ENABLED", "true");
        setup.with("VALIDATOR_HA_NODE_ID", id).with("VALIDATOR_HA_DATABASE_URL", &database.url())
    }

    /// Returns the manual's configuration for a node that holds no attester keys and signs through its companion.
    ///
    /// # Errors
    /// When the manual's section or its settings are missing.
    pub fn on_companion(companion: &Access, attesters: &[Account], publisher: &Account) -> Result<Self> {
        page::node_setup("Set up the nodes", companion, attesters, publisher)
    }

    /// Returns the manual's configuration for a node that holds no attester keys and connects to the replicas directly.
    ///
    /// # Errors
    /// When the manual's section or its settings are missing.
    pub fn on_ollin(access: &Access, attesters: &[Account], publisher: &Account) -> Result<Self> {
        let setup = page::node_setup("Connect without a companion", access, attesters, publisher)?;
        Ok(setup.with("REPLICA_ADDRESSES", &access.hosts.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")))
    }

    /// Returns the configuration with one environment variable set.
    pub fn with(mut self, name: &str, value: &str) -> Self {
        self.environment.insert(name.to_owned(), value.to_owned());
        self
    }

    /// Starts a complete official node with this configuration. It reuses the data of any earlier node with the same `name`.
    ///
    /// # Errors
    /// When the node fails to start.
    pub async fn start(self, site: &Site, name: &str, peers: Peers<'_>) -> Result<Official> {
        let directory = site.directory.join(name);
        Official::validator(site.facts(), &directory, self.install(&directory)?, peers).await
    }

    /// Writes the keystore and a host name resolution script into `directory`, and returns the environment variables for the
    /// process.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn install(self, directory: &Path) -> Result<BTreeMap<String, String>> {
        let (keys, hosts) = (directory.join("keys"), directory.join("hosts.mjs"));
        std::fs::create_dir_all(&keys)?;
        std::fs::write(keys.join("keystore.json"), self.keystore.to_string())?;
        std::fs::write(&hosts, include_str!("hosts.mjs"))?;
        let setup = self.with("KEY_STORE_DIRECTORY", &keys.display().to_string());
        Ok(setup.with("NODE_OPTIONS", &format!("--import \"{}\"", hosts.display())).environment)
    }
}
