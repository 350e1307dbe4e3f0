//! Reads the secrets that an operator gives in files.

use std::io;
use std::path::Path;

use alloy::primitives::hex;
use ollin_text::limit;
use zeroize::Zeroizing;

use crate::account_key::AccountKey;
use crate::error::KeysError;

/// Reads a hex private key from the file at `path`. `flag` is the command-line flag to name in errors.
///
/// # Errors
/// [`KeysError::Read`], [`KeysError::Content`].
pub fn private_key(flag: &'static str, path: &Path) -> Result<AccountKey, KeysError> {
    let (text, mut bytes) = (text(flag, path)?, Zeroizing::new([0; 32]));
    let text = ollin_text::key::trimmed(&text);
    let decoded = hex::decode_to_slice(text, bytes.as_mut_slice()).ok();
    decoded.and_then(|()| AccountKey::from_bytes(&bytes)).ok_or_else(|| KeysError::Content {
        flag,
        found: format!("holds no private key but {}", ollin_text::key::describe(text)),
        expected: "one private key: 0x and 64 hex digits",
    })
}

/// Reads the text of the file at `path`, or of standard input if the path is `-`. `flag` is the command-line flag to name in
/// errors.
pub(crate) fn text(flag: &'static str, path: &Path) -> Result<Zeroizing<String>, KeysError> {
    let bytes = if path == Path::new("-") {
        ollin_text::read_from(io::stdin(), limit::KEYS_INPUT)
    } else {
        ollin_text::read_bytes(path, limit::KEYS_INPUT)
    };
    bytes.and_then(secret_text).map_err(|error| KeysError::Read(flag, path.to_owned(), error))
}

/// Decodes a file's bytes into a string that is zeroed when dropped, and zeroes the bytes.
pub(crate) fn secret_text(bytes: Vec<u8>) -> io::Result<Zeroizing<String>> {
    Ok(Zeroizing::new(ollin_text::decode(&Zeroizing::new(bytes))?.into_owned()))
}
