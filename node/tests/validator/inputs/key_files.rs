//! Tests that the commands name the cause if a certificate file or a key file was copied or saved wrongly.

use super::replica_shell;
use crate::host::OperatorShell;

fn free_port() -> u16 {
    ollin_ports::free_address().unwrap().port()
}

#[tokio::test]
async fn the_doctor_names_the_fault_in_each_certificate_file() {
    let endpoint = format!("http://127.0.0.1:{}", free_port());
    let shell = replica_shell()
        .with("ETHEREUM_HOSTS", &endpoint)
        .with("BLOB_FILE_STORE_URLS", &endpoint)
        .with("AZTEC_PORT", free_port())
        .with("AZTEC_ADMIN_PORT", free_port())
        .with("OLLIN_DATABASE_PORT", free_port())
        .with("OLLIN_PORTS_CERTIFICATE", "cluster/replica-1/ports-cert.pem")
        .with("OLLIN_PORTS_KEY", "cluster/replica-1/ports-key.pem");
    shell.run_json(&format!("cluster certificates --out cluster --replica 1=127.0.0.1:{}", free_port())).await;
    for name in ["cert.pem", "ports-cert.pem"] {
        let path = format!("cluster/replica-1/{name}");
        let (intact, authority, key) = (shell.read(&path), shell.read("cluster/ca.pem"), shell.read("cluster/ca-key.pem"));
        for (text, cause) in [
            (&intact[..200], "no complete END line"),
            (&format!("{}{authority}", &intact[200..]), "no complete BEGIN line"),
            (&format!("{authority}{intact}"), "wrong order"),
            (&key, "swapped"),
        ] {
            shell.write(&path, text);
            shell.run("doctor --json").await.assert_contains(name).assert_contains(cause);
        }
        shell.write(&path, intact);
    }
}

#[tokio::test]
async fn a_companion_says_that_its_authority_file_is_cut_off() {
    let shell = OperatorShell::new()
        .with("OLLIN_REPLICA_HOSTS", "127.0.0.1")
        .with("OLLIN_REPLICA_DATABASE_PORT", free_port())
        .with("OLLIN_DATABASE_NAME", "ollin-1f3a9c07")
        .with("OLLIN_PORTS_SECRET_FILE", "secret")
        .with("OLLIN_PORTS_AUTHORITY", "ca.pem");
    shell.write("secret", format!("node-1 {:032}", 1));
    shell.write("ca.pem", "-----BEGIN CERTIFICATE-----\nMIIB");
    shell.run("companion").await.assert_exit(1).assert_contains("OLLIN_PORTS_AUTHORITY").assert_contains("cut off");
}
