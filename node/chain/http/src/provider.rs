//! The choice of the cryptography behind TLS.

use rustls::crypto::CryptoProvider;

#[expect(deprecated, reason = "the provider with post-quantum algorithms would add a second library of cryptography in C")]
pub fn crypto_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}
