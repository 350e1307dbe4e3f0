//! Verifies the certificate of a server that the official nodes use too, which is PostgreSQL or a remote signer.
//!
//! The usual recipes give certificates that OpenSSL accepts, and with it the official nodes, but that rustls refuses. They have
//! X.509 version 1, or are their own authority, or name the host only in the common name. The first two kinds are accepted here
//! only from an authority that the operator named.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use webpki::RawPublicKeyEntity;
use x509_cert::der::oid::db::rfc4519::COMMON_NAME;
use x509_cert::der::{Decode, Encode};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{BasicConstraints, KeyUsage, NameConstraints, SubjectAltName};
use x509_cert::{Certificate, Version};

/// The maximum number of intermediate authorities above a certificate of version 1.
const MAX_INTERMEDIATES: usize = 4;

/// The extent to which the server's certificate is verified.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verification {
    None,
    /// A trusted authority must have issued the certificate, for any name.
    Authority,
    /// A trusted authority must have issued the certificate for the host in the URL.
    #[default]
    Full,
}

#[derive(Debug)]
pub struct ServerVerifier {
    verification: Verification,
    /// All trusted authorities.
    roots: RootCertStore,
    /// The trusted authorities that the operator named.
    own_roots: Vec<Certificate>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerVerifier {
    /// Creates a verifier that trusts the authorities that the operator named (`own`), and those of the `system`.
    pub fn new(verification: Verification, own: Vec<CertificateDer<'static>>, system: Vec<CertificateDer<'static>>) -> Self {
        let own_roots = own.iter().filter_map(|root| Certificate::from_der(root).ok()).collect();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(own.into_iter().chain(system));
        Self { verification, roots, own_roots, algorithms: crate::crypto_provider().signature_verification_algorithms }
    }

    fn verify_authority(
        &self,
        server: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let usual = ParsedCertificate::try_from(server).and_then(|parsed| {
            verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, self.algorithms.all)
        });
        usual.or_else(|error| match Certificate::from_der(server) {
            Ok(server) if self.own_roots.contains(&server) && is_current(&server, now) => Ok(()),
            Ok(server) if server.tbs_certificate().version() == Version::V1 => self.verify_version_1(server, intermediates, now),
            Ok(_) | Err(_) => Err(error),
        })
    }

