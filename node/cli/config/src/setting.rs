//! The table of all settings. Each row defines one setting's flag, environment variable, file key and default.

use std::collections::BTreeMap;

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};

/// The list of settings that one command accepts.
pub(crate) type SettingsTable = &'static [SettingSpec];

#[derive(Debug)]
pub(crate) struct SettingSpec {
    /// The key in the TOML file, in the form `section.name`.
    pub(crate) key: &'static str,
    pub(crate) env: &'static str,
    /// The command-line flag, without the leading dashes.
    pub(crate) flag: Option<&'static str>,
    /// The kind of value, which determines how it is written in the TOML file.
    pub(crate) form: ValueKind,
    pub(crate) secrecy: Secrecy,
    /// The default value. `None` if a default would mask a missing setting, or if it depends on another setting.
    pub(crate) default: Option<&'static str>,
    /// The description shown by `--help`.
    help: &'static str,
}

/// The kind of a setting's value, which determines how it is written in the TOML file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueKind {
    Text,
    Number,
    Switch,
    /// The value is a list: comma-separated in a flag or an environment variable, and an array in the file.
    List,
}

/// The rule for how much of a setting's value may be displayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Secrecy {
    /// The whole value is shown.
    Open,
    /// A valid value is shown in full. In an invalid value, anything is hidden that looks like the secret with which an official
    /// node logs in at the database port or the signer port.
    NoPortSecret,
    /// Each URL is reduced to its scheme, host and port, because API keys are often in the path, query or user info.
    Urls,
    /// A URL is reduced as with `Urls`, and a path is shown in full.
    UrlOrPath,
    /// The value is hidden, and only its length is shown.
    Hidden,
}

pub(crate) const fn text(key: &'static str, env: &'static str, help: &'static str) -> SettingSpec {
    SettingSpec { key, env, flag: None, form: ValueKind::Text, secrecy: Secrecy::Open, default: None, help }
}

impl SettingSpec {
    pub(crate) const fn flag(self, flag: &'static str) -> Self {
        Self { flag: Some(flag), ..self }
    }

    pub(crate) const fn default(self, default: &'static str) -> Self {
        Self { default: Some(default), ..self }
    }

    pub(crate) const fn number(self) -> Self {
        Self { form: ValueKind::Number, ..self }
    }

    pub(crate) const fn switch(self) -> Self {
        Self { form: ValueKind::Switch, ..self }
    }

    pub(crate) const fn list(self) -> Self {
        Self { form: ValueKind::List, ..self }
    }

    const fn urls(self) -> Self {
        Self { form: ValueKind::List, secrecy: Secrecy::Urls, ..self }
    }

    const fn url_or_path(self) -> Self {
        Self { secrecy: Secrecy::UrlOrPath, ..self }
    }

    const fn hidden(self) -> Self {
        Self { secrecy: Secrecy::Hidden, ..self }
    }

    pub(crate) const fn hiding_port_secrets(self) -> Self {
        Self { secrecy: Secrecy::NoPortSecret, ..self }
    }

    pub(crate) fn find(table: SettingsTable, key: &str) -> Option<&'static Self> {
        table.iter().find(|setting| setting.key == key)
    }
}

