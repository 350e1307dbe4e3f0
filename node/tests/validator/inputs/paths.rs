//! Tests the commands with paths that no shell has expanded, or that are not on this host.

use super::replica_shell;
use crate::host::OperatorShell;

const UNEXPANDED: &str = "no shell has expanded it";

#[tokio::test]
async fn a_mistaken_backup_path_is_refused_even_if_an_earlier_backup_left_its_folder() {
    let host = replica_shell();
    for (folder, cause) in
        [("~", UNEXPANDED), ("~ollin", UNEXPANDED), ("$HOME", UNEXPANDED), ("s3://bucket", "a URL"), ("nas:", "another host")]
    {
        host.write(&format!("{folder}/old/CURRENT"), "");
        for path in [format!("{folder}/new"), format!("{folder}/old")] {
            host.run(&format!("archive save {path}")).await.assert_exit(2).assert_contains(cause).assert_contains(&path);
        }
    }
    host.run("archive save sftp://ollin:swordfish@nas/new").await.assert_exit(2).assert_omits("swordfish");
    host.refused("archive save ./~/other", "no_archive").await.assert_omits(UNEXPANDED);
}

#[tokio::test]
async fn a_mistaken_input_is_explained_and_keeps_the_commands_own_error() {
    let host = OperatorShell::new();
    host.refused("archive save backup --data-directory ~/data", "no_archive").await.assert_contains(UNEXPANDED);
    host.with("DATA_DIRECTORY", "\"~/data\"").refused("archive save backup", "no_archive").await.assert_contains(UNEXPANDED);
    host.refused("sequencer status --key-store-directory ~/keys", "setting").await.assert_contains(UNEXPANDED);
    host.refused("sequencer status --key-store-directory=", "setting").await;
    let verified = host.run("duties verify ~/audit --json").await.assert_exit(1);
    assert_eq!(verified.assert_contains(UNEXPANDED).json()["error"]["code"], "failed");
    assert!(!host.path("~").exists());
}

#[tokio::test]
async fn a_mistaken_path_in_the_flag_of_a_setting_is_refused() {
    let host = replica_shell();
    for line in [
        "start --data-directory",
        "start --key-store-directory",
        "start --cluster-directory",
        "start --p2p-enabled --p2p.peerIdPrivateKeyPath",
        "companion --authority",
        "companion --secret-file",
    ] {
        host.run(&format!("{line} ~/a --print-config")).await.assert_exit(1).assert_contains(UNEXPANDED);
    }
}
