//! Opens the certificate with which a replica identifies itself to a remote signer.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use alloy_primitives::{Address, B256, keccak256};
use ollin_consensus::certificates::{PemError, PemFile};
use ollin_http::Verification;
use ollin_text::limit;
use p12_keystore::error::Error as Pkcs12Error;
use p12_keystore::{KeyStore, Pkcs12ImportPolicy};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use zeroize::Zeroizing;

use super::diagnostics::LoadDiagnostics;
use super::value;
use crate::document::SignerAccess;
use crate::fault::{FieldLocation, KeystoreFault};
use crate::remote::{self, CertifiedClient, RemoteSigner};
use crate::signer_trust::trusting;
use crate::{CertificateValidity, KeystoreWarningCode};

const EXPECTED: &str = "a PKCS#12 file, or a PEM file with the certificate and its key";

/// A certificate, followed by its issuers, and the certificate's key.
type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

#[derive(Debug, thiserror::Error)]
enum CertificateError {
    #[error(transparent)]
    Pem(#[from] PemError),
    #[error("`certPass` is not its password: correct or add that field")]
    Password,
    #[error("it is binary, and cannot be read as PKCS#12 ({0}): export it again with `openssl pkcs12 -export`")]
    Pkcs12(Pkcs12Error),
    #[error("it holds no certificate with its key: export both with `openssl pkcs12 -export -in CERTIFICATE -inkey KEY`")]
    NoKey,
    #[error(transparent)]
    Client(#[from] reqwest::Error),
}

/// The certificates that one reading of the keystore has tried to open, by their path and the hash of their password. Thousands of
/// accounts may share one, and its fault is reported only once.
#[derive(Default)]
pub(super) struct OpenedCertificates(BTreeMap<(PathBuf, B256), Option<CertifiedClient>>);

impl SignerAccess {
    /// Returns the remote signer of `address`, with its certificate opened. Returns `None` if a fault has been recorded instead.
    pub(super) fn open(&self, place: &FieldLocation, address: Address, reading: &mut LoadDiagnostics) -> Option<RemoteSigner> {
        let (place, url) = (place.key("certPath"), reqwest::Url::parse(&self.remote_signer_url).ok()?);
        let fault = match (self.cert_path.as_deref().map(Path::new), self.cert_pass.as_deref()) {
            (None, None) => return Some(RemoteSigner { address, url, certified: None }),
            (None, Some(_)) => place.fault("is missing", EXPECTED, "name the file that `certPass` opens"),
            (Some(_), _) if url.scheme() != "https" => {
                let remedy = "a certificate is presented only over TLS, so write https:// in remoteSignerUrl";
                place.fault("is set", "no certificate for a URL with http://", remedy)
            }
            (Some(path), password) => {
                let password = password.unwrap_or_default();
                let key = (path.to_owned(), keccak256(password));
                let certified = reading.certificates.0.remove(&key).unwrap_or_else(|| open(&place, path, password, reading));
                reading.certificates.0.insert(key, certified.clone());
                return Some(RemoteSigner { address, url, certified: Some(certified?) });
            }
        };
        if !reading.faults.contains(&fault) {
            reading.fault(fault);
        }
        None
    }
}

impl OpenedCertificates {
    /// Forgets the certificates that could not be opened, so that their next use reports the fault again.
    pub(super) fn forget_faults(&mut self) {
        self.0.retain(|_, certified| certified.is_some());
    }
}

impl fmt::Debug for OpenedCertificates {
    /// Leaves the hashes out, because a password could be guessed from them.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "OpenedCertificates({})", self.0.len())
    }
}

fn open(place: &FieldLocation, path: &Path, password: &str, reading: &mut LoadDiagnostics) -> Option<CertifiedClient> {
    reading.stamps.add(path);
    let read = fs::metadata(path).and_then(|metadata| match metadata.is_file() {
        true => Ok((metadata, Zeroizing::new(ollin_text::read_bytes(path, limit::CERTIFICATE)?))),
        false => Err(std::io::Error::other("not a regular file")),
    });
    let unreadable = |error| place.fault(value::describe_unreadable(path, &error), EXPECTED, "check path and owner");
    let (metadata, bytes) = read.map_err(|error| reading.report_unreadable(unreadable(error))).ok()?;
    reading.warn_about_mode(path, &metadata);
    let identity = reading.ok_or_record(identity(path, &bytes, password).map_err(|error| invalid(place, path, &error)))?;
    // Wrong dates are no fault, because the replica must still start and sign with its other keys.
    let validity = CertificateValidity::of_chain("signer", &identity.0);
    let now = UnixTime::now().as_secs();
    if let Some(notice) = validity.and_then(|validity| validity.notice_at(now)) {
        let is_valid = validity.and_then(|validity| validity.fault_at(now)).is_none();
        let code = if is_valid { KeystoreWarningCode::CertificateExpires } else { KeystoreWarningCode::CertificateInvalid };
        reading.warn(code, format!("{notice}. Replace {}", path.display()));
    }
    let client = client(identity).map_err(|error| invalid(place, path, &error));
    Some(CertifiedClient { path: path.to_owned(), client: reading.ok_or_record(client)?, validity })
}

fn invalid(place: &FieldLocation, path: &Path, error: &CertificateError) -> KeystoreFault {
    place.fault(format!("is {}, which cannot be used", path.display()), EXPECTED, error.to_string())
}

fn identity(path: &Path, bytes: &[u8], password: &str) -> Result<Identity, CertificateError> {
    let pem = match PemFile::parse(path, bytes) {
        Err(PemError::Binary) => return pkcs12_identity(bytes, password),
        pem => pem?,
    };
    let (chain, key) = (pem.certificates()?, pem.private_key()?);
    pem.check_key(&key)?;
    Ok((chain, key))
}

fn pkcs12_identity(bytes: &[u8], password: &str) -> Result<Identity, CertificateError> {
    let store = KeyStore::from_pkcs12(bytes, password, Pkcs12ImportPolicy::Strict).map_err(|error| {
        if matches!(error, Pkcs12Error::MacError(_)) { CertificateError::Password } else { CertificateError::Pkcs12(error) }
    })?;
    let (_, entry) = store.private_key_chain().filter(|(_, entry)| !entry.certs().is_empty()).ok_or(CertificateError::NoKey)?;
    let chain = entry.certs().iter().map(|certificate| certificate.as_der().to_vec().into()).collect();
    Ok((chain, PrivateKeyDer::Pkcs8(entry.key().as_der().to_vec().into())))
}

/// Builds the HTTP client. It also trusts the certificate's issuers, because a signer's own certificate usually comes from the same
/// private authority.
fn client((chain, key): Identity) -> Result<reqwest::Client, CertificateError> {
    // The TLS library is not asked to parse the certificate, because it refuses X.509 version 1, which signers accept.
    let key = rustls::crypto::ring::sign::any_supported_type(&key).map_err(|_| PemError::KeyType)?;
    let tls = trusting(chain.iter().skip(1).cloned().collect(), Verification::Full)
        .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key))));
    Ok(remote::client_builder().tls_backend_preconfigured(tls).build()?)
}
