//! The data sources and settings that the `ollin` binary passes to the public port and the admin port.

use std::sync::Arc;

use axum::http::{HeaderMap, HeaderName};
use tokio::sync::{mpsc, watch};

use crate::admin_key::{AdminKey, KeyHash};
use crate::chain_api::ChainApi;
use crate::limit::Limits;
use crate::p2p_api::P2pView;
use ollin_schema::AdminCommand;
use ollin_schema::view::{AdminConfig, AttesterList, ClusterStatus, L2Tips, NodeInfo, VersionHeaders};

/// The data sources and limits of the public port.
#[derive(Clone)]
pub struct Views {
    pub l2_tips: watch::Receiver<L2Tips>,
    pub cluster: watch::Receiver<ClusterStatus>,
    /// The node's description, fixed at startup. It is `None` on a witness that does not read L1, which then serves no `node_*`
    /// methods.
    pub node: Option<NodeDescription>,
    /// The API for blocks, state and the transaction pool. It is `None` on a witness that does not read L1.
    pub chain: Option<ChainApi>,
    /// The p2p network, if this replica has p2p enabled.
    pub p2p: Option<Arc<dyn P2pView>>,
    /// The value that `node_isReady` returns.
    pub ready: watch::Receiver<bool>,
    /// A function that returns the codes of the reasons why `/ready` fails. The list is empty while the replica is ready.
    pub unready_because: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
    /// A function that renders the metrics in Prometheus' text format.
    pub metrics: Arc<dyn Fn() -> String + Send + Sync>,
    /// A function that renders each attester's counts of duties in Prometheus' text format.
    pub attester_metrics: Arc<dyn Fn() -> String + Send + Sync>,
    pub attester_list: Arc<dyn Fn() -> AttesterList + Send + Sync>,
    pub limits: Limits,
}

/// The static information about this node, for `node_getNodeInfo` and for the version headers of responses.
#[derive(Clone)]
pub struct NodeDescription {
    /// The result of `node_getNodeInfo`.
    pub info: Arc<NodeInfo>,
    pub version: VersionHeaders,
}

impl Views {
    pub(crate) fn headers(&self) -> HeaderMap {
        let valid = |(name, value): (&'static str, String)| Some((HeaderName::from_static(name), value.parse().ok()?));
        self.node.iter().flat_map(|node| node.version.pairs()).filter_map(valid).collect()
    }
}

/// The hashes of the keys with which the public port shows more. Neither opens a command there.
#[derive(Clone, Copy, Default)]
pub struct ReaderKeys {
    /// The metrics key, which opens the coming duties and the figures of each attester.
    pub metrics: Option<KeyHash>,
    /// The admin key, which opens the full status. It is `None` if the admin port needs no key.
    pub admin: Option<KeyHash>,
}

/// The data sources, the API key and the command channel of the admin port.
pub struct AdminViews {
    /// The data sources of the public port, which the admin port also serves from.
    pub views: Views,
    /// A function that returns the current result of `nodeAdmin_getConfig`.
    pub config: Arc<dyn Fn() -> AdminConfig + Send + Sync>,
    /// The API key that requests must present.
    pub key: AdminKey,
    /// The bounded channel on which operators' commands are sent to the `ollin` binary.
    pub commands: mpsc::Sender<AdminCommand>,
}
