//! Tests `ollin cluster init` without an L1. `tests/scripts/cluster-by-hand` and `tests/scripts/debian-package` start the folders that it writes.

mod extend;
mod folder;
mod keys;
mod merge;
mod settings;

use std::os::unix::fs::PermissionsExt;

use serde_json::json;
use sha2::{Digest, Sha256};
use tokio::process::Command;

use crate::host::{OperatorShell, RECIPIENT};

/// The flags of a cluster whose L1 endpoint is a closed port.
const CLUSTER: &str = "cluster init --l1-rpc-urls http://127.0.0.1:1/key-1234567890 --l1-chain-id 31337 \
                       --registry-contract-address 0x1111111111111111111111111111111111111111";
const HOSTS: &str = "--hosts one.example,10.0.0.2:7001,fd00::3";
const SEQUENCER: &str = "--use sequencer --keystore keystore.json --set BLOB_FILE_STORE_URLS=http://127.0.0.1:1";

fn shell_with_keystore() -> OperatorShell {
    let shell = OperatorShell::new();
    let validator = json!({ "attester": format!("0x{}", "12".repeat(32)), "feeRecipient": RECIPIENT });
    shell.write("keystore.json", json!({ "schemaVersion": 1, "validators": [validator] }));
    shell
}

#[tokio::test]
async fn cluster_init_gives_each_host_its_own_certificate_and_refuses_to_overwrite_files() {
    let (shell, line) = (shell_with_keystore(), format!("{CLUSTER} {HOSTS} {SEQUENCER}"));
    let printed = shell.run(&line).await.assert_exit(0);
    printed.assert_contains("gave this machine no chain id").assert_contains("./start-hosts").assert_omits("key-1234567890");
    assert!(shell.read("start-hosts").ends_with("\nstart_replica fd00::3 host-3 aztec-sequencer ollin:latest\n"));
    let admin_key = shell.read("admin.key");
    let settings = shell.read("host-2/.env");
    let hash = format!("AZTEC_ADMIN_API_KEY_HASH={}", hex::encode(Sha256::digest(&admin_key)));
    for expected in ["OLLIN_REPLICA_ID=2", "OLLIN_CLUSTER_PORT=7001", &hash] {
        assert!(settings.lines().any(|line| line == expected), "{expected} is not in {settings}");
    }
    assert_eq!(shell.read("host-3/cluster/key.pem"), shell.read("certificates/replica-3/key.pem"));
    assert_eq!(shell.read("host-3/keys/keystore.json"), shell.read("keystore.json"));
    assert!(!shell.path("host-1/cluster/ca-key.pem").exists());
    for secret in ["admin.key", "host-1", "host-1/.env", "host-1/keys/keystore.json"] {
        assert_eq!(shell.path(secret).metadata().unwrap().permissions().mode() & 0o077, 0, "{secret}");
    }

    shell.refused(&line, "init").await.assert_contains("exists already");
    assert_eq!(shell.read("admin.key"), admin_key);
}

#[tokio::test]
async fn cluster_init_warns_when_ipv6_or_image_access_needs_manual_setup() {
    let init = async |flags: &str| OperatorShell::new().run(&format!("{CLUSTER} --use signing {flags}")).await.assert_exit(0);
    init(HOSTS).await.assert_contains("enable IPv6").assert_omits("can pull");
    init(&format!("{HOSTS} --systemd")).await.assert_omits("enable IPv6");
    init("--hosts one,two,three --set OLLIN_IMAGE=ollin:0.2.0")
        .await
        .assert_contains("can pull ollin:0.2.0")
        .assert_omits("IPv6");
}

#[tokio::test]
async fn the_start_command_printed_by_cluster_init_works_with_special_folder_names() {
    let shell = OperatorShell::new();
    for folder in ["my cluster", "cluster (2)", "the team's", "a=b", "$HOME;x"] {
        std::fs::create_dir(shell.path(folder)).unwrap();
        let init = shell.command(&format!("{CLUSTER} {HOSTS} --use signing --out")).arg(folder).output().await.unwrap();
        let printed = String::from_utf8(init.stdout).unwrap();
        let command = printed.lines().find(|line| line.contains("start-hosts")).expect(folder);
        // The real script would connect to the hosts.
        let script = shell.path(folder).join("start-hosts");
        std::fs::remove_file(&script).unwrap();
        std::os::unix::fs::symlink("/bin/pwd", &script).unwrap();
        let ran = Command::new("sh").args(["-c", command]).current_dir(shell.path(".")).output().await.unwrap();
        assert!(ran.status.success() && !ran.stdout.is_empty(), "{command}: {ran:?}");
    }
}

