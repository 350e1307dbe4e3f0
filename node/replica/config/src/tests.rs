use std::fs;
use std::time::Duration;

use alloy_primitives::Address;
use clap::Parser;
use ollin_consensus::RaftTimers;
use ollin_protocol::units::ReplicaId;
use ollin_rpc::AdminKeySource;
use tracing_subscriber::EnvFilter;

use super::*;
use crate::setting::SETTINGS;

const REGISTRY: &str = "0x5fbdb2315678afecb367f032d93f642f64180aa3";

/// Returns the `.env` from Aztec's operator guide with its placeholders filled in, plus the settings that a cluster needs.
pub(crate) fn guide_environment() -> Environment {
    let pairs = [
        ("DATA_DIRECTORY", "./data"),
        ("KEY_STORE_DIRECTORY", "./keys"),
        ("LOG_LEVEL", "info"),
        ("ETHEREUM_HOSTS", "http://127.0.0.1:8545,https://user:hunter2@rpc.example/v3/SECRETKEY"),
        ("L1_CONSENSUS_HOST_URLS", "http://127.0.0.1:5052"),
        ("P2P_IP", "203.0.113.7"),
        ("P2P_PORT", "40400"),
        ("AZTEC_PORT", "8080"),
        ("AZTEC_ADMIN_PORT", "8880"),
        ("REGISTRY_CONTRACT_ADDRESS", REGISTRY),
        ("OLLIN_REPLICA_ID", "2"),
        ("OLLIN_CLUSTER_DIRECTORY", "./cluster"),
    ];
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
}

pub(crate) fn request() -> StartRequest {
    StartRequest { modules: Modules { node: true, archiver: true, sequencer: true }, ..StartRequest::default() }
}

fn with(changes: &[(&str, &str)]) -> Environment {
    let mut environment = guide_environment();
    for (name, value) in changes {
        environment.insert((*name).to_owned(), (*value).to_owned());
    }
    environment
}

fn faults(environment: &Environment) -> Vec<String> {
    match NodeConfig::load(&request(), environment) {
        Ok(_) => Vec::new(),
        Err(error) => error.faults.iter().map(ConfigFault::to_string).collect(),
    }
}

#[test]
fn the_admin_port_listens_on_loopback_unless_the_operator_sets_an_address() {
    let addresses = |changes| {
        let rpc = NodeConfig::load(&request(), &with(changes)).unwrap().rpc;
        [rpc.public, rpc.admin].map(|address| address.ip().to_string())
    };
    assert_eq!(addresses(&[("OLLIN_LISTEN_ADDRESS", "10.0.0.2")]), ["10.0.0.2"; 2]);
    assert_eq!(addresses(&[]), ["0.0.0.0", "127.0.0.1"]);
    assert_eq!(addresses(&[("OLLIN_LISTEN_ADDRESS", "")]), ["0.0.0.0", "127.0.0.1"]);
    assert_eq!(addresses(&[("OLLIN_ADMIN_LISTEN_ADDRESS", "0.0.0.0")]), ["0.0.0.0"; 2]);
    assert_eq!(addresses(&[("OLLIN_LISTEN_ADDRESS", "::"), ("OLLIN_ADMIN_LISTEN_ADDRESS", "127.0.0.1")]), ["::", "127.0.0.1"]);
    assert_eq!(faults(&with(&[("OLLIN_ADMIN_LISTEN_ADDRESS", "nowhere")])).len(), 1);
}

#[test]
fn archive_limits_are_converted_to_bytes_and_invalid_values_are_rejected() {
    let limits = |changes| NodeConfig::load(&request(), &with(changes)).unwrap().archive_limits;
    assert_eq!((limits(&[]).bytes_per_second, limits(&[]).reserve.bytes), (16 << 20, None));
    assert_eq!(limits(&[("OLLIN_ARCHIVE_MIN_FREE_MIB", "3")]).reserve.bytes, Some(3 << 20));
    assert_eq!(faults(&with(&[("OLLIN_ARCHIVE_COPY_KIB_PER_SECOND", "0"), ("OLLIN_ARCHIVE_MIN_FREE_MIB", "1G")])).len(), 2);
}

#[test]
fn a_keystore_is_forbidden_on_a_witness_and_required_on_a_sequencer() {
    let mut witness = with(&[("OLLIN_WITNESS", "true")]);
    let refused = faults(&witness);
    assert!(refused.len() == 1 && refused[0].contains("KEY_STORE_DIRECTORY") && refused[0].contains("no keys"), "{refused:?}");
    witness.remove("KEY_STORE_DIRECTORY");
    assert_eq!(NodeConfig::load(&request(), &witness).unwrap().keystore_path, None);
    let mut full = guide_environment();
    full.remove("KEY_STORE_DIRECTORY");
    assert!(faults(&full).iter().any(|fault| fault.contains("KEY_STORE_DIRECTORY")));
}

