//! What the binary hands to each of the two ports.

use std::sync::Arc;

use axum::http::HeaderMap;
use tokio::sync::{mpsc, watch};

use crate::admin::AdminCommand;
use crate::admin_key::AdminKey;
use crate::chain_api::ChainApi;
use crate::limit::Limits;
use crate::p2p_api::P2pView;
use crate::view::{AdminConfig, ClusterStatus, L2Tips, NodeInfo, VersionHeaders};

/// What the public port shows.
#[derive(Clone)]
pub struct Views {
    /// Tips of the L2 chain.
    pub l2_tips: watch::Receiver<L2Tips>,
    /// The cluster.
    pub cluster: watch::Receiver<ClusterStatus>,
    /// The node, fixed at start; none on a witness that reads nothing of L1. Without it there are no `node_*` methods.
    pub node: Option<NodeDescription>,
    /// Blocks, state and pool; there where `node` is.
    pub chain: Option<ChainApi>,
    /// The p2p network, if this replica takes part in it.
    pub p2p: Option<Arc<dyn P2pView>>,
    /// Whether the node is ready, for `node_isReady`.
    pub ready: watch::Receiver<bool>,
    /// Renders the metrics in Prometheus' text format.
    pub metrics: Arc<dyn Fn() -> String + Send + Sync>,
    /// Bounds.
    pub limits: Limits,
}

/// What a node is, and what it says of that in the headers of every answer.
#[derive(Clone)]
pub struct NodeDescription {
    /// For `node_getNodeInfo`.
    pub info: Arc<NodeInfo>,
    /// Headers.
    pub version: VersionHeaders,
}

impl Views {
    pub(crate) fn headers(&self) -> HeaderMap {
        self.node.as_ref().map(|node| node.version.to_headers()).unwrap_or_default()
    }
}

/// What the admin port shows and where its commands go.
pub struct AdminViews {
    /// The public views.
    pub views: Views,
    /// For `nodeAdmin_getConfig`.
    pub config: AdminConfig,
    /// Who may ask.
    pub key: AdminKey,
    /// Where commands go; bounded.
    pub commands: mpsc::Sender<AdminCommand>,
}
