//! Fuzzes the parsing of the configuration file, of the network's file and of environment variables.

use ollin_fuzz::Fuzz;

use crate::layer::fuzz::read_text;
use crate::network::NetworkFile;
use crate::setting::SETTINGS;
use crate::tests::{guide_environment, request};
use crate::{Environment, NodeConfig};

/// The API key that `guide_environment()` embeds in its L1 endpoint URL. The fuzz test checks that it is hidden when that URL is
/// displayed.
const SECRET: &str = "SECRETKEY";
const URL: &str = "//user:hunter2@rpc.example/v3/SECRETKEY";

/// Returns a TOML file with a line `key = "value"` for every setting. The value is the setting's default, or `x` if it has none.
fn file() -> String {
    let mut settings: Vec<(&str, &str)> = SETTINGS.iter().map(|setting| (setting.key, setting.default.unwrap_or("x"))).collect();
    settings.sort_unstable();
    settings.iter().map(|(key, value)| format!("{key} = \"{value}\"\n")).collect()
}

#[test]
fn a_fuzzed_config_file_yields_only_known_setting_keys() {
    let seeds = [file(), "[rpc]\nport = 80\n[log]\nlevel = 'info'\n".to_owned()].map(String::into_bytes);
    Fuzz::new("config-file").seeds(seeds).dictionary(&["[[", "\"\"\"", "= [\"a\",\"b\"]", "1979-05-27", "= 0x1f", "= nan"]).run(
        |bytes| {
            let (values, _) = read_text(&String::from_utf8_lossy(bytes));
            assert!(values.keys().all(|key| SETTINGS.iter().any(|setting| setting.key == *key)));
        },
    );
}

#[test]
fn a_fuzzed_network_file_never_changes_the_l1_chain_id() {
    let seed = r#"{"testnet": {"registryAddress": "0x1111111111111111111111111111111111111111", "l1ChainId": 11155111,
        "bootnodes": [], "blobFileStoreUrls": ["http://a"], "blockDurationMs": 1, "txPublicSetupAllowListExtend": ""}}"#;
    let mut environment = guide_environment();
    environment.insert("NETWORK".to_owned(), "testnet".to_owned());
    Fuzz::new("network-file").seeds([seed.as_bytes().to_vec()]).dictionary(&["null", "[\"", "\\u0000", "1e99", "enr:"]).run(
        |bytes| {
            let Ok(file) = NetworkFile::parse(bytes, "testnet", "the file".to_owned()) else { return };
            match NodeConfig::load_with(&request(), &environment, Some(&file)) {
                Ok(config) => assert_eq!(config.l1.unwrap().chain_id, 11_155_111),
                Err(error) => assert!(!error.faults.is_empty()),
            }
        },
    );
}

/// Checks that any environment yields either a valid configuration or a list of errors, and that the API key in an L1 endpoint's
/// URL is never displayed. Each line of the fuzz input is one variable, `NAME=value`.
#[test]
fn loading_a_fuzzed_environment_never_reveals_the_api_key_in_an_l1_url() {
    let text =
        |environment: &Environment| -> String { environment.iter().map(|(name, value)| format!("{name}={value}\n")).collect() };
    let names: Vec<String> = SETTINGS.iter().map(|setting| format!("{}=", setting.env)).collect();
    let words: Vec<&str> =
        names.iter().map(String::as_str).chain(["true", "-1", "::1", "https://", "99999999999", "\n"]).collect();
    Fuzz::new("environment").seeds([text(&guide_environment()).into_bytes()]).dictionary(&words).max_input_bytes(4096).run(
        |bytes| {
            let text = String::from_utf8_lossy(bytes);
            let pairs = text.lines().filter_map(|line| line.split_once('='));
            let environment: Environment = pairs
                // Drop `OLLIN_CONFIG`, because it would make the test read an arbitrary file.
                .filter(|(name, _)| *name != "OLLIN_CONFIG")
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect();
            let shown = match NodeConfig::load(&request(), &environment) {
                Ok(config) => config.print().to_owned(),
                Err(error) => {
                    assert!(!error.faults.is_empty());
                    error.faults.iter().map(ToString::to_string).collect()
                }
            };
            // The secret must be hidden only if it appears solely inside a URL in `ETHEREUM_HOSTS`. In another setting, such as a
            // port, it is shown like any other text.
            let hosts = environment.get("ETHEREUM_HOSTS").is_some_and(|hosts| hosts.contains(URL));
            let in_its_place = hosts && text.matches(SECRET).count() == 1;
            assert!(!in_its_place || !shown.contains(SECRET), "a secret in {shown}");
        },
    );
}
