//! Stateless validation of transactions. It checks that a transaction is for this chain and that its parts are consistent.
//!
//! Source: npm @aztec/p2p 4.1.2, `src/msg_validators/tx_validator`.

use std::ops::Deref;

use ollin_execution::{InvalidReason, InvalidReasons};
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{
    Calldata, ContractClass, ContractInstance, KernelEnd, MAX_TX_BYTES, PROTOCOL_CONTRACTS_HASH, Tx, TxError, VK_TREE_ROOT,
};

/// The maximum number of calldata fields across all public calls of a transaction (`MAX_FR_CALLDATA_TO_ALL_ENQUEUED_CALLS`).
const MAX_CALLDATA_FIELDS: usize = 16_000;

/// The stateless transaction validator. It holds the chain id and rollup version that transactions must be made for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub(crate) struct StatelessValidator {
    pub(crate) chain_id: u64,
    pub(crate) rollup_version: u64,
}

/// A transaction from a peer or another replica whose hash and form have been verified. Outside this crate, only
/// [`crate::Pool::check_body`] creates this type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedTx(Tx);

/// The reason why bytes from a peer or another replica are not a well-formed transaction for this chain.
#[derive(Debug, thiserror::Error)]
pub enum BadBody {
    /// The bytes cannot be decoded as a transaction.
    #[error(transparent)]
    Bytes(#[from] TxError),
    /// The transaction's hash is wrong, or it fails another stateless check.
    #[error("{0}")]
    Invalid(InvalidReasons),
}

impl CheckedTx {
    pub(crate) fn into_inner(self) -> Tx {
        self.0
    }
}

impl Deref for CheckedTx {
    type Target = Tx;

    fn deref(&self) -> &Tx {
        &self.0
    }
}

impl StatelessValidator {
    /// Runs the stateless checks and returns all failures. The hash is not checked, so this replica must have computed or
    /// verified it.
    pub(crate) fn check(self, tx: &Tx) -> InvalidReasons {
        let constants = &tx.data.constants;
        let reasons = [
            (tx.size() > MAX_TX_BYTES).then_some(InvalidReason::TooLarge),
            (constants.chain_id != Fr::from_u64(self.chain_id)).then_some(InvalidReason::ChainId),
            (constants.rollup_version != Fr::from_u64(self.rollup_version)).then_some(InvalidReason::RollupVersion),
            (constants.vk_tree_root.to_word() != VK_TREE_ROOT).then_some(InvalidReason::VkTreeRoot),
            (constants.protocol_contracts_hash.to_word() != PROTOCOL_CONTRACTS_HASH).then_some(InvalidReason::ProtocolContracts),
            publishes_unreadable(tx).then_some(InvalidReason::Unreadable),
            calldata(tx).or_else(|| class_logs(tx)),
            tx.data.private_logs().find_map(|log| instance(&log.fields)),
        ];
        reasons.into_iter().flatten().collect()
    }

    /// Decodes a transaction from another replica, and verifies its hash and form.
    pub(crate) fn read(self, bytes: &[u8]) -> Result<CheckedTx, BadBody> {
        if bytes.len() > MAX_TX_BYTES {
            return Err(BadBody::Invalid(InvalidReason::TooLarge.into()));
        }
        self.check_claimed(Tx::from_bytes(bytes)?)
    }

    /// Verifies the hash and form of a transaction that states its own hash.
    pub(crate) fn check_claimed(self, tx: Tx) -> Result<CheckedTx, BadBody> {
        if tx.data.tx_hash() != tx.hash {
            return Err(BadBody::Invalid(InvalidReason::Hash.into()));
        }
        let reasons = self.check(&tx);
        if reasons.is_empty() { Ok(CheckedTx(tx)) } else { Err(BadBody::Invalid(reasons)) }
    }
}

fn publishes_unreadable(tx: &Tx) -> bool {
    let mut classes = tx.data.contract_class_logs().zip(&tx.contract_class_logs);
    classes.any(|(hash, fields)| ContractClass::from_log(hash.contract_address, fields.items()).is_err())
        || tx.data.private_logs().any(|log| ContractInstance::from_log(&log.fields).is_err())
}

fn calldata(tx: &Tx) -> Option<InvalidReason> {
    let mut hashes: Vec<Fr> = match &tx.data.end {
        KernelEnd::Rollup(_) => Vec::new(),
        KernelEnd::Public(part) => part.calls().map(|call| call.calldata_hash).collect(),
    };
    if hashes.len() != tx.calldata.len() {
        return Some(InvalidReason::CalldataCount);
    }
    if tx.calldata.iter().map(|calldata| calldata.values.len()).sum::<usize>() > MAX_CALLDATA_FIELDS {
        return Some(InvalidReason::CalldataTooLarge);
    }
    // Each calldata is hashed only once, because all 65 calls could refer to the longest calldata.
    hashes.sort_unstable();
    hashes.dedup();
    hashes.into_iter().any(|hash| Calldata::new(tx.calldata_of(hash).to_vec()).hash != hash).then_some(InvalidReason::Calldata)
}

fn class_logs(tx: &Tx) -> Option<InvalidReason> {
    if tx.data.contract_class_logs().count() != tx.contract_class_logs.len() {
        return Some(InvalidReason::ClassLogCount);
    }
    let hashes: Vec<Fr> = tx.contract_class_logs.iter().map(|fields| fields.hash()).collect();
    tx.data.contract_class_logs().zip(&tx.contract_class_logs).zip(&hashes).find_map(|((claimed, fields), hash)| {
        if claimed.value != *hash {
            return Some(if hashes.contains(&claimed.value) { InvalidReason::ClassLogOrder } else { InvalidReason::ClassLog });
        }
        usize::try_from(claimed.length).is_ok_and(|length| length < fields.items().len()).then_some(InvalidReason::ClassLogLength)
    })
}

fn instance(log: &[Fr]) -> Option<InvalidReason> {
    let Ok(instance) = ContractInstance::from_log(log).transpose()? else { return Some(InvalidReason::InstanceLog) };
    match instance.derive_address() {
        Some(address) => (address != instance.address).then_some(InvalidReason::InstanceAddress),
        None => Some(InvalidReason::InstanceLog),
    }
}

#[cfg(test)]
mod tests;
