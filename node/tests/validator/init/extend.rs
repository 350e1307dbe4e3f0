//! Tests `ollin cluster extend` on the folders that `ollin cluster init` writes.

use ollin_consensus::certificates::PemFile;

use super::{CLUSTER, HOSTS, OperatorShell, SEQUENCER, shell_with_keystore};

async fn initialized() -> OperatorShell {
    let shell = shell_with_keystore();
    let flags = "--use signing --keystore keystore.json --port-name ollin.example --set-on 2:OLLIN_LISTEN_ADDRESS=10.0.0.2";
    shell.run(&format!("{CLUSTER} {HOSTS} {flags}")).await.assert_exit(0);
    shell
}

/// Makes the folder one of release 0.5.0.
fn remove_description(shell: &OperatorShell) {
    ["cluster.toml", ".generated.json"].iter().for_each(|file| std::fs::remove_file(shell.path(file)).unwrap());
    ["keys", "all-hosts"].iter().for_each(|folder| std::fs::remove_dir_all(shell.path(folder)).unwrap());
}

fn certificate_has(shell: &OperatorShell, host: &str, name: &str) -> bool {
    let certificate = PemFile::read(&shell.path(host).join("cluster/ports-cert.pem")).unwrap().first_certificate().unwrap();
    String::from_utf8_lossy(&certificate).contains(name)
}

#[tokio::test]
async fn a_new_host_gets_the_files_of_the_replaced_one_without_its_identity_or_data() {
    let shell = initialized().await;
    std::fs::create_dir(shell.path("host-2/data")).unwrap();
    shell.write("host-2/data/log", "");
    let printed = shell.run("cluster extend --host four.example --replaces 2").await.assert_exit(0);
    printed.assert_contains("cluster replace 2 4").assert_contains("OLLIN_LISTEN_ADDRESS belongs to host-2");
    for file in ["cluster/secrets", "cluster/ca.pem", "keys/keystore.json", "admin.key", "start", "docker-compose.override.yml"] {
        assert_eq!(shell.read(&format!("host-4/{file}")), shell.read(&format!("host-2/{file}")), "{file}");
    }
    assert_eq!(shell.read("host-4/.env"), shell.read("host-1/.env").replace("OLLIN_REPLICA_ID=1", "OLLIN_REPLICA_ID=4"));
    assert_eq!(shell.read("host-4/cluster/key.pem"), shell.read("certificates/replica-4/key.pem"));
    assert!(!shell.path("host-4/data").exists() && !shell.path("host-4/cluster/ca-key.pem").exists());
    assert_eq!(
        ["four.example", "ollin.example", "one.example"].map(|name| certificate_has(&shell, "host-4", name)),
        [true, true, false]
    );
    assert_eq!(shell.read("node-2/companion/replica-hosts"), "one.example\n[fd00::3]\nfour.example\n");
    assert!(shell.read("start-host-4").ends_with("\n\nstart_replica four.example host-4 ollin ollin:latest\n"));
}

#[tokio::test]
async fn a_new_host_of_a_native_or_systemd_cluster_is_started_like_the_others() {
    for (flags, remote_folder, start_line) in [
        ("--use signing --keystore keystore.json --systemd".to_owned(), "/etc/ollin/cluster", "host-4 ollin\n"),
        (format!("{SEQUENCER} --systemd"), "/etc/ollin/cluster", "host-4 aztec-sequencer\n"),
        (SEQUENCER.to_owned(), "~/aztec-sequencer/cluster", "host-4 aztec-sequencer ollin:latest\n"),
    ] {
        let shell = shell_with_keystore();
        shell.run(&format!("{CLUSTER} {HOSTS} {flags}")).await.assert_exit(0);
        shell.run("cluster extend --host four.example").await.assert_exit(0).assert_contains(remote_folder);
        assert!(shell.read("start-host-4").ends_with(start_line), "{flags}");
        assert_eq!(shell.read("host-4/start"), shell.read("host-3/start"), "{flags}");
        assert_eq!(shell.path("host-4/docker-compose.yml").exists(), !flags.contains("--systemd"), "{flags}");
        if flags.contains("sequencer") {
            shell.refused("cluster extend --node node-3", "init").await.assert_contains("--use signing");
        }
    }
}

#[tokio::test]
async fn a_moved_host_keeps_its_key_and_its_names_and_a_later_node_uses_its_new_name() {
    let shell = initialized().await;
    let (key, secrets) = (shell.read("host-1/cluster/key.pem"), shell.read("host-3/cluster/secrets"));
    shell.run("cluster extend --host new.example --moves 1").await.assert_exit(0).assert_contains("move 1 new.example:7000");
    assert_eq!(shell.read("host-1/cluster/key.pem"), key);
    assert!(["new.example", "one.example", "ollin.example"].iter().all(|name| certificate_has(&shell, "host-1", name)));
    assert_eq!(shell.read_json("host-3/cluster/cluster.json")["replicas"][0]["address"], "new.example:7000");

    shell.run("cluster extend --node node-3").await.assert_exit(0);
    assert_eq!(shell.read("host-3/cluster/secrets"), secrets + &shell.read("node-3/companion/secret"));
    assert!(shell.read("node-3/companion/companion.env").contains("HOSTS=new.example,10.0.0.2,[fd00::3]\n"));
    assert!(shell.read("node-3/node.env").contains("VALIDATOR_HA_NODE_ID=node-3\n"));
}

