//! What can be wrong with a transaction, in the words that wallets know.

use std::fmt;

/// One reason. They are declared in the order in which an official node names them; some are ours.
///
/// Source: npm @aztec/stdlib 4.1.2, `src/tx/validator/error_texts.ts`; npm @aztec/p2p 4.1.2, `src/msg_validators/tx_validator/factory.ts`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Invalid {
    /// The node takes none.
    #[error("Transactions are not permitted")]
    NotPermitted,
    /// Its time is over.
    #[error("Invalid expiration timestamp")]
    Expired,
    /// More than 512 KiB.
    #[error("Transaction size above size limit")]
    TooLarge,
    /// For another L1.
    #[error("Incorrect L1 chain id")]
    ChainId,
    /// For another rollup.
    #[error("Incorrect rollup version")]
    RollupVersion,
    /// Of other circuits.
    #[error("Incorrect verification keys tree root")]
    VkTreeRoot,
    /// Of other protocol contracts.
    #[error("Incorrect protocol contracts hash")]
    ProtocolContracts,
    /// It broadcasts a single function of a class. Ours.
    #[error("Broadcasts of functions are not supported by this version of Ollin")]
    FunctionBroadcast,
    /// A class, an instance or the selector of a setup call cannot be read. Officially the validator of phases stumbles over it.
    #[error("Unexpected error during validation")]
    Unreadable,
    /// Its setup calls a function that is not trusted.
    #[error("Setup function not on allow list")]
    SetupFunction,
    /// Its setup calls a contract whose class is not known.
    #[error("Setup function targets unknown contract")]
    SetupContract,
    /// Its setup gives a trusted function too many or too few arguments.
    #[error("Setup function called with wrong calldata length")]
    SetupCalldata,
    /// Its setup calls from outside what only the contract itself may.
    #[error("Setup only_self function called with incorrect msg_sender")]
    SetupSender,
    /// Its setup hides a caller that the function needs.
    #[error("Setup function called with null msg sender")]
    SetupNullSender,
    /// It read the state of a block that is not in the chain.
    #[error("Block header not found")]
    UnknownAnchor,
    /// It spends one thing twice.
    #[error("Duplicate nullifier in tx")]
    DuplicateNullifier,
    /// It spends what is spent.
    #[error("Existing nullifier")]
    ExistingNullifier,
    /// It bears the name of another one.
    #[error("Incorrect tx hash")]
    Hash,
    /// Not one calldata for each public call.
    #[error("Wrong number of calldata for public calls")]
    CalldataCount,
    /// More than 16,000 fields of calldata.
    #[error("Total calldata too large for enqueued public calls")]
    CalldataTooLarge,
    /// Calldata that has not the hash of its call.
    #[error("Incorrect calldata for public call")]
    Calldata,
    /// Not one class log for each hash.
    #[error("Mismatched number of contract class logs")]
    ClassLogCount,
    /// The right class logs in another order.
    #[error("Incorrectly sorted contract class logs")]
    ClassLogOrder,
    /// A class log that has not its hash.
    #[error("Mismatched contract class logs")]
    ClassLog,
    /// A class log that is longer than it says.
    #[error("Incorrect contract class logs length")]
    ClassLogLength,
    /// The publication of an instance cannot be read.
    #[error("Failed to parse contract instance deployment log")]
    InstanceLog,
    /// An instance at an address that is not its own.
    #[error("Incorrect contract instance deployment address")]
    InstanceAddress,
    /// Less gas than every transaction costs.
    #[error("Gas limit is below the minimum fixed cost")]
    GasLimitTooLow,
    /// More gas than one transaction may have.
    #[error("Gas limit is higher than the amount of gas that the AVM can process")]
    GasLimitTooHigh,
    /// It pays less than gas costs now, and may do later.
    #[error("Insufficient fee per gas")]
    FeePerGas,
    /// Its payer cannot pay its limit.
    #[error("Insufficient fee payer balance")]
    Balance,
    /// What no kernel puts out, and only the want of a proof lets through. Ours.
    #[error("No proof can exist for this tx: {0}")]
    Unprovable(String),
}

/// All that is wrong with one transaction, in the official order; nothing if it is valid.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reasons(Vec<Invalid>);

impl Invalid {
    /// Whether it is of the validator that `skipFeeEnforcement` leaves out.
    pub const fn is_about_gas(&self) -> bool {
        matches!(self, Self::GasLimitTooLow | Self::GasLimitTooHigh | Self::FeePerGas | Self::Balance)
    }
}

impl Reasons {
    /// Each of them.
    pub fn all(&self) -> &[Invalid] {
        &self.0
    }

    /// Whether nothing is wrong.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether only the price of gas stands in its way: officially `skipped`, not `invalid`.
    pub fn is_skipped(&self) -> bool {
        self.0 == [Invalid::FeePerGas]
    }

    /// These and others.
    #[must_use]
    pub fn and(self, others: Self) -> Self {
        self.0.into_iter().chain(others.0).collect()
    }
}

impl FromIterator<Invalid> for Reasons {
    fn from_iter<I: IntoIterator<Item = Invalid>>(reasons: I) -> Self {
        let mut reasons: Vec<Invalid> = reasons.into_iter().collect();
        reasons.sort_unstable();
        reasons.dedup();
        Self(reasons)
    }
}

impl From<Invalid> for Reasons {
    fn from(reason: Invalid) -> Self {
        Self(vec![reason])
    }
}

impl fmt::Display for Reasons {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().map(Invalid::to_string).collect::<Vec<_>>().join(", "))
    }
}

pub(crate) fn unprovable(reason: impl ToString) -> Invalid {
    Invalid::Unprovable(reason.to_string())
}
