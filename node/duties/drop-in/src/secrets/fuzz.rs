//! A fuzz test for the parser of the secrets file.

use ollin_fuzz::Fuzz;

#[test]
fn no_file_yields_a_short_secret() {
    Fuzz::new("port-secrets").seeds([format!("a {0:032}\n# b\nc {0:0128}\n", 1).into_bytes()]).run(|bytes| {
        let text = String::from_utf8_lossy(bytes);
        assert!(super::parse(&text).into_iter().flatten().all(|(name, secret)| !name.is_empty() && secret.len() >= 32));
    });
}