/// All settings of a replica, in the order in which they are printed and their errors are reported.
pub(crate) static SETTINGS: SettingsTable = &[
    text("network", "NETWORK", "Network to join; with --sequencer it brings its own defaults").flag("network").default("local"),
    text("network_file", "NETWORK_CONFIG_LOCATION", "URL or path of the network's file; by default Aztec's").url_or_path(),
    text("data_directory", "DATA_DIRECTORY", "Where this replica keeps its stores").flag("data-directory"),
    text(
        "outlet_record",
        "OLLIN_OUTLET_RECORD",
        "File that gets a line for each signature or transaction that leaves this replica",
    ),
    text("failpoints", "OLLIN_FAILPOINTS", "Folder of armed failpoints; only in a test build"),
    text("planted", "OLLIN_PLANTED", "Name of a rule that is broken on purpose; only in a test build"),
    text("next_rules", "OLLIN_NEXT_RULES", "Support the next version of the rules; only in a test build").switch(),
    text("keystore.path", "KEY_STORE_DIRECTORY", "Keystore file, or directory of keystore files").flag("key-store-directory"),
    text("log.level", "LOG_LEVEL", "Default level, then filters: info;debug:sequencer,archiver").default("info"),
    text("log.json", "LOG_JSON", "Log one JSON object a line").switch().default("false"),
    text("rpc.listen_address", "OLLIN_LISTEN_ADDRESS", "Address on which both HTTP ports listen").default("0.0.0.0"),
    text("rpc.port", "AZTEC_PORT", "Public HTTP port").number().flag("port").default("8080"),
    text("rpc.admin_port", "AZTEC_ADMIN_PORT", "Admin HTTP port").number().flag("admin-port").default("8880"),
    text("rpc.max_batch_size", "RPC_MAX_BATCH_SIZE", "Requests in one JSON-RPC batch")
        .number()
        .flag("rpcMaxBatchSize")
        .default("100"),
    text("rpc.max_body_size", "RPC_MAX_BODY_SIZE", "Size of one request body").flag("rpcMaxBodySize").default("1mb"),
    text("rpc.admin_api_key_hash", "AZTEC_ADMIN_API_KEY_HASH", "SHA-256 of the admin key, 64 lower-case hex digits")
        .hidden()
        .flag("admin-api-key-hash"),
    text("rpc.disable_admin_api_key", "AZTEC_DISABLE_ADMIN_API_KEY", "Serve the admin port without a key")
        .switch()
        .flag("disable-admin-api-key")
        .default("false"),
    text("rpc.reset_admin_api_key", "AZTEC_RESET_ADMIN_API_KEY", "Make a new admin key at this start")
        .switch()
        .flag("reset-admin-api-key")
        .default("false"),
    text("l1.rpc_urls", "ETHEREUM_HOSTS", "L1 execution endpoints, in order of use").urls().flag("l1-rpc-urls"),
    text("l1.consensus_urls", "L1_CONSENSUS_HOST_URLS", "L1 consensus endpoints, in order of use")
        .urls()
        .flag("l1-consensus-host-urls"),
    text(
        "l1.consensus_api_keys",
        "L1_CONSENSUS_HOST_API_KEYS",
        "API keys of the consensus endpoints, in the same order; sent as ?key= unless a header is named",
    )
    .list()
    .hidden(),
    text(
        "l1.consensus_api_key_headers",
        "L1_CONSENSUS_HOST_API_KEY_HEADERS",
        "Headers that carry the consensus endpoints' API keys",
    )
    .list(),
    text("l1.trace_urls", "ETHEREUM_DEBUG_HOSTS", "Execution endpoints that are asked only for traces").urls(),
    text("l1.blob_file_store_urls", "BLOB_FILE_STORE_URLS", "HTTP stores of blobs, in order of use").urls(),
    text("l1.request_timeout_ms", "OLLIN_L1_REQUEST_TIMEOUT_MS", "Timeout for one request to an L1 endpoint")
        .number()
        .default("4000"),
    text("l1.chain_id", "L1_CHAIN_ID", "Chain id of L1").number().flag("l1-chain-id").default("31337"),
    text("l1.registry_address", "REGISTRY_CONTRACT_ADDRESS", "Registry contract on L1").flag("registry-address"),
    text("l1.rollup_version", "ROLLUP_VERSION", "Rollup version, until the cluster is bound; `canonical` follows the registry")
        .flag("rollup-version")
        .default("canonical"),
    text("l1.rollup_address", "ROLLUP_CONTRACT_ADDRESS", "Without --sequencer: a rollup that the registry need not list yet"),
    text("l1.slot_duration_s", "ETHEREUM_SLOT_DURATION", "Seconds between L1 blocks").number().default("12"),
    text("genesis.test_accounts", "TEST_ACCOUNTS", "The genesis funds the three test accounts").switch().default("false"),
    text("genesis.sponsored_fpc", "SPONSORED_FPC", "The genesis funds the sponsored fee payer").switch().default("false"),
    text("genesis.prefund_addresses", "PREFUND_ADDRESSES", "Further addresses that the genesis funds").list(),
    text("archive.cache_mib", "OLLIN_ARCHIVE_CACHE_MIB", "Size of the archiver's read cache, in MiB").number().default("64"),
    text(
        "archive.copy_kib_per_second",
        "OLLIN_ARCHIVE_COPY_KIB_PER_SECOND",
        "Rate limit for copying the archive between replicas",
    )
    .number()
    .default("16384"),
    text("archive.min_free_mib", "OLLIN_ARCHIVE_MIN_FREE_MIB", "Free disk space below which the archive stops growing").number(),
    text("pool.disabled", "TRANSACTIONS_DISABLED", "Refuse all transactions").switch().default("false"),
    text("pool.max_pending", "P2P_MAX_PENDING_TX_COUNT", "Maximum number of pending transactions").number().default("1000"),
    text("pool.drop_after_reorg", "P2P_TX_POOL_DELETE_TXS_AFTER_REORG", "Drop the transactions of checkpoints that L1 removes")
        .switch()
        .default("false"),
    text("pool.min_age_ms", "P2P_MIN_TX_POOL_AGE_MS", "Minimum time in the pool before a transaction is included in a block")
        .number()
        .default("2000"),
    text(
        "pool.price_bump_percent",
        "P2P_RPC_PRICE_BUMP_PERCENTAGE",
        "Priority fee increase, in percent, needed to replace a pending transaction",
    )
    .number()
    .default("10"),
    text("pool.setup_allow_list", "TX_PUBLIC_SETUP_ALLOWLIST", "Further functions that may run in a transaction's setup"),
    text("proofs.real", "PROVER_REAL_PROOFS", "Verify the proof of every transaction, and tell wallets to make proofs")
        .switch()
        .default("false"),
    text("proofs.force_verification", "DEBUG_FORCE_TX_PROOF_VERIFICATION", "Verify proofs without telling wallets to make them")
        .switch()
        .default("false"),
    text("proofs.bb_path", "BB_BINARY_PATH", "Path of the program bb 4.1.2, which verifies proofs").default("/usr/lib/ollin/bb"),
    text("proofs.processes", "BB_NUM_IVC_VERIFIERS", "Number of proofs that are verified at once; by default half of the cores")
        .number(),
    text("proofs.threads", "BB_IVC_CONCURRENCY", "Number of threads for one proof").number().default("1"),
    text("sequencer.build_checkpoint_if_empty", "SEQ_BUILD_CHECKPOINT_IF_EMPTY", "Make a checkpoint without transactions")
        .switch()
        .flag("sequencer.buildCheckpointIfEmpty")
        .default("true"),
    text("sequencer.min_txs_per_block", "SEQ_MIN_TX_PER_BLOCK", "Minimum number of transactions in a block")
        .number()
        .flag("sequencer.minTxsPerBlock")
        .default("1"),
    text("sequencer.max_txs_per_block", "SEQ_MAX_TX_PER_BLOCK", "Maximum number of transactions in a block")
        .number()
        .flag("sequencer.maxTxsPerBlock"),
    text("sequencer.max_txs_per_checkpoint", "SEQ_MAX_TX_PER_CHECKPOINT", "Maximum number of transactions in a checkpoint")
        .number()
        .flag("sequencer.maxTxsPerCheckpoint"),
    text("sequencer.max_l2_block_gas", "SEQ_MAX_L2_BLOCK_GAS", "Maximum L2 gas in a block that is built").number(),
    text("sequencer.max_da_block_gas", "SEQ_MAX_DA_BLOCK_GAS", "Maximum data gas in a block that is built").number(),
    text("sequencer.block_duration_ms", "SEQ_BLOCK_DURATION_MS", "Length of a sub-slot; without it a checkpoint has one block")
        .number()
        .flag("sequencer.blockDurationMs"),
    text(
        "sequencer.block_allocation",
        "SEQ_PER_BLOCK_ALLOCATION_MULTIPLIER",
        "A block's limits, as a multiple of an even share of its checkpoint's limits",
    )
    .number()
    .flag("sequencer.perBlockAllocationMultiplier")
    .default("1.2"),
    text("sequencer.l1_publishing_time_s", "SEQ_L1_PUBLISHING_TIME_ALLOWANCE_IN_SLOT", "Seconds of a slot kept for L1 inclusion")
        .number()
        .flag("sequencer.l1PublishingTime"),
    text(
        "sequencer.attestation_propagation_time_s",
        "SEQ_ATTESTATION_PROPAGATION_TIME",
        "Seconds allowed for one message to reach peers",
    )
    .number()
    .flag("sequencer.attestationPropagationTime")
    .default("2"),
    text("votes.governance_payload", "GOVERNANCE_PROPOSER_PAYLOAD_ADDRESS", "Governance payload to signal for"),
    text("votes.slash_always", "SLASH_VALIDATORS_ALWAYS", "Validators to vote against, even without an offence").list(),
    text("votes.slash_never", "SLASH_VALIDATORS_NEVER", "Validators never to vote against").list(),
    text("votes.penalty", "SLASH_PROPOSE_INVALID_ATTESTATIONS_PENALTY", "Penalty for a checkpoint with bad attestations")
        .default("10000000000000000000"),
    text("votes.grace_slots", "SLASH_GRACE_PERIOD_L2_SLOTS", "Slots after the rollup became canonical without slashing")
        .number()
        .default("0"),
    text("votes.max_slashes", "SLASH_MAX_PAYLOAD_SIZE", "Maximum number of committee seats that one vote slashes")
        .number()
        .default("50"),
    text("votes.look_back_rounds", "SLASH_EXECUTE_ROUNDS_LOOK_BACK", "Older slashing rounds that are still executed")
        .number()
        .default("4"),
    text("validator.max_l2_block_gas", "VALIDATOR_MAX_L2_BLOCK_GAS", "Maximum L2 gas in a block that is built or attested")
        .number(),
    text("validator.max_da_block_gas", "VALIDATOR_MAX_DA_BLOCK_GAS", "Maximum data gas in a block that is built or attested")
        .number(),
    text(
        "validator.max_txs_per_block",
        "VALIDATOR_MAX_TX_PER_BLOCK",
        "Maximum number of transactions in a block that is built or attested",
    )
    .number(),
    text(
        "validator.max_txs_per_checkpoint",
        "VALIDATOR_MAX_TX_PER_CHECKPOINT",
        "Maximum number of transactions in a checkpoint that is built or attested",
    )
    .number(),
    text("publisher.gas_price_max_gwei", "L1_GAS_PRICE_MAX", "Maximum L1 gas price in gwei, including the priority fee")
        .number()
        .default("2000"),
    text("publisher.blob_fee_max_gwei", "L1_BLOB_FEE_PER_GAS_MAX", "Maximum L1 blob gas price in gwei").number().default("3000"),
    text("publisher.priority_fee_min_gwei", "L1_MINIMUM_PRIORITY_FEE_PER_GAS_GWEI", "Minimum L1 priority fee in gwei")
        .number()
        .default("0"),
    text("publisher.transaction_fee_cap_ether", "OLLIN_L1_TX_FEE_CAP", "The --rpc.txfeecap of your L1 clients; 0: none")
        .default("1"),
    text(
        "publisher.stall_ms",
        "L1_TX_MONITOR_STALL_TIME_MS",
        "L1 time after which a pending transaction's fees are raised; default one L1 slot, at least 3 s",
    )
    .number(),
    text(
        "publisher.max_raises",
        "L1_TX_MONITOR_MAX_ATTEMPTS",
        "Maximum number of fee increases for an L1 transaction in one slot",
    )
    .number()
    .default("3"),
    text("cluster.replica_id", "OLLIN_REPLICA_ID", "This replica's id in cluster.json").number().flag("replica-id"),
    text("cluster.witness", "OLLIN_WITNESS", "Vote and hold no keys; its cluster.json must say so too").switch().default("false"),
    text("cluster.directory", "OLLIN_CLUSTER_DIRECTORY", "Holds cluster.json, ca.pem, cert.pem and key.pem")
        .flag("cluster-directory"),
    text(
        "cluster.listen",
        "OLLIN_CLUSTER_LISTEN",
        "Where other replicas connect; default: all interfaces, the port in cluster.json",
    ),
    text(
        "cluster.timer_profile",
        "OLLIN_TIMER_PROFILE",
        "Raft's timers: `shared-hosts` (to 100 ms apart), `one-region` (to 20 ms, idle hosts) or `multi-region` (to 160 ms)",
    )
    .default("shared-hosts"),
    text(
        "cluster.heartbeat_interval_ms",
        "OLLIN_HEARTBEAT_INTERVAL_MS",
        "Time between a leader's heartbeats; overrides the profile",
    )
    .number(),
    text(
        "cluster.election_timeout_ms",
        "OLLIN_ELECTION_TIMEOUT_MS",
        "Minimum election timeout (the maximum is twice that); overrides the profile",
    )
    .number(),
    text(
        "cluster.hand_over_patience_ms",
        "OLLIN_HAND_OVER_PATIENCE_MS",
        "How long a hand-over waits for a moment at which no slot is half done",
    )
    .number()
    .default("10000"),
    text(
        "cluster.anchor_directory",
        "OLLIN_ANCHOR_DIRECTORY",
        "Memory-backed directory that outlives the process and not the machine, for the proof that the store was not rolled back",
    ),
    text("cluster.snapshot_every", "OLLIN_SNAPSHOT_EVERY", "Log entries between snapshots").number().default("5000"),
    text("ports.database_port", "OLLIN_DATABASE_PORT", "Port at which official nodes find their HA database; unset: off")
        .number(),
    text("ports.signer_port", "OLLIN_SIGNER_PORT", "Port at which official nodes find their remote signer; unset: off").number(),
    text("ports.listen_address", "OLLIN_PORTS_LISTEN_ADDRESS", "Address on which the database port and the signer port listen")
        .default("127.0.0.1"),
    text("ports.secret_file", "OLLIN_PORTS_SECRET_FILE", "File with a line NAME SECRET for each official node"),
    text(
        "ports.certificate",
        "OLLIN_PORTS_CERTIFICATE",
        "PEM file with the certificate of the database port and the signer port",
    ),
    text("ports.key", "OLLIN_PORTS_KEY", "PEM file with the private key for OLLIN_PORTS_CERTIFICATE"),
    text("p2p.enabled", "P2P_ENABLED", "Join the p2p network").switch().flag("p2p-enabled").default("false"),
    text("p2p.ip", "P2P_IP", "IPv4 address at which peers reach this replica").flag("p2p.p2pIp"),
    text("p2p.query_for_ip", "P2P_QUERY_FOR_IP", "Without P2P_IP, learn that address from other nodes")
        .switch()
        .flag("p2p.queryForIp")
        .default("false"),
    text("p2p.port", "P2P_PORT", "TCP and UDP port for peers").number().flag("p2p.p2pPort").default("40400"),
    text("p2p.broadcast_port", "P2P_BROADCAST_PORT", "Port at which peers reach this replica, if it differs from P2P_PORT")
        .number()
        .flag("p2p.p2pBroadcastPort"),
    text("p2p.listen_address", "P2P_LISTEN_ADDR", "Address on which the p2p port listens")
        .flag("p2p.listenAddress")
        .default("0.0.0.0"),
    text("p2p.private_key", "PEER_ID_PRIVATE_KEY", "Peer key; each replica needs its own").hidden(),
    text(
        "p2p.private_key_path",
        "PEER_ID_PRIVATE_KEY_PATH",
        "File of the peer key; unset: p2p-private-key in the data directory",
    )
    .flag("p2p.peerIdPrivateKeyPath"),
    text("p2p.bootstrap_nodes", "BOOTSTRAP_NODES", "Records of the nodes that discovery asks first")
        .list()
        .flag("p2p.bootstrapNodes"),
    text("p2p.bootstrap_nodes_as_full_peers", "P2P_BOOTSTRAP_NODES_AS_FULL_PEERS", "Also dial the bootstrap nodes as peers")
        .switch()
        .default("false"),
    text("p2p.bootstrap_node_version_check", "P2P_BOOTSTRAP_NODE_ENR_VERSION_CHECK", "Ignore bootstrap nodes of another network")
        .switch()
        .default("false"),
    text("p2p.discovery_disabled", "P2P_DISCOVERY_DISABLED", "Do not search for peers").switch().default("false"),
    text("p2p.peer_check_interval_ms", "P2P_PEER_CHECK_INTERVAL_MS", "Interval between searches for peers")
        .number()
        .default("30000"),
    text("p2p.max_peers", "P2P_MAX_PEERS", "Maximum number of peers").number().flag("p2p.maxPeerCount").default("100"),
    text("p2p.trusted_peers", "P2P_TRUSTED_PEERS", "Records of peers that are always dialled and kept")
        .list()
        .flag("p2p.trustedPeers"),
    text("p2p.private_peers", "P2P_PRIVATE_PEERS", "Records of peers that are treated like trusted ones")
        .list()
        .flag("p2p.privatePeers"),
    text(
        "p2p.preferred_peers",
        "P2P_PREFERRED_PEERS",
        "Records of trusted peers that get every message directly, and that list this replica too",
    )
    .list()
    .flag("p2p.preferredPeers"),
    text("p2p.allow_only_validators", "P2P_ALLOW_ONLY_VALIDATORS", "Not supported: true is refused").switch(),
    text("p2p.gossipsub_d", "P2P_GOSSIPSUB_D", "Peers in a topic's mesh").number().default("8"),
    text("p2p.gossipsub_dlo", "P2P_GOSSIPSUB_DLO", "Minimum number of peers in a topic's mesh").number().default("4"),
    text("p2p.gossipsub_dhi", "P2P_GOSSIPSUB_DHI", "Maximum number of peers in a topic's mesh").number().default("12"),
    text("p2p.gossipsub_dlazy", "P2P_GOSSIPSUB_DLAZY", "Number of peers outside the mesh that are notified of new messages")
        .number()
        .default("8"),
    text("p2p.gossipsub_interval_ms", "P2P_GOSSIPSUB_INTERVAL_MS", "Pause between two rounds of mesh maintenance")
        .number()
        .default("700"),
];