    /// Follows the chain, in the order in which the server sent it, up to an authority that the operator named.
    fn verify_version_1(&self, server: Certificate, intermediates: &[CertificateDer<'_>], now: UnixTime) -> Result<(), Error> {
        let mut above = intermediates.iter().map_while(|issuer| Certificate::from_der(issuer).ok());
        let mut subject = server;
        for depth in 0..=MAX_INTERMEDIATES {
            if !is_current(&subject, now) {
                return Err(CertificateError::Expired.into());
            }
            // A root of version 1 cannot say that it is an authority. The operator has said so by naming it.
            let is_root = |root: &Certificate| root.tbs_certificate().version() == Version::V1 || may_issue(root, depth);
            if self.own_roots.iter().any(|root| is_root(root) && is_current(root, now) && self.has_signed(root, &subject)) {
                return Ok(());
            }
            let Some(issuer) = above.next().filter(|issuer| may_issue(issuer, depth) && self.has_signed(issuer, &subject)) else {
                break;
            };
            subject = issuer;
        }
        Err(CertificateError::UnknownIssuer.into())
    }

    fn has_signed(&self, issuer: &Certificate, subject: &Certificate) -> bool {
        let key = issuer.tbs_certificate().subject_public_key_info().to_der();
        let (Ok(key), Ok(signed)) = (key, subject.tbs_certificate().to_der()) else { return false };
        issuer.tbs_certificate().subject() == subject.tbs_certificate().issuer()
            && is_signature(&key.into(), self.algorithms.all, &signed, subject.signature().raw_bytes())
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        server: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.verification != Verification::None {
            self.verify_authority(server, intermediates, now)?;
        }
        if self.verification == Verification::Full {
            verify_host(server, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        server: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let of_scheme = self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
        let algorithms = of_scheme.map_or(&[][..], |(_, algorithms)| algorithms);
        let is_valid = is_signature(&public_key(server)?, algorithms, message, signed.signature());
        is_valid.then(HandshakeSignatureValid::assertion).ok_or(CertificateError::BadSignature.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        server: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(message, &public_key(server)?, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Verifies that the certificate is for the host. Most releases of node-postgres check any IP address against the name
/// `localhost`. That is accepted here for a loopback address.
fn verify_host(server: &CertificateDer<'_>, host: &ServerName<'_>) -> Result<(), Error> {
    let is_loopback = matches!(host, ServerName::IpAddress(address) if std::net::IpAddr::from(*address).is_loopback());
    let localhost = ServerName::try_from("localhost").ok().filter(|_| is_loopback);
    verify_name(server, host).or_else(|error| localhost.and_then(|name| verify_name(server, &name).ok()).ok_or(error))
}

fn verify_name(server: &CertificateDer<'_>, name: &ServerName<'_>) -> Result<(), Error> {
    let by_common_name = || Certificate::from_der(server).is_ok_and(|server| has_common_name(&server, name));
    match ParsedCertificate::try_from(server).map(|parsed| verify_server_name(&parsed, name)) {
        Ok(Ok(())) => Ok(()),
        _ if by_common_name() => Ok(()),
        Ok(Err(error)) => Err(error),
        Err(_) => Err(CertificateError::NotValidForName.into()),
    }
}

/// Checks whether the certificate's common name is the host's name. The common name counts only if the certificate lists no host
/// names of its own.
fn has_common_name(server: &Certificate, name: &ServerName<'_>) -> bool {
    let (ServerName::DnsName(name), Ok(listed)) = (name, server.tbs_certificate().get_extension::<SubjectAltName>()) else {
        return false;
    };
    if listed.is_some_and(|(_, names)| names.0.iter().any(|name| matches!(name, GeneralName::DnsName(_)))) {
        return false;
    }
    let name: &str = name.as_ref();
    let wildcard = name.split_once('.').filter(|(_, domain)| domain.contains('.')).map(|(_, domain)| format!("*.{domain}"));
    let attributes = server.tbs_certificate().subject().iter();
    attributes.filter(|attribute| attribute.oid == COMMON_NAME).any(|common| {
        std::iter::once(name).chain(wildcard.as_deref()).any(|name| common.value.value().eq_ignore_ascii_case(name.as_bytes()))
    })
}

/// Checks whether a certificate is that of an authority that may have `depth` other authorities below it. An authority with name
/// constraints is refused, because they are not evaluated here.
fn may_issue(issuer: &Certificate, depth: usize) -> bool {
    let issuer = issuer.tbs_certificate();
    let (Ok(Some((_, basic))), Ok(usage), Ok(None)) = (
        issuer.get_extension::<BasicConstraints>(),
        issuer.get_extension::<KeyUsage>(),
        issuer.get_extension::<NameConstraints>(),
    ) else {
        return false;
    };
    let allows_depth = basic.path_len_constraint.is_none_or(|longest| depth <= usize::from(longest));
    basic.ca && allows_depth && usage.is_none_or(|(_, usage)| usage.key_cert_sign())
}

fn is_current(certificate: &Certificate, now: UnixTime) -> bool {
    let validity = certificate.tbs_certificate().validity();
    (validity.not_before.to_unix_duration().as_secs()..=validity.not_after.to_unix_duration().as_secs()).contains(&now.as_secs())
}

fn public_key(certificate: &CertificateDer<'_>) -> Result<SubjectPublicKeyInfoDer<'static>, Error> {
    ParsedCertificate::try_from(certificate).map(|parsed| parsed.subject_public_key_info()).or_else(|error| {
        let key =
            Certificate::from_der(certificate).and_then(|parsed| parsed.tbs_certificate().subject_public_key_info().to_der());
        key.map(SubjectPublicKeyInfoDer::from).map_err(|_| error)
    })
}

fn is_signature(
    key: &SubjectPublicKeyInfoDer<'_>,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let Ok(key) = RawPublicKeyEntity::try_from(key) else { return false };
    algorithms.iter().any(|algorithm| key.verify_signature(*algorithm, message, signature).is_ok())
}
