//! Tests that the messages about lists in brackets and about unreadable files name the cause, and nothing else.

use std::path::Path;

use crate::setting::{SETTINGS, ValueKind};
use crate::tests::{guide_environment, request};
use crate::{CompanionRequest, CompanionSettings, ConfigError, Environment, LIST_REMEDY, NodeConfig};

fn refusals_of_file(path: &Path) -> [ConfigError; 2] {
    let environment = Environment::from([("OLLIN_CONFIG".to_owned(), path.display().to_string())]);
    [
        NodeConfig::load(&request(), &environment).unwrap_err(),
        CompanionSettings::load(&CompanionRequest::default(), &environment).unwrap_err(),
    ]
}

#[test]
fn every_list_setting_names_a_json_list_as_the_fault_and_hides_its_items() {
    let lists = SETTINGS.iter().filter(|setting| setting.form == ValueKind::List).map(|setting| setting.env);
    for name in lists.chain(["OLLIN_REPLICA_HOSTS"]) {
        for list in [r#"["Fish"]"#, r#"[ "a", "Fish", "c" ]"#, "['Fish']", r#"'["Fish"]'"#, r#""[\"Fish\"]""#, "[a,Fish]", "["] {
            let mut environment = guide_environment();
            environment.extend([("P2P_ENABLED".to_owned(), "true".to_owned()), (name.to_owned(), list.to_owned())]);
            let message = match name {
                "OLLIN_REPLICA_HOSTS" => CompanionSettings::load(&CompanionRequest::default(), &environment).unwrap_err(),
                _ => NodeConfig::load(&request(), &environment).unwrap_err(),
            }
            .to_string();
            assert!(message.contains(&format!("({name}) is a JSON list")) && message.contains(LIST_REMEDY), "{list}: {message}");
            assert!(!message.contains("Fish") && !message.contains("placeholder"), "{message}");
        }
    }
}

#[test]
fn a_settings_file_that_cannot_be_read_is_the_only_fault() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, bytes: &[u8]| {
        std::fs::write(folder.path().join(name), bytes).unwrap();
        folder.path().join(name)
    };
    for (path, cause) in [
        (file("syntax", b"[rpc\n"), "not TOML at line 1"),
        (file("twice", b"a = 1\na = 2\n"), "not TOML at line 2"),
        (file("address", format!("a = 0x{}\n", "5f".repeat(20)).as_bytes()), "in quotes"),
        (file("utf-16", b"a\0=\0"), "line 1 is not text"),
        (folder.path().join("missing"), "cannot be read"),
        (folder.path().to_owned(), "cannot be read"),
        ("/dev/zero".into(), "more than 1048576 bytes"),
    ] {
        for error in refusals_of_file(&path) {
            assert!(error.faults.len() == 1 && error.to_string().contains(cause), "{error}");
        }
    }
}

#[test]
fn an_address_that_toml_reads_as_a_number_gets_the_advice_to_quote_it() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, format!("l1.registry_address = 0x{:040}\n", 1)).unwrap();
    let [error, _] = refusals_of_file(file.path());
    assert!(error.to_string().contains("TOML reads it as a number"), "{error}");
}
