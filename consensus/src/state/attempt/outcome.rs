//! Outcomes, which report to the attempt ledger what happened to a nonce on L1.

use alloy_primitives::{Address, B256};
use ollin_protocol::units::L1BlockNumber;
use serde::{Deserialize, Serialize};

use super::{AttemptLedger, AttemptRefusal, MinedAt};

/// An L1 event that the leader has observed for a publisher's nonce. Recording the same outcome twice changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NonceOutcome {
    /// One of our attempts was included in an L1 block that is not final yet. The nonce's attempts are kept until
    /// [`NonceOutcome::Settled`].
    Mined { publisher: Address, nonce: u64, tx_hash: B256, l1_block: L1BlockNumber, l1_block_hash: B256 },
    /// The L1 block that spent the nonce is final. The ledger removes the nonce's attempts once the publisher has used
    /// [`super::REMEMBERED_NONCES`] more nonces.
    Settled { publisher: Address, nonce: u64 },
    /// A reorg removed the transaction that spent the nonce, so the nonce's attempts are open again. This also applies to a nonce
    /// that L1 endpoints wrongly reported as final, as long as the ledger still keeps it.
    Reorged { publisher: Address, nonce: u64 },
    /// A transaction that is not ours has spent the nonce. Every open nonce below it counts as spent too.
    ForeignSpend {
        publisher: Address,
        /// The highest nonce that a foreign transaction has spent.
        nonce: u64,
    },
}

impl AttemptLedger {
    /// Updates the status of a nonce with an outcome that was observed on L1.
    ///
    /// # Errors
    /// [`AttemptRefusal`] if the publisher or nonce is not, or no longer, in the ledger, or if the nonce is settled before it was
    /// mined.
    pub fn record_outcome(&mut self, outcome: &NonceOutcome) -> Result<(), AttemptRefusal> {
        match *outcome {
            NonceOutcome::Mined { publisher, nonce, tx_hash, l1_block, l1_block_hash } => {
                self.mark_mined(publisher, nonce, MinedAt { tx_hash, l1_block, l1_block_hash })
            }
            NonceOutcome::Settled { publisher, nonce } => self.settle(publisher, nonce),
            NonceOutcome::Reorged { publisher, nonce } => self.reopen(publisher, nonce),
            NonceOutcome::ForeignSpend { publisher, nonce } => self.mark_foreign_spend(publisher, nonce),
        }
    }
}