#[tokio::test]
async fn cluster_init_gives_each_official_node_its_own_secret_shared_with_the_replicas() {
    let shell = OperatorShell::new();
    let report = shell.run_json(&format!("{CLUSTER} {HOSTS} --use signing --nodes left,right --systemd")).await;
    let database = format!("ollin-{:.8}", report["cluster_id"].as_str().unwrap());
    let secrets = shell.read("left/companion/secret") + &shell.read("right/companion/secret");
    assert_eq!(shell.read("host-1/cluster/secrets"), secrets);
    let secret = secrets.split_whitespace().last().unwrap();
    assert!(shell.read("right/node.env").contains(&format!("postgresql://right:{secret}@127.0.0.1:15432/{database}\n")));
    assert!(!shell.read("left/node.env").contains(secret));
    // Without a keystore, the keys stay on the nodes.
    assert!(!(shell.read("host-1/.env") + &shell.read("left/companion/companion.env")).contains("SIGNER_PORT"));
    assert!(shell.read("host-1/.env").contains("OLLIN_PORTS_KEY=/etc/ollin/cluster/ports-key.pem\n"));
    assert!(shell.read("host-2/.env").contains("OLLIN_PORTS_LISTEN_ADDRESS=0.0.0.0\n"));
    assert!(shell.read("host-3/.env").contains("OLLIN_PORTS_LISTEN_ADDRESS=::\n"), "the companions reach this host by IPv6");
}

#[tokio::test]
async fn cluster_init_names_the_publishers_and_gives_the_nodes_fee_ceilings_unless_it_leaves_the_publishers_out() {
    let [attester, own, shared, funder] = ["12", "34", "56", "78"].map(|byte| format!("0x{}", byte.repeat(32)));
    let validators =
        json!([{ "attester": attester, "publisher": [own, attester] }, { "attester": format!("0x{}", "9a".repeat(32)) }]);
    let keystore = json!({
        "schemaVersion": 2, "feeRecipient": RECIPIENT, "validators": validators, "publisher": shared, "fundingAccount": funder,
    });
    let (shell, line) = (OperatorShell::new(), format!("{CLUSTER} {HOSTS} --use signing --keystore keystore.json"));
    shell.write("keystore.json", keystore);

    let report = shell.run_json(&format!("{line} --out with")).await;
    assert_eq!(report["publishers"].as_array().unwrap().len(), 3, "an attester never sends a transaction");
    assert!(shell.read("with/node-2/node.env").contains("\nL1_BLOB_FEE_PER_GAS_MAX=250\nL1_GAS_PRICE_MAX=110\n"));
    assert!(!shell.read("with/node-2/node.env").contains("WEB3_SIGNER_URL"), "this file gives no keystore");
    let printed = shell.run(&format!("{line} --out low --set-on 2:OLLIN_MAX_TRANSACTION_FEE_ETH=0.05")).await.assert_exit(0);
    let publisher: alloy_primitives::Address = report["publishers"][0].as_str().unwrap().parse().unwrap();
    printed.assert_contains(&publisher.to_string()).assert_contains("--without-publishers");
    assert!(shell.read("low/node-1/node.env").contains("\nL1_GAS_PRICE_MAX=22\n"));

    let report = shell.run_json(&format!("{line} --out without --without-publishers")).await;
    assert_eq!(report["publishers"], json!([]));
    let copy = shell.read("without/host-3/keys/keystore.json");
    assert_eq!([attester, own, shared, funder].map(|key| copy.contains(&key)), [true, false, false, false]);
    assert!(!shell.read("without/node-1/node.env").contains("L1_GAS_PRICE_MAX"));
}

#[tokio::test]
async fn cluster_init_allows_automatic_admission_only_for_the_only_signer() {
    for (flag, is_allowed) in [("", false), (" --only-signer", true)] {
        let shell = OperatorShell::new();
        shell.run(&format!("{CLUSTER} {HOSTS} --use signing{flag}")).await.assert_exit(0);
        assert_eq!(std::fs::read_to_string(shell.path("host-1/.env")).unwrap().contains("OLLIN_AUTO_ADMIT=true"), is_allowed);
    }
}

