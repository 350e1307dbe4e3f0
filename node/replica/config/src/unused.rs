//! Reports environment variables that are set but that this version does not use, so that none is silently ignored.

use crate::fault::ConfigFault;
use crate::request::Environment;
use crate::setting::SETTINGS;

/// The prefixes by which an environment variable is recognized as a setting of the official node. Official variables without such
/// a prefix are listed in [`OFFICIAL_NAMES`].
const OFFICIAL_PREFIXES: [&str; 15] = [
    "BB_",
    "SEQ_",
    "VALIDATOR_",
    "P2P_",
    "ARCHIVER_",
    "BLOB_",
    "L1_",
    "WS_",
    "SENTINEL_",
    "PROVER_",
    "PUBLISHER_",
    "TX_COLLECTION_",
    "TX_FILE_STORE_",
    "OTEL_",
    "PUBLIC_OTEL_",
];

/// The official node's variables that are recognized by their full name.
///
/// Source: npm @aztec/foundation 4.1.2, `src/config/env_var.ts`.
const OFFICIAL_NAMES: [&str; 16] = [
    "COINBASE",
    "ENABLE_VERSION_CHECK",
    "FEE_RECIPIENT",
    "RPC_SIMULATE_PUBLIC_MAX_GAS_LIMIT",
    "RPC_SIMULATE_PUBLIC_MAX_DEBUG_LOG_MEMORY_READS",
    "API_PREFIX",
    "DEBUG_P2P_DISABLE_COLOCATION_PENALTY",
    "DEBUG_P2P_INSTRUMENT_MESSAGES",
    "ETHEREUM_ALLOW_NO_DEBUG_HOSTS",
    "FEE_ASSET_HANDLER_CONTRACT_ADDRESS",
    "LOG_MULTILINE",
    "TELEMETRY",
    "WEB3_SIGNER_URL",
    "MAX_ALLOWED_ETH_CLIENT_DRIFT_SECONDS",
    "USE_GCLOUD_LOGGING",
    "SKIP_ARCHIVER_INITIAL_SYNC",
];

/// The beginnings of official variables that Ollin has no use for, each group with what Ollin does instead.
const REPLACED: [(&[&str], &str); 9] = [
    (&["SLASH_"], "the cluster votes only on checkpoints with bad attestations, and never against its own attesters"),
    (
        &["SYNC_MODE", "SYNC_SNAPSHOTS_URL"],
        "a new replica copies the archive from another replica, and `ollin archive save` makes a backup",
    ),
    (
        &["BLOB_ARCHIVE_API_URL"],
        "blobs come from L1_CONSENSUS_HOST_URLS and BLOB_FILE_STORE_URLS, and older history from another replica",
    ),
    (&["BLOB_FILE_STORE_UPLOAD_URL"], "Ollin uploads no blobs, and `ollin archive save` makes a backup of the chain"),
    (&["CRS_PATH", "BB_WORKING_DIRECTORY"], "the verifier keeps its setup points and working files in DATA_DIRECTORY/bb"),
    (&["L1_FIXED_PRIORITY_FEE_PER_GAS"], "set L1_MINIMUM_PRIORITY_FEE_PER_GAS_GWEI in its place"),
    (
        &["DATA_STORE_MAP_", "ARCHIVE_TREE_", "NULLIFIER_TREE_", "NOTE_HASH_TREE_", "MESSAGE_TREE_", "PUBLIC_DATA_TREE_"],
        "the stores grow as needed",
    ),
    (
        &[
            "AZTEC_SLOT_",
            "AZTEC_EPOCH_",
            "AZTEC_TARGET_",
            "AZTEC_LAG_",
            "AZTEC_INBOX_",
            "AZTEC_PROOF_",
            "AZTEC_PROVING_",
            "AZTEC_ACTIVATION_",
            "AZTEC_EJECTION_",
            "AZTEC_LOCAL_EJECTION_",
            "AZTEC_EXIT_",
            "AZTEC_MANA_",
            "AZTEC_INITIAL_",
            "AZTEC_SLASH",
            "AZTEC_GOVERNANCE_",
        ],
        "the parameters of the contracts are read from L1",
    ),
    (&["ACVM_", "BOT_", "FAUCET_", "PXE_", "TXE_", "ENABLE_PROVER_NODE"], "Ollin contains no prover, wallet, bot or faucet"),
];

