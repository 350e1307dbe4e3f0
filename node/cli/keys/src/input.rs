//! Reads the secrets that an operator gives in files.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use alloy::primitives::hex;
use alloy::signers::local::PrivateKeySigner;
use zeroize::Zeroizing;

use crate::error::KeysError;

/// The maximum size of an input file. A staker output for a thousand attesters fits within it.
const FILE_BYTES_MAX: usize = 1 << 20;

/// Reads a hex private key from the file at `path`. `flag` is the command-line flag to name in errors.
///
/// # Errors
/// [`KeysError::Read`], [`KeysError::Content`].
pub fn private_key(flag: &'static str, path: &Path) -> Result<PrivateKeySigner, KeysError> {
    let (text, mut bytes) = (text(flag, path)?, Zeroizing::new([0; 32]));
    let text = ollin_text::key::trimmed(&text);
    let decoded = hex::decode_to_slice(text, bytes.as_mut_slice()).ok();
    decoded.and_then(|()| PrivateKeySigner::from_slice(bytes.as_slice()).ok()).ok_or_else(|| KeysError::Content {
        flag,
        found: format!("holds no private key but {}", ollin_text::key::describe(text)),
        expected: "one private key: 0x and 64 hex digits",
    })
}

/// Reads the text of the file at `path`, or of standard input if the path is `-`. `flag` is the command-line flag to name in
/// errors.
pub(crate) fn text(flag: &'static str, path: &Path) -> Result<Zeroizing<String>, KeysError> {
    let text = if path == Path::new("-") { read(io::stdin()) } else { File::open(path).and_then(read) };
    text.map_err(|error| KeysError::Read(flag, path.to_owned(), error))
}

/// Reads at most `FILE_BYTES_MAX` bytes of text into a string that is zeroed when dropped. Longer input is an error.
pub(crate) fn read(source: impl Read) -> io::Result<Zeroizing<String>> {
    // Allocate the full capacity now, because growing the buffer would leave copies of the secret in freed memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(FILE_BYTES_MAX + 1));
    if source.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)? > FILE_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, format!("more than {FILE_BYTES_MAX} bytes")));
    }
    Ok(Zeroizing::new(ollin_text::decode(&bytes)?.to_owned()))
}