#[test]
fn l1_settings_are_optional_on_a_witness_and_required_on_a_sequencer() {
    let l1 = ["ETHEREUM_HOSTS", "L1_CONSENSUS_HOST_URLS", "BLOB_FILE_STORE_URLS", "REGISTRY_CONTRACT_ADDRESS"];
    let mut witness = with(&[("OLLIN_WITNESS", "true")]);
    witness.remove("KEY_STORE_DIRECTORY");
    let reads = NodeConfig::load(&request(), &witness).unwrap();
    assert!(reads.l1.is_some(), "it may read L1 all the same");
    for name in l1 {
        witness.remove(name);
    }
    assert_eq!(NodeConfig::load(&request(), &witness).unwrap().l1, None);
    witness.insert("ETHEREUM_HOSTS".to_owned(), "http://127.0.0.1:8545".to_owned());
    assert!(faults(&witness).iter().any(|fault| fault.contains("REGISTRY_CONTRACT_ADDRESS")), "half of them is a slip");
    let mut full = guide_environment();
    for name in l1 {
        full.remove(name);
    }
    assert!(faults(&full).iter().any(|fault| fault.contains("ETHEREUM_HOSTS")));
}

#[test]
fn the_rollup_address_setting_applies_only_to_a_signing_only_replica() {
    let environment = with(&[("ROLLUP_CONTRACT_ADDRESS", REGISTRY)]);
    let builds = NodeConfig::load(&request(), &environment).unwrap();
    assert_eq!((builds.l1.unwrap().rollup_address, builds.notes.concat().contains("ROLLUP_CONTRACT_ADDRESS")), (None, true));
    let signs = StartRequest { modules: Modules { node: true, archiver: false, sequencer: false }, ..StartRequest::default() };
    assert_eq!(NodeConfig::load(&signs, &environment).unwrap().l1.unwrap().rollup_address, REGISTRY.parse().ok());
    let both = with(&[("ROLLUP_CONTRACT_ADDRESS", REGISTRY), ("ROLLUP_VERSION", "7")]);
    let refusal = NodeConfig::load(&signs, &both).map(drop).unwrap_err().to_string();
    assert!(refusal.contains("unset one of the two"), "{refusal}");
}

fn only_fault(changes: &[(&str, &str)]) -> String {
    let found = faults(&with(changes));
    assert_eq!(found.len(), 1, "{changes:?}: {found:?}");
    found[0].clone()
}

#[test]
fn the_environment_from_the_official_sequencer_guide_loads_unchanged() {
    let config = NodeConfig::load(&request(), &guide_environment()).unwrap();
    assert_eq!(config.rpc.public, "0.0.0.0:8080".parse().unwrap());
    assert_eq!(config.rpc.admin, "127.0.0.1:8880".parse().unwrap());
    assert_eq!(config.rpc.admin_key, AdminKeySource::Stored { data_directory: "./data".into(), reset: false });
    assert_eq!(config.rpc.limits, ollin_rpc::Limits::default());
    let l1 = config.l1.as_ref().unwrap();
    assert_eq!((l1.rpc_urls.len(), l1.chain_id, l1.slot_duration_s), (2, 31337, 12));
    assert_eq!(l1.registry, REGISTRY.parse::<Address>().unwrap());
    assert_eq!(l1.rollup_version, None);
    assert_eq!(config.cluster.replica, ReplicaId::new(2));
    assert_eq!((config.cluster.profile, config.cluster.timers), ("shared-hosts", RaftTimers::SHARED_HOSTS));
    assert_eq!(config.cluster.hand_over_timeout, Duration::from_secs(10));
    assert!(config.sequencer.build_checkpoint_if_empty);
    assert_eq!(config.sequencer.l1_publishing_time, Duration::from_secs(1), "1 s on the development chain");
    assert_eq!(config.p2p, None);
    let p2p_notes: Vec<_> = config.notes.iter().filter(|note| note.contains("P2P")).collect();
    assert_eq!(p2p_notes.len(), 1, "said once: {p2p_notes:?}");
    assert!(p2p_notes[0].contains("Set P2P_ENABLED=true"));
}

