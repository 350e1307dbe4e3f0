//! Tests that `ollin cluster init` follows the declared nature of each setting, and validates what it writes.

use serde_json::json;

use super::folder::APPLY;
use super::{CLUSTER, HOSTS, SEQUENCER, shell_with_keystore};
use crate::host::{OperatorShell, RECIPIENT};

const PEER_KEY: &str = "080212203434343434343434343434343434343434343434343434343434343434343434";
/// The flag for Compose or systemd, with the folder in which a replica then finds copied files.
const RUNTIMES: [(&str, &str); 2] = [("", "/var/lib/cluster"), (" --systemd", "/etc/ollin/cluster")];

fn sequencer(flags: &str) -> String {
    format!("{CLUSTER} {HOSTS} {SEQUENCER} --set P2P_ENABLED=true {flags}")
}

fn value_on(shell: &OperatorShell, host: u8, variable: &str) -> Option<String> {
    let settings = shell.read(&format!("host-{host}/.env"));
    settings.lines().find_map(|line| line.strip_prefix(variable)?.strip_prefix('=')).map(str::to_owned)
}

#[tokio::test]
async fn a_value_of_one_host_is_refused_for_all_hosts_and_the_named_remedy_works() {
    for (variable, value, runtimes) in [
        ("PEER_ID_PRIVATE_KEY", PEER_KEY, &RUNTIMES[..]),
        ("PEER_ID_PRIVATE_KEY_PATH", "peer.key", &RUNTIMES),
        ("P2P_IP", "203.0.113.7", &RUNTIMES),
        ("OLLIN_LISTEN_ADDRESS", "10.0.0.2", &RUNTIMES),
        ("P2P_LISTEN_ADDR", "10.0.0.2", &RUNTIMES[1..]),
        ("OLLIN_CLUSTER_LISTEN", "10.0.0.2:7001", &RUNTIMES[1..]),
    ] {
        for (runtime, _) in runtimes {
            let shell = shell_with_keystore();
            shell.write("peer.key", PEER_KEY);
            let refused = shell.refused(&sequencer(&format!("--set {variable}={value}{runtime}")), "init").await;
            refused.assert_contains(&format!("--set-on HOST:{variable}=")).assert_omits(&PEER_KEY[8..]);
            shell.run(&sequencer(&format!("--set-on 10.0.0.2:{variable}={value}{runtime}"))).await.assert_exit(0);
            let [first, second, third] = [1, 2, 3].map(|host| value_on(&shell, host, variable));
            assert!(second.is_some() && second != first && first == third, "{variable}");
            assert!(!shell.path("host-1/cluster/peer-id-private-key-path").exists());
        }
    }
}

#[tokio::test]
async fn a_setting_for_one_host_overrides_the_value_for_all_hosts() {
    let shell = shell_with_keystore();
    let flags = "--set LOG_LEVEL=warn --set-on fd00::3:LOG_LEVEL=debug --set-on 1:ETHEREUM_HOSTS=http://127.0.0.1:1/?a=b \
                 --set-on 1:P2P_IP=203.0.113.7 --set-on 2:P2P_IP=203.0.113.7 --set-on 2:P2P_BROADCAST_PORT=40401";
    shell.run(&sequencer(flags)).await.assert_exit(0);
    assert_eq!([1, 3].map(|host| value_on(&shell, host, "LOG_LEVEL").unwrap()), ["warn", "debug"]);
    assert_eq!(value_on(&shell, 1, "ETHEREUM_HOSTS").unwrap(), "http://127.0.0.1:1/?a=b");
}

#[tokio::test]
async fn the_networks_file_is_copied_and_local_endpoints_get_a_warning_only_under_compose() {
    for (runtime, folder) in RUNTIMES {
        let (shell, address, local) = (OperatorShell::new(), format!("0x{:040}", 1), "http://localhost:1");
        let publisher = format!("0x{}", "12".repeat(32));
        let validator = json!({"attester": address, "publisher": publisher, "feeRecipient": RECIPIENT, "remoteSigner": local});
        shell.write("keystore.json", json!({"schemaVersion": 1, "validators": [validator]}));
        let network = json!({"registryAddress": address, "l1ChainId": 11_155_111, "blobFileStoreUrls": [local]});
        shell.write("cluster.json", json!({"devnet": network}));
        let cluster = CLUSTER.replace("31337", "11155111");
        let flags = "--use sequencer --keystore keystore.json --network devnet --set NETWORK_CONFIG_LOCATION=cluster.json";
        let warnings = shell.run_json(&format!("{cluster} {HOSTS} {flags}{runtime}")).await["warnings"].to_string();
        for words in ["ETHEREUM_HOSTS names 127.0.0.1", "BLOB_FILE_STORE_URLS names localhost", "remote signer at localhost"] {
            assert_eq!(warnings.matches(words).count(), usize::from(runtime.is_empty()), "{words}: {warnings}");
        }
        let copy = value_on(&shell, 3, "NETWORK_CONFIG_LOCATION").unwrap();
        assert_eq!(shell.read(&format!("host-3/cluster{}", copy.strip_prefix(folder).unwrap())), shell.read("cluster.json"));
    }
}

