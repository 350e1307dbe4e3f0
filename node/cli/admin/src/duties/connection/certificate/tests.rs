use std::time::Duration;

use rustls::pki_types::pem::PemObject;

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
fn what_openssl_accepts_is_accepted_only_from_its_authority_for_its_name_and_in_its_time() {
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
fn only_an_authority_may_issue_a_certificate_of_version_1() {
    let verifier = trusting("root", Verification::Full);
    assert!(!accepts(&verifier, &["version-1-of-intermediate", "not-an-authority"], "localhost", NOW_S));
    assert!(!accepts(&verifier, &["version-1-of-intermediate"], "localhost", NOW_S));
    let of_the_system = ServerVerifier::new(Verification::Full, Vec::new(), vec![fixture("root")]);
    assert!(!accepts(&of_the_system, &["version-1"], "localhost", NOW_S));
}

#[test]
fn the_common_name_does_not_count_beside_a_list_of_names() {
    let verifier = trusting("root", Verification::Full);
    assert_eq!(["db.example", "localhost"].map(|host| accepts(&verifier, &["other-name"], host, NOW_S)), [true, false]);
}
