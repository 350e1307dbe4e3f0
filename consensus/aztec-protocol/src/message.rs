//! Defines the messages between L1 and L2, and the hashes under which they are stored in Merkle trees.

use alloy_primitives::{Address, B256, FixedBytes, U256, keccak256};
use serde::{Deserialize, Serialize};

use crate::field::Fr;
use crate::hash::sha256_to_field;

/// An L1-to-L2 message, as accepted by the inbox contract on L1.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/messaging/l1_to_l2_message.ts`; npm @aztec/l1-artifacts 4.1.2,
/// `Hash.sha256ToField(L1ToL2Msg)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboxMessage {
    /// The L1 address that sent the message.
    pub sender: Address,
    pub chain_id: u64,
    /// The L2 address to which the message is sent.
    pub recipient: Fr,
    pub version: u64,
    pub content: Fr,
    /// The hash of the secret that is needed to consume the message on L2.
    pub secret_hash: Fr,
    /// The message's leaf index in the L1-to-L2 message tree, in which each checkpoint takes 1024 consecutive leaves.
    pub index: u64,
}

/// A message from L2 to L1.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/hash/hash.ts`; npm @aztec/l1-artifacts 4.1.2, `Hash.sha256ToField(L2ToL1Msg)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutboxMessage {
    /// The address of the L2 contract that sent the message.
    pub sender: Fr,
    /// The rollup's version.
    pub version: u64,
    /// The L1 address to which the message is sent.
    pub recipient: Address,
    pub chain_id: u64,
    pub content: Fr,
}

impl InboxMessage {
    /// Computes the message's leaf in the L1-to-L2 message tree, by hashing its seven fields as 32-byte words.
    pub fn leaf(&self) -> Fr {
        let words = [
            Fr::from_address(self.sender),
            Fr::from_u64(self.chain_id),
            self.recipient,
            Fr::from_u64(self.version),
            self.content,
            self.secret_hash,
            Fr::from_u64(self.index),
        ];
        sha256_to_field(&words.map(|word| word.to_be_bytes()).concat())
    }
}

impl OutboxMessage {
    /// Computes the message's hash. The preimage has 148 bytes, because the recipient takes 20 bytes and each other field takes
    /// 32.
    pub fn hash(&self) -> Fr {
        let mut bytes = Vec::with_capacity(148);
        bytes.extend(self.sender.to_be_bytes());
        bytes.extend(U256::from(self.version).to_be_bytes::<32>());
        bytes.extend(self.recipient.as_slice());
        bytes.extend(U256::from(self.chain_id).to_be_bytes::<32>());
        bytes.extend(self.content.to_be_bytes());
        sha256_to_field(&bytes)
    }
}

/// Extends the inbox contract's rolling hash by one message leaf. The result is the first 16 bytes of `keccak256(previous ‖
/// leaf)`, and the initial value is 16 zero bytes.
///
/// Source: npm @aztec/l1-artifacts 4.1.2, `Inbox.sendL2Message`.
pub fn rolling_hash(previous: FixedBytes<16>, leaf: Fr) -> FixedBytes<16> {
    let digest: B256 = keccak256([previous.as_slice(), &leaf.to_be_bytes()].concat());
    FixedBytes::from_slice(&digest[..16])
}
