//! The built-in defaults of each network, under the names of the official node's variables.
//!
//! Only variables that are settings of Ollin are listed. The parameters of the contracts are not, because L1 provides them.
//!
//! Source: npm @aztec/cli 4.1.2, `src/config/generated/networks.ts`.

type Variables = &'static [(&'static str, &'static str)];

/// The seconds of a slot that the nodes of every public network reserve for L1.
pub(super) const L1_PUBLISHING_TIME: (&str, &str) = ("SEQ_L1_PUBLISHING_TIME_ALLOWANCE_IN_SLOT", "36");

/// The values that devnet, testnet and mainnet share.
const SHARED: Variables = &[
    ("ETHEREUM_SLOT_DURATION", "12"),
    ("P2P_ENABLED", "true"),
    ("P2P_MAX_PENDING_TX_COUNT", "1000"),
    ("TRANSACTIONS_DISABLED", "false"),
    ("SEQ_MIN_TX_PER_BLOCK", "1"),
    ("SEQ_BUILD_CHECKPOINT_IF_EMPTY", "true"),
    ("SEQ_BLOCK_DURATION_MS", "6000"),
    L1_PUBLISHING_TIME,
    ("SLASH_MAX_PAYLOAD_SIZE", "50"),
    ("SLASH_EXECUTE_ROUNDS_LOOK_BACK", "4"),
];

/// The values that testnet and mainnet share.
const STAKED: Variables = &[
    ("TEST_ACCOUNTS", "false"),
    ("SPONSORED_FPC", "false"),
    ("SEQ_MAX_TX_PER_CHECKPOINT", "72"),
    ("PROVER_REAL_PROOFS", "true"),
    ("P2P_TX_POOL_DELETE_TXS_AFTER_REORG", "true"),
];

const DEVNET: Variables = &[
    ("L1_CHAIN_ID", "11155111"),
    ("TEST_ACCOUNTS", "true"),
    ("SPONSORED_FPC", "true"),
    ("SEQ_MAX_TX_PER_BLOCK", "18"),
    ("PROVER_REAL_PROOFS", "false"),
    ("P2P_TX_POOL_DELETE_TXS_AFTER_REORG", "false"),
    ("SLASH_PROPOSE_INVALID_ATTESTATIONS_PENALTY", "10e18"),
    ("SLASH_GRACE_PERIOD_L2_SLOTS", "0"),
];

const TESTNET: Variables = &[
    ("L1_CHAIN_ID", "11155111"),
    ("SLASH_PROPOSE_INVALID_ATTESTATIONS_PENALTY", "100000e18"),
    ("SLASH_GRACE_PERIOD_L2_SLOTS", "3600"),
];

const MAINNET: Variables =
    &[("L1_CHAIN_ID", "1"), ("SLASH_PROPOSE_INVALID_ATTESTATIONS_PENALTY", "2000e18"), ("SLASH_GRACE_PERIOD_L2_SLOTS", "8400")];

/// The values of the staging networks, for which the official node has no profile.
const STAGING: Variables = &[("L1_CHAIN_ID", "11155111")];

/// Returns the variables of a network's profile, with their values.
pub(super) fn of(network: &str) -> Vec<(&'static str, &'static str)> {
    match network {
        "devnet" => [SHARED, DEVNET].concat(),
        "testnet" => [SHARED, STAKED, TESTNET].concat(),
        "mainnet" => [SHARED, STAKED, MAINNET].concat(),
        _ => STAGING.to_vec(),
    }
}
