//! Tests how `ollin` handles settings with the typical defects of env files, Kubernetes and copy and paste, such as quotes and
//! empty values.

#![allow(clippy::unwrap_used, reason = "tests, helpers included")]

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::Command;

const SETTINGS: [(&str, &str); 7] = [
    ("DATA_DIRECTORY", "/data"),
    ("KEY_STORE_DIRECTORY", "/keys"),
    ("OLLIN_CLUSTER_DIRECTORY", "/cluster"),
    ("OLLIN_REPLICA_ID", "1"),
    ("ETHEREUM_HOSTS", "http://l1.example"),
    ("L1_CONSENSUS_HOST_URLS", "http://beacon.example"),
    ("REGISTRY_CONTRACT_ADDRESS", "0x5fbdb2315678afecb367f032d93f642f64180aa3"),
];
const PRINT: [&str; 2] = ["start", "--print-config"];

fn ollin(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ollin"));
    command.args(arguments).env_clear().envs(SETTINGS);
    command
}

#[track_caller]
fn says(command: &mut Command, code: i32, words: &str) -> String {
    let output = command.output().unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.code() == Some(code) && said.contains(words), "{}, expected {words:?}: {said}", output.status);
    said
}

#[test]
fn quotes_around_environment_values_are_stripped() {
    let plain = says(&mut ollin(&PRINT), 0, r#"data_directory = "/data""#);
    for quote in ['"', '\''] {
        let quoted = SETTINGS.into_iter().chain([("P2P_IP", "")]).map(|(name, value)| (name, format!("{quote}{value}{quote}")));
        says(ollin(&PRINT).envs(quoted), 0, &plain);
    }
}

#[test]
fn subcommands_strip_quotes_from_variables_and_treat_empty_variables_as_unset() {
    let directory = tempfile::tempdir().unwrap();
    let here = |arguments: &[&str], keys: &str| {
        let mut command = ollin(arguments);
        command.current_dir(&directory).env("KEY_STORE_DIRECTORY", keys);
        command
    };
    says(&mut here(&["keys", "new", "--fee-recipient", &format!("0x{:064x}", 1)], ""), 0, "Write these words down");
    for keys in ["\"keys\"", "'keys'", "", "\"\""] {
        says(&mut here(&["keys", "check"], keys), 0, "is valid");
        says(&mut here(&["keys", "list"], keys), 0, "attester");
    }
    let mut status = here(&["sequencer", "status"], "\"missing\"");
    says(status.env("ETHEREUM_HOSTS", "\"http://a.example\",'http://b.example'"), 1, "the keystore missing cannot");
    says(ollin(&["duties", "import"]).env("OLLIN_FROM_POSTGRES", "\"\""), 2, "<FILE>");
}

#[test]
fn a_malformed_environment_value_is_refused_with_the_reason() {
    for (name, value, cause) in [
        ("DATA_DIRECTORY", "~/data", "no shell has expanded it"),
        ("DATA_DIRECTORY", "$HOME/data", "no shell has expanded it"),
        ("KEY_STORE_DIRECTORY", "/home/${USER}/keys", "no shell has expanded it"),
        ("DATA_DIRECTORY", "\"/data", "a quote"),
        ("DATA_DIRECTORY", "“/data”", "a quote"),
        ("OLLIN_ANCHOR_DIRECTORY", "\u{200b}/dev/shm/ollin", "U+200B"),
        ("OLLIN_OUTLET_RECORD", "/data/outlet;", "`;`"),
        ("DATA_DIRECTORY", "\"/data\" # the volume", "no comment"),
        ("ETHEREUM_SLOT_DURATION", "1   # seconds", "no comment"),
        ("AZTEC_PORT", "tcp://10.96.14.7:8080", "enableServiceLinks: false"),
    ] {
        says(ollin(&PRINT).env(name, value), 1, cause);
    }
}

#[test]
fn commands_refuse_an_output_path_in_typographic_quotes() {
    let directory = tempfile::tempdir().unwrap();
    let commands: [&[&str]; 3] = [&["keys", "new"], &["cluster", "certificates"], &["duties", "export"]];
    for command in commands {
        says(ollin(command).current_dir(&directory).args(["--out", "“/volume”"]), 2, "a quote");
    }
}

#[test]
fn an_existing_data_directory_is_accepted_despite_a_suspicious_name() {
    let directory = tempfile::tempdir().unwrap();
    for name in ["\"/data\"", "~/data", "data # the volume", "“/data”"] {
        std::fs::create_dir_all(directory.path().join(name)).unwrap();
        let printed = says(ollin(&PRINT).current_dir(&directory).env("DATA_DIRECTORY", name), 0, "data_directory");
        assert_eq!(printed.parse::<toml::Table>().unwrap()["data_directory"].as_str(), Some(name));
    }
}

#[test]
fn an_unsupported_flag_of_the_official_node_is_refused_with_advice() {
    for (line, advice) in [
        ("start --node --sync-mode snapshot", "Ollin has no such setting: leave it out"),
        ("doctor --snapshots-urls=https://a.example", "Ollin has no such setting: leave it out"),
        ("start --node --pxe", "a program that Ollin does not replace"),
        ("start --proverNode.maxJobs 1", "a program that Ollin does not replace"),
        ("start --l1-consensus-host-api-keys x", "set L1_CONSENSUS_HOST_API_KEYS"),
        ("start --sequencer.coinbase x", "set the official variable"),
        ("start --sequencer --fisherman-mode", "only if nobody else signs"),
        ("start --sequencer.disableValidator=true", "only if nobody else signs"),
        ("start --sequencer.haSigningEnabled true", "only if nobody else signs"),
        ("start --p2p-enabled true", "--p2p-enabled=true"),
    ] {
        says(&mut ollin(&Vec::from_iter(line.split(' '))), 2, advice);
    }
}

#[test]
fn a_variable_that_is_not_utf_8_is_ignored_unless_it_is_a_setting() {
    let latin = OsStr::from_bytes(b"/caf\xe9");
    says(ollin(&PRINT).env("OLDPWD", latin).env(latin, "1"), 0, "data_directory");
    assert!(says(ollin(&PRINT).env("DATA_DIRECTORY", latin), 1, "expected text in UTF-8").contains("DATA_DIRECTORY"));
}

#[test]
fn command_output_redacts_values_that_look_like_private_keys() {
    let key = &format!("0x{}", "1f".repeat(32));
    let hides = |command: &mut Command, code| assert!(!says(command, code, "looks like a key").contains("1f1f"));
    hides(&mut ollin(&["start", "--node", key]), 2);
    hides(&mut ollin(&["start", "--print-config", "--key-store-directory", key]), 1);
    hides(&mut ollin(&["duties", "verify", "--json", key]), 1);
    for name in ["KEY_STORE_DIRECTORY", "REGISTRY_CONTRACT_ADDRESS", "LOG_LEVEL", "OLLIN_CONFIG"] {
        hides(ollin(&PRINT).env(name, key), 1);
    }
    for command in [&["keys", "check"][..], &["keys", "list", "--json"], &["sequencer", "status"]] {
        hides(ollin(command).env("KEY_STORE_DIRECTORY", key), 1);
    }
    assert!(!says(ollin(&["sequencer", "--help"]).env("L1_CHAIN_ID", key), 0, "L1_CHAIN_ID").contains("1f1f"));
}

#[test]
fn command_output_redacts_mnemonics() {
    let words = "legal winner thank year wave sausage worth useful legal winner thank yellow";
    let hides = |command: &mut Command, code| assert!(!says(command, code, "looks like a key").contains("winner"));
    hides(&mut ollin(&["keys", "check", "--json", words]), 1);
    hides(&mut ollin(&["keys", "new", words]), 2);
    hides(&mut ollin(&["keys", "new", &format!("--count={words}")]), 2);
    hides(ollin(&["keys", "list"]).env("KEY_STORE_DIRECTORY", format!("'{words}'")), 1);
    hides(ollin(&PRINT).env("REGISTRY_CONTRACT_ADDRESS", words), 1);
}

#[test]
fn duties_verify_follows_a_byte_order_mark() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let verdict = |path: &Path, bytes: &[u8]| {
        std::fs::write(path, bytes).unwrap();
        format!("{:?}", ollin(&["duties", "verify"]).arg(path).output().unwrap())
    };
    assert_eq!(verdict(file.path(), "\u{feff}{}".as_bytes()), verdict(file.path(), b"{}"));
    assert_eq!(verdict(file.path(), b"\xff\xfe{\0}\0"), verdict(file.path(), b"{}"));
    assert!(verdict(file.path(), b"{\0}\0").contains("line 1 is not text"));
    assert!(format!("{:?}", ollin(&["duties", "verify", "/dev/zero"]).output().unwrap()).contains("64 MiB"));
}