#[test]
fn proof_verification_is_opt_in_and_announced_only_with_prover_real_proofs() {
    let proofs = |changes: &[(&str, &str)]| NodeConfig::load(&request(), &with(changes)).unwrap().proofs;
    assert_eq!(proofs(&[("BB_BINARY_PATH", "/opt/bb")]), None);
    let real = proofs(&[("PROVER_REAL_PROOFS", "true"), ("BB_NUM_IVC_VERIFIERS", "3")]).unwrap();
    assert_eq!((real.is_announced, real.verifier.processes, real.verifier.threads), (true, 3, 1));
    assert!(!proofs(&[("DEBUG_FORCE_TX_PROOF_VERIFICATION", "true")]).unwrap().is_announced);
    for (name, value) in [("PROVER_REAL_PROOFS", "ture"), ("BB_NUM_IVC_VERIFIERS", "0"), ("BB_IVC_CONCURRENCY", "-1")] {
        assert!(only_fault(&[(name, value)]).contains(name));
    }
}

#[test]
fn block_gas_limits_and_the_minimum_priority_fee_are_parsed_and_validated() {
    let changes = [("SEQ_MAX_L2_BLOCK_GAS", "9"), ("SEQ_MAX_DA_BLOCK_GAS", "7"), ("L1_MINIMUM_PRIORITY_FEE_PER_GAS_GWEI", "0.5")];
    let config = NodeConfig::load(&request(), &with(&changes)).unwrap();
    assert_eq!((config.sequencer.max_l2_gas_per_block, config.sequencer.max_da_gas_per_block), (Some(9), Some(7)));
    assert_eq!(config.publishing.caps.min_priority_fee_wei, 500_000_000);
    assert!(only_fault(&[("SEQ_MAX_L2_BLOCK_GAS", "0")]).contains("at least 1"));
    assert!(only_fault(&[("L1_MINIMUM_PRIORITY_FEE_PER_GAS_GWEI", "2000")]).contains("less than L1_GAS_PRICE_MAX"));
}

#[test]
fn l1_fee_caps_in_gwei_and_fee_bump_settings_are_parsed_and_validated() {
    let publishing = |changes: &[(&str, &str)]| NodeConfig::load(&request(), &with(changes)).unwrap().publishing;
    let PublishingConfig { caps, stall_timeout: stall, max_raises } = publishing(&[]);
    assert_eq!((caps, stall, max_raises), (ollin_publisher::fees::FeeCaps::default(), Duration::from_secs(12), 3));
    assert_eq!(publishing(&[("ETHEREUM_SLOT_DURATION", "1")]).stall_timeout, Duration::from_secs(3));
    let set = publishing(&[
        ("L1_GAS_PRICE_MAX", "50"),
        ("L1_BLOB_FEE_PER_GAS_MAX", "7"),
        ("L1_TX_MONITOR_STALL_TIME_MS", "24500"),
        ("L1_TX_MONITOR_MAX_ATTEMPTS", "0"),
    ]);
    assert_eq!((set.caps.max_fee_wei, set.caps.max_blob_fee_wei), (50_000_000_000, 7_000_000_000));
    assert_eq!((set.stall_timeout, set.max_raises), (Duration::from_secs(25), 0));
    let cap = |text| publishing(&[("L1_GAS_PRICE_MAX", text)]).caps.max_fee_wei;
    assert_eq!((cap("1.5"), cap("0.000000001"), cap("0")), (1_500_000_000, 1, u128::MAX));
    for text in ["-1", "1.", ".5", "1e9", "1,5", "0.0000000001"] {
        let fault = only_fault(&[("L1_GAS_PRICE_MAX", text)]);
        assert!(fault.contains("L1_GAS_PRICE_MAX") && fault.contains("in gwei"), "{fault}");
    }
    let fault = only_fault(&[("L1_FEE_PER_GAS_GWEI_MAX", "50")]);
    assert!(fault.contains("L1_GAS_PRICE_MAX"), "a cap by its former name is not passed over: {fault}");
    assert_eq!(faults(&with(&[("L1_FEE_PER_GAS_GWEI_MAX", "50"), ("L1_GAS_PRICE_MAX", "50")])), [""; 0]);
}

#[test]
fn l1_publishing_time_defaults_to_12_seconds_outside_the_development_chain() {
    let config = NodeConfig::load(&request(), &with(&[("L1_CHAIN_ID", "1337")])).unwrap();
    assert_eq!(config.sequencer.l1_publishing_time, Duration::from_secs(12));
}

