//! Tests the commands with the kinds of input that operators bring. These tests need no L1.

mod addresses;
mod closed_output;
mod endpoints;
mod json_output;
mod key_files;
mod keystores;
mod paths;
mod release_file;
mod sandbox;
mod secrets;
mod suggestions;

use crate::host::OperatorShell;

/// Returns a shell with the settings of a replica whose keystore is in `keys`. Nothing listens at its L1 endpoint or its ports.
fn replica_shell() -> OperatorShell {
    OperatorShell::new()
        .with("DATA_DIRECTORY", "data")
        .with("KEY_STORE_DIRECTORY", "keys")
        .with("OLLIN_CLUSTER_DIRECTORY", "cluster/replica-1")
        .with("OLLIN_REPLICA_ID", 1)
        .with("OLLIN_LISTEN_ADDRESS", "127.0.0.1")
        .with("AZTEC_PORT", 2)
        .with("ETHEREUM_HOSTS", "http://127.0.0.1:1")
        .with("BLOB_FILE_STORE_URLS", "http://127.0.0.1:1")
        .with("REGISTRY_CONTRACT_ADDRESS", format!("0x{:040}", 1))
}