#[tokio::test]
async fn cluster_init_refuses_invalid_options_with_the_reason_and_writes_no_files() {
    let shell = shell_with_keystore();
    for (flags, cause) in [
        (format!("--hosts one,two {SEQUENCER}"), "at least 3"),
        (format!("--hosts one,two,One:7001 {SEQUENCER}"), "lists one twice"),
        (format!("{HOSTS} {SEQUENCER} --nodes left"), "--use signing"),
        (format!("{HOSTS} {SEQUENCER} --only-signer"), "--use signing"),
        (format!("{HOSTS} {SEQUENCER} --without-publishers"), "--use signing"),
        (format!("{HOSTS} --use signing --set OLLIN_AUTO_ADMIT=true"), "--only-signer"),
        (format!("{HOSTS} {SEQUENCER} --set OLLIN_TIMERS=long"), "not a setting"),
        (format!("{HOSTS} {SEQUENCER} --set OLLIN_REPLICA_ID=1"), "this command decides"),
        (format!("{HOSTS} {SEQUENCER} --set OLLIN_LISTEN_ADDRESS=10.0.0.2"), "cannot fit all hosts"),
        (format!("{HOSTS} {SEQUENCER} --set OLLIN_TIMER_PROFILE=long"), "multi-region"),
        (format!("{HOSTS} {SEQUENCER} --set LOG_LEVEL=info\nOLLIN_WITNESS=true"), "read differently"),
        (format!("{HOSTS} --use sequencer --keystore absent.json"), "absent.json"),
        (format!("{HOSTS} --use signing --network mainnet"), "L1_CHAIN_ID"),
    ] {
        shell.refused(&format!("{CLUSTER} {flags}"), "init").await.assert_contains(cause);
        assert_eq!(std::fs::read_dir(shell.path(".")).unwrap().count(), 1, "{flags}");
    }
}

#[tokio::test]
async fn certificate_renewal_does_not_silently_drop_extra_host_names() {
    let shell = OperatorShell::new();
    shell.run(&format!("{CLUSTER} {HOSTS} --use signing --port-name ollin.example")).await.assert_exit(0);
    let (renew, file) = ("cluster certificates --out certificates --renew 1", "certificates/replica-1/ports-cert.pem");
    let (members, intact) = (shell.read("certificates/cluster.json"), shell.read(file));
    for damaged in ["", &intact[..200], &shell.read("certificates/replica-1/key.pem"), &shell.read("certificates/ca.pem")] {
        shell.write(file, damaged);
        shell.refused(renew, "certificates").await.assert_contains(file).assert_contains("--port-name");
        assert_eq!(shell.read("certificates/cluster.json"), members);
    }
    shell.run(&format!("{renew} --port-name ollin.example")).await.assert_exit(0).assert_omits("warning");
    std::fs::remove_dir_all(shell.path("certificates/replica-1")).unwrap();
    shell.run(renew).await.assert_exit(0).assert_contains("names only the replica's host");
}

#[tokio::test]
async fn completions_and_man_pages_cover_the_subcommands() {
    let shell = OperatorShell::new();
    for name in ["bash", "zsh", "fish"] {
        shell.run(&format!("completions {name}")).await.assert_exit(0).assert_contains("api-key-file");
    }
    shell.run("man-pages man").await.assert_exit(0);
    assert!(shell.read("man/ollin-cluster-init.1").contains("keystore"));
}

#[tokio::test]
async fn cluster_init_makes_a_metrics_key_unless_the_operator_has_one() {
    let (shell, line) = (OperatorShell::new(), format!("{CLUSTER} {HOSTS} --use signing"));
    shell.run(&line).await.assert_exit(0);
    let setting = format!("OLLIN_METRICS_KEY_HASH={}", hex::encode(Sha256::digest(shell.read("metrics.key"))));
    assert!(shell.read("host-3/.env").contains(&setting));
    let config = shell.read("prometheus.yml");
    assert_eq!(config.matches(r#"["one.example:8080", "10.0.0.2:8080", "[fd00::3]:8080"]"#).count(), 2, "{config}");
    assert!(config.contains("\n#  - job_name: ollin-companion"), "{config}");

    shell.run(&format!("{line} --out second --set {setting}")).await.assert_exit(0);
    assert!(shell.read("second/host-1/.env").contains(&setting) && !shell.path("second/metrics.key").exists());
}

#[tokio::test]
async fn cluster_init_names_the_attesters_that_lack_a_separate_publisher() {
    let [own, other] = ["12", "34"].map(|byte| format!("0x{}", byte.repeat(32)));
    for (mut validator, warns) in [
        (json!({}), true),
        (json!({"publisher": []}), true),
        (json!({"publisher": own}), true),
        (json!({"publisher": other}), false),
    ] {
        validator["attester"] = json!(own);
        validator["feeRecipient"] = json!(RECIPIENT);
        let shell = OperatorShell::new();
        shell.write("keystore.json", json!({"schemaVersion": 1, "validators": [validator]}));
        let report = shell.run_json(&format!("{CLUSTER} {HOSTS} --use signing --keystore keystore.json")).await;
        assert_eq!(report["warnings"].to_string().contains("no separate publisher key for 1 attester (0x"), warns, "{report}");
    }
}
