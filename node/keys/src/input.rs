//! What an operator hands to a command: addresses on the command line, secrets in files.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use alloy::primitives::{Address, hex};
use alloy::signers::local::PrivateKeySigner;
use zeroize::Zeroizing;

use crate::error::KeysError;

/// The staker output of a thousand attesters has less.
const FILE_BYTES_MAX: usize = 1 << 20;

/// Why a text is no address to send anything to.
#[derive(Debug, thiserror::Error)]
pub enum AddressFault {
    /// Not 20 bytes in hex.
    #[error("expected an Ethereum address: 0x and 40 hex digits")]
    Form,
    /// Mixed case that is not that of EIP-55.
    #[error("its checksum (EIP-55) is wrong: copy the address again")]
    Checksum,
    /// All zeros.
    #[error("the zero address is nobody's")]
    Zero,
}

/// An address in one case, or with a right checksum.
///
/// # Errors
/// [`AddressFault`].
pub fn address(text: &str) -> Result<Address, AddressFault> {
    let address: Address = text.parse().map_err(|_| AddressFault::Form)?;
    let digits = text.trim_start_matches("0x");
    if digits != digits.to_lowercase() && digits != digits.to_uppercase() && !address.to_string().ends_with(digits) {
        return Err(AddressFault::Checksum);
    }
    if address.is_zero() { Err(AddressFault::Zero) } else { Ok(address) }
}

/// The private key in the file that `flag` names.
///
/// # Errors
/// [`KeysError::Read`], [`KeysError::Content`].
pub fn private_key(flag: &'static str, path: &Path) -> Result<PrivateKeySigner, KeysError> {
    let (text, mut bytes) = (text(flag, path)?, Zeroizing::new([0; 32]));
    let decoded = hex::decode_to_slice(text.trim(), bytes.as_mut_slice()).ok();
    decoded.and_then(|()| PrivateKeySigner::from_slice(bytes.as_slice()).ok()).ok_or_else(|| KeysError::Content {
        flag,
        found: format!("holds {} characters that are no key", text.trim().chars().count()),
        expected: "one private key: 0x and 64 hex digits",
    })
}

/// The text of the file that `flag` names; `-` is standard input.
pub(crate) fn text(flag: &'static str, path: &Path) -> Result<Zeroizing<String>, KeysError> {
    let text = if path == Path::new("-") { read(io::stdin()) } else { File::open(path).and_then(read) };
    text.map_err(|error| KeysError::Read(flag, error))
}

/// A text of bounded length, wiped when dropped.
pub(crate) fn read(source: impl Read) -> io::Result<Zeroizing<String>> {
    // Room for all of it at once: a growing buffer would leave copies behind.
    let mut bytes = Zeroizing::new(Vec::with_capacity(FILE_BYTES_MAX + 1));
    if source.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)? > FILE_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, format!("more than {FILE_BYTES_MAX} bytes")));
    }
    Ok(Zeroizing::new(ollin_text::decode(&bytes)?.to_owned()))
}
