//! Tests that no message repeats a secret that was typed in the wrong place.

use serde_json::json;

use crate::host::{OperatorShell, RECIPIENT};

const SECRET: &str = "SwordFish";

#[tokio::test]
async fn secrets_in_arguments_or_environment_variables_never_appear_in_output() {
    let host = OperatorShell::new();
    for value in [
        "postgresql://aztec:SwordFish@127.0.0.1:1/ha",
        "aztec:p@ss/SwordFish@127.0.0.1:1/ha",
        "postgresql://127.0.0.1:1/ha?password=SwordFish",
        "http://127.0.0.1:1/v3/SwordFish",
        "PGPASSWORD=SwordFish",
    ] {
        for command in ["duties import", "duties verify --json", "keys check", "status --url", "start --config", "start --port"] {
            host.run(&format!("{command} {value}")).await.assert_omits(SECRET);
        }
        for (name, command) in [("DATA_DIRECTORY", "start"), ("LOG_LEVEL", "doctor --json"), ("OLLIN_DATABASE_NAME", "companion")]
        {
            host.with(name, value).run(command).await.assert_omits(SECRET);
        }
    }
}

#[tokio::test]
async fn an_invalid_argument_that_may_be_a_secret_is_reported_only_by_position() {
    let host = OperatorShell::new();
    for (line, shown) in [
        ("keys new SwordFish", "argument 3"),
        ("keys new --count=SwordFish", "argument 3"),
        ("keys check --password:SwordFish", "argument 3"),
        ("cluster create --family SwordFish", "argument 4"),
        ("SwordFish", "argument 1"),
        ("keys new --password=SwordFish", "'--password'"),
        ("keys new --count many", "'many'"),
        ("keys lisst", "'lisst'"),
    ] {
        host.run(line).await.assert_exit(2).assert_contains(shown).assert_omits(SECRET);
    }
    for line in ["swordfish", "duties swordfish", "keys swordfish winner thank year", "help swordfish"] {
        host.run(line).await.assert_exit(2).assert_contains("it may be a secret").assert_omits("swordfish");
    }
}

#[tokio::test]
async fn a_private_key_given_as_a_key_file_path_is_redacted() {
    let (host, key) = (OperatorShell::new(), "1f".repeat(32));
    let validator = json!({"attester": {"path": format!("0x{key}"), "password": "x"}, "feeRecipient": RECIPIENT});
    host.write("keys/keystore.json", json!({"schemaVersion": 1, "validators": [validator]}));
    host.run("keys check").await.assert_exit(3).assert_contains("looks like a key").assert_omits(&key);
}
