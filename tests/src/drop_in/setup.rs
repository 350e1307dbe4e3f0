//! The environment variables and keystore that configure how an official node signs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Result;
use ollin_dev_l1::DevAccount;
use serde_json::{Value, json};

use super::access::NodeAccess;
use super::keys::keystore;
use super::manual;
use crate::official::{OfficialNodeProcess, PeerDiscovery, mainnet_timetable};
use crate::test_chain::TestChain;

/// The signing configuration of one official node.
#[derive(Clone, Debug, Default, serde::Serialize)]
pub struct SigningSetup {
    pub environment: BTreeMap<String, String>,
    /// The node's keystore, in the official JSON format.
    pub keystore: Value,
    /// The file in which `classes.mjs` records the signatures for the oracles.
    pub signatures_file: Option<PathBuf>,
}

impl SigningSetup {
    /// Returns the configuration of a standalone node, which holds its own keys and has high-availability signing off.
    pub fn standalone(attesters: &[DevAccount], publisher: &DevAccount) -> Self {
        let mut keystore = keystore(attesters);
        keystore["validators"][0]["publisher"] = json!([publisher.private_key]);
        Self { keystore, ..Self::default() }
    }

    /// Returns the configuration of one node in a high-availability pair that shares a PostgreSQL database, as Aztec's guide
    /// describes it.
    pub fn on_postgres(id: &str, database: &NodeAccess, attesters: &[DevAccount], publisher: &DevAccount) -> Self {
        let setup = Self { signatures_file: database.signatures_file.clone(), ..Self::standalone(attesters, publisher) };
        let setup = setup.with("VALIDATOR_HA_SIGNING_ENABLED", "true");
        setup.with("VALIDATOR_HA_NODE_ID", id).with("VALIDATOR_HA_DATABASE_URL", &database.url())
    }

    /// Returns the manual's configuration for a node that holds no attester keys and signs through its companion.
    ///
    /// # Errors
    /// When the manual's section or its settings are missing.
    pub fn on_companion(companion: &NodeAccess, attesters: &[DevAccount], publisher: &DevAccount) -> Result<Self> {
        manual::node_setup("Set up the nodes", companion, attesters, publisher)
    }

    /// Returns the configuration of [`Self::on_companion`] for a node that does not hold its publisher's key either.
    ///
    /// # Errors
    /// When the manual's section or its settings are missing.
    pub fn without_keys(companion: &NodeAccess, attesters: &[DevAccount], publisher: &DevAccount) -> Result<Self> {
        let mut setup = Self::on_companion(companion, attesters, publisher)?;
        setup.keystore["validators"][0]["publisher"] = json!([publisher.address]);
        Ok(setup)
    }

    /// Returns the manual's configuration for a node that holds no attester keys and connects to the replicas directly.
    ///
    /// # Errors
    /// When the manual's section or its settings are missing.
    pub fn on_ollin(access: &NodeAccess, attesters: &[DevAccount], publisher: &DevAccount) -> Result<Self> {
        let setup = manual::node_setup("Connect without a companion", access, attesters, publisher)?;
        Ok(setup.with("REPLICA_ADDRESSES", &access.hosts.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")))
    }

    /// Returns the configuration for a companion if `access` has a signer port, and that for PostgreSQL otherwise.
    ///
    /// # Errors
    /// As for [`Self::on_companion`].
    pub fn on_either(id: &str, access: &NodeAccess, attesters: &[DevAccount], publisher: &DevAccount) -> Result<Self> {
        match access.signer_port {
            Some(_) => Self::on_companion(access, attesters, publisher),
            None => Ok(Self::on_postgres(id, access, attesters, publisher)),
        }
    }

    pub fn with(mut self, name: &str, value: &str) -> Self {
        self.environment.insert(name.to_owned(), value.to_owned());
        self
    }

    /// Starts a complete official node with this configuration and mainnet's timetable. It reuses the data of any earlier node
    /// with the same `name`.
    ///
    /// # Errors
    /// When the node fails to start.
    pub async fn start(self, site: &TestChain, name: &str, peers: PeerDiscovery<'_>) -> Result<OfficialNodeProcess> {
        let directory = site.directory.join(name);
        let mut settings = self.install(&directory)?;
        settings.extend(mainnet_timetable(site.l1_info()).map(|(name, value)| (name.to_owned(), value)));
        OfficialNodeProcess::validator(site.l1_info(), &directory, settings, peers).await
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
