//! The variables and the keystore that decide how official software signs.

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

/// How one official node signs.
#[derive(Clone, Debug, serde::Serialize)]
pub struct Setup {
    /// Its variables.
    pub environment: BTreeMap<String, String>,
    /// Its keystore.
    pub keystore: Value,
}

impl Setup {
    /// A node with its keys, and without HA.
    pub fn alone(attesters: &[Account], publisher: &Account) -> Self {
        let mut keystore = keystore(attesters);
        keystore["validators"][0]["publisher"] = json!([publisher.private_key]);
        Self { environment: BTreeMap::new(), keystore }
    }

    /// A node of an HA pair as Aztec's guide sets it up.
    pub fn on_postgres(id: &str, database: &Access, attesters: &[Account], publisher: &Account) -> Self {
        let setup = Self::alone(attesters, publisher).with("VALIDATOR_HA_SIGNING_ENABLED", "true");
        setup.with("VALIDATOR_HA_NODE_ID", id).with("VALIDATOR_HA_DATABASE_URL", &database.url())
    }

    /// A node without attester keys behind its companion, as the manual sets it up.
    ///
    /// # Errors
    /// When the manual does not say how.
    pub fn on_companion(companion: &Access, attesters: &[Account], publisher: &Account) -> Result<Self> {
        page::node_setup("Set up the nodes", companion, attesters, publisher)
    }

    /// A node without attester keys that connects to the replicas directly, as the manual sets it up.
    ///
    /// # Errors
    /// When the manual does not say how.
    pub fn on_ollin(access: &Access, attesters: &[Account], publisher: &Account) -> Result<Self> {
        let setup = page::node_setup("Connect without a companion", access, attesters, publisher)?;
        Ok(setup.with("REPLICA_ADDRESSES", &access.hosts.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")))
    }

    /// The same with one variable set.
    pub fn with(mut self, name: &str, value: &str) -> Self {
        self.environment.insert(name.to_owned(), value.to_owned());
        self
    }

    /// Starts a whole node with it, on the data that a node of this name has left.
    ///
    /// # Errors
    /// When the node does not come up.
    pub async fn start(self, site: &Site, name: &str, peers: Peers<'_>) -> Result<Official> {
        let directory = site.directory.join(name);
        Official::validator(site.facts(), &directory, self.install(&directory)?, peers).await
    }

    /// Writes the files of a process below `directory`; returns its variables.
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