#[test]
fn config_precedence_is_flag_then_environment_then_file_then_default() {
    let directory = tempfile_directory("precedence");
    let file = directory.join("ollin.toml");
    fs::write(
        &file,
        "[rpc]\nport = 1111\nadmin_port = 2222\nmax_batch_size = 7\n[l1]\nrpc_urls = [\"http://a\", \"http://b\"]\n",
    )
    .unwrap();
    let mut environment = with(&[("AZTEC_ADMIN_PORT", "3333"), ("AZTEC_PORT", "4444")]);
    environment.remove("ETHEREUM_HOSTS");
    environment.insert("OLLIN_CONFIG".into(), file.display().to_string());
    let flags = [("rpc.port", "5555".to_owned())].into_iter().collect();
    let config = NodeConfig::load(&StartRequest { flags, ..request() }, &environment).unwrap();
    assert_eq!((config.rpc.public.port(), config.rpc.admin.port(), config.rpc.limits.batch_size), (5555, 3333, 7));
    assert_eq!(config.l1.unwrap().rpc_urls.len(), 2);
    assert_eq!(config.rpc.limits.body_bytes, 1 << 20);
    fs::remove_dir_all(directory).unwrap();
}

#[test]
fn all_config_errors_are_reported_together_with_key_value_and_rule() {
    let found = faults(&with(&[
        ("AZTEC_PORT", "70000"),
        ("ETHEREUM_HOSTS", "[your L1 execution endpoint, or a comma separated list if you have multiple]"),
        ("P2P_ENABLED", "true"),
        ("P2P_IP", "[your external IP address]"),
        ("OLLIN_ELECTION_TIMEOUT_MS", "80"),
        ("REGISTRY_CONTRACT_ADDRESS", "0x5FbDB2315678afecb367f032d93F642f64180aa4"),
        ("SEQ_MIN_TX_PER_BLOCK", "1.5"),
        ("LOG_LEVEL", "loud"),
        ("DATA_DIRECTORY", ""),
    ]));
    let expected = [
        "data_directory is not set, expected a value: set DATA_DIRECTORY, --data-directory or data_directory in the file",
        "log.level (LOG_LEVEL) is loud, expected a level, then filters",
        "rpc.port (AZTEC_PORT) is 70000, expected a port from 1 to 65535",
        "l1.rpc_urls (ETHEREUM_HOSTS) is [your L1 execution endpoint,or a comma separated list if you have multiple], expected http \
         or https URLs, separated by commas: this is the guide's placeholder",
        "l1.registry_address (REGISTRY_CONTRACT_ADDRESS) is 0x5FbDB2315678afecb367f032d93F642f64180aa4, expected an address with a \
         right checksum",
        "sequencer.min_txs_per_block (SEQ_MIN_TX_PER_BLOCK) is 1.5, expected a whole number from 0",
        "cluster.election_timeout_ms (OLLIN_ELECTION_TIMEOUT_MS) is 80, expected at least 90 (3 heartbeats)",
        "p2p.ip (P2P_IP) is [your external IP address], expected an IPv4 or IPv6 address: this is the guide's placeholder",
    ];
    assert_eq!(found.len(), expected.len(), "{found:#?}");
    for start in expected {
        assert!(found.iter().any(|fault| fault.starts_with(start)), "{start}\n not in {found:#?}");
    }
}

#[test]
fn an_unknown_network_is_refused() {
    assert!(only_fault(&[("NETWORK", "moon")]).ends_with("Unknown network: moon"));
}

#[test]
fn missing_module_flags_give_the_same_errors_as_the_official_cli() {
    let message = |node, archiver, sequencer| {
        let modules = Modules { node, archiver, sequencer };
        let refused = NodeConfig::load(&StartRequest { modules, ..request() }, &guide_environment()).unwrap_err();
        assert_eq!(refused.faults.len(), 1);
        refused.faults[0].to_string()
    };
    assert!(message(false, true, true).starts_with("Cannot run a standalone sequencer without a node"));
    assert!(message(false, false, false).starts_with("No module specified to start"));
    assert!(message(false, true, false).starts_with("--archiver is given alone"));
}

#[test]
fn an_unknown_key_in_the_config_file_is_rejected_with_a_hint() {
    let directory = tempfile_directory("unknown");
    let file = directory.join("ollin.toml");
    fs::write(&file, "prot = 1\nport = 1\n[rpc]\nAZTEC_PORT = 1\nmax_batch_size = 1.5\n[rcp]\nport = 1\n").unwrap();
    let request = StartRequest { file: Some(file), ..request() };
    let refused = NodeConfig::load(&request, &guide_environment()).unwrap_err().to_string();
    for part in [
        "prot is not a setting\n",
        "port is not a setting: write rpc.port",
        "rpc.AZTEC_PORT is not a setting: write rpc.port",
        "rpc.max_batch_size is a float, expected",
        "rcp is not a setting",
    ] {
        assert!(refused.contains(part), "{part} not in {refused}");
    }
    fs::remove_dir_all(directory).unwrap();
}

