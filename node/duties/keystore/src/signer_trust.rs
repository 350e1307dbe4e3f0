//! Decides which certificates of remote signers are trusted. The rules are those of an official node.

use std::error::Error;
use std::io;
use std::path::Path;
use std::sync::Arc;

use ollin_consensus::certificates::PemFile;
use ollin_http::{ServerVerifier, Verification};
use rustls::client::WantsClientCert;
use rustls::pki_types::CertificateDer;
use rustls::{CertificateError, ClientConfig, ConfigBuilder};

/// The variable that names a PEM file of certificates, which are trusted besides the system's authorities.
pub const EXTRA_AUTHORITIES: &str = "NODE_EXTRA_CA_CERTS";

/// The reason why a signer's certificate is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Distrust {
    #[error("it has expired, or is not valid yet")]
    Dates,
    #[error("it is for another name than the URL has")]
    Name,
    #[error("it is neither in the file of {EXTRA_AUTHORITIES}, nor from an authority of that file or of the system")]
    Authority,
}

impl Distrust {
    /// Finds the refusal of a certificate among the causes of `error`.
    pub(crate) fn causing(error: &(dyn Error + 'static)) -> Option<Self> {
        if let Some(rustls::Error::InvalidCertificate(fault)) = error.downcast_ref() {
            return Some(Self::of(fault));
        }
        // An IO error does not give the error that it wraps as its source.
        match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
            Some(wrapped) => Self::causing(wrapped),
            None => Self::causing(error.source()?),
        }
    }

    const fn of(fault: &CertificateError) -> Self {
        let has_expired = matches!(fault, CertificateError::Expired | CertificateError::ExpiredContext { .. });
        if has_expired || matches!(fault, CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. }) {
            Self::Dates
        } else if matches!(fault, CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }) {
            Self::Name
        } else {
            Self::Authority
        }
    }
}

/// Starts the TLS settings of a client that trusts `issuers`, the file of [`EXTRA_AUTHORITIES`] and the system's authorities.
pub(crate) fn trusting(
    mut issuers: Vec<CertificateDer<'static>>,
    verification: Verification,
) -> ConfigBuilder<ClientConfig, WantsClientCert> {
    issuers.extend(extra_authorities());
    let verifier = ServerVerifier::new(verification, issuers, rustls_native_certs::load_native_certs().certs);
    ClientConfig::builder_with_provider(Arc::new(ollin_http::crypto_provider()))
        .with_safe_default_protocol_versions()
        .expect("ring supports the default versions of TLS")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
}

/// Reads the file of [`EXTRA_AUTHORITIES`]. Like Node.js, it goes on without a file that cannot be read, because the signers may
/// not need that file.
fn extra_authorities() -> Vec<CertificateDer<'static>> {
    let Some(path) = std::env::var_os(EXTRA_AUTHORITIES).filter(|path| !path.is_empty()) else { return Vec::new() };
    let path = Path::new(&path);
    PemFile::read(path).and_then(|file| file.certificates()).unwrap_or_else(|error| {
        tracing::warn!(path = %path.display(), %error, "the file of {EXTRA_AUTHORITIES} is not used: correct it, and restart");
        Vec::new()
    })
}
