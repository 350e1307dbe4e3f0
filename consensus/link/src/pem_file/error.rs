//! The reasons why a PEM file cannot be used.

/// A fault of a PEM file, with its remedy. The caller names the file. No message quotes the file, which may hold a private key.
#[derive(Debug, thiserror::Error)]
pub enum PemError {
    /// The file cannot be read, is too large, or is not text.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("it is empty: copy the whole file again")]
    Empty,
    #[error(
        "it is binary (DER or PKCS #12), expected PEM: convert a certificate with `openssl x509 -inform der`, a key with \
         `openssl pkey -inform der`, or a bundle with `openssl pkcs12 -nodes`"
    )]
    Binary,
    #[error("it is PEM that was encoded in base64 once more, as in a Kubernetes secret: decode it with `base64 -d`")]
    Base64,
    #[error("it has no line -----BEGIN {}-----: check that this is the right file, and copy all of it", expected.to_uppercase())]
    NotPem { expected: &'static str },
    #[error("it holds {found}, expected a {expected}: check that no two files are swapped")]
    OtherContent { found: &'static str, expected: &'static str },
    #[error("it is cut off, because the section that begins in line {line} has no complete END line: copy the whole file again")]
    NoEnd { line: usize },
    #[error("it is cut off, because the section that ends in line {line} has no complete BEGIN line: copy the whole file again")]
    NoBeginning { line: usize },
    #[error("line {line} has more than its BEGIN or END marker: restore the line breaks, and remove any indentation and quotes")]
    MarkerNotAlone { line: usize },
    #[error("the section that begins in line {line} has missing or extra characters: copy the whole file again")]
    Damaged { line: usize },
    #[error("its certificate number {position} is not a valid X.509 certificate: copy the file again")]
    InvalidCertificate { position: usize },
    #[error("the key is encrypted with a password: decrypt it with `openssl pkey -in FILE -out NEW_FILE`")]
    Encrypted,
    #[error("the key is damaged or of an unsupported type: use ECDSA with P-256 or P-384, Ed25519, or RSA of 2048 to 4096 bits")]
    KeyType,
    #[error("the key is not in PKCS #8 format, or not alone in the file: convert it with `openssl pkey -in FILE -out NEW_FILE`")]
    NotPkcs8,
    #[error(
        "the chain is in the wrong order, because the key belongs to certificate number {position}: put that certificate first, \
         and its issuers after it"
    )]
    WrongOrder { position: usize },
    #[error("the key belongs to another certificate: use the two files of one pair")]
    OtherKey,
}