#[test]
fn a_missing_or_malformed_config_file_is_rejected_without_quoting_its_contents() {
    let directory = tempfile_directory("syntax");
    let file = directory.join("ollin.toml");
    let refused = |file: &std::path::Path| {
        NodeConfig::load(&StartRequest { file: Some(file.to_owned()), ..request() }, &guide_environment())
            .unwrap_err()
            .to_string()
    };
    assert!(refused(&file).contains("cannot be read"));
    fs::write(&file, "[rpc]\nadmin_api_key_hash = SECRET\n").unwrap();
    let message = refused(&file);
    assert!(message.contains("is not TOML at line 2") && !message.contains("SECRET"), "{message}");
    fs::remove_dir_all(directory).unwrap();
}

#[test]
fn the_printed_config_hides_secrets_and_is_valid_toml() {
    let hash = "ab".repeat(32);
    let config = NodeConfig::load(&request(), &with(&[("AZTEC_ADMIN_API_KEY_HASH", &hash)])).unwrap();
    let printed = config.print();
    for secret in ["hunter2", "SECRETKEY", "user", hash.as_str()] {
        assert!(!printed.contains(secret), "{secret} in {printed}");
    }
    assert!(printed.contains("port = 8080 # AZTEC_PORT"), "{printed}");
    assert!(
        printed.contains(r#"rpc_urls = ["http://127.0.0.1:8545", "https://rpc.example/<hidden>"] # ETHEREUM_HOSTS"#),
        "{printed}"
    );
    let table: toml::Table = toml::from_str(printed).unwrap();
    assert_eq!(table["rpc"]["admin_port"].as_integer(), Some(8880));
}

#[test]
fn config_errors_hide_credentials_in_urls_and_api_key_hashes() {
    let fault = only_fault(&[("ETHEREUM_HOSTS", "wss://user:hunter2@host.example/KEY?token=T")]);
    assert!(fault.contains("wss://host.example/<hidden>"), "{fault}");
    let fault = only_fault(&[("ETHEREUM_HOSTS", "hunter2 KEY")]);
    assert!(fault.contains("<11 characters>") && !fault.contains("KEY"), "{fault}");
    assert!(
        only_fault(&[("AZTEC_ADMIN_API_KEY_HASH", "hunter2")]).contains("is <7 characters>, expected 64 lower-case hex digits")
    );
}

#[test]
fn ignored_variables_cause_a_note_and_official_ha_signing_is_rejected() {
    let environment = with(&[
        ("SEQ_POLLING_INTERVAL_MS", "32"),
        ("SYNC_MODE", "snapshot"),
        ("VALIDATOR_PRIVATE_KEYS", "0xkey"),
        ("OLLIN_HEARTBEAT_INTERVALL_MS", "40"),
        ("BOOTSTRAP_NODES", "enr:x"),
        ("P2P_MAX_PEERS", "7"),
        ("PATH", "/bin"),
        ("VALIDATOR_DISABLED", "false"),
    ]);
    let notes = NodeConfig::load(&request(), &environment).unwrap().notes.join("\n");
    for part in [
        "SEQ_POLLING_INTERVAL_MS is set, not yet in use",
        "SYNC_MODE is set and ignored: a new replica copies the archive",
        "VALIDATOR_PRIVATE_KEYS is set and ignored",
        "OLLIN_HEARTBEAT_INTERVALL_MS is set, but there is no such setting",
        "BOOTSTRAP_NODES, P2P_MAX_PEERS: not in use, because p2p is off",
    ] {
        assert!(notes.contains(part), "{part} not in {notes}");
    }
    assert!(!notes.contains("0xkey") && !notes.contains("PATH") && !notes.contains("VALIDATOR_DISABLED"), "{notes}");
    assert!(only_fault(&[("VALIDATOR_HA_SIGNING_ENABLED", "true")]).contains("the cluster's signing log takes its place"));
}

#[test]
fn raft_timers_default_to_the_timer_profile_and_can_be_overridden() {
    let timers = |changes: &[(&str, &str)]| NodeConfig::load(&request(), &with(changes)).unwrap().cluster.timers;
    assert_eq!(timers(&[("OLLIN_TIMER_PROFILE", "multi-region")]), RaftTimers::MULTI_REGION);
    assert_eq!(timers(&[("OLLIN_TIMER_PROFILE", "one-region")]), RaftTimers::ONE_REGION);
    let set = timers(&[("OLLIN_HEARTBEAT_INTERVAL_MS", "100"), ("OLLIN_ELECTION_TIMEOUT_MS", "400")]);
    let [heartbeat, min, max] = [100, 400, 800].map(Duration::from_millis);
    assert_eq!((set.heartbeat, set.election_timeout_min, set.election_timeout_max), (heartbeat, min, max));
    assert!(
        only_fault(&[("OLLIN_TIMER_PROFILE", "fast")]).contains("is fast, expected shared-hosts, one-region or multi-region")
    );
    let short = timers(&[("OLLIN_ELECTION_TIMEOUT_MS", "270")]);
    assert_eq!([short.heartbeat, short.heartbeat_timeout()], [90, 270].map(Duration::from_millis));
    assert!(only_fault(&[("OLLIN_ELECTION_TIMEOUT_MS", "60")]).contains("expected at least 90 (3 heartbeats)"));
    let faulty = only_fault(&[("OLLIN_HEARTBEAT_INTERVAL_MS", "150")]);
    assert!(faulty.contains("cluster.election_timeout_ms is not set, expected at least 450 (3 heartbeats)"), "{faulty}");
}

#[test]
fn duplicate_ports_duplicate_l1_urls_and_missing_blob_sources_are_rejected() {
    assert!(only_fault(&[("AZTEC_ADMIN_PORT", "8080")]).ends_with("expected another port than rpc.port"));
    let hash = "ab".repeat(32);
    assert!(only_fault(&[("AZTEC_ADMIN_API_KEY_HASH", &hash), ("OLLIN_METRICS_KEY_HASH", &hash)]).contains("than the admin key"));
    let without_logins = only_fault(&[("OLLIN_DATABASE_PORT", "5432"), ("OLLIN_PORTS_LOGIN_KEYS_FILE", "login-keys")]);
    assert!(without_logins.contains("set OLLIN_PORTS_SECRET_FILE"), "{without_logins}");
    assert!(only_fault(&[("L1_CONSENSUS_HOST_URLS", "")]).contains("expected at least one source of blobs"));
    assert!(only_fault(&[("ETHEREUM_HOSTS", "http://a/,http://a")]).contains("each URL once"));
}

#[test]
fn log_level_settings_translate_to_valid_tracing_filters() {
    let cases = [
        ("info", "info"),
        ("silent", "off"),
        (
            "verbose;trace:archiver",
            "debug,discv5=info,h2=info,hyper=info,hyper_util=info,libp2p=info,multistream_select=info,openraft=info,reqwest=info,\
             rustls=info,tower=info,yamux=info,ollin_archiver=trace",
        ),
        ("info;debug:sequencer,archiver", "info,ollin_sequencer=debug,ollin_builder=debug,ollin_archiver=debug"),
        ("warn;debug:sequencer:publisher;error:raft", "warn,ollin_sequencer=debug,ollin_builder=debug,openraft=error"),
        ("info;debug:ollin_consensus::store", "info,ollin_consensus::store=debug"),
    ];
    for (level, directives) in cases {
        let config = NodeConfig::load(&request(), &with(&[("LOG_LEVEL", level)])).unwrap();
        assert_eq!(config.log.directives, directives, "{level}");
        EnvFilter::try_new(&config.log.directives).unwrap();
    }
    let config = NodeConfig::load(&request(), &with(&[("LOG_LEVEL", "info;debug:prover")])).unwrap();
    assert!(config.notes.iter().any(|note| note.contains("LOG_LEVEL names prover")));
    for wrong in ["loud", "info;debug", "info;loud:archiver", "info;debug:a=b", ";"] {
        assert!(only_fault(&[("LOG_LEVEL", wrong)]).starts_with("log.level (LOG_LEVEL) is "), "{wrong}");
    }
}

#[test]
fn no_two_settings_share_a_key_a_name_or_a_flag() {
    for (index, setting) in SETTINGS.iter().enumerate() {
        for other in &SETTINGS[..index] {
            assert!(setting.key != other.key && setting.env != other.env, "{} {}", setting.key, other.key);
            assert!(setting.flag.is_none() || setting.flag != other.flag, "{}", setting.key);
        }
    }
}

#[test]
fn command_line_flags_from_the_official_guide_map_to_their_settings() {
    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        flags: SettingFlags,
    }
    let line = ["x", "--network", "local", "--port", "9", "--disable-admin-api-key", "--sequencer.minTxsPerBlock", "0"];
    let flags = Line::try_parse_from(line).unwrap().flags;
    let given = ["network", "rpc.port", "rpc.disable_admin_api_key", "sequencer.min_txs_per_block", "rpc.admin_port"];
    assert_eq!(given.map(|key| flags.get(key)), [Some("local"), Some("9"), Some("true"), Some("0"), None]);
}

