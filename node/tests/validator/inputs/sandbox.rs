//! Tests the messages about paths that the sandbox of a systemd unit restricts. The tests make mounts like those of systemd, in a
//! mount namespace of their own.

use tokio::process::Command;

use super::replica_shell;
use crate::host::OperatorShell;

/// Runs `ollin` after the shell commands in `mounts`, and returns all of its output.
async fn run_after(host: &OperatorShell, mounts: &str, line: &str) -> String {
    // The program is opened first, because the mounts may hide it.
    let script = format!("exec 3< \"$0\" 2>&1 && {mounts} && exec timeout 120 /proc/self/fd/3 {line}");
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--mount", "sh", "-c", &script, env!("CARGO_BIN_EXE_ollin")]).current_dir(host.path(""));
    let output = command.env_clear().envs(&host.variables).env("PATH", "/usr/bin:/bin").output().await.unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[tokio::test]
#[ignore = "needs unshare and mount namespaces"]
async fn a_restricted_path_is_reported_with_the_setting_of_the_unit() {
    let host = replica_shell().with("P2P_ENABLED", true).with("P2P_IP", "127.0.0.1").with("P2P_LISTEN_ADDR", "127.0.0.1");
    let host = host.with("P2P_PORT", 4).with("AZTEC_ADMIN_PORT", 3);
    for setting in ["DATA_DIRECTORY", "OLLIN_ANCHOR_DIRECTORY", "OLLIN_OUTLET_RECORD", "PEER_ID_PRIVATE_KEY_PATH"] {
        for (folder, remedy) in [("/mnt", "add it to ReadWritePaths="), ("/home", "ProtectHome=yes")] {
            let (host, mount) = (host.with(setting, format!("{folder}/a")), format!("mount -t tmpfs -o ro none {folder}"));
            for line in ["start --node --sequencer", "doctor"] {
                let output = run_after(&host, &mount, line).await;
                assert!(output.lines().any(|line| line.contains(setting) && line.contains(remedy)), "{setting}: {output}");
            }
        }
    }
    let output = run_after(&host, "mount -t tmpfs -o ro none /home", "keys list /home/ollin/keys").await;
    assert!(output.contains("ProtectHome=yes"), "{output}");
    let mount = "mkdir systemd-private-1 && mount --bind systemd-private-1 /var/tmp";
    let output = run_after(&host.with("DATA_DIRECTORY", "/var/tmp/data"), mount, "start --node --sequencer").await;
    assert!(output.contains("DATA_DIRECTORY is /var/tmp/data, but PrivateTmp=yes"), "{output}");
}