#[tokio::test]
async fn a_refused_extension_names_its_cause_and_changes_nothing() {
    let shell = initialized().await;
    let before = shell.read("certificates/cluster.json");
    for (flags, cause) in [
        ("--host one.example", "has the address"),
        ("--host four.example --replaces 7", "no host-7"),
        ("--host four.example:5432", "would use port 5432"),
        ("--node node-1", "exists already"),
        ("--node node-3 --out host-1", "--out"),
    ] {
        shell.refused(&format!("cluster extend {flags}"), "init").await.assert_contains(cause);
    }
    assert!(shell.read("certificates/cluster.json") == before && !shell.path("host-4").exists());
}

#[tokio::test]
async fn a_move_names_the_settings_and_the_lists_that_may_have_an_old_address() {
    let shell = initialized().await;
    shell.write("node-1/companion/replica-hosts", "one.example\nearlier.example\n");
    let printed = shell.run("cluster extend --host 10.0.1.2 --moves 2").await.assert_exit(0);
    printed
        .assert_contains("OLLIN_LISTEN_ADDRESS is 10.0.0.2")
        .assert_contains("node-1/companion/replica-hosts differs")
        .assert_omits("node-2/companion/replica-hosts differs");
}

#[tokio::test]
async fn a_folder_of_an_earlier_release_without_its_nodes_is_extended_and_the_companions_are_not_forgotten() {
    let shell = initialized().await;
    remove_description(&shell);
    ["node-1", "node-2"].iter().for_each(|node| std::fs::remove_dir_all(shell.path(node)).unwrap());
    ["metrics.key", "prometheus.yml", "alerts.yml"].iter().for_each(|file| std::fs::remove_file(shell.path(file)).unwrap());
    shell.write("host-1/docker-compose.yml", "services: {}\n");
    let printed = shell.run("cluster extend --host four.example --replaces 1").await.assert_exit(0);
    printed.assert_contains("four.example to each companion's file").assert_contains("this release's docker-compose.yml");
}

#[tokio::test]
async fn a_new_cluster_keeps_the_operators_own_files_for_prometheus() {
    let shell = shell_with_keystore();
    let own_files = ["prometheus.yml", "alerts.yml", "metrics.key"];
    own_files.iter().for_each(|file| shell.write(file, "own"));
    let printed = shell.run(&format!("{CLUSTER} {HOSTS} --use signing --keystore keystore.json")).await.assert_exit(0);
    printed.assert_contains("metrics.key exists already");
    assert_eq!(own_files.map(|file| shell.read(file)), ["own"; 3]);
    assert!(!shell.read("host-1/.env").contains("OLLIN_METRICS_KEY_HASH"));
}

#[tokio::test]
async fn edits_by_hand_survive_and_reach_a_new_host() {
    let remove_record: fn(&OperatorShell) = |shell| std::fs::remove_file(shell.path(".generated.json")).unwrap();
    for (release, prepare) in [("0.6.0", remove_record), ("0.5.0", remove_description), ("this", |_| {})] {
        let shell = initialized().await;
        prepare(&shell);
        for host in ["host-1", "host-2", "host-3"] {
            shell.write(&format!("{host}/.env"), shell.read(&format!("{host}/.env")) + "LOG_LEVEL=warn\n");
            shell.write(&format!("{host}/cluster/secrets"), shell.read("node-1/companion/secret"));
            std::fs::rename(shell.path(host).join("keys/keystore.json"), shell.path(host).join("keys/renamed.json")).unwrap();
        }
        for flags in ["--host four.example", "--node node-3", "--host new.example:7002 --moves 1"] {
            shell.run(&format!("cluster extend {flags}")).await.assert_exit(0);
        }
        let secrets = shell.read("node-1/companion/secret") + &shell.read("node-3/companion/secret");
        for host in ["host-1", "host-4"] {
            assert!(shell.read(&format!("{host}/.env")).contains("LOG_LEVEL=warn"), "{release}");
            assert_eq!(shell.read(&format!("{host}/cluster/secrets")), secrets, "{release}");
            assert_eq!(
                ["keys/renamed.json", "keys/keystore.json"].map(|file| shell.path(host).join(file).exists()),
                [true, false]
            );
        }
        assert!(shell.read("host-1/.env").contains("OLLIN_CLUSTER_PORT=7002"), "{release}");
    }
}

#[tokio::test]
async fn a_new_host_follows_the_description_if_the_generated_folders_are_outdated_or_missing() {
    let shell = initialized().await;
    shell.write("all-hosts/secrets", shell.read("node-1/companion/secret"));
    shell.run("cluster extend --host four.example").await.assert_exit(0);
    assert_eq!(shell.read("host-4/cluster/secrets"), shell.read("all-hosts/secrets"));
    (1..=4).for_each(|id| std::fs::remove_dir_all(shell.path(&format!("host-{id}"))).unwrap());
    shell.run("cluster extend --host five.example").await.assert_exit(0);
    assert_eq!(shell.read("host-5/keys/keystore.json"), shell.read("keystore.json"));
}

#[tokio::test]
async fn a_replaced_host_stays_out_of_the_lists_of_a_folder_without_its_description_or_its_keys() {
    let remove_keys: fn(&OperatorShell) = |shell| std::fs::remove_dir_all(shell.path("keys")).unwrap();
    for prepare in [remove_keys, remove_description] {
        let shell = initialized().await;
        prepare(&shell);
        for flags in ["--host four.example --replaces 2", "--host five.example"] {
            shell.run(&format!("cluster extend {flags}")).await.assert_exit(0);
        }
        assert_eq!(shell.read("node-1/companion/replica-hosts"), "one.example\n[fd00::3]\nfour.example\nfive.example\n");
        assert!(shell.read("host-5/keys/keystore.json") == shell.read("keystore.json") && !shell.path("keys").exists());
    }
}
