//! The reasons why a transaction can be invalid. The messages match those of the official node, which wallets recognize.

use std::fmt;

/// A reason why a transaction is invalid. The variants are in the order in which an official node reports them. A few exist only
/// in Ollin.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/tx/validator/error_texts.ts`; npm @aztec/p2p 4.1.2,
/// `src/msg_validators/tx_validator/factory.ts`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum InvalidReason {
    /// This node accepts no transactions.
    #[error("Transactions are not permitted")]
    NotPermitted,
    /// The transaction's expiration timestamp has passed.
    #[error("Invalid expiration timestamp")]
    Expired,
    /// The transaction is larger than 512 KiB.
    #[error("Transaction size above size limit")]
    TooLarge,
    /// The transaction was made for a different L1 chain.
    #[error("Incorrect L1 chain id")]
    ChainId,
    /// The transaction was made for a different rollup version.
    #[error("Incorrect rollup version")]
    RollupVersion,
    /// The transaction was made for a different set of protocol circuits.
    #[error("Incorrect verification keys tree root")]
    VkTreeRoot,
    /// The transaction was made for a different set of protocol contracts.
    #[error("Incorrect protocol contracts hash")]
    ProtocolContracts,
    /// The transaction publishes (broadcasts) a single function of a contract class, rather than a whole class. Ollin rejects
    /// such transactions, although official nodes accept them.
    #[error("Broadcasts of functions are not supported by this version of Ollin")]
    FunctionBroadcast,
    /// A contract class, a contract instance or the selector of a setup call cannot be decoded. The message is vague because it
    /// matches the official node's message for this case.
    #[error("Unexpected error during validation")]
    Unreadable,
    /// A setup call targets a function that is not on the allow list.
    #[error("Setup function not on allow list")]
    SetupFunction,
    /// A setup call targets a contract whose class is unknown.
    #[error("Setup function targets unknown contract")]
    SetupContract,
    /// A setup call passes too many or too few arguments to an allowed function.
    #[error("Setup function called with wrong calldata length")]
    SetupCalldata,
    /// A setup call targets a function that only its own contract may call, but comes from another address.
    #[error("Setup only_self function called with incorrect msg_sender")]
    SetupSender,
    /// A setup call has the null `msg_sender`, which a private function passes to keep its contract's address secret. The allow
    /// list forbids that value for the called function.
    #[error("Setup function called with null msg sender")]
    SetupNullSender,
    /// The transaction's anchor block, whose state its private functions read, is not in the chain.
    #[error("Block header not found")]
    UnknownAnchor,
    /// The transaction contains the same nullifier twice.
    #[error("Duplicate nullifier in tx")]
    DuplicateNullifier,
    /// The transaction contains a nullifier that is already in the chain.
    #[error("Existing nullifier")]
    ExistingNullifier,
    /// The transaction's stated hash does not match its contents.
    #[error("Incorrect tx hash")]
    Hash,
    /// The number of calldata entries differs from the number of public calls.
    #[error("Wrong number of calldata for public calls")]
    CalldataCount,
    /// The public calls have more than 16,000 fields of calldata in total.
    #[error("Total calldata too large for enqueued public calls")]
    CalldataTooLarge,
    /// The calldata of a public call does not match the call's calldata hash.
    #[error("Incorrect calldata for public call")]
    Calldata,
    /// The number of contract class logs differs from the number of their hashes.
    #[error("Mismatched number of contract class logs")]
    ClassLogCount,
    /// The contract class logs match their hashes but are in the wrong order.
    #[error("Incorrectly sorted contract class logs")]
    ClassLogOrder,
    /// A contract class log does not match its hash.
    #[error("Mismatched contract class logs")]
    ClassLog,
    /// A contract class log is longer than its stated length.
    #[error("Incorrect contract class logs length")]
    ClassLogLength,
    /// A log that publishes a contract instance cannot be decoded.
    #[error("Failed to parse contract instance deployment log")]
    InstanceLog,
    /// A published contract instance states an address that differs from the address derived from its contents.
    #[error("Incorrect contract instance deployment address")]
    InstanceAddress,
    /// The gas limit is below the fixed cost of every transaction.
    #[error("Gas limit is below the minimum fixed cost")]
    GasLimitTooLow,
    /// The gas limit is above the maximum for a single transaction.
    #[error("Gas limit is higher than the amount of gas that the AVM can process")]
    GasLimitTooHigh,
    /// The transaction's maximum fee per gas is below the current price. It may become valid if the price falls.
    #[error("Insufficient fee per gas")]
    FeePerGas,
    /// The fee payer's balance does not cover the transaction's maximum fee.
    #[error("Insufficient fee payer balance")]
    Balance,
    /// The transaction contains data that no kernel circuit can output, so it cannot have a valid proof. Ollin checks for this
    /// because it does not verify proofs. Official nodes have no such reason.
    #[error("No proof can exist for this tx: {0}")]
    Unprovable(String),
    /// The verifier refused the transaction's proof.
    #[error("Invalid proof")]
    Proof,
}

/// All the reasons why a transaction is invalid, in the official node's order. The list is empty for a valid transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InvalidReasons(Vec<InvalidReason>);

impl InvalidReason {
    /// Checks whether this reason concerns gas limits or fees. A wallet can turn those checks off with the RPC option
    /// `skipFeeEnforcement`.
    pub const fn is_about_gas(&self) -> bool {
        matches!(self, Self::GasLimitTooLow | Self::GasLimitTooHigh | Self::FeePerGas | Self::Balance)
    }
}

impl InvalidReasons {
    /// Returns all reasons, in the official node's order.
    pub fn all(&self) -> &[InvalidReason] {
        &self.0
    }

    /// Checks whether there are no reasons, which means that the transaction is valid.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Checks whether the only problem is a fee per gas that is too low. The official node reports such a transaction as
    /// `skipped` rather than `invalid`.
    pub fn is_skipped(&self) -> bool {
        self.0 == [InvalidReason::FeePerGas]
    }

    /// Merges two lists of reasons, keeping the official order and removing duplicates.
    #[must_use]
    pub fn and(self, others: Self) -> Self {
        self.0.into_iter().chain(others.0).collect()
    }
}

impl FromIterator<InvalidReason> for InvalidReasons {
    fn from_iter<I: IntoIterator<Item = InvalidReason>>(reasons: I) -> Self {
        let mut reasons: Vec<InvalidReason> = reasons.into_iter().collect();
        reasons.sort_unstable();
        reasons.dedup();
        Self(reasons)
    }
}

impl From<InvalidReason> for InvalidReasons {
    fn from(reason: InvalidReason) -> Self {
        Self(vec![reason])
    }
}

impl fmt::Display for InvalidReasons {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().map(InvalidReason::to_string).collect::<Vec<_>>().join(", "))
    }
}

pub(crate) fn unprovable(reason: impl ToString) -> InvalidReason {
    InvalidReason::Unprovable(reason.to_string())
}
