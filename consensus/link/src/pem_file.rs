//! Reads certificates and private keys from PEM files, and says why a file cannot be used.
//!
//! The TLS library parses the files, but its errors are never shown, because they can quote a private key. It skips some damaged
//! sections. A file that works in spite of such a section is accepted.

mod damage;
mod error;

use std::path::{Path, PathBuf};

use ollin_text::limit;
use rustls::RootCertStore;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

pub use self::error::PemError;

/// The contents of a PEM file. The type does not implement `Debug`, because the file may hold a private key.
pub struct PemFile {
    path: PathBuf,
    text: String,
}

impl PemFile {
    pub fn read(path: &Path) -> Result<Self, PemError> {
        Self::parse(path, &ollin_text::read_bytes(path, limit::CERTIFICATE)?)
    }

    /// Takes the bytes of a file. Byte-order marks are skipped wherever they are, because a chain may have been joined from several
    /// files.
    pub fn parse(path: &Path, bytes: &[u8]) -> Result<Self, PemError> {
        // The comments between the sections may have any encoding.
        let text = String::from_utf8_lossy(&ollin_text::to_utf8(bytes))
            .replace('\u{feff}', "")
            .replace("\r\n", "\n")
            .replace('\r', "\n");
        if !text.contains("-----") {
            if matches!(bytes[..], [0x30, 0x80..=0x83, ..] | [0x30, _, 0x02, 0x01, ..]) {
                return Err(PemError::Binary);
            }
            ollin_text::decode(bytes)?;
        }
        Ok(Self { path: path.to_owned(), text })
    }

    /// Returns all certificates, of which there must be at least one.
    pub fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, PemError> {
        let all = CertificateDer::pem_slice_iter(self.text.as_bytes()).collect::<Result<Vec<_>, _>>();
        all.ok().filter(|all| !all.is_empty()).ok_or_else(|| self.explain_missing("certificate"))
    }

    /// Returns the first certificate, whatever follows it.
    pub fn first_certificate(&self) -> Result<CertificateDer<'static>, PemError> {
        let first = CertificateDer::from_pem_slice(self.text.as_bytes());
        first.ok().filter(|der| damage::is_whole(der)).ok_or_else(|| self.explain_missing("certificate"))
    }

    /// Returns all certificates as trusted authorities.
    pub fn authorities(&self) -> Result<RootCertStore, PemError> {
        let mut roots = RootCertStore::empty();
        for (position, certificate) in (1..).zip(self.certificates()?) {
            roots.add(certificate).map_err(|_| self.damage().unwrap_or(PemError::InvalidCertificate { position }))?;
        }
        Ok(roots)
    }

    /// Returns the first private key, which must be of a type that TLS can sign with.
    pub fn private_key(&self) -> Result<PrivateKeyDer<'static>, PemError> {
        match PrivateKeyDer::from_pem_slice(self.text.as_bytes()) {
            Ok(key) if any_supported_type(&key).is_ok() => Ok(key),
            Ok(_) => Err(self.damage().unwrap_or(PemError::KeyType)),
            Err(_) if self.text.contains("BEGIN ENCRYPTED") || self.text.contains("4,ENCRYPTED") => Err(PemError::Encrypted),
            Err(_) => Err(self.explain_missing("private key")),
        }
    }

    /// Checks that the first certificate belongs to `key`. The check only explains mistakes, and does not replace that of TLS.
    pub fn check_key(&self, key: &PrivateKeyDer<'_>) -> Result<(), PemError> {
        self.first_certificate()?;
        let key = any_supported_type(key).map_err(|_| PemError::KeyType)?;
        let public_key = key.public_key().ok_or(PemError::KeyType)?;
        // The bytes are searched because the TLS library cannot parse X.509 version 1, which PostgreSQL accepts.
        let holds_key = |der: CertificateDer<'_>| der.windows(public_key.len()).any(|bytes| bytes == &public_key[..]);
        match CertificateDer::pem_slice_iter(self.text.as_bytes()).map_while(Result::ok).position(holds_key) {
            Some(0) => Ok(()),
            Some(index) => Err(PemError::WrongOrder { position: index + 1 }),
            None => Err(self.damage().unwrap_or(PemError::OtherKey)),
        }
    }

    /// Returns the fault of the first damaged section, if there is one.
    pub fn damage(&self) -> Option<PemError> {
        damage::find(&self.text)
    }

    /// Logs a warning if a file that has been accepted has a damaged section.
    pub fn warn_of_damage(&self) {
        if let Some(fault) = self.damage() {
            tracing::warn!(file = %self.path.display(), %fault, "a part of a certificate file cannot be used");
        }
    }

    fn explain_missing(&self, expected: &'static str) -> PemError {
        const OTHER_CONTENTS: [(&str, &str); 7] = [
            ("OPENSSH PRIVATE KEY-----", "an SSH key"),
            ("PRIVATE KEY-----", "a private key"),
            ("PUBLIC KEY-----", "a public key"),
            ("CERTIFICATE REQUEST-----", "a certificate request"),
            ("TRUSTED CERTIFICATE-----", "a TRUSTED CERTIFICATE, which `openssl x509` converts"),
            ("CERTIFICATE-----", "a certificate"),
            ("PKCS7-----", "a PKCS #7 bundle, which `openssl pkcs7 -print_certs` converts"),
        ];
        let other = OTHER_CONTENTS.into_iter().find(|(label, _)| self.text.contains(label));
        self.damage().unwrap_or_else(|| match (other, self.text.trim()) {
            (Some((_, found)), _) => PemError::OtherContent { found, expected },
            (None, "") => PemError::Empty,
            (None, text) if text.starts_with("LS0tLS1CRUdJTi") => PemError::Base64,
            (None, _) => PemError::NotPem { expected },
        })
    }
}

/// Reads all certificates in a PEM file, which must hold at least one.
pub fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, PemError> {
    PemFile::read(path)?.certificates()
}

#[cfg(test)]
mod tests;
