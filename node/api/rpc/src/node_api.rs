//! Dispatches the `node_*` and `p2p_*` JSON-RPC methods. Methods about the node itself are handled here, and methods about the
//! chain are passed to `ChainApi`.

use crate::call::{MethodError, MethodResult, Params, optional, result};
use crate::chain_api::{ChainApi, ChainMethod};
use crate::envelope::Api;
use crate::p2p_api::{self, P2pView};
use crate::port::{NodeDescription, Views};
use ollin_schema::view::NodeInfo;

/// A JSON-RPC method of the public port.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/interfaces/aztec-node.ts`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum NodeMethod {
    L2Tips,
    BlockNumber,
    ProvenBlockNumber,
    CheckpointedBlockNumber,
    CheckpointNumber,
    NodeInfo,
    Ready,
    Version,
    ChainId,
    NodeVersion,
    L1ContractAddresses,
    ProtocolContractAddresses,
    EncodedEnr,
    Peers,
    Attestations,
    Chain(ChainMethod),
}

/// The JSON-RPC API of the public port, served from `Views`.
pub(crate) struct NodeApi<'a>(pub(crate) &'a Views);

impl Api for NodeApi<'_> {
    type Method = NodeMethod;

    fn find(&self, namespace: &str, name: &str) -> Option<NodeMethod> {
        self.0.node.as_ref()?;
        match (namespace, name) {
            ("p2p", "getPeers") => return Some(NodeMethod::Peers),
            ("p2p", "getCheckpointAttestationsForSlot") => return Some(NodeMethod::Attestations),
            ("p2p", "getEncodedEnr" | "getPendingTxs" | "getPendingTxCount") | ("node", _) => {}
            _ => return None,
        }
        Some(match name {
            "getL2Tips" => NodeMethod::L2Tips,
            "getBlockNumber" => NodeMethod::BlockNumber,
            "getProvenBlockNumber" => NodeMethod::ProvenBlockNumber,
            "getCheckpointedBlockNumber" => NodeMethod::CheckpointedBlockNumber,
            "getCheckpointNumber" => NodeMethod::CheckpointNumber,
            "getNodeInfo" => NodeMethod::NodeInfo,
            "isReady" => NodeMethod::Ready,
            "getVersion" => NodeMethod::Version,
            "getChainId" => NodeMethod::ChainId,
            "getNodeVersion" => NodeMethod::NodeVersion,
            "getL1ContractAddresses" => NodeMethod::L1ContractAddresses,
            "getProtocolContractAddresses" => NodeMethod::ProtocolContractAddresses,
            "getEncodedEnr" => NodeMethod::EncodedEnr,
            _ => NodeMethod::Chain(ChainMethod::find(name)?),
        })
    }

    async fn call(&self, method: NodeMethod, params: Params) -> MethodResult {
        // The `else` branch is unreachable, because `find` resolves no method without a node description.
        let Some(NodeDescription { info: description, .. }) = &self.0.node else { return Ok(None) };
        // Prefer the archiver's live tips to the periodically updated copy. A wallet that has a receipt must find its block in
        // the tips immediately.
        let tips = || self.0.chain.as_ref().map_or_else(|| *self.0.l2_tips.borrow(), ChainApi::tips);
        let network = self.0.p2p.as_deref();
        match method {
            NodeMethod::L2Tips => result(tips()),
            NodeMethod::BlockNumber => result(tips().proposed.number),
            NodeMethod::ProvenBlockNumber => result(tips().proven.block.number),
            NodeMethod::CheckpointedBlockNumber => result(tips().checkpointed.block.number),
            NodeMethod::CheckpointNumber => result(tips().checkpointed.checkpoint.number),
            NodeMethod::NodeInfo => result(NodeInfo { enr: network.map(P2pView::enr), ..NodeInfo::clone(description) }),
            NodeMethod::Ready => result(*self.0.ready.borrow()),
            NodeMethod::Version => result(description.rollup_version),
            NodeMethod::ChainId => result(description.l1_chain_id),
            NodeMethod::NodeVersion => result(description.node_version.as_str()),
            NodeMethod::L1ContractAddresses => result(&description.l1_contract_addresses),
            NodeMethod::ProtocolContractAddresses => result(&description.protocol_contract_addresses),
            // Without p2p there is no node record, so the response has no `result` key.
            NodeMethod::EncodedEnr => optional(network.map(P2pView::enr)),
            NodeMethod::Peers => p2p_api::get_peers(network),
            NodeMethod::Attestations => p2p_api::get_attestations(network, &params),
            NodeMethod::Chain(method) => self.0.chain.as_ref().ok_or(MethodError::Unavailable)?.call(method, params).await,
        }
    }
}
