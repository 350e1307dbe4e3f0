//! Builds the TLS configuration for connections between replicas. A peer's certificate must both be signed by the cluster's CA
//! and match the fingerprint in the membership.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ollin_planted::{Fault, planted};
use ollin_protocol::units::ReplicaId;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig, SignatureScheme, version};
use sha2::{Digest, Sha256};

use crate::pem_file::{PemError, PemFile};

/// The application protocol negotiated during the TLS handshake, which is HTTP/2.
const ALPN: &[u8] = b"h2";

/// An error from loading or using a replica's certificates or key.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read as PEM.
    #[error("{path} cannot be used")]
    Pem { path: PathBuf, source: PemError },
    #[error("key.pem does not fit {certificate}")]
    Pair { certificate: PathBuf, source: PemError },
    /// The certificates or the key were rejected by rustls.
    #[error("the replica's certificate and key cannot be used")]
    Rustls(#[from] rustls::Error),
    /// The CA certificate cannot be used as a trust root.
    #[error("ca.pem cannot be used as a root")]
    Root(#[from] rustls::server::VerifierBuilderError),
}

/// The SHA-256 hash of a DER-encoded certificate.
pub type Fingerprint = [u8; 32];

pub(crate) fn fingerprint(certificate: &CertificateDer<'_>) -> Fingerprint {
    Sha256::digest(certificate).into()
}

/// Returns the DNS name in a replica's certificate. It is derived from the replica's number, so the certificate stays valid when
/// the address changes.
pub fn server_name(replica: ReplicaId) -> String {
    format!("replica-{replica}.ollin.internal")
}

/// This replica's certificate and private key, with the cluster's CA certificates.
pub struct TlsIdentity {
    roots: Arc<RootCertStore>,
    certificate: CertificateDer<'static>,
    key: PrivateKeyDer<'static>,
    provider: Arc<CryptoProvider>,
}

impl TlsIdentity {
    /// Reads `ca.pem`, `cert.pem` and `key.pem`. Every authority in `ca.pem` is trusted, so that one can replace another.
    pub fn load(directory: &Path) -> Result<Self, TlsError> {
        let unusable = |name: &'static str| move |source| TlsError::Pem { path: directory.join(name), source };
        let read = |name: &'static str| PemFile::read(&directory.join(name)).map_err(unusable(name));
        let own = read("cert.pem")?;
        let certificate = own.first_certificate().map_err(unusable("cert.pem"))?;
        let key = read("key.pem")?.private_key().map_err(unusable("key.pem"))?;
        own.check_key(&key).map_err(|source| TlsError::Pair { certificate: directory.join("cert.pem"), source })?;
        let authorities = read("ca.pem")?;
        let roots = authorities.authorities().map_err(unusable("ca.pem"))?;
        own.warn_of_damage();
        authorities.warn_of_damage();
        let provider = Arc::new(crypto_provider());
        Ok(Self { roots: Arc::new(roots), certificate, key, provider })
    }

    pub fn fingerprint(&self) -> Fingerprint {
        fingerprint(&self.certificate)
    }

    pub(super) fn server(&self) -> Result<ServerConfig, TlsError> {
        let roots = Arc::clone(&self.roots);
        let verifier = WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(&self.provider)).build()?;
        let builder = ServerConfig::builder_with_provider(Arc::clone(&self.provider));
        let builder = builder.with_protocol_versions(&[&version::TLS13])?.with_client_cert_verifier(verifier);
        let mut config = builder.with_single_cert(vec![self.certificate.clone()], self.key.clone_key())?;
        config.alpn_protocols = vec![ALPN.to_vec()];
        Ok(config)
    }

    /// Builds a client configuration that accepts exactly one server certificate. It must be signed by the CA, match the dialled
    /// replica's name, and have the fingerprint `pin`.
    pub fn client(&self, pin: Fingerprint) -> Result<ClientConfig, TlsError> {
        let roots = Arc::clone(&self.roots);
        let webpki = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&self.provider)).build()?;
        let builder = ClientConfig::builder_with_provider(Arc::clone(&self.provider));
        let builder = builder.with_protocol_versions(&[&version::TLS13])?.dangerous();
        let builder = builder.with_custom_certificate_verifier(Arc::new(PinnedVerifier { webpki, pin }));
        let mut config = builder.with_client_auth_cert(vec![self.certificate.clone()], self.key.clone_key())?;
        config.alpn_protocols = vec![ALPN.to_vec()];
        Ok(config)
    }
}

/// A server certificate verifier that runs the standard WebPKI checks and then requires the pinned fingerprint.
#[derive(Debug)]
struct PinnedVerifier {
    webpki: Arc<WebPkiServerVerifier>,
    pin: Fingerprint,
}

impl ServerCertVerifier for PinnedVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let verified = self.webpki.verify_server_cert(certificate, intermediates, name, ocsp, now)?;
        if fingerprint(certificate) != self.pin && !planted(Fault::CertificateNotPinned) {
            return Err(CertificateError::ApplicationVerificationFailure.into());
        }
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.webpki.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.webpki.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}

#[expect(deprecated, reason = "the provider with post-quantum algorithms would add a second library of cryptography in C")]
pub(crate) fn crypto_provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}
