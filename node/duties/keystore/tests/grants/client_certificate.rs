//! Tests of a remote signer behind a TLS server that demands a client certificate. OpenSSL writes the files, as for an operator.

use std::assert_matches;
use std::path::Path;
use std::process::Command;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::*;

const MAKE_FILES: &str = r#"
set -e
new() { name=$1; shift; openssl req -x509 -noenc -subj "/CN=$name" -keyout "$name.key" -out "$name.crt" "$@"; }
ec='-newkey ec -pkeyopt ec_paramgen_curve:P-256'
leaf='-addext basicConstraints=critical,CA:FALSE -addext subjectAltName=IP:127.0.0.1'
new ca $ec
new stranger $ec $leaf
new server $ec $leaf -CA ca.crt -CAkey ca.key
new client -newkey rsa:2048 $leaf -CA ca.crt -CAkey ca.key
bundle() { out=$1 password=$2; shift 2; openssl pkcs12 -export -in client.crt -certfile ca.crt -out "$out" -passout "pass:$password" "$@"; }
bundle client.p12 pässword -inkey client.key
bundle open.p12 '' -inkey client.key
bundle old.pfx secret -inkey client.key -keypbe PBE-SHA1-3DES -certpbe PBE-SHA1-3DES -macalg sha1
bundle keyless.p12 secret -nokeys
head -c 900 client.p12 > cut.p12
cat client.key client.crt ca.crt > client.pem
openssl pkcs12 -in client.p12 -passin pass:pässword -noenc | sed 's/$/\r/' > converted.pem
openssl pkcs12 -in client.p12 -passin pass:pässword -passout pass:secret -out encrypted.pem
cat stranger.key stranger.crt ca.crt > stranger.pem
cat stranger.key client.crt > mixed.pem
"#;

fn make_files() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let made = Command::new("sh").args(["-c", MAKE_FILES]).current_dir(&directory).output().unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    directory
}

/// Starts a TLS server in front of `signer`, and returns its URL.
async fn demand_certificate(files: &Path, signer: &VaryingSigner) -> String {
    let certificate = |name| CertificateDer::from_pem_file(files.join(name)).unwrap();
    let (provider, mut roots) = (Arc::new(ollin_http::crypto_provider()), RootCertStore::empty());
    roots.add(certificate("ca.crt")).unwrap();
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), Arc::clone(&provider)).build().unwrap();
    let tls = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let key = PrivateKeyDer::from_pem_file(files.join("server.key")).unwrap();
    let tls = tls.with_client_cert_verifier(verifier).with_single_cert(vec![certificate("server.crt")], key).unwrap();
    let (acceptor, listener) = (TlsAcceptor::from(Arc::new(tls)), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let (url, behind) = (format!("https://{}", listener.local_addr().unwrap()), signer.url.replace("http://", ""));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (accepted, mut signer) = (acceptor.accept(stream), TcpStream::connect(&behind).await.unwrap());
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut accepted.await?, &mut signer).await });
        }
    });
    url
}

fn account(url: &str, file: &Path, password: Option<&str>) -> Value {
    let mut account = json!({"address": ATTESTER.to_string(), "remoteSignerUrl": url, "certPath": file});
    account.as_object_mut().unwrap().extend(password.map(|password| ("certPass".to_owned(), json!(password))));
    account
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_signer_that_demands_a_certificate_signs_for_a_pkcs12_or_pem_file_but_not_for_a_stranger() {
    let (world, files, signer) = (KeystoreFixture::created().await, make_files(), VaryingSigner::start(KEY_0).await);
    let url = demand_certificate(files.path(), &signer).await;
    let sign = async |file: &str, password: Option<&str>, slot: u64| {
        let path = keystore_file(&world.directory, &account(&url, &files.path().join(file), password));
        let keystore = Keystore::load(&path).unwrap().bind(ReplicaId::new(1), CHAIN, ROLLUP, None);
        let (slot, votes) = (Slot::new(slot), vec![0]);
        let payload = DutyPayload::SlashingVote(SlashingVote { chain_id: CHAIN, verifying_contract: ROLLUP, votes, slot });
        let duties = vec![Duty { attester: ATTESTER, slot, kind: DutyKind::SlashingVote }];
        let grant = world.log.claim(vec![ClaimRequest { duties, payload }], deadline()).await.unwrap().remove(0).unwrap();
        keystore.sign(grant, deadline()).await
    };
    assert_matches!(sign("stranger.pem", None, 10).await, Err(SignError::NoAnswer { .. }));
    assert_eq!(signer.asked.load(Ordering::SeqCst), 0);
    let accepted = [
        ("client.p12", Some("pässword")),
        ("open.p12", None),
        ("old.pfx", Some("secret")),
        ("client.pem", None),
        ("converted.pem", None),
    ];
    for ((file, password), slot) in accepted.into_iter().zip(10..) {
        sign(file, password, slot).await.expect(file);
    }
    assert_eq!(signer.asked.load(Ordering::SeqCst), 5);
    world.log.shutdown().await;
}

#[test]
fn an_unusable_client_certificate_is_refused_with_its_fault_and_without_its_password() {
    let (files, url) = (make_files(), "https://127.0.0.1:1");
    let with = |file: &str, password| account(url, &files.path().join(file), password);
    for (account, words) in [
        (with("client.p12", Some("hunter2")), "`certPass` is not its password"),
        (with("client.p12", None), "`certPass` is not its password"),
        (with("keyless.p12", Some("secret")), "no certificate with its key"),
        (with("cut.p12", Some("hunter2")), "cannot be read as PKCS#12"),
        (with("encrypted.pem", Some("hunter2")), "encrypted with a password"),
        (with("client.crt", None), "expected a private key"),
        (with("mixed.pem", None), "belongs to another certificate"),
        (with("missing.p12", None), "check path and owner"),
        (with("", None), "not a regular file"),
        (account("http://127.0.0.1:1", &files.path().join("client.pem"), None), "write https://"),
        (json!({"address": ATTESTER.to_string(), "remoteSignerUrl": url, "certPass": "hunter2"}), "certPath is missing"),
    ] {
        let refusal = Keystore::load(&keystore_file(&files, &account)).unwrap_err().to_string();
        assert!(refusal.contains("has 1 fault") && refusal.contains(words) && !refusal.contains("hunter2"), "{refusal}");
    }
}
