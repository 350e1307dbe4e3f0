//! Tests `ollin cluster init` with a folder of the official nodes' keystores, which list the same attesters.

use serde_json::{Value, json};

use super::{CLUSTER, HOSTS};
use crate::host::{OperatorShell, RECIPIENT};

fn key(byte: &str) -> String {
    format!("0x{}", byte.repeat(32))
}

fn entry(attester: impl Into<Value>, publisher: &str) -> Value {
    json!({ "attester": attester.into(), "publisher": key(publisher), "feeRecipient": RECIPIENT })
}

fn keystore(validators: &[Value]) -> Value {
    json!({ "schemaVersion": 2, "validators": validators })
}

/// Returns a shell whose folder `nodes` holds `keystores`, and the command that reads the folder.
fn prepare(keystores: &[Value]) -> (OperatorShell, String) {
    let shell = OperatorShell::new();
    (1..).zip(keystores).for_each(|(number, keystore)| shell.write(&format!("nodes/node-{number}.json"), keystore));
    shell.write("nodes/._node-1.json", "\0\u{5}Mac OS X");
    (shell, format!("{CLUSTER} {HOSTS} --use signing --keystore nodes"))
}

#[tokio::test]
async fn cluster_init_lists_each_attester_of_the_nodes_keystores_once_with_all_publishers() {
    let (one, two) = (key("1a"), key("2b"));
    let both = |publisher| keystore(&[entry([one.as_str(), &two], publisher)]);
    let with_default = |publisher| {
        let validators = [json!({ "attester": [one, two] })];
        json!({ "schemaVersion": 2, "validators": validators, "publisher": key(publisher), "feeRecipient": RECIPIENT })
    };
    let mut funded = both("32");
    funded["validators"][0]["fundingAccount"] = key("41").into();
    for (keystores, senders) in [
        (vec![both("31"), both("32"), both("33"), both("31")], 3),
        (vec![both("31"), keystore(&[entry(key("2B"), "32"), entry(one.as_str(), "33")])], 3),
        (vec![keystore(&[entry(one.as_str(), "31")]), both("32")], 2),
        (vec![with_default("31"), with_default("32")], 2),
        (vec![both("31"), funded], 3),
    ] {
        let (shell, line) = prepare(&keystores);
        let report = shell.run_json(&line).await;
        assert_eq!(report["publishers"].as_array().unwrap().len(), senders, "{keystores:?}");
        assert!(report["warnings"].to_string().contains("list each attester once") && !report.to_string().contains(".ollin-"));
        let replica = shell.with("KEY_STORE_DIRECTORY", "host-3/keys");
        assert_eq!(replica.run_json("keys list").await["attesters"].as_array().unwrap().len(), 2);
        assert_eq!(shell.read_json("nodes/node-2.json"), keystores[1]);
        assert!(
            std::fs::read_dir(shell.path(".")).unwrap().all(|file| !file
                .unwrap()
                .file_name()
                .to_string_lossy()
                .starts_with(".ollin"))
        );
        assert_eq!(shell.run_json(&format!("{line} --without-publishers --out without")).await["publishers"], json!([]));
    }
}

#[tokio::test]
async fn cluster_init_refuses_keystores_that_disagree_or_have_a_fault() {
    let first = keystore(&[entry(key("1a"), "31")]);
    for (field, value, cause) in [
        ("coinbase", json!(format!("0x{:040}", 7)), "different values of `coinbase`"),
        ("feeRecipient", json!(key("01")), "different values of `feeRecipient`"),
        ("publishers", json!(key("32")), "is not a field here"),
        ("publisher", json!("0x32"), "publisher"),
    ] {
        let mut second = first.clone();
        second["validators"][0][field] = value;
        let (shell, line) = prepare(&[first.clone(), second]);
        shell.refused(&line, "init").await.assert_contains("nodes/node-2.json").assert_contains(cause).assert_omits(&key("1a"));
        assert_eq!(std::fs::read_dir(shell.path(".")).unwrap().count(), 1);
    }
}
