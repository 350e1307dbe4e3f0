//! Signs the L1 transactions of official nodes, so that a node needs no key (safety rule R35).
//!
//! The transaction is built here from its fields and the cluster's chain id, so no caller chooses the bytes that are signed.
//! `senders` decides which account may send what, and `spending` caps the cost by the facts in `context`. The nonce is the node's,
//! and the signing log records nothing, because L1 mines at most one transaction for each nonce.

mod ceilings;
mod context;
mod error;
mod funding;
mod gas;
mod mining;
mod replacement;
mod senders;
mod spending;
#[cfg(test)]
mod tests;

use std::time::{Duration, Instant};

use alloy::consensus::{TxEip1559, TxEip4844};
use alloy::eips::eip4844::DATA_GAS_PER_BLOB;
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use ollin_consensus::{SigningLog, Usage};

pub use self::ceilings::{FeeCeiling, FeeCeilings};
pub use self::context::{TransactionContext, highest_needed_nonce};
pub use self::error::NodeTransactionError;
pub use self::mining::{NonceFate, UnsettledNonce};
use self::senders::{LoggedAccounts, NodeSenders};
pub use self::spending::{SpendingLedger, SpendingLimits, SpendingRefusal, TransactionCap};
use super::{SignedEnvelope, UnsignedTransaction, encode};
use crate::file::UnboundKeystore;
use crate::keystore::Keystore;

/// The time that a hardware module gets for a transaction. A companion waits a little longer for the answer.
const MODULE_TIMEOUT: Duration = Duration::from_secs(3);

/// The fields of an L1 transaction that an official node wants signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeTransaction {
    pub from: Address,
    pub to: Address,
    pub calldata: Bytes,
    pub value_wei: u128,
    pub nonce: u64,
    pub gas_limit: u64,
    pub max_fee_per_gas: u128,
    pub max_priority_fee_per_gas: u128,
    /// The blobs of an EIP-4844 transaction, or `None` for an EIP-1559 transaction.
    pub blobs: Option<NodeBlobs>,
    /// The chain id that the caller expects. Official nodes state none.
    pub stated_chain_id: Option<u64>,
}

/// The part of a transaction's blobs that its signature covers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeBlobs {
    pub hashes: Vec<B256>,
    pub max_fee_per_blob_gas: u128,
}

impl UnboundKeystore {
    /// Returns the publishers and funding accounts that will sign for official nodes once all attesters are bound as drop-in.
    pub fn node_senders(&self) -> Vec<Address> {
        let attesters = self.attesters().map(|entry| (entry.address, Usage::DropIn)).collect();
        NodeSenders::new(&self.keys, &LoggedAccounts { attesters, ..LoggedAccounts::default() }).addresses()
    }
}

impl Keystore {
    /// Returns the publishers and funding accounts that sign for official nodes, in ascending order.
    pub fn node_senders(&self, log: &SigningLog) -> Vec<Address> {
        NodeSenders::new(&self.keys(), &LoggedAccounts::of(log)).addresses()
    }

    /// Returns the accounts of [`Self::node_senders`] that publish checkpoints.
    pub fn node_publishers(&self, log: &SigningLog) -> Vec<Address> {
        let keys = self.keys();
        self.node_senders(log).into_iter().filter(|sender| keys.publishers.contains_key(sender)).collect()
    }

    /// Signs an official node's transaction, and counts its cost in `ledger`. Returns it in the encoding of EIP-2718, without
    /// blobs. Repeating a request at this replica gives the same bytes, and costs nothing more.
    ///
    /// # Errors
    /// [`NodeTransactionError`], in which case no transaction has been released.
    pub async fn sign_for_node(
        &self,
        (transaction, context): (&NodeTransaction, &TransactionContext),
        login: &str,
        log: &SigningLog,
        ledger: &SpendingLedger,
    ) -> Result<Bytes, NodeTransactionError> {
        self.sign_for_node_at((transaction, context), login, &LoggedAccounts::of(log), ledger, Instant::now()).await
    }

    async fn sign_for_node_at(
        &self,
        (transaction, context): (&NodeTransaction, &TransactionContext),
        login: &str,
        logged: &LoggedAccounts,
        ledger: &SpendingLedger,
        now: Instant,
    ) -> Result<Bytes, NodeTransactionError> {
        let (keys, chain_id) = (self.keys(), self.outlets.context.chain_id);
        if let Some(found) = transaction.stated_chain_id.filter(|stated| *stated != chain_id) {
            return Err(NodeTransactionError::OtherChain { found, expected: chain_id });
        }
        let key = NodeSenders::new(&keys, logged).key_for(transaction)?;
        ledger.charge(transaction, context, &logged.rollups, now)?;
        let unsigned = transaction.build(chain_id);
        let signed = self.sign_as_sender(key, unsigned.root(), login, now + MODULE_TIMEOUT).await;
        let signature = signed.map_err(|error| NodeTransactionError::KeyFailed(Box::new(error)))?;
        let raw = match unsigned.into_envelope(&signature) {
            SignedEnvelope::Blob(signed) => encode(&signed),
            SignedEnvelope::Plain(signed) => encode(&signed),
        };
        let hash = keccak256(&raw);
        ledger.record_hash(transaction, hash);
        self.outlets.node_transaction(transaction.from, transaction.nonce, hash)?;
        Ok(raw.into())
    }
}

impl NodeTransaction {
    /// Returns the most that the transaction can pay in fees if it uses this much gas.
    fn highest_fee_wei(&self, gas: u64) -> u128 {
        let of_blobs = self.blobs.as_ref().map_or(0, |blobs| {
            blobs.max_fee_per_blob_gas.saturating_mul(u128::from(DATA_GAS_PER_BLOB) * blobs.hashes.len() as u128)
        });
        self.max_fee_per_gas.saturating_mul(gas.into()).saturating_add(of_blobs)
    }

    fn build(&self, chain_id: u64) -> UnsignedTransaction {
        let Self { to, nonce, gas_limit, max_fee_per_gas, max_priority_fee_per_gas, .. } = *self;
        let (value, input, access_list) = (U256::from(self.value_wei), self.calldata.clone(), Default::default());
        match &self.blobs {
            Some(blobs) => UnsignedTransaction::Blob(TxEip4844 {
                chain_id,
                nonce,
                gas_limit,
                max_fee_per_gas,
                max_priority_fee_per_gas,
                to,
                value,
                access_list,
                input,
                blob_versioned_hashes: blobs.hashes.clone(),
                max_fee_per_blob_gas: blobs.max_fee_per_blob_gas,
            }),
            None => UnsignedTransaction::Plain(TxEip1559 {
                chain_id,
                nonce,
                gas_limit,
                max_fee_per_gas,
                max_priority_fee_per_gas,
                to: to.into(),
                value,
                access_list,
                input,
            }),
        }
    }
}
