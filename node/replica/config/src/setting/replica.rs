//! The table of a replica's settings. Links in the descriptions are relative to `docs/reference.md`.

use super::SettingNature::{
    Chain, Endpoints, Identity, IdentityFile, InputFile, InstalledPath, ListenAddress, Membership, OutputPath, Portable,
    PublishedAddress,
};
use super::{SettingsTable, text};

/// All settings of a replica, in the order in which they are printed and their errors are reported.
pub(crate) static SETTINGS: SettingsTable = &[
    text(
        "network",
        "NETWORK",
        Chain,
        "The Aztec network: `local`, `mainnet`, `testnet` or another official name. With `--sequencer`, a network [changes some \
         defaults](native/networks.md).",
    )
    .flag("network")
    .default("local"),
    text(
        "network_file",
        "NETWORK_CONFIG_LOCATION",
        InputFile,
        "The URL or path of the [network's file](native/networks.md#the-networks-file). It is read only with `--sequencer`, and \
         not on `local`.",
    )
    .url_or_path()
    .when_unset("Aztec's file"),
    text("data_directory", "DATA_DIRECTORY", OutputPath, "The folder for the replica's [stores](#disk).").flag("data-directory"),
    text(
        "outlet_record",
        "OLLIN_OUTLET_RECORD",
        OutputPath,
        "The file in which the replica [records all signatures](keys.md#the-audit) and L1 transactions that leave it.",
    ),
    text("failpoints", "OLLIN_FAILPOINTS", InstalledPath, "The folder of armed failpoints.").only_in_test_builds(),
    text("planted", "OLLIN_PLANTED", Portable, "The name of a rule that is broken on purpose.").only_in_test_builds(),
    text("next_rules", "OLLIN_NEXT_RULES", Portable, "Supports the next version of the rules.").switch().only_in_test_builds(),
    text(
        "auto_admit",
        "OLLIN_AUTO_ADMIT",
        Portable,
        "Declares that this cluster is the only signer for the keys of its official nodes. The leader then admits new keys and \
         the network's next rollup by itself. Give all replicas the same value. It cannot be used with `--sequencer`.",
    )
    .switch()
    .default("false"),
    text(
        "keystore.path",
        "KEY_STORE_DIRECTORY",
        InstalledPath,
        "A keystore file, or a folder of them. Without `--sequencer`, it is optional, and is read again \
         when it changes.",
    )
    .flag("key-store-directory"),
    text(
        "pkcs11.module",
        "OLLIN_PKCS11_MODULE",
        InstalledPath,
        "The PKCS#11 library of a [hardware module](hardware.md). It signs for the accounts that the keystore \
         gives only as addresses. The next two settings must be set with it.",
    ),
    text("pkcs11.token", "OLLIN_PKCS11_TOKEN", Portable, "The label of the module's token."),
    text("pkcs11.pin_file", "OLLIN_PKCS11_PIN_FILE", InputFile, "A file with the user's PIN for that token."),
    text(
        "log.level",
        "LOG_LEVEL",
        Portable,
        "The log level, optionally with filters: `info;debug:sequencer,publisher`. The libraries `libp2p`, `discv5` and `yamux` \
         log nothing unless you name them or the level is `debug`.",
    )
    .default("info"),
    text("log.json", "LOG_JSON", Portable, "Writes the log as one JSON object per line.").switch().default("false"),
    text(
        "rpc.listen_address",
        "OLLIN_LISTEN_ADDRESS",
        PublishedAddress,
        "The address on which the public port listens. Use `::` to add IPv6.",
    )
    .default("0.0.0.0"),
    text("rpc.admin_listen_address", "OLLIN_ADMIN_LISTEN_ADDRESS", ListenAddress, "The address on which the admin port listens. That port has no TLS.")
        .when_unset("`OLLIN_LISTEN_ADDRESS` if you set it, or else `127.0.0.1`"),
    text("rpc.port", "AZTEC_PORT", Portable, "The public HTTP port.").number().flag("port").default("8080"),
    text("rpc.admin_port", "AZTEC_ADMIN_PORT", Portable, "The admin HTTP port.").number().flag("admin-port").default("8880"),
    text("rpc.max_batch_size", "RPC_MAX_BATCH_SIZE", Portable, "The maximum number of requests in a JSON-RPC batch.")
        .number()
        .flag("rpcMaxBatchSize")
        .default("100"),
    text(
        "rpc.max_body_size",
        "RPC_MAX_BODY_SIZE",
        Portable,
        "The maximum size of a request body. For a body that is compressed with gzip or deflate, it also limits the \
         decompressed size.",
    )
    .or_number()
    .flag("rpcMaxBodySize")
    .default("1mb"),
    text(
        "rpc.admin_api_key_hash",
        "AZTEC_ADMIN_API_KEY_HASH",
        Portable,
        "The SHA-256 hash of the admin key, as 64 lower-case hexadecimal digits. If it is unset, the first start generates a \
         key, and writes it to `admin/api_key` in the data directory.",
    )
    .hidden()
    .flag("admin-api-key-hash"),
    text("rpc.disable_admin_api_key", "AZTEC_DISABLE_ADMIN_API_KEY", Portable, "Serves the admin port without requiring a key.")
        .switch()
        .flag("disable-admin-api-key")
        .default("false"),
    text("rpc.reset_admin_api_key", "AZTEC_RESET_ADMIN_API_KEY", Portable, "Generates a new admin key at every start.")
        .switch()
        .flag("reset-admin-api-key")
        .default("false"),
    text(
        "rpc.metrics_key_hash",
        "OLLIN_METRICS_KEY_HASH",
        Portable,
        "The SHA-256 hash of the metrics key, as 64 lower-case hexadecimal digits. That key only reads \
         [the coming duties and the metrics of each attester](reference.md#the-metrics-key) on the public port.",
    )
    .hidden()
    .when_unset("only the admin port serves that route"),
    text("l1.rpc_urls", "ETHEREUM_HOSTS", Endpoints, "The L1 execution endpoints, in order of preference.")
        .urls()
        .flag("l1-rpc-urls"),
    text(
        "l1.consensus_urls",
        "L1_CONSENSUS_HOST_URLS",
        Endpoints,
        "The beacon nodes from which blobs are read, in order of preference. They are not used without `--sequencer`.",
    )
    .urls()
    .flag("l1-consensus-host-urls"),
    text(
        "l1.consensus_api_keys",
        "L1_CONSENSUS_HOST_API_KEYS",
        Portable,
        "The API keys of the beacon nodes, in the same order as their URLs.",
    )
    .or_number()
    .list()
    .hidden(),
    text(
        "l1.consensus_api_key_headers",
        "L1_CONSENSUS_HOST_API_KEY_HEADERS",
        Portable,
        "The HTTP headers that carry the beacon nodes' keys. A key without a header is sent as `?key=`.",
    )
    .list(),
    text(
        "l1.trace_urls",
        "ETHEREUM_DEBUG_HOSTS",
        Endpoints,
        "Further L1 endpoints, used only for [transaction traces](native/transactions.md#what-a-proposer-can-put-on-l1).",
    )
    .urls(),
    text(
        "l1.blob_file_store_urls",
        "BLOB_FILE_STORE_URLS",
        Endpoints,
        "The URLs of HTTP file stores that serve blobs, in order of preference.",
    )
    .urls(),
    text("l1.request_timeout_ms", "OLLIN_L1_REQUEST_TIMEOUT_MS", Portable, "The timeout of a request to one L1 endpoint.")
        .number()
        .default("4000"),
    text(
        "l1.chain_id",
        "L1_CHAIN_ID",
        Chain,
        "The chain id of L1. It must match `NETWORK`: 1 for `mainnet`, and 11155111 for the other public networks.",
    )
    .number()
    .flag("l1-chain-id")
    .default("31337"),
    text("l1.registry_address", "REGISTRY_CONTRACT_ADDRESS", Chain, "The address of Aztec's registry contract on L1.")
        .flag("registry-address"),
    text(
        "l1.rollup_version",
        "ROLLUP_VERSION",
        Chain,
        "Selects a rollup from the registry until the cluster is bound to one. After that, a replica always uses the bound \
         rollup, and does not start if the registry lacks it.",
    )
    .or_number()
    .flag("rollup-version")
    .default("canonical"),
    text(
        "l1.rollup_address",
        "ROLLUP_CONTRACT_ADDRESS",
        Chain,
        "Names the rollup by address instead of by `ROLLUP_VERSION`, and works only without `--sequencer`. Use it for a rollup \
         that the registry does not list yet, and keep it set until the registry does.",
    ),
    text("l1.slot_duration_s", "ETHEREUM_SLOT_DURATION", Chain, "The number of seconds between L1 blocks.")
        .number()
        .default("12"),
    text(
        "genesis.test_accounts",
        "TEST_ACCOUNTS",
        Chain,
        "States that the rollup's genesis funds the test accounts. If the genesis root on L1 contradicts this, the replica \
         warns and follows the root.",
    )
    .switch()
    .default("false"),
    text(
        "genesis.sponsored_fpc",
        "SPONSORED_FPC",
        Chain,
        "States that the genesis funds the sponsored fee payer. If the genesis root on L1 contradicts this, the replica warns \
         and follows the root.",
    )
    .switch()
    .default("false"),
    text("genesis.prefund_addresses", "PREFUND_ADDRESSES", Chain, "Further addresses that the genesis funds.").list(),
    text(
        "archive.cache_mib",
        "OLLIN_ARCHIVE_CACHE_MIB",
        Portable,
        "The size of the archive's read cache in MiB, including its indexes.",
    )
    .number()
    .default("64"),
    text(
        "archive.copy_kib_per_second",
        "OLLIN_ARCHIVE_COPY_KIB_PER_SECOND",
        Portable,
        "The maximum rate at which this replica sends or receives a [copy of the \
         archive](native/archive.md#a-copy-from-another-replica).",
    )
    .number()
    .default("16384"),
    text(
        "archive.min_free_mib",
        "OLLIN_ARCHIVE_MIN_FREE_MIB",
        Portable,
        "The free disk space below which [the archive stops growing](native/archive.md#a-full-disk).",
    )
    .number()
    .when_unset("512, or a tenth of a disk below 5 GiB"),
    text("pool.disabled", "TRANSACTIONS_DISABLED", Portable, "Refuses all [transactions](native/transactions.md).")
        .switch()
        .default("false"),
    text(
        "pool.max_pending",
        "P2P_MAX_PENDING_TX_COUNT",
        Portable,
        "The maximum number of pending transactions in the pool, up to 16,384. A value of 0 also means 16,384.",
    )
    .number()
    .default("1000"),
    text(
        "pool.drop_after_reorg",
        "P2P_TX_POOL_DELETE_TXS_AFTER_REORG",
        Portable,
        "Drops the transactions of a checkpoint that L1 removes, instead of making them pending again.",
    )
    .switch()
    .default("false"),
    text(
        "pool.min_age_ms",
        "P2P_MIN_TX_POOL_AGE_MS",
        Portable,
        "How long a transaction must be in the pool before a block may include it.",
    )
    .number()
    .default("2000"),
    text(
        "pool.price_bump_percent",
        "P2P_RPC_PRICE_BUMP_PERCENTAGE",
        Portable,
        "The percentage by which a transaction must raise the priority fee to replace a pending transaction.",
    )
    .number()
    .default("10"),
    text(
        "pool.setup_allow_list",
        "TX_PUBLIC_SETUP_ALLOWLIST",
        Portable,
        "Functions that a transaction's setup phase may call, in addition to the protocol's three. The format is below this \
         table.",
    )
    .list()
    .when_unset("none"),
    text(
        "proofs.real",
        "PROVER_REAL_PROOFS",
        Portable,
        "Verifies the [proof](native/transactions.md#proofs) of every transaction, and tells wallets to make proofs; on a \
         [public chain](native/networks.md#dangers-on-a-public-chain), the default is `true`.",
    )
    .switch()
    .default("false"),
    text(
        "proofs.force_verification",
        "DEBUG_FORCE_TX_PROOF_VERIFICATION",
        Portable,
        "Verifies proofs, but does not tell wallets to make them.",
    )
    .switch()
    .default("false"),
    text(
        "proofs.bb_path",
        "BB_BINARY_PATH",
        InstalledPath,
        "The path of [`bb` 4.1.2](install.md#the-proof-verifier), or of a script that starts it.",
    )
    .default("/usr/lib/ollin/bb"),
    text("proofs.processes", "BB_NUM_IVC_VERIFIERS", Portable, "The number of proofs that are verified at the same time.")
        .number()
        .when_unset("half of the cores"),
    text("proofs.threads", "BB_IVC_CONCURRENCY", Portable, "The number of threads for one proof.").number().default("1"),
    text(
        "sequencer.build_checkpoint_if_empty",
        "SEQ_BUILD_CHECKPOINT_IF_EMPTY",
        Portable,
        "Builds a block, even an empty one, in a slot that has none by its last sub-slot. In drop-in mode, \
         it says [whether the nodes do](trouble.md#missed-duties).",
    )
    .switch()
    .flag("sequencer.buildCheckpointIfEmpty")
    .default("true"),
    text(
        "sequencer.min_txs_per_block",
        "SEQ_MIN_TX_PER_BLOCK",
        Portable,
        "The number of transactions that the leader waits for before it builds a [block](native/transactions.md#blocks). Blocks \
         after a slot's first always need at least one.",
    )
    .number()
    .flag("sequencer.minTxsPerBlock")
    .default("1"),
    text(
        "sequencer.max_txs_per_block",
        "SEQ_MAX_TX_PER_BLOCK",
        Portable,
        "The maximum number of transactions in a block. With p2p it is [32](native/peers.md#the-size-of-blocks), unless this \
         setting or `SEQ_MAX_TX_PER_CHECKPOINT` is set.",
    )
    .number()
    .flag("sequencer.maxTxsPerBlock")
    .when_unset("its share of the checkpoint's limit"),
    text(
        "sequencer.max_txs_per_checkpoint",
        "SEQ_MAX_TX_PER_CHECKPOINT",
        Portable,
        "The maximum number of transactions in a checkpoint.",
    )
    .number()
    .flag("sequencer.maxTxsPerCheckpoint")
    .when_unset("none"),
    text(
        "sequencer.max_l2_block_gas",
        "SEQ_MAX_L2_BLOCK_GAS",
        Portable,
        "The maximum L2 gas of a block that the cluster builds. A transaction that needs more is never included.",
    )
    .number()
    .when_unset("its share of the checkpoint's limit"),
    text(
        "sequencer.max_da_block_gas",
        "SEQ_MAX_DA_BLOCK_GAS",
        Portable,
        "The maximum data gas of a block that the cluster builds. A transaction that needs more is never included.",
    )
    .number()
    .when_unset("its share of the checkpoint's limit"),
    text(
        "sequencer.block_duration_ms",
        "SEQ_BLOCK_DURATION_MS",
        Portable,
        "The length of a sub-slot, the part of a slot in which one block is built. In drop-in mode, it describes \
         [the nodes' timetable](failover.md#which-node-builds).",
    )
    .number()
    .flag("sequencer.blockDurationMs")
    .when_unset("one block a slot"),
    text(
        "sequencer.block_allocation",
        "SEQ_PER_BLOCK_ALLOCATION_MULTIPLIER",
        Portable,
        "Scales a block's share of transactions, mana and data gas. The share is the checkpoint's limit, divided by the number \
         of sub-slots, times this factor.",
    )
    .number()
    .flag("sequencer.perBlockAllocationMultiplier")
    .default("1.2"),
    text(
        "sequencer.l1_publishing_time_s",
        "SEQ_L1_PUBLISHING_TIME_ALLOWANCE_IN_SLOT",
        Portable,
        "The number of seconds of a slot that are reserved for getting the checkpoint into an L1 block.",
    )
    .number()
    .flag("sequencer.l1PublishingTime"),
    text(
        "sequencer.attestation_propagation_time_s",
        "SEQ_ATTESTATION_PROPAGATION_TIME",
        Portable,
        "The number of seconds allowed for a message to reach the peers.",
    )
    .number()
    .flag("sequencer.attestationPropagationTime")
    .default("2"),
    text(
        "votes.governance_payload",
        "GOVERNANCE_PROPOSER_PAYLOAD_ADDRESS",
        Portable,
        "The governance payload to [signal for](native/votes.md#signal-for-a-payload).",
    )
    .when_unset("none"),
    text(
        "votes.slash_always",
        "SLASH_VALIDATORS_ALWAYS",
        Portable,
        "A comma-separated list of validators that the cluster votes to slash, even without an offence.",
    )
    .list()
    .when_unset("none"),
    text(
        "votes.slash_never",
        "SLASH_VALIDATORS_NEVER",
        Portable,
        "A comma-separated list of validators that the cluster never votes to slash. Its own attesters need not be listed.",
    )
    .list()
    .when_unset("none"),
    text(
        "votes.penalty",
        "SLASH_PROPOSE_INVALID_ATTESTATIONS_PENALTY",
        Portable,
        "The [penalty](native/votes.md#slashing) for a checkpoint with bad attestations, in the smallest unit of the staking \
         token. It may have an exponent, as in `10e18`. With 0 the cluster abstains.",
    )
    .or_number()
    .default("10000000000000000000"),
    text(
        "votes.grace_slots",
        "SLASH_GRACE_PERIOD_L2_SLOTS",
        Portable,
        "The number of slots after the rollup became canonical in which offences are ignored.",
    )
    .number()
    .default("0"),
    text("votes.max_slashes", "SLASH_MAX_PAYLOAD_SIZE", Portable, "The maximum number of committee seats that one vote slashes.")
        .number()
        .default("50"),
    text(
        "votes.look_back_rounds",
        "SLASH_EXECUTE_ROUNDS_LOOK_BACK",
        Portable,
        "The number of slashing rounds before the newest executable one that a proposer still executes.",
    )
    .number()
    .default("4"),
    text(
        "validator.max_l2_block_gas",
        "VALIDATOR_MAX_L2_BLOCK_GAS",
        Portable,
        "The maximum L2 gas of a block that the cluster builds or attests to, and of a transaction in the pool.",
    )
    .number(),
    text(
        "validator.max_da_block_gas",
        "VALIDATOR_MAX_DA_BLOCK_GAS",
        Portable,
        "The maximum data gas of a block that the cluster builds or attests to, and of a transaction in the pool.",
    )
    .number(),
    text(
        "validator.max_txs_per_block",
        "VALIDATOR_MAX_TX_PER_BLOCK",
        Portable,
        "The maximum number of transactions in a block that the cluster builds or attests to.",
    )
    .number(),
    text(
        "validator.max_txs_per_checkpoint",
        "VALIDATOR_MAX_TX_PER_CHECKPOINT",
        Portable,
        "The maximum number of transactions in a checkpoint that the cluster builds or attests to.",
    )
    .number(),
    text(
        "publisher.gas_price_max_gwei",
        "L1_GAS_PRICE_MAX",
        Portable,
        "The cap on the L1 gas price, in gwei, including the priority fee. A value of 0 means no cap.",
    )
    .number()
    .default("2000"),
    text(
        "publisher.blob_fee_max_gwei",
        "L1_BLOB_FEE_PER_GAS_MAX",
        Portable,
        "The cap on the L1 blob gas price, in gwei. A value of 0 means no cap.",
    )
    .number()
    .default("3000"),
    text(
        "publisher.priority_fee_min_gwei",
        "L1_MINIMUM_PRIORITY_FEE_PER_GAS_GWEI",
        Portable,
        "The priority fee, in gwei, that is assumed whenever the market asks for less. A first attempt offers a fifth more.",
    )
    .number()
    .default("0"),
    text(
        "publisher.transaction_fee_cap_ether",
        "OLLIN_L1_TX_FEE_CAP",
        Portable,
        "The cap on the fee of one L1 transaction, in ether, which should equal your L1 clients' `--rpc.txfeecap`. A value \
         of 0 means no cap.",
    )
    .or_number()
    .default("1"),
    text(
        "publisher.stall_ms",
        "L1_TX_MONITOR_STALL_TIME_MS",
        Portable,
        "How long an L1 transaction may stay unmined before the leader raises its fees.",
    )
    .number()
    .when_unset("an L1 slot, at least 3 s"),
    text("publisher.max_raises", "L1_TX_MONITOR_MAX_ATTEMPTS", Portable, "The maximum number of fee increases in one slot.")
        .number()
        .default("3"),
    text("cluster.replica_id", "OLLIN_REPLICA_ID", Membership, "This replica's number in `cluster.json`.")
        .number()
        .flag("replica-id"),
    text(
        "cluster.witness",
        "OLLIN_WITNESS",
        Membership,
        "Runs this replica as a witness, which votes but holds no keys, and which `cluster.json` must list as one.",
    )
    .switch()
    .default("false"),
    text(
        "cluster.directory",
        "OLLIN_CLUSTER_DIRECTORY",
        InstalledPath,
        "The folder that holds `cluster.json`, `ca.pem`, `cert.pem` and `key.pem`.",
    )
    .flag("cluster-directory"),
    text(
        "cluster.listen",
        "OLLIN_CLUSTER_LISTEN",
        ListenAddress,
        "The address and port on which this replica listens for the other replicas. The default is `0.0.0.0` if this replica \
         has an IPv4 address in `cluster.json`. For an IPv6 address or a host name it is `[::]`, which takes both IP versions.",
    )
    .when_unset("all interfaces, port from `cluster.json`"),
    text(
        "cluster.timer_profile",
        "OLLIN_TIMER_PROFILE",
        Portable,
        "Sets the floor of the [pace](#pace), and is not needed. The values are `shared-hosts`, `one-region` and `multi-region`.",
    )
    .default("shared-hosts"),
    text(
        "cluster.heartbeat_interval_ms",
        "OLLIN_HEARTBEAT_INTERVAL_MS",
        Portable,
        "Sets the heartbeat interval at the floor of the [pace](#pace), and is not needed.",
    )
    .number(),
    text(
        "cluster.election_timeout_ms",
        "OLLIN_ELECTION_TIMEOUT_MS",
        Portable,
        "Sets the shortest election timeout at the floor of the [pace](#pace), and is not needed.",
    )
    .number(),
    text(
        "cluster.hand_over_patience_ms",
        "OLLIN_HAND_OVER_PATIENCE_MS",
        Portable,
        "How long the leader waits for half-finished work to complete before it hands over leadership.",
    )
    .number()
    .default("10000"),
    text(
        "cluster.anchor_directory",
        "OLLIN_ANCHOR_DIRECTORY",
        OutputPath,
        "The memory-backed folder for the anchor, the file that proves that the disk was not rolled back. It must \
         outlive the process.",
    )
    .when_unset("below `/dev/shm`"),
    text("cluster.snapshot_every", "OLLIN_SNAPSHOT_EVERY", Portable, "The number of log entries between two snapshots.")
        .number()
        .default("5000"),
    text(
        "ports.database_port",
        "OLLIN_DATABASE_PORT",
        Portable,
        "The port that official nodes use as their HA database. A witness cannot offer it.",
    )
    .number()
    .when_unset("off"),
    text(
        "ports.signer_port",
        "OLLIN_SIGNER_PORT",
        Portable,
        "The port that official nodes use as their remote signer. It needs a keystore. The replica looks up the two L1 \
         contracts that count votes once an epoch, because governance can replace them.",
    )
    .number()
    .when_unset("off"),
    text(
        "ports.listen_address",
        "OLLIN_PORTS_LISTEN_ADDRESS",
        PublishedAddress,
        "The address on which the database port and the signer port listen. Any address other than loopback requires \
         `OLLIN_PORTS_SECRET_FILE`, `OLLIN_PORTS_CERTIFICATE` and `OLLIN_PORTS_KEY`.",
    )
    .default("127.0.0.1"),
    text(
        "ports.secret_file",
        "OLLIN_PORTS_SECRET_FILE",
        InputFile,
        "A file with a line `NAME SECRET` for each official node. Both use the characters `A-Za-z0-9_-`, and a secret has 32 to \
         128 of them. The file is read again when it changes.",
    )
    .when_unset("required, except on the development chain"),
    text(
        "ports.schema_file",
        "OLLIN_PORTS_SCHEMA_FILE",
        InputFile,
        "A file with a line `NAME VERSION` for each official node that needs a later database schema than 2. The name `*` stands \
         for all other nodes. The file is read again when it changes.",
    )
    .when_unset("`schemas` beside the secrets file, if it exists"),
    text(
        "ports.login_keys_file",
        "OLLIN_PORTS_LOGIN_KEYS_FILE",
        InputFile,
        "A file with lines `NAME ADDRESS...` that [tie each login to its attesters and publishers](customers.md). A login that is \
         not listed can use nothing. The file is read again when it changes.",
    )
    .when_unset("every login may use all keys"),
    text(
        "ports.certificate",
        "OLLIN_PORTS_CERTIFICATE",
        InputFile,
        "The TLS certificate of the database port and the signer port, `ports-cert.pem`.",
    )
    .when_unset("no TLS"),
    text("ports.key", "OLLIN_PORTS_KEY", InputFile, "The private key for `OLLIN_PORTS_CERTIFICATE`, `ports-key.pem`."),
    text(
        "ports.allow_eth_sign",
        "OLLIN_ALLOW_ETH_SIGN",
        Portable,
        "Lets nodes of 5 and 6 have any hash signed with `eth_sign`. They need that only for \
         [a peer that accepts only validators](rollups.md#peers-that-accept-only-validators).",
    )
    .switch()
    .default("false"),
    text(
        "ports.max_transaction_fee_ether",
        "OLLIN_MAX_TRANSACTION_FEE_ETH",
        Portable,
        "The cap on the highest possible fee of one L1 transaction that the signer port signs, in ether and including its blobs. \
         A proposer [may exceed the default](fees.md#large-fees), but no value that you set. A value of 0 allows nothing.",
    )
    .or_number()
    .default("0.25"),
    text(
        "ports.max_daily_fees_ether",
        "OLLIN_MAX_DAILY_FEES_ETH",
        Portable,
        "The cap on the highest possible fees that the signer port signs for one account in 24 hours, in ether. Each replica \
         counts by itself, from its start. A value of 0 allows nothing.",
    )
    .or_number()
    .default("10"),
    text(
        "ports.max_daily_fees_without_duty_ether",
        "OLLIN_MAX_DAILY_FEES_WITHOUT_DUTY_ETH",
        Portable,
        "The part of an account's daily fees that the signer port signs for a node without a proposer's duty, in ether. It pays \
         for invalidations and funding, and a reader of the node's signer URL can spend it. A value of 0 allows nothing.",
    )
    .or_number()
    .default("0.03"),
    text(
        "ports.max_daily_funding_ether",
        "OLLIN_MAX_DAILY_FUNDING_ETH",
        Portable,
        "The cap on the payments that the signer port signs for one funding account in 24 hours, in ether. Each replica counts \
         by itself, from its start. A value of 0 allows nothing.",
    )
    .or_number()
    .default("2"),
    text("p2p.enabled", "P2P_ENABLED", Portable, "Joins the p2p network. It is ignored on a witness, and without `--sequencer`.")
        .switch()
        .flag("p2p-enabled")
        .default("false"),
    text(
        "p2p.ip",
        "P2P_IP",
        Identity,
        "The IPv4 address at which peers reach this replica. Without this setting or `P2P_QUERY_FOR_IP`, the replica makes only \
         outbound connections.",
    )
    .flag("p2p.p2pIp"),
    text(
        "p2p.query_for_ip",
        "P2P_QUERY_FOR_IP",
        Portable,
        "Learns the replica's public address through discovery, if `P2P_IP` is unset.",
    )
    .switch()
    .flag("p2p.queryForIp")
    .default("false"),
    text("p2p.port", "P2P_PORT", Portable, "The TCP and UDP port for peers.").number().flag("p2p.p2pPort").default("40400"),
    text(
        "p2p.broadcast_port",
        "P2P_BROADCAST_PORT",
        Portable,
        "The port in the replica's node record. Set it if a router forwards a different port to `P2P_PORT`.",
    )
    .number()
    .flag("p2p.p2pBroadcastPort")
    .when_unset("`P2P_PORT`"),
    text("p2p.listen_address", "P2P_LISTEN_ADDR", ListenAddress, "The IPv4 address on which `P2P_PORT` listens.")
        .flag("p2p.listenAddress")
        .default("0.0.0.0"),
    text(
        "p2p.private_key",
        "PEER_ID_PRIVATE_KEY",
        Identity,
        "This replica's own peer key, as `08021220` followed by 64 hexadecimal digits. It overrides the key file.",
    )
    .hidden(),
    text(
        "p2p.private_key_path",
        "PEER_ID_PRIVATE_KEY_PATH",
        IdentityFile,
        "The file that holds the peer key. It is created if it is missing.",
    )
    .flag("p2p.peerIdPrivateKeyPath")
    .when_unset("`p2p-private-key` in the data directory"),
    text("p2p.bootstrap_nodes", "BOOTSTRAP_NODES", Endpoints, "The nodes that discovery contacts first.")
        .list()
        .flag("p2p.bootstrapNodes"),
    text(
        "p2p.bootstrap_nodes_as_full_peers",
        "P2P_BOOTSTRAP_NODES_AS_FULL_PEERS",
        Portable,
        "Also connects to the bootstrap nodes as peers.",
    )
    .switch()
    .default("false"),
    text(
        "p2p.bootstrap_node_version_check",
        "P2P_BOOTSTRAP_NODE_ENR_VERSION_CHECK",
        Portable,
        "Skips bootstrap nodes whose node record names another network.",
    )
    .switch()
    .default("false"),
    text(
        "p2p.discovery_disabled",
        "P2P_DISCOVERY_DISABLED",
        Portable,
        "Turns off the search for peers. `BOOTSTRAP_NODES` is then unused.",
    )
    .switch()
    .default("false"),
    text(
        "p2p.peer_check_interval_ms",
        "P2P_PEER_CHECK_INTERVAL_MS",
        Portable,
        "The interval between searches for peers. It is at most 2 s while the replica has no peer.",
    )
    .number()
    .default("30000"),
    text(
        "p2p.max_peers",
        "P2P_MAX_PEERS",
        Portable,
        "The peer limit, up to 1,000. Above it, peers are disconnected unless they are trusted, private or preferred.",
    )
    .number()
    .flag("p2p.maxPeerCount")
    .default("100"),
    text("p2p.trusted_peers", "P2P_TRUSTED_PEERS", Endpoints, "Peers that the replica always dials and keeps.")
        .list()
        .flag("p2p.trustedPeers"),
    text("p2p.private_peers", "P2P_PRIVATE_PEERS", Endpoints, "Further peers that are treated like trusted peers.")
        .list()
        .flag("p2p.privatePeers"),
    text(
        "p2p.preferred_peers",
        "P2P_PREFERRED_PEERS",
        Endpoints,
        "Trusted peers that also receive every message directly, and that must list this replica as preferred too.",
    )
    .list()
    .flag("p2p.preferredPeers"),
    text(
        "p2p.allow_only_validators",
        "P2P_ALLOW_ONLY_VALIDATORS",
        Portable,
        "This official setting is not supported, and `true` is refused.",
    )
    .switch()
    .when_unset("`false`"),
    text("p2p.gossipsub_d", "P2P_GOSSIPSUB_D", Portable, "The target number of peers in a topic's gossip mesh.")
        .number()
        .default("8"),
    text("p2p.gossipsub_dlo", "P2P_GOSSIPSUB_DLO", Portable, "The mesh size below which peers are added.").number().default("4"),
    text("p2p.gossipsub_dhi", "P2P_GOSSIPSUB_DHI", Portable, "The mesh size above which peers are removed.")
        .number()
        .default("12"),
    text(
        "p2p.gossipsub_dlazy",
        "P2P_GOSSIPSUB_DLAZY",
        Portable,
        "The number of peers outside the mesh that are notified of new messages.",
    )
    .number()
    .default("8"),
    text("p2p.gossipsub_interval_ms", "P2P_GOSSIPSUB_INTERVAL_MS", Portable, "The interval between rounds of mesh maintenance.")
        .number()
        .default("700"),
];
