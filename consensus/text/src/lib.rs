//! Helpers for text that people write: configuration files, key files and the values of settings.
//!
//! An operator's input goes through these steps:
//!
//! 1. [`read`] or [`decode`] converts a file to a string. It skips a UTF-8 byte-order mark, which some editors and shells add.
//!    For UTF-16 or UTF-32, the error names the encoding.
//! 2. [`unquoted`] removes quotes that were left around the value of a setting. [`key`] does so for a file that holds one key.

mod count;
pub mod key;
mod similar;

use std::fs::File;
use std::io::{Error, ErrorKind, Read, Result};
use std::path::Path;

pub use count::{counted, counted_as};
pub use similar::summarise_similar;

/// Decodes a file's bytes as UTF-8, skipping a byte-order mark.
///
/// # Errors
/// [`ErrorKind::InvalidData`] if the bytes are not UTF-8. For a recognised encoding, the message names it and gives the command
/// that converts it. The message never quotes the bytes, which may be keys.
pub fn decode(bytes: &[u8]) -> Result<&str> {
    let encoding = match bytes {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => "UTF-32",
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => "UTF-16",
        [1..=0x7f, 0, 1..=0x7f, 0, ..] => "UTF-16LE",
        [0, 1..=0x7f, 0, 1..=0x7f, ..] => "UTF-16BE",
        _ => {
            let text = str::from_utf8(bytes)
                .map_err(|error| invalid(format!("byte {} is not UTF-8: save the file as UTF-8", error.valid_up_to())))?;
            return Ok(text.strip_prefix('\u{feff}').unwrap_or(text));
        }
    };
    Err(invalid(format!("it is saved as {encoding}, expected UTF-8: convert it with `iconv -f {encoding} -t UTF-8`")))
}

/// Reads a file as UTF-8 text, skipping a byte-order mark.
///
/// # Errors
/// An IO error from reading the file, or an error from [`decode`].
pub fn read(path: &Path) -> Result<String> {
    decode(&std::fs::read(path)?).map(str::to_owned)
}

/// Reads a file of at most `max_bytes`. The buffer never grows, so it leaves no copies of a secret in freed memory.
///
/// # Errors
/// An IO error from reading the file, or [`ErrorKind::FileTooLarge`].
pub fn read_bytes(path: &Path, max_bytes: usize) -> Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(max_bytes + 1);
    if File::open(path)?.take(max_bytes as u64 + 1).read_to_end(&mut bytes)? > max_bytes {
        let message = format!("it has more than {max_bytes} bytes: check that this is the right file");
        return Err(Error::new(ErrorKind::FileTooLarge, message));
    }
    Ok(bytes)
}

/// Removes the quotes around a value, or around each item of a comma-separated list. Unlike a shell, `docker run --env-file`,
/// Compose lists and systemd unit files can pass quotes through. The quotes are kept if a path with exactly that name exists.
pub fn unquoted(text: &str) -> String {
    fn inner(text: &str) -> &str {
        let text = text.trim();
        let within = |quote| text.strip_prefix(quote)?.strip_suffix(quote).filter(|inner| !inner.contains(quote));
        ['"', '\''].into_iter().find_map(within).map_or(text, str::trim)
    }
    let text = text.trim();
    if !text.contains(['"', '\'']) || Path::new(text).exists() {
        text.to_owned()
    } else if inner(text) != text {
        inner(text).to_owned()
    } else {
        text.split(',').map(inner).collect::<Vec<_>>().join(",")
    }
}

fn invalid(message: String) -> Error {
    Error::new(ErrorKind::InvalidData, message)
}

/// Joins values with commas for a message or a log field. An empty list becomes `none`.
pub fn comma_separated(values: impl IntoIterator<Item = impl std::fmt::Display>) -> String {
    let texts: Vec<String> = values.into_iter().map(|value| value.to_string()).collect();
    if texts.is_empty() { "none".to_owned() } else { texts.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_decoding_skips_a_utf8_byte_order_mark_and_names_other_encodings_in_its_error() {
        assert_eq!(["\u{feff}{}", "{}", ""].map(|text| decode(text.as_bytes()).unwrap()), ["{}", "{}", ""]);
        let others: [(&[u8], &str); 5] = [
            (b"\xff\xfe{\0", "UTF-16,"),
            (b"\xff\xfe\0\0", "UTF-32,"),
            (b"{\0}\0", "UTF-16LE"),
            (b"\0{\0}", "UTF-16BE"),
            (b"caf\xe9", "byte 3"),
        ];
        for (bytes, named) in others {
            assert!(decode(bytes).unwrap_err().to_string().contains(named), "{named}");
        }
    }
}
