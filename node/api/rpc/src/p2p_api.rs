//! The `p2p_*` JSON-RPC methods about the network itself. The `p2p_*` methods about the transaction pool share their
//! implementation with `node_*`.
//!
//! Source: npm @aztec/stdlib 4.1.2, `src/interfaces/p2p.ts`.

use ollin_protocol::field::Fr;
use ollin_protocol::gossip::Attestation;
use ollin_protocol::units::Slot;
use serde_json::{Value, json};

use crate::call::{IntegerParam, MethodResult, Params, result};
use crate::chain_api::checkpoint_header;

/// A read-only view of the p2p network for the public port. The `ollin` binary implements it, so that this crate does not depend
/// on libp2p.
pub trait P2pView: Send + Sync {
    /// Returns this replica's Ethereum Node Record (ENR).
    fn enr(&self) -> String;
    /// Returns the id and the score of each peer.
    fn peers(&self) -> Vec<(String, f64)>;
    /// Returns the known attestations for a slot.
    fn attestations(&self, slot: Slot) -> Vec<Attestation>;
}

pub(crate) fn get_peers(network: Option<&dyn P2pView>) -> MethodResult {
    let peers = network.into_iter().flat_map(P2pView::peers);
    result(peers.map(|(id, score)| json!({ "id": id, "score": score, "status": "connected" })).collect::<Value>())
}

/// Returns the attestations for a slot. If the second parameter gives an archive root, only the attestations for that root are
/// returned.
pub(crate) fn get_attestations(network: Option<&dyn P2pView>, params: &Params) -> MethodResult {
    let (IntegerParam(slot), archive): (_, Option<Fr>) = (params.get(0)?, params.get(1)?);
    let all = network.into_iter().flat_map(|network| network.attestations(Slot::new(slot)));
    let wanted = all.filter(|attestation| archive.is_none_or(|archive| archive == attestation.terms.archive));
    let as_json = |Attestation { terms, signature, proposer_signature }| {
        let modifier = terms.fee_asset_price_modifier.to_string();
        json!({
            "payload": { "header": checkpoint_header(&terms.header), "archive": terms.archive, "feeAssetPriceModifier": modifier },
            "signature": signature.to_string(),
            "proposerSignature": proposer_signature.to_string(),
        })
    };
    result(wanted.map(as_json).collect::<Value>())
}
