//! Connects to the official nodes' PostgreSQL database. `sslmode` in the URL is interpreted as in the nodes' own client (npm
//! pg-connection-string).

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use reqwest::Url;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio_postgres::config::SslMode;
use tokio_postgres::{Client, Config};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::refusal::CliError;

/// The total time allowed for connecting to PostgreSQL, including the TLS handshake and the login.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// The root certificates against which the server's certificate and host name are verified.
#[derive(Debug, PartialEq, Eq)]
enum TrustRoots {
    System,
    File(PathBuf),
    /// The server's certificate is not verified, because the connection URL does not request verification. PostgreSQL servers
    /// that offer optional TLS mostly have self-signed certificates.
    Unverified,
}

/// Connects to the database, runs `work`, and closes the connection. Error messages never include the URL, because it may contain
/// a password.
pub(super) async fn with_client<T>(url: &str, work: impl AsyncFnOnce(&mut Client) -> Result<T, CliError>) -> Result<T, CliError> {
    let connect = async {
        let (config, authority) = parse(url)?;
        anyhow::Ok(tokio::time::timeout(CONNECT_TIMEOUT, config.connect(tls(&authority)?)).await??)
    };
    let (mut client, connection) = connect.await.context("the database of --from-postgres")?;
    let connection = tokio::spawn(connection);
    let done = work(&mut client).await;
    drop(client);
    // A connection error has already been reported by the statement that it interrupted.
    let _ended = connection.await;
    done
}

/// Parses a connection URL into a client configuration and the root certificates to trust. The query parameters that
/// tokio-postgres does not support are removed first, and the rest is passed on unchanged.
fn parse(url: &str) -> Result<(Config, TrustRoots)> {
    let parsed = Url::parse(url).ok();
    let value = |name| parsed.as_ref()?.query_pairs().find(|(key, _)| key == name).map(|(_, value)| value.into_owned());
    let mut config: Config = match url.split_once('?').filter(|_| parsed.is_some()) {
        Some((base, query)) => {
            let is_ours = |pair: &str| ["sslmode=", "sslrootcert=", "query_timeout="].iter().any(|name| pair.starts_with(name));
            format!("{base}?{}", query.split('&').filter(|pair| !is_ours(pair)).collect::<Vec<_>>().join("&")).parse()?
        }
        None => url.parse()?,
    };
    let (mode, authority) = match (value("sslmode").as_deref(), value("sslrootcert")) {
        (Some("disable"), _) => (SslMode::Disable, TrustRoots::Unverified),
        (Some("no-verify"), _) => (SslMode::Require, TrustRoots::Unverified),
        (None, None) if config.get_ssl_mode() == SslMode::Require => (SslMode::Require, TrustRoots::System),
        (None | Some("prefer"), None) => (config.get_ssl_mode(), TrustRoots::Unverified),
        (None | Some("prefer" | "require" | "verify-ca" | "verify-full"), file) => {
            (SslMode::Require, file.map_or(TrustRoots::System, |file| TrustRoots::File(file.into())))
        }
        (Some(other), _) => bail!("sslmode is {other:?}, expected disable, prefer, no-verify, require, verify-ca or verify-full"),
    };
    config.ssl_mode(mode);
    Ok((config, authority))
}

fn tls(authority: &TrustRoots) -> Result<MakeRustlsConnect> {
    let builder = match authority {
        TrustRoots::System => {
            let found = MakeRustlsConnect::with_native_certs();
            return found
                .map(|(tls, _unread)| tls)
                .map_err(|_| anyhow!("this system has no root certificates: add sslrootcert=FILE to the URL"));
        }
        TrustRoots::File(file) => {
            let certificates = CertificateDer::pem_file_iter(file).and_then(Iterator::collect::<Result<Vec<_>, _>>);
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(certificates.with_context(|| format!("sslrootcert {}", file.display()))?);
            if roots.is_empty() {
                bail!("sslrootcert {} holds no certificate, expected PEM", file.display());
            }
            ClientConfig::builder().with_root_certificates(roots)
        }
        TrustRoots::Unverified => {
            let unchecked = AnyCertificate(ring::default_provider().signature_verification_algorithms);
            ClientConfig::builder().dangerous().with_custom_certificate_verifier(Arc::new(unchecked))
        }
    };
    Ok(MakeRustlsConnect::new(builder.with_no_client_auth()))
}

/// A TLS verifier that accepts any certificate. It checks only that the server holds the certificate's private key.
#[derive(Debug)]
struct AnyCertificate(WebPkiSupportedAlgorithms);

type Checked<T> = Result<T, rustls::Error>;

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Checked<ServerCertVerified> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        of: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Checked<HandshakeSignatureValid> {
        verify_tls12_signature(message, of, signed, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        of: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Checked<HandshakeSignatureValid> {
        verify_tls13_signature(message, of, signed, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_checked_wherever_the_url_asks_for_it() {
        for (query, mode, authority) in [
            ("", SslMode::Prefer, TrustRoots::Unverified),
            ("?sslmode=disable", SslMode::Disable, TrustRoots::Unverified),
            ("?sslmode=no-verify", SslMode::Require, TrustRoots::Unverified),
            ("?query_timeout=4000&sslmode=require&application_name=a", SslMode::Require, TrustRoots::System),
            ("?sslmode=verify-full&sslrootcert=/a%20b.pem", SslMode::Require, TrustRoots::File("/a b.pem".into())),
            ("?sslrootcert=ca.pem", SslMode::Require, TrustRoots::File("ca.pem".into())),
        ] {
            let (config, found) = parse(&format!("postgresql://owner:p%40ss@db.example/ha{query}")).unwrap();
            assert_eq!((config.get_ssl_mode(), found, config.get_password()), (mode, authority, Some(&b"p@ss"[..])), "{query}");
        }
        assert_eq!(parse("host=db.example password=a?b sslmode=require").unwrap().1, TrustRoots::System);
        let refused = parse("postgresql://owner:hunter2@db.example/ha?sslmode=always").unwrap_err().to_string();
        assert!(refused.contains("\"always\"") && !refused.contains("hunter2"), "{refused}");
    }
}
