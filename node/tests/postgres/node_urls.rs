//! Tests that the URLs and variables with which official nodes connect also work for the import.

use std::process::Command;

use crate::server::PostgresTestServer;
use crate::{database, said};

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/cli/node-table/fixtures/postgres");

fn fixture(name: &str) -> String {
    std::fs::read_to_string(format!("{FIXTURES}/{name}.pem")).unwrap()
}

/// Imports as the role `aztec`, from the folder of the certificates. Returns the command's output if it fails.
fn import(server: &PostgresTestServer, query: &str, variables: &[(&str, &str)]) -> Result<(), String> {
    let (directory, url) = (tempfile::tempdir().unwrap(), format!("{}?{query}", server.url("aztec")));
    let mut command = Command::new(env!("CARGO_BIN_EXE_ollin"));
    command.env_clear().envs(variables.iter().copied()).current_dir(FIXTURES);
    command.args(["duties", "import", "--from-postgres", &url, "--l1-chain-id", "31337", "--out"]);
    let output = command.arg(directory.path().join("duties.json")).output().unwrap();
    if output.status.success() { Ok(()) } else { Err(said(&output)) }
}

/// Imports with one faulty file at a time from a server that demands a client certificate.
fn assert_faults_of_files_are_named(server: &PostgresTestServer) {
    let file = tempfile::NamedTempFile::new().unwrap();
    let (path, root) = (file.path().to_str().unwrap(), fixture("root"));
    let stranger = rcgen::generate_simple_self_signed(Vec::new()).unwrap().cert.pem();
    for (query, text, cause) in [
        ("sslrootcert=FILE", &root[..200], "no complete END line"),
        ("sslrootcert=FILE", &format!("{}{stranger}", &root[200..]), "no complete BEGIN line"),
        ("sslrootcert=root.pem&sslcert=FILE&sslkey=key.pem", &format!("{stranger}{}", fixture("version-1")), "wrong order"),
        ("sslrootcert=root.pem&sslcert=key.pem&sslkey=FILE", &root, "swapped"),
        ("ssl=no-verify", "*\0:\0", "is ignored: line 1 is not text"),
    ] {
        std::fs::write(path, text).unwrap();
        let message = import(server, &query.replace("FILE", path), &[("PGPASSFILE", path)]).unwrap_err();
        assert!(message.contains(cause), "{cause}: {message}");
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_postgres_import_supports_official_node_tls_urls_and_x509_v1_certificates() {
    let server = database();
    server.execute("postgres", "ALTER ROLE aztec PASSWORD 'SwordFish'");
    let access = |rule: &str| format!("host all postgres 127.0.0.1/32 trust\n{rule}\n");
    let with_password = access("hostssl all aztec 127.0.0.1/32 scram-sha-256");
    let (certificate, key) = (fixture("version-1"), fixture("key"));
    server.reconfigure(&[("server.crt", &certificate), ("server.key", &key), ("pg_hba.conf", &with_password)], ("ssl", "on"));
    let password = ("PGPASSWORD", "SwordFish");
    for query in ["", "ssl=no-verify&pgbouncer=true", "sslmode=require&uselibpqcompat=true", "sslrootcert=root.pem"] {
        assert_eq!(import(&server, query, &[password]), Ok(()), "{query}");
    }
    assert_eq!(import(&server, "ssl=true", &[password, ("NODE_EXTRA_CA_CERTS", "root.pem")]), Ok(()));
    assert!(import(&server, "sslrootcert=other-root.pem", &[password]).unwrap_err().contains("certificate"));
    assert!(import(&server, "", &[("PGPASSWORD", "wrong")]).unwrap_err().contains("password authentication failed"));

    server.execute("postgres", "ALTER SYSTEM SET ssl_ca_file = 'root.crt'");
    let with_certificate = access("hostssl all aztec 127.0.0.1/32 trust clientcert=verify-ca");
    server.reconfigure(
        &[("root.crt", &fixture("root")), ("pg_hba.conf", &with_certificate)],
        ("ssl_max_protocol_version", "TLSv1.2"),
    );
    assert_eq!(import(&server, "sslrootcert=root.pem&sslcert=version-1.pem&sslkey=key.pem", &[]), Ok(()));
    assert!(import(&server, "sslrootcert=root.pem", &[]).is_err());
    assert_faults_of_files_are_named(&server);

    let without_tls = access("hostnossl all aztec 127.0.0.1/32 trust");
    server.reconfigure(&[("pg_hba.conf", &without_tls)], ("ssl_max_protocol_version", "TLSv1.3"));
    assert_eq!(import(&server, "", &[]), Ok(()));
    assert!(import(&server, "ssl=no-verify", &[]).is_err());
}
