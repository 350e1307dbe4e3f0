//! The result of `node_getNodeInfo`, and the version headers that are added to HTTP responses.

use alloy_primitives::{Address, B256};
use serde::{Deserialize, Serialize};

/// The description of the node and its rollup, as returned by `node_getNodeInfo`.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/contract/interfaces/node-info.ts`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeInfo {
    /// The version of the official node whose behaviour Ollin reproduces, `4.1.2`.
    pub node_version: String,
    pub l1_chain_id: u64,
    pub rollup_version: u64,
    /// The Ethereum Node Record (ENR) of this replica. Absent if p2p is disabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enr: Option<String>,
    pub l1_contract_addresses: L1ContractAddresses,
    /// The addresses of the protocol's contracts on L2.
    pub protocol_contract_addresses: ProtocolContractAddresses,
    /// True if transactions must have real proofs.
    pub real_proofs: bool,
}

/// The addresses of Aztec's contracts on L1. The optional fields are optional in the official client too.
///
/// Source: npm @aztec/ethereum 4.1.2, `src/l1_contract_addresses.ts`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct L1ContractAddresses {
    pub registry_address: Address,
    pub rollup_address: Address,
    pub inbox_address: Address,
    pub outbox_address: Address,
    pub fee_juice_address: Address,
    pub staking_asset_address: Address,
    pub fee_juice_portal_address: Address,
    pub coin_issuer_address: Address,
    pub reward_distributor_address: Address,
    pub governance_proposer_address: Address,
    pub governance_address: Address,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slash_factory_address: Option<Address>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fee_asset_handler_address: Option<Address>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub staking_asset_handler_address: Option<Address>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zk_passport_verifier_address: Option<Address>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gse_address: Option<Address>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub date_gated_relayer_address: Option<Address>,
}

/// The fixed addresses of the protocol's contracts on L2.
///
/// Source: npm @aztec/protocol-contracts 4.1.2, `src/protocol_contract_data.ts`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ProtocolContractAddresses {
    pub class_registry: B256,
    pub fee_juice: B256,
    pub instance_registry: B256,
    pub multi_call_entrypoint: B256,
}

impl Default for ProtocolContractAddresses {
    fn default() -> Self {
        let address = B256::with_last_byte;
        Self {
            class_registry: address(3),
            fee_juice: address(5),
            instance_registry: address(2),
            multi_call_entrypoint: address(4),
        }
    }
}

/// The HTTP response headers from which an official client checks that this node is compatible. The client rejects a response if
/// a header differs from its own value.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/versioning/versioning.ts`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionHeaders {
    /// The version of the official npm packages, `4.1.2`.
    pub package_version: String,
    pub l1_chain_id: u64,
    pub l1_rollup_address: Address,
    pub rollup_version: u64,
    /// The combined hash of the protocol's L2 contracts.
    pub l2_protocol_contracts_hash: B256,
    /// The root of the tree of the circuits' verification keys.
    pub l2_circuits_vk_tree_root: B256,
}

impl VersionHeaders {
    /// Returns the name and the value of each HTTP header.
    pub fn pairs(&self) -> [(&'static str, String); 6] {
        [
            ("x-aztec-packageversion", self.package_version.clone()),
            ("x-aztec-l1chainid", self.l1_chain_id.to_string()),
            ("x-aztec-l1rollupaddress", format!("{:#x}", self.l1_rollup_address)),
            ("x-aztec-rollupversion", self.rollup_version.to_string()),
            ("x-aztec-l2protocolcontractshash", format!("{:#x}", self.l2_protocol_contracts_hash)),
            ("x-aztec-l2circuitsvktreeroot", format!("{:#x}", self.l2_circuits_vk_tree_root)),
        ]
    }
}