fn tempfile_directory(name: &str) -> PathBuf {
    let directory = std::env::temp_dir().join(format!("ollin-config-{name}-{}", std::process::id()));
    fs::create_dir_all(&directory).unwrap();
    directory
}

#[test]
fn a_beacon_api_key_is_sent_in_the_configured_header_or_else_in_the_query() {
    let environment = with(&[
        ("L1_CONSENSUS_HOST_URLS", "http://a.example,http://b.example,http://c.example"),
        ("L1_CONSENSUS_HOST_API_KEYS", "'','SECOND','THIRD'"),
        ("L1_CONSENSUS_HOST_API_KEY_HEADERS", ",,X-Key"),
    ]);
    let config = NodeConfig::load(&request(), &environment).unwrap();
    assert!(!config.print().contains("SECOND"));
    let beacons = config.l1.unwrap().consensus_urls;
    let sent: Vec<_> =
        beacons.iter().map(|one| (one.url.query(), one.headers.get("x-key").map(|key| key.to_str().unwrap()))).collect();
    assert_eq!(sent, [(None, None), (Some("key=SECOND"), None), (None, Some("THIRD"))]);
}

/// Loads the configuration of a drop-in replica, which has no `--sequencer`, keystore or blob source.
/// `changes` lists environment variables to set on top of the default test environment.
fn signing_only(changes: &[(&str, &str)]) -> Result<NodeConfig, ConfigError> {
    let request = StartRequest { modules: Modules { node: true, ..Modules::default() }, ..request() };
    NodeConfig::load(&request, &with(&[&[("KEY_STORE_DIRECTORY", ""), ("L1_CONSENSUS_HOST_URLS", "")], changes].concat()))
}