#[tokio::test]
async fn a_path_or_an_address_that_may_not_work_on_the_hosts_gets_a_warning() {
    for (flags, words) in [
        ("BB_BINARY_PATH=/opt/bb", "/opt/bb, which was not copied"),
        ("OLLIN_PORTS_SCHEMA_FILE=absent --systemd", "by a full path"),
        ("PEER_ID_PRIVATE_KEY_PATH=/etc/absent", "nothing was copied"),
        ("OLLIN_OUTLET_RECORD=/var/lib/data/../record", "`volumes`"),
        ("OLLIN_OUTLET_RECORD=/var/lib/data/record --systemd", "ReadWritePaths"),
        ("P2P_LISTEN_ADDR=127.0.0.1", "no other host can connect"),
        ("OLLIN_CLUSTER_LISTEN=0.0.0.0:7000", "the others dial 10.0.0.2:7001"),
    ] {
        shell_with_keystore().run(&sequencer(&format!("--set {flags}"))).await.assert_exit(0).assert_contains(words);
    }
}

#[tokio::test]
async fn values_that_fit_every_host_get_no_warning() {
    for (variable, value) in [
        ("OLLIN_WITNESS", "0"),
        ("P2P_IP", ""),
        ("BB_BINARY_PATH", "/usr/lib/ollin/bb"),
        ("PEER_ID_PRIVATE_KEY_PATH", "/var/lib/data/peer"),
        ("OLLIN_ANCHOR_DIRECTORY", "/dev/shm/anchor"),
    ] {
        shell_with_keystore().run(&sequencer(&format!("--set {variable}={value}"))).await.assert_exit(0).assert_omits(variable);
    }
}

