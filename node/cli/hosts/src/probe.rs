//! The requests and replies of `ollin node probe`, which runs with a node's network, user, mounts and variables.
//!
//! The host may have another release of the program, so these types only gain variants and optional fields.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use anyhow::{Context, Result};
use ollin_folder::Runtime;
use ollin_folder::source::env_file::EnvVariables;
use ollin_folder::source::{Files, RenderedNode};
use ollin_node_table::TableMark;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::fleet::Fleet;
use crate::observed::HostName;
use crate::remote::{HostAction, HostFact};
use crate::setup::{NodeSetup, environment_file};

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProbeRequest {
    /// The probe replies with the node's `NodeKeys`.
    Keys { signer_url: Option<String> },
    /// The probe logs in at the node's database, and replies with a [`TableView`].
    Table(TableMark),
    /// The probe logs in at the node's database, and replies with the accounts that the signer lists.
    Login { signer_url: Option<String> },
    /// The probe logs in at the node's database, and replies whether its table of duties is locked.
    Lock,
    /// The probe replies with the node's [`OwnKeys`].
    OwnKeys { signer_url: Option<String> },
    /// The probe makes the node's own check at each remote signer of its keystore, except at the companion's `signer_url`. It
    /// replies with a list of [`SignerView`].
    RemoteSigners { signer_url: Option<String> },
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProbeReply<T> {
    Seen(T),
    Fault(String),
}

#[derive(Serialize, Deserialize)]
pub struct TableView {
    /// True if the node sees the lock, and finds the same table.
    pub is_marked: bool,
    pub role: String,
    pub url: String,
}

/// The attesters for which a node needs no companion.
#[derive(Default, Serialize, Deserialize)]
pub struct OwnKeys {
    /// The attesters in each keystore, by its whole path, and in each variable, by its name. It is empty if the node's database is
    /// a cluster of Ollin, which would guard them.
    pub sources: BTreeMap<String, BTreeSet<Address>>,
    pub has_database: bool,
}

/// The result of a node's check of one remote signer.
#[derive(Serialize, Deserialize)]
pub struct SignerView {
    /// The scheme, host and port of the signer's URL. The rest may hold a secret.
    pub origin: String,
    /// The reason why the node would not start, or `None` if the signer lists all its accounts.
    pub fault: Option<String>,
}

/// The state of a node that a probe imitates.
#[derive(Clone, Copy)]
pub enum NodeState<'a> {
    Running,
    /// The node as it would start with these files, which are not installed. Without files, it has only its own settings.
    Staged(&'a Files),
}

impl Fleet {
    /// Runs the probe. An error means that nothing is known.
    pub async fn probe<T: DeserializeOwned>(
        &self,
        name: &str,
        state: NodeState<'_>,
        request: &ProbeRequest,
    ) -> Result<ProbeReply<T>> {
        let service = self.service_of(name);
        let (action, files) = match state {
            NodeState::Running => (HostAction::ProbeRunning { service, name }, Files::new()),
            NodeState::Staged(files) => (HostAction::ProbeStaged { service, name }, files.clone()),
        };
        let mut facts = Files::from([("request".to_owned(), serde_json::to_vec(request)?)]);
        if self.description.runtime == Runtime::Systemd && matches!(state, NodeState::Staged(_)) {
            facts.extend(self.staged_variables(name, &files).await?);
        }
        let changes = files.into_iter().map(|(path, file)| (path, Some(file))).collect();
        let report =
            self.host(&HostName::Node(name.to_owned()))?.send(action, &changes, &facts).await.context("the probe has failed")?;
        let reply = report.fact(HostFact::Probe).and_then(|text| serde_json::from_str(text).ok());
        reply.context("the answer of `ollin node probe` cannot be read")
    }

    /// Returns the variables of a node's unit and those of the staged `files`, as two lists whose items end with NUL bytes.
    async fn staged_variables(&self, name: &str, files: &Files) -> Result<Files> {
        let action = HostAction::ObserveNode { service: self.service_of(name), name };
        let of_unit = NodeSetup::of(&self.host(&HostName::Node(name.to_owned()))?.call(action).await?.raw).own_variables();
        let staged = files.get("node.env").map(|file| environment_file::parse(&String::from_utf8_lossy(file)));
        let list = |variables: Option<EnvVariables>| {
            String::from_iter(variables.iter().flatten().flat_map(|(name, value)| [name, "=", value, "\0"])).into_bytes()
        };
        Ok([("unit-variables".to_owned(), list(of_unit)), ("staged-variables".to_owned(), list(staged))].into())
    }
}

impl ProbeRequest {
    pub fn keys_of(node: &RenderedNode) -> Self {
        Self::Keys { signer_url: node.signer_url.clone() }
    }

    pub fn login_of(node: &RenderedNode) -> Self {
        Self::Login { signer_url: node.signer_url.clone() }
    }
}

impl<T> ProbeReply<T> {
    pub fn into_result(self) -> Result<T> {
        match self {
            Self::Seen(value) => Ok(value),
            Self::Fault(message) => Err(anyhow::Error::msg(message.replace(char::is_control, " "))),
        }
    }
}