#[test]
fn a_replica_that_only_signs_runs_on_mainnet_without_keys_and_blobs() {
    let secrets = ("OLLIN_PORTS_SECRET_FILE", "secrets");
    let config = signing_only(&[("NETWORK", "mainnet"), ("L1_CHAIN_ID", "1"), ("OLLIN_DATABASE_PORT", "5432"), secrets]).unwrap();
    let ports = config.ports.unwrap();
    assert!(config.signs_only && config.keystore_path.is_none() && ports.listen.is_loopback());
    assert_eq!((ports.database_port, ports.signer_port), (Some(5432), None));
    assert!(signing_only(&[]).unwrap().notes.iter().any(|note| note.contains("serves no duty")), "--sequencer may be forgotten");
}

#[test]
fn each_port_for_official_nodes_needs_a_secrets_file_except_on_the_development_chain() {
    for port in ["OLLIN_DATABASE_PORT", "OLLIN_SIGNER_PORT"] {
        let on_chain = |id| signing_only(&[(port, "5432"), ("KEY_STORE_DIRECTORY", "keys"), ("L1_CHAIN_ID", id)]);
        on_chain("31337").unwrap();
        for id in ["1", "11155111", "1337"] {
            let refused = on_chain(id).unwrap_err().to_string();
            assert!(refused.contains("set OLLIN_PORTS_SECRET_FILE"), "{refused}");
        }
    }
}

#[test]
fn eth_sign_is_refused_unless_the_setting_allows_it() {
    let allows = |value| signing_only(&[("OLLIN_ALLOW_ETH_SIGN", value)]).map(|config| config.allows_eth_sign).ok();
    assert_eq!(["", "false", "true", "peers"].map(allows), [Some(false), Some(false), Some(true), None]);
}

#[test]
fn automatic_admission_is_off_by_default_and_refused_for_a_sequencer() {
    let on = [("OLLIN_AUTO_ADMIT", "true")];
    assert!(signing_only(&on).unwrap().auto_admit && !signing_only(&[]).unwrap().auto_admit);
    let refused = NodeConfig::load(&request(), &with(&on)).unwrap_err();
    assert!(refused.to_string().contains("false with --sequencer"), "{refused}");
}

#[test]
fn invalid_network_and_port_settings_of_a_signing_only_replica_are_rejected() {
    let database = ("OLLIN_DATABASE_PORT", "5432");
    for (change, fault) in [
        (("NETWORK", "testnet"), "set L1_CHAIN_ID=11155111"),
        (("NETWORK", "moon"), "Unknown network: moon"),
        (("OLLIN_SIGNER_PORT", "9000"), "set KEY_STORE_DIRECTORY"),
        (("OLLIN_SIGNER_PORT", "5432"), "another port than ports.database_port"),
        (("AZTEC_PORT", "5432"), "another port than rpc.port"),
        (("OLLIN_WITNESS", "true"), "no value on a witness"),
    ] {
        let refused = signing_only(&[database, change]).unwrap_err();
        assert!(refused.faults.len() == 1 && refused.to_string().contains(fault), "{refused}");
    }
}