/// The official node's boolean variables that are an error if set to true, because a replica would do the opposite of what they
/// request. Each is paired with the reason shown to the operator.
const CONFLICTING_VARIABLES: [(&str, &str); 3] = [
    (
        "VALIDATOR_HA_SIGNING_ENABLED",
        "the cluster's signing log takes its place, and keys in use elsewhere must not be used here",
    ),
    ("VALIDATOR_DISABLED", "a replica of this version always takes duties"),
    ("FISHERMAN_MODE", "a replica of this version always takes duties"),
];

/// Pairs of an old variable name and its current name. The official node still reads the old name if the current name is unset.
///
/// Source: npm @aztec/ethereum 4.1.2, `src/l1_tx_utils/config.ts`.
const RENAMED: [(&str, &str); 2] =
    [("L1_FEE_PER_GAS_GWEI_MAX", "L1_GAS_PRICE_MAX"), ("L1_BLOB_FEE_PER_GAS_GWEI_MAX", "L1_BLOB_FEE_PER_GAS_MAX")];

/// The environment variables from which the official node can read its keys. Ollin ignores them, as the official node does when
/// it has a keystore file.
const KEY_VARIABLES: [&str; 7] = [
    "VALIDATOR_PRIVATE_KEY",
    "VALIDATOR_PRIVATE_KEYS",
    "VALIDATOR_ADDRESSES",
    "SEQ_PUBLISHER_PRIVATE_KEY",
    "SEQ_PUBLISHER_PRIVATE_KEYS",
    "SEQ_PUBLISHER_ADDRESSES",
    "WEB3_SIGNER_URL",
];

/// The `OLLIN_` environment variables that are accepted without an "unknown variable" warning, although they are not settings.
/// They name the build cache and the configuration file, or are read by the operator's commands.
const NON_SETTING_VARIABLES: [&str; 4] = ["OLLIN_CACHE", "OLLIN_CONFIG", "OLLIN_ADMIN_URL", "OLLIN_ADMIN_KEY_FILE"];

/// Checks whether a released replica reads the variable `name`, either as a setting or in order to refuse it.
pub fn is_read_by_replica(name: &str) -> bool {
    SETTINGS.iter().any(|setting| setting.env == name && !setting.is_test_only)
        || CONFLICTING_VARIABLES.iter().chain(&RENAMED).any(|(variable, _)| *variable == name)
}

/// Returns a warning for each variable that is set but has no effect. Variables that must not be ignored are added to `faults`
/// instead.
pub(crate) fn check(environment: &Environment, faults: &mut Vec<ConfigFault>) -> Vec<String> {
    let mut notes = Vec::new();
    for name in environment.iter().filter(|(_, value)| !value.trim().is_empty()).map(|(name, _)| name.as_str()) {
        if SETTINGS.iter().any(|setting| setting.env == name) || NON_SETTING_VARIABLES.contains(&name) {
            continue;
        }
        if let Some((_, reason)) = CONFLICTING_VARIABLES.iter().find(|(contrary, _)| *contrary == name) {
            if environment.get(name).is_some_and(|value| matches!(value.trim(), "1" | "true" | "TRUE")) {
                faults.push(ConfigFault::plain(format!("{name} is true, expected it unset or false: {reason}")));
            }
        } else if let Some((_, present)) = RENAMED.iter().find(|(former, _)| *former == name) {
            if environment.get(*present).is_none_or(|value| value.trim().is_empty()) {
                faults.push(ConfigFault::plain(format!("{name} is set, expected {present} in its place")));
            }
        } else if KEY_VARIABLES.contains(&name) {
            notes.push(format!("{name} is set and ignored: keys come from KEY_STORE_DIRECTORY"));
        } else if let Some((_, instead)) = REPLACED.iter().find(|(starts, _)| starts.iter().any(|start| name.starts_with(start)))
        {
            notes.push(format!("{name} is set and ignored: {instead}"));
        } else if name.starts_with("OLLIN_") {
            notes.push(format!("{name} is set, but there is no such setting"));
        } else if OFFICIAL_NAMES.contains(&name) || OFFICIAL_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
            notes.push(format!("{name} is set, not yet in use"));
        }
    }
    notes
}