#[tokio::test]
async fn cluster_init_writes_nothing_that_a_replica_or_a_companion_could_not_use() {
    let shell = shell_with_keystore();
    shell.write("peer.key", PEER_KEY);
    shell.write("damaged", "not a valid line");
    let twenty: Vec<_> = (1..=20).map(|number| format!("host{number}.example")).collect();
    let one_key_twice = format!("--set-on 1:PEER_ID_PRIVATE_KEY={PEER_KEY} --set-on 3:PEER_ID_PRIVATE_KEY_PATH=peer.key");
    for (line, cause) in [
        (format!("{CLUSTER} --use signing --hosts {}", twenty.join(",")), "at most 16 hosts"),
        (format!("{CLUSTER} --use signing --hosts one,two,three:5432"), "three would use port 5432"),
        (format!("{CLUSTER} --use signing {HOSTS} --set OLLIN_PORTS_SCHEMA_FILE=damaged"), "damaged"),
        (sequencer(&one_key_twice), "both have the peer key"),
        (sequencer("--set-on 1:P2P_IP=203.0.113.7 --set-on 2:P2P_IP=203.0.113.7"), "both have the address"),
        (sequencer("--set-on 3:PEER_ID_PRIVATE_KEY_PATH=damaged"), "damaged"),
        (sequencer("--set-on 3:P2P_IP=nowhere"), "the replica on [fd00::3] would refuse"),
        (sequencer(&format!("--set-on {PEER_KEY}:PEER_ID_PRIVATE_KEY=1")), "gives PEER_ID_PRIVATE_KEY to an unknown host"),
        (sequencer("--set-on 4:LOG_LEVEL=warn"), "a number from 1 to 3"),
        (sequencer("--set-on 1:LOG_LEVEL=warn --set-on one.example:LOG_LEVEL=info"), "twice for one.example"),
        (sequencer("--set-on 1:OLLIN_AUTO_ADMIT=true"), "--only-signer"),
        (sequencer("--set-on 1:ROLLUP_VERSION=5"), "all replicas must agree"),
        (sequencer("--set TEST_ACCOUNTS=true --set-on 1:TEST_ACCOUNTS=false"), "all replicas must agree"),
        (sequencer("--set-on 1:OLLIN_WITNESS=true"), "only full replicas"),
        (sequencer("--set-on 2:P2P_LISTEN_ADDR=10.0.0.2"), "a container cannot listen"),
        (sequencer(r#"--set BOOTSTRAP_NODES=["enr:a"]"#), "a JSON list"),
        (sequencer("--set BOOTSTRAP_NODES=[enr:a]"), "a JSON list"),
    ] {
        shell.refused(&line, "init").await.assert_contains(cause).assert_omits(&PEER_KEY[8..]);
        assert_eq!(std::fs::read_dir(shell.path(".")).unwrap().count(), 3, "{line}");
    }
}

#[tokio::test]
async fn opening_the_public_port_of_a_new_cluster_keeps_the_admin_port_on_loopback() {
    let shell = shell_with_keystore();
    shell.run(&sequencer("--set OLLIN_LISTEN_ADDRESS=0.0.0.0 --systemd")).await.assert_exit(0);
    assert_eq!(value_on(&shell, 1, "OLLIN_ADMIN_LISTEN_ADDRESS").as_deref(), Some("127.0.0.1"));
}

#[tokio::test]
async fn an_operators_own_compose_file_keeps_its_way_to_the_admin_port() {
    let shell = shell_with_keystore();
    shell.run(&sequencer("--set LOG_LEVEL=info")).await.assert_exit(0);
    let own = shell.read("host-1/docker-compose.yml").replace("      OLLIN_ADMIN_LISTEN_ADDRESS: 0.0.0.0\n", "");
    shell.write("only-host-1/docker-compose.yml", own);
    shell.run(APPLY).await.assert_exit(0);
    assert_eq!([1, 2].map(|host| value_on(&shell, host, "OLLIN_ADMIN_LISTEN_ADDRESS")), [Some("0.0.0.0".to_owned()), None]);
}

/// Writes a setting into `cluster.toml`, for one host or for all.
fn describe(shell: &OperatorShell, host: Option<u8>, variable: &str, value: &str) {
    let mut description: toml::Table = shell.read("cluster.toml").parse().unwrap();
    let parent = match host {
        Some(id) => description["hosts"][id.to_string()].as_table_mut().unwrap(),
        None => &mut description,
    };
    parent.entry("settings").or_insert(toml::Table::new().into()).as_table_mut().unwrap().insert(variable.into(), value.into());
    shell.write("cluster.toml", description);
}

#[tokio::test]
async fn a_bad_setting_has_the_same_result_as_a_flag_and_in_the_description() {
    for (host, variable, value, exit, words) in [
        (Some(1), "ROLLUP_VERSION", "5", 3, "all replicas must agree"),
        (Some(1), "OLLIN_WITNESS", "true", 3, "only full replicas"),
        (Some(2), "P2P_LISTEN_ADDR", "10.0.0.2", 3, "a container cannot listen"),
        (None, "OLLIN_LISTEN_ADDRESS", "10.0.0.2", 3, "cannot fit all hosts"),
        (None, "P2P_IP", "203.0.113.7", 3, "belongs to one host"),
        (None, "P2P_PORT", "7001", 3, "would use port 7001"),
        (None, "BOOTSTRAP_NODES", r#"["enr:a"]"#, 3, "a JSON list"),
        (None, "OLLIN_TIMER_PROFILE", "long", 3, "multi-region"),
        (Some(3), "ETHEREUM_HOSTS", "http://localhost:1", 0, "ETHEREUM_HOSTS names localhost"),
        (None, "BB_BINARY_PATH", "/opt/bb", 0, "which was not copied"),
        (None, "OLLIN_OUTLET_RECORD", "/record", 0, "can write only"),
    ] {
        let shell = shell_with_keystore();
        let flag = host.map_or("--set ".to_owned(), |id| format!("--set-on {id}:"));
        shell.run(&sequencer(&format!("--out flags {flag}{variable}={value}"))).await.assert_exit(exit).assert_contains(words);
        shell.run(&sequencer("--out .")).await.assert_exit(0).assert_omits(words);
        describe(&shell, host, variable, value);
        shell.run(APPLY).await.assert_exit(exit).assert_contains(words).assert_omits("--set");
    }
}

#[tokio::test]
async fn a_bad_value_that_a_host_has_already_gets_only_a_warning() {
    let shell = OperatorShell::new();
    shell.run(&format!("{CLUSTER} {HOSTS} --use signing")).await.assert_exit(0);
    shell.write("host-1/.env", shell.read("host-1/.env") + "ROLLUP_VERSION=5\n");
    describe(&shell, Some(1), "ROLLUP_VERSION", "5");
    shell.run(APPLY).await.assert_exit(0).assert_contains("all replicas must agree");
    describe(&shell, Some(1), "ROLLUP_VERSION", "6");
    shell.refused(APPLY, "folder").await.assert_contains("all replicas must agree");
}
