//! The RPC calls for sending L1 transactions, which cover nonces, fees, submission and receipts.

use std::sync::atomic::Ordering;

use alloy::eips::{BlockId, BlockNumberOrTag};
use alloy::primitives::{Address, B256, Bytes, U64, U128, U256};
use alloy::providers::Provider;
use alloy::transports::{RpcError, TransportError};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ollin_protocol::units::L1BlockNumber;
use serde::Deserialize;

use crate::block::L1Block;
use crate::client::L1;
use crate::endpoint_health::EndpointState;
use crate::error::L1Error;
use crate::logs::LogFields;
use crate::pool::PoolExhausted;
use crate::reader::name_call_error;
use crate::rollup::CheckpointProposed;

/// The number of recent blocks from which the priority fee is estimated.
const FEE_HISTORY_BLOCKS: u64 = 5;
/// The percentile of the priority fees in each block that the estimate uses.
const TIP_PERCENTILE: f64 = 75.0;
/// The cap on the estimated priority fee, as a multiple of the endpoint's `eth_maxPriorityFeePerGas` suggestion.
const TIP_LIMIT_FACTOR: u128 = 100;

/// The current fees on L1, in wei per gas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MarketFees {
    /// The higher of the base fees of the latest block and the next block.
    pub base_fee_wei: u128,
    /// The blob base fee of the next block.
    pub blob_base_fee_wei: u128,
    /// The priority fee, estimated from recent blocks.
    pub priority_fee_wei: u128,
}

/// The receipt of a mined transaction. A reorg can still undo the transaction until its block is finalized (rule R22).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct L1Receipt {
    pub transaction: B256,
    pub block: L1BlockNumber,
    pub block_hash: B256,
    /// True if the outer call succeeded. A Multicall3 bundle succeeds even if its `propose` call reverted.
    pub succeeded: bool,
    /// True if the rollup emitted `CheckpointProposed` in this transaction. This is the only reliable sign that the proposal
    /// succeeded.
    pub checkpoint_proposed: bool,
    /// The `CheckpointProposed` events that the rollup emitted in this transaction.
    pub proposed: Vec<CheckpointProposed>,
    pub gas_used: u64,
    /// The price paid, in wei per gas.
    pub effective_gas_price_wei: u128,
}

/// An error from sending a transaction to L1. The caller must not record a nonce's outcome because of any of these errors (rule
/// R21), as the same transaction may still be mined.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    /// The endpoint's transaction pool already has this transaction.
    #[error("the transaction is known already")]
    AlreadyKnown,
    /// The fees are too low to replace another pending transaction with this nonce, or are below the base fee.
    #[error("underpriced: {0}")]
    Underpriced(String),
    /// The endpoint reports that the account has already used this nonce.
    #[error("nonce too low: {0}")]
    NonceTooLow(String),
    /// The pool holds a transaction of the other kind from this account, at any nonce. It keeps those with blobs and those without
    /// apart, whatever the fees.
    #[error("the pool holds another kind of transaction from the publisher: {0}")]
    OtherKindPending(String),
    /// The account cannot pay for gas, blobs and value at the transaction's fee caps.
    #[error("the publisher has too little ether: {0}")]
    InsufficientFunds(String),
    /// The endpoint rejected the transaction for any other reason.
    #[error("refused: {0}")]
    Rejected(String),
    /// No endpoint responded. The transaction may or may not have been received.
    #[error(transparent)]
    Unreachable(#[from] PoolExhausted),
}

/// A constructor that builds one `SendError` variant from an endpoint's error message.
type SendErrorConstructor = fn(String) -> SendError;

