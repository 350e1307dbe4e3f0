use std::time::Duration;

use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};

use super::*;

/// A time in the year 2033, at which every fixture is valid.
const NOW_S: u64 = 2_000_000_000;

fn fixture(name: &str) -> CertificateDer<'static> {
    CertificateDer::from_pem_file(format!("{}/fixtures/postgres/{name}.pem", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

fn accepts(verifier: &ServerVerifier, chain: &[&str], host: &str, now_s: u64) -> bool {
    let chain: Vec<_> = chain.iter().map(|name| fixture(name)).collect();
    let now = UnixTime::since_unix_epoch(Duration::from_secs(now_s));
    verifier.verify_server_cert(&chain[0], &chain[1..], &host.try_into().unwrap(), &[], now).is_ok()
}

fn trusting(root: &str, verification: Verification) -> ServerVerifier {
    ServerVerifier::new(verification, vec![fixture(root)], Vec::new())
}

#[test]
fn a_legacy_server_certificate_is_checked_for_issuer_host_name_and_validity_period() {
    for (chain, root) in [
        (&["version-1"][..], "root"),
        (&["version-1-of-intermediate", "intermediate"], "root"),
        (&["common-name"], "root"),
        (&["self-signed"], "self-signed"),
    ] {
        let verifier = trusting(root, Verification::Full);
        assert!(accepts(&verifier, chain, "localhost", NOW_S) && accepts(&verifier, chain, "127.0.0.1", NOW_S), "{chain:?}");
        assert!(!accepts(&verifier, chain, "db.example", NOW_S) && !accepts(&verifier, chain, "192.0.2.1", NOW_S), "{chain:?}");
        assert!(!accepts(&verifier, chain, "localhost", 1) && !accepts(&verifier, chain, "localhost", 3 * NOW_S), "{chain:?}");
        assert!(accepts(&trusting(root, Verification::Authority), chain, "db.example", NOW_S), "{chain:?}");
        assert!(!accepts(&trusting("other-root", Verification::Authority), chain, "localhost", NOW_S), "{chain:?}");
    }
}

#[test]
fn an_x509_v1_certificate_must_chain_through_cas_to_a_configured_root() {
    let verifier = trusting("root", Verification::Full);
    assert!(!accepts(&verifier, &["version-1-of-intermediate", "not-an-authority"], "localhost", NOW_S));
    assert!(!accepts(&verifier, &["version-1-of-intermediate"], "localhost", NOW_S));
    let of_the_system = ServerVerifier::new(Verification::Full, Vec::new(), vec![fixture("root")]);
    assert!(!accepts(&of_the_system, &["version-1"], "localhost", NOW_S));
}

#[test]
fn the_common_name_is_ignored_if_a_certificate_has_subject_alt_names() {
    let verifier = trusting("root", Verification::Full);
    assert_eq!(["db.example", "localhost"].map(|host| accepts(&verifier, &["other-name"], host, NOW_S)), [true, false]);
}
