//! The part of the cluster status that shows the accounts from which the replicas send their own L1 transactions.

use alloy_primitives::{Address, B256};
use ollin_protocol::units::{ReplicaId, Slot};
use serde::{Deserialize, Serialize};

use super::decimal;

/// The state of one publisher account of a native attester.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NativePublisher {
    pub address: Address,
    /// The nonce of the pending transaction, or else of the next one. It is `null` until an unused account has been read from L1.
    pub nonce: Option<u64>,
    /// The newest recorded attempt at that nonce, or `null` if none waits to be mined.
    pub pending: Option<PendingTransaction>,
    /// The last transaction that a replica's L1 endpoints did not take, or `null` if no running replica knows one.
    pub last_refusal: Option<PublisherRefusal>,
}

/// A recorded attempt that is not known to be mined.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingTransaction {
    pub slot: Slot,
    /// The attempt's position among those at its nonce, counted from 0.
    pub attempt: u32,
    pub content: PendingContent,
    /// The transaction's hash, or `null` if no running replica has sent it.
    pub hash: Option<B256>,
    #[serde(with = "decimal")]
    pub max_fee_per_gas_wei: u128,
    #[serde(with = "decimal")]
    pub max_fee_per_blob_gas_wei: u128,
}

/// The purpose of a publisher's transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PendingContent {
    /// The transaction carries a checkpoint, and perhaps votes.
    Checkpoint,
    /// The transaction carries only votes, or the execution of a slashing round.
    Votes,
    /// The transaction only uses up its nonce.
    Cancellation,
}

/// A transaction that none of a replica's L1 endpoints took.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublisherRefusal {
    /// The replica that sent the transaction.
    pub replica: ReplicaId,
    pub slot: Slot,
    pub nonce: u64,
    /// The Unix time of the refusal, in milliseconds.
    pub at_ms: u64,
    /// The endpoint's message, or the reason why none answered. *Admin only.*
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

impl NativePublisher {
    /// Returns the account for a reader with the metrics key. An endpoint's message may name its host, so it is left out.
    pub(super) fn for_monitoring(&self) -> Self {
        let last_refusal = self.last_refusal.clone().map(|refusal| PublisherRefusal { message: None, ..refusal });
        Self { address: self.address, nonce: self.nonce, pending: self.pending.clone(), last_refusal }
    }
}

impl PendingContent {
    /// Returns the name that JSON uses.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Checkpoint => "checkpoint",
            Self::Votes => "votes",
            Self::Cancellation => "cancellation",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::ClusterStatus;

    #[test]
    fn native_publishers_need_a_key_and_an_endpoints_message_needs_the_admin_key() {
        let message = Some("l1.example refuses".to_owned());
        let refusal = PublisherRefusal { replica: ReplicaId::new(2), slot: Slot::new(9), nonce: 3, at_ms: 1, message };
        let publisher = NativePublisher { address: Address::ZERO, nonce: Some(3), pending: None, last_refusal: Some(refusal) };
        let full = ClusterStatus { native_publishers: vec![publisher], ..ClusterStatus::default() };
        let json = |status: &ClusterStatus| serde_json::to_value(status).unwrap();
        assert_eq!(json(&full)["native_publishers"][0]["last_refusal"]["message"], "l1.example refuses");
        let monitored = json(&full.for_monitoring());
        assert_eq!(monitored["native_publishers"][0]["last_refusal"]["replica"], 2);
        assert!(!monitored.to_string().contains("l1.example"), "{monitored}");
        assert_eq!(json(&full.summary()).get("native_publishers"), None);
    }
}