/// The table that maps lower-case fragments of error messages from geth, reth, nethermind, erigon, besu and anvil to a
/// `SendError`. The first match wins. Error codes cannot be used, because all clients return -32000 or -32003 for all of these.
const REJECTION_PATTERNS: &[(&str, SendErrorConstructor)] = &[
    ("already known", |_| SendError::AlreadyKnown),
    ("alreadyknown", |_| SendError::AlreadyKnown),
    ("already imported", |_| SendError::AlreadyKnown),
    ("already_exists", |_| SendError::AlreadyKnown),
    ("known transaction", |_| SendError::AlreadyKnown),
    ("with same hash", |_| SendError::AlreadyKnown),
    ("could not replace existing", SendError::Underpriced),
    ("underpriced", SendError::Underpriced),
    ("replacementnotallowed", SendError::Underpriced),
    ("feetoolow", SendError::Underpriced),
    ("fee too low", SendError::Underpriced),
    ("fee per gas less than block", SendError::Underpriced),
    ("blob gas fee less than", SendError::Underpriced),
    ("blob fee less than", SendError::Underpriced),
    ("max fee per blob gas", SendError::Underpriced),
    ("gas price below", SendError::Underpriced),
    ("below minimum required priority fee", SendError::Underpriced),
    ("address already reserved", SendError::OtherKindPending),
    ("transaction type conflict", SendError::OtherKindPending),
    ("pendingtxsofconflictingtype", SendError::OtherKindPending),
    ("nonce too low", SendError::NonceTooLow),
    ("oldnonce", SendError::NonceTooLow),
    ("insufficient funds", SendError::InsufficientFunds),
    ("insufficientfunds", SendError::InsufficientFunds),
    ("upfront cost exceeds", SendError::InsufficientFunds),
];

impl SendError {
    fn from_transport(error: TransportError) -> Self {
        match error {
            RpcError::ErrorResp(payload) => Self::from_message(payload.message.into_owned()),
            RpcError::Transport(kind) => match PoolExhausted::of(&kind) {
                Some(exhausted) => Self::Unreachable(exhausted),
                None => Self::Rejected(kind.to_string()),
            },
            // Alloy's message quotes the whole result, from which nobody has removed the URL's secrets.
            RpcError::DeserError { .. } => Self::Rejected("the endpoint's response is no transaction hash".to_owned()),
            other @ (RpcError::NullResp
            | RpcError::UnsupportedFeature(_)
            | RpcError::LocalUsageError(_)
            | RpcError::SerError(_)) => Self::Rejected(L1Error::from_transport("eth_sendRawTransaction", other).to_string()),
        }
    }

    /// Merges this error with another endpoint's error. The first rejection is kept, unless the other is
    /// `OtherKindPending`, which the caller can cure. If both endpoints were unreachable, their failures are combined.
    fn merge(self, other: Self) -> Self {
        match (self, other) {
            (Self::Unreachable(mut known), Self::Unreachable(more)) => {
                known.failures.extend(more.failures);
                Self::Unreachable(known)
            }
            (_, refusal @ Self::OtherKindPending(_)) | (Self::Unreachable(_), refusal) | (refusal, _) => refusal,
        }
    }

    fn from_message(message: String) -> Self {
        let lower = message.to_lowercase();
        let class = REJECTION_PATTERNS.iter().find(|(fragment, _)| lower.contains(fragment));
        class.map_or(Self::Rejected as SendErrorConstructor, |(_, class)| *class)(message)
    }
}

/// The fields from which an [`L1Receipt`] is made.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ReceiptFields {
    transaction_hash: B256,
    block_number: U64,
    block_hash: B256,
    status: U64,
    gas_used: U64,
    effective_gas_price: Option<U128>,
    pub(crate) logs: Vec<LogFields>,
}