#[test]
fn a_block_duration_that_gives_no_block_or_too_many_blocks_per_slot_is_rejected() {
    let schedule =
        ollin_protocol::schedule::Schedule { genesis_time: 0, slot_duration: 12, epoch_duration: 4, ethereum_slot_duration: 1 };
    let blocks = |duration| {
        let environment = with(&[("SEQ_BLOCK_DURATION_MS", duration), ("SEQ_L1_PUBLISHING_TIME_ALLOWANCE_IN_SLOT", "1")]);
        let timetable = NodeConfig::load(&request(), &environment).unwrap().sequencer.timetable(&schedule);
        timetable.map(|timetable| timetable.maximum_blocks).map_err(|error| format!("{error:#}"))
    };
    assert_eq!([blocks("2000"), blocks("0")], [Ok(4), Ok(1)]);
    assert!(blocks("6000").unwrap_err().contains("too long: set it lower, or to 0: no block of 6000 ms fits a slot of 12000 ms"));
    assert!(blocks("100").unwrap_err().contains("gives 99 sub-slots"));
}

#[test]
fn the_block_allocation_multiplier_is_parsed_with_up_to_two_decimals() {
    const NAME: &str = "SEQ_PER_BLOCK_ALLOCATION_MULTIPLIER";
    let percent = |given| NodeConfig::load(&request(), &with(given)).unwrap().sequencer.block_allocation_percent;
    assert_eq!([percent(&[]), percent(&[(NAME, "1.55")]), percent(&[(NAME, "2")])], [120, 155, 200]);
    for wrong in ["0", "0.9", "1.001", "1,2"] {
        assert!(only_fault(&[(NAME, wrong)]).contains("expected a factor from 1 to 100"), "{wrong}");
    }
}

#[test]
fn invalid_p2p_settings_are_rejected_only_if_p2p_is_enabled() {
    for setting in [("P2P_IP", "0.0.0.0"), ("P2P_IP", "::"), ("P2P_IP", "node.example"), ("P2P_PORT", "tcp://10.96.0.7:40400")] {
        let config = NodeConfig::load(&request(), &with(&[setting])).unwrap();
        assert!(config.notes.iter().any(|note| note.contains(setting.0) && note.contains("p2p is off")), "{setting:?}");
        assert!(only_fault(&[("P2P_ENABLED", "true"), setting]).contains(setting.0));
    }
}

#[test]
fn the_official_p2p_settings_are_read_and_bad_ones_are_refused_with_a_remedy() {
    let key = ollin_p2p::PeerKey::generate();
    let version = ollin_protocol::gossip::ProtocolVersion::new(31_337, Default::default(), 1);
    let [record, unreachable] =
        ["127.0.0.1:9", "0.0.0.0:9"].map(|address| key.record(&version, address.parse().unwrap(), 1).to_string());
    let (on, secret) = (("P2P_ENABLED", "true"), key.expose());
    let settings = [
        on,
        ("P2P_BROADCAST_PORT", "5"),
        ("BOOTSTRAP_NODES", &record),
        ("P2P_PRIVATE_PEERS", &record),
        ("PEER_ID_PRIVATE_KEY", &secret),
    ];
    let config = NodeConfig::load(&request(), &with(&settings)).unwrap();
    assert!(!config.print().contains(&secret[8..]));
    let P2pConfig { network, key: given, .. } = config.p2p.unwrap();
    assert_eq!((network.listen.to_string().as_str(), network.external_port, network.listed.len()), ("0.0.0.0:40400", 5, 1));
    assert_eq!(
        (network.discovery.unwrap().bootnodes.len(), network.mesh, given),
        (1, ollin_p2p::MeshConfig::default(), Some(key))
    );

    let second_is_bad = format!("{record},enr:x");
    for (setting, words) in [
        (("P2P_IP", "2001:db8::1"), "official nodes dial nothing else"),
        (("P2P_TRUSTED_PEERS", &second_is_bad), "entry 2: it is no valid node record"),
        (("BOOTSTRAP_NODES", &unreachable), "a UDP port"),
        (("P2P_ALLOW_ONLY_VALIDATORS", "true"), "does not ask its peers to authenticate"),
        (("P2P_GOSSIPSUB_D", "13"), "P2P_GOSSIPSUB_DHI (12)"),
        (("P2P_MAX_PEERS", "0"), "P2P_MAX_PEERS"),
        (("PEER_ID_PRIVATE_KEY", &secret[..70]), "64 hexadecimal digits"),
    ] {
        let fault = only_fault(&[on, setting]);
        assert!(fault.contains(words) && !fault.contains(&secret[8..70]), "{fault}");
    }
}
