//! A fuzz test for the parser of the secrets file.

use ollin_fuzz::Fuzz;

#[test]
fn a_fuzzed_secrets_file_never_yields_a_short_secret_or_an_empty_name() {
    Fuzz::new("port-secrets").seeds([format!("a {0:032}\n# b\nc {0:0128}\n", 1).into_bytes()]).run(|bytes| {
        let text = String::from_utf8_lossy(bytes);
        assert!(super::parse(&text).into_iter().flatten().all(|(name, secret)| !name.is_empty() && secret.len() >= 32));
    });
}