impl L1 {
    /// Returns the transaction count of `account` in the latest block, which is its next nonce if pending transactions are
    /// ignored.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn transaction_count(&self, account: Address) -> Result<u64, L1Error> {
        name_call_error("eth_getTransactionCount", self.provider().get_transaction_count(account).await)
    }

    /// Returns the transaction count of `account`, including transactions pending in the endpoint's pool.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn pending_transaction_count(&self, account: Address) -> Result<u64, L1Error> {
        name_call_error("eth_getTransactionCount", self.provider().get_transaction_count(account).pending().await)
    }

    /// Returns the balance of `account` in the latest block, in wei.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn balance(&self, account: Address) -> Result<U256, L1Error> {
        name_call_error("eth_getBalance", self.provider().get_balance(account).await)
    }

    /// Sends a signed transaction to all endpoints concurrently, so that an endpoint that is slow or does not propagate it cannot
    /// cost a slot. Returns as soon as one endpoint has the transaction. The other requests continue in the background.
    ///
    /// # Errors
    /// [`SendError`] if no endpoint accepts the transaction as new. It is `AlreadyKnown` if an endpoint had it before, and
    /// otherwise one of the rejections, or the failures of all endpoints if none responded.
    pub async fn send_raw(&self, transaction: &[u8]) -> Result<B256, SendError> {
        let transaction = Bytes::copy_from_slice(transaction);
        let endpoints = self
            .inner
            .reader
            .pool
            .endpoints()
            .iter()
            .filter(|endpoint| endpoint.health.lock().state() != EndpointState::OtherChain);
        let mut answers: FuturesUnordered<_> = endpoints
            .map(|endpoint| {
                let (one, transaction) = (self.with_only_endpoint(endpoint), transaction.clone());
                tokio::spawn(async move { one.send_here(&transaction).await })
            })
            .collect();
        let mut failed = SendError::Unreachable(PoolExhausted { failures: Vec::new() });
        while let Some(answer) = answers.next().await {
            match answer.unwrap_or_else(|error| Err(SendError::Rejected(error.to_string()))) {
                taken @ (Ok(_) | Err(SendError::AlreadyKnown)) => return taken,
                Err(error) => failed = failed.merge(error),
            }
        }
        Err(failed)
    }

    async fn send_here(&self, transaction: &[u8]) -> Result<B256, SendError> {
        match self.provider().send_raw_transaction(transaction).await {
            Ok(pending) => Ok(*pending.tx_hash()),
            Err(error) => Err(SendError::from_transport(error)),
        }
    }

    /// Fetches the receipt of a transaction. Returns `None` if the transaction is not mined, or if the endpoint has not yet
    /// synced its block.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn receipt(&self, transaction: B256) -> Result<Option<L1Receipt>, L1Error> {
        const CALL: &str = "eth_getTransactionReceipt";
        let receipt: Option<ReceiptFields> = name_call_error(CALL, self.provider().client().request(CALL, (transaction,)).await)?;
        Ok(receipt.map(|receipt| self.read_receipt(&receipt)))
    }

    /// Estimates the current fees on L1.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    ///
    /// Source: npm @aztec/ethereum 4.1.2, `src/l1_tx_utils/fee-strategies`. Unlike there, the priority fees of the pending block
    /// are not used.
    pub async fn market_fees(&self) -> Result<MarketFees, L1Error> {
        let provider = self.provider();
        let (history, suggestion, blob_base_fee_wei) = futures::join!(
            provider.get_fee_history(FEE_HISTORY_BLOCKS, BlockNumberOrTag::Latest, &[TIP_PERCENTILE]),
            provider.get_max_priority_fee_per_gas(),
            provider.get_blob_base_fee(),
        );
        let history = name_call_error("eth_feeHistory", history)?;
        let suggestion = name_call_error("eth_maxPriorityFeePerGas", suggestion)?;
        let mut tips: Vec<u128> = history.reward.iter().flatten().filter_map(|block| block.first().copied()).collect();
        tips.sort_unstable();
        let median = tips.get(tips.len() / 2).copied().unwrap_or(0);
        let limit = if suggestion == 0 { u128::MAX } else { suggestion.saturating_mul(TIP_LIMIT_FACTOR) };
        Ok(MarketFees {
            base_fee_wei: history.base_fee_per_gas.iter().rev().take(2).copied().max().unwrap_or(0),
            // Geth's `eth_blobBaseFee` is the fee of the head block. The fee history ends with the next block's fee on every
            // client, so take the higher value.
            blob_base_fee_wei: name_call_error("eth_blobBaseFee", blob_base_fee_wei)?
                .max(history.next_block_blob_base_fee().unwrap_or(0)),
            priority_fee_wei: median.max(suggestion).min(limit),
        })
    }

    /// Checks whether L1 has activated the Osaka fork, after which transaction pools require cell proofs with blobs. The fork is
    /// detected by the precompile `P256VERIFY` (EIP-7951) in the response to `eth_config` (EIP-7910). A positive result is
    /// cached.
    pub async fn has_osaka(&self) -> bool {
        if !self.inner.osaka.load(Ordering::Relaxed) {
            let config: Result<serde_json::Value, _> = self.provider().client().request_noparams("eth_config").await;
            let has_it = config.is_ok_and(|config| config.pointer("/current/precompiles/P256VERIFY").is_some());
            self.inner.osaka.fetch_or(has_it, Ordering::Relaxed);
        }
        self.inner.osaka.load(Ordering::Relaxed)
    }

    /// Fetches the newest finalized L1 block.
    ///
    /// # Errors
    /// [`L1Error`] if L1 cannot be read.
    pub async fn finalized(&self) -> Result<L1Block, L1Error> {
        let block = self.l1_block(BlockId::finalized()).await?;
        block.ok_or(L1Error::Malformed { call: "eth_getBlockByNumber", reason: "no finalized block".to_owned() })
    }

    fn read_receipt(&self, receipt: &ReceiptFields) -> L1Receipt {
        let logs = receipt.logs.iter().map(LogFields::to_log).filter(|log| log.address() == self.contracts().rollup);
        let proposed: Vec<CheckpointProposed> = logs.filter_map(|log| CheckpointProposed::read(&log).ok()).collect();
        L1Receipt {
            transaction: receipt.transaction_hash,
            block: L1BlockNumber::new(receipt.block_number.to()),
            block_hash: receipt.block_hash,
            succeeded: receipt.status == 1,
            checkpoint_proposed: !proposed.is_empty(),
            proposed,
            gas_used: receipt.gas_used.to(),
            effective_gas_price_wei: receipt.effective_gas_price.unwrap_or_default().to(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::pool::EndpointFailure;

    #[test]
    fn merged_send_errors_report_the_first_rejection_or_else_every_connection_failure() {
        let down = |url: &str| {
            let failure = EndpointFailure { url_redacted: url.to_owned(), reason: "refused".to_owned() };
            SendError::Unreachable(PoolExhausted { failures: vec![failure] })
        };
        let said = down("a").merge(down("b")).to_string();
        assert_eq!(said, "no L1 endpoint answered: a (refused), b (refused)");
        let first = SendError::Underpriced("first".to_owned());
        let told = down("a").merge(first).merge(down("b")).merge(SendError::Rejected("second".to_owned()));
        assert_matches!(&told, SendError::Underpriced(said) if said == "first");
        assert_matches!(told.merge(SendError::OtherKindPending(String::new())), SendError::OtherKindPending(_));
    }

    #[test]
    fn a_result_that_is_no_transaction_hash_is_not_quoted() {
        let result = r#""no access to /v3/0123secret""#;
        let error = TransportError::deser_err(serde_json::from_str::<B256>(result).unwrap_err(), result);
        assert_eq!(SendError::from_transport(error).to_string(), "refused: the endpoint's response is no transaction hash");
    }

    #[test]
    fn transaction_rejection_messages_of_ethereum_clients_map_to_the_right_send_error() {
        let class = |message: &str| match SendError::from_message(message.to_owned()) {
            SendError::AlreadyKnown => "known",
            SendError::Underpriced(_) => "underpriced",
            SendError::NonceTooLow(_) => "nonce",
            SendError::OtherKindPending(_) => "other kind",
            SendError::InsufficientFunds(_) => "funds",
            SendError::Rejected(_) => "rejected",
            SendError::Unreachable(_) => "unreachable",
        };
        let cases = [
            ("already known", "known"),
            ("transaction already imported", "known"),
            ("AlreadyKnown", "known"),
            ("Known transaction", "known"),
            ("replacement transaction underpriced: new tx gas fee cap 2 <= 3 queued", "underpriced"),
            ("transaction underpriced", "underpriced"),
            ("max fee per gas less than block base fee: address 0x.., maxFeePerGas: 1, baseFee: 2", "underpriced"),
            ("max fee per blob gas less than block blob gas fee", "underpriced"),
            ("FeeTooLowToCompete", "underpriced"),
            ("nonce too low: next nonce 4, tx nonce 3", "nonce"),
            ("Nonce too low", "nonce"),
            ("existing txn with same hash", "known"),
            ("could not replace existing tx", "underpriced"),
            ("OldNonce", "nonce"),
            ("insufficient funds for gas * price + value: balance 0", "funds"),
            ("Upfront cost exceeds account balance", "funds"),
            ("Insufficient funds for gas * price + value", "funds"),
            ("address already reserved", "other kind"),
            ("pending transaction type conflict", "other kind"),
            ("PendingTxsOfConflictingType", "other kind"),
            ("transaction priority fee below minimum required priority fee 1000", "underpriced"),
            ("intrinsic gas too low", "rejected"),
            ("", "rejected"),
        ];
        for (message, expected) in cases {
            assert_eq!(class(message), expected, "{message}");
        }
    }
}