/// The values of the settings that were given as flags, indexed by each setting's key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettingFlags(BTreeMap<&'static str, String>);

impl SettingFlags {
    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    /// Adds a flag to `command` for each setting in `table` that has a flag, and lists the remaining settings in the help text.
    pub(crate) fn declare(table: SettingsTable, command: Command) -> Command {
        let flagged = table.iter().filter_map(|setting| setting.flag.map(|flag| (setting, flag)));
        flagged.fold(command.after_help(help_for_flagless_settings(table)), |command, (setting, flag)| {
            let arg = Arg::new(setting.key).long(flag).help(format!("{} [env: {}]", setting.help, setting.env));
            command.arg(match setting.form {
                // `--flag` alone means true, as in the official command line.
                ValueKind::Switch => arg.num_args(0..=1).require_equals(true).default_missing_value("true").value_name("BOOL"),
                ValueKind::Text | ValueKind::Number | ValueKind::List => arg.action(ArgAction::Set).value_name("VALUE"),
            })
        })
    }

    /// Copies the values of the table's flags from the parsed command line.
    pub(crate) fn read_matches(&mut self, table: SettingsTable, matches: &ArgMatches) {
        for setting in table.iter().filter(|setting| setting.flag.is_some()) {
            if let Some(value) = matches.get_one::<String>(setting.key) {
                self.0.insert(setting.key, value.clone());
            }
        }
    }
}

#[cfg(test)]
impl FromIterator<(&'static str, String)> for SettingFlags {
    fn from_iter<I: IntoIterator<Item = (&'static str, String)>>(pairs: I) -> Self {
        Self(pairs.into_iter().collect())
    }
}

/// Returns the `--help` section that lists the settings without a flag, which can be set only in the environment or the file.
fn help_for_flagless_settings(table: SettingsTable) -> String {
    let rest = table.iter().filter(|setting| setting.flag.is_none() && !setting.help.ends_with("test build"));
    let lines = rest.map(|setting| {
        let default = setting.default.map_or_else(String::new, |default| format!(" [default: {default}]"));
        format!("  {:<42} {}{default}", setting.env, setting.help)
    });
    format!("In the environment or the file (`section.name`):\n{}", lines.collect::<Vec<_>>().join("\n"))
}

impl Args for SettingFlags {
    fn augment_args(command: Command) -> Command {
        Self::declare(SETTINGS, command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for SettingFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut flags = Self::default();
        flags.update_from_arg_matches(matches)?;
        Ok(flags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.read_matches(SETTINGS, matches);
        Ok(())
    }
}
