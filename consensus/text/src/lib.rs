//! Helpers for text that people write: configuration files, key files and the values of settings.
//!
//! An operator's input goes through these steps:
//!
//! 1. [`read`] takes a file up to one of the sizes in [`limit`], and converts it to a string. [`lines`] splits a file of lines.
//! 2. [`unquoted`] removes quotes that were left around the value of a setting. [`key`] does so for a file that holds one key.
//!
//! [`replace`] writes a file so that an interruption leaves either its old or its new contents.

mod count;
mod file;
pub mod key;
pub mod limit;
mod similar;

use std::borrow::Cow;
use std::io::{Error, ErrorKind, Result};
use std::path::Path;

pub use count::{counted, counted_as};
pub use file::{read, read_bytes, read_from, replace};
pub use similar::summarise_similar;

/// Decodes a file's bytes as UTF-8, or as the encoding that its byte-order mark names.
///
/// # Errors
/// [`ErrorKind::InvalidData`] if the bytes are no such text. The message never quotes them, because they may be keys.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    // Zero bytes are valid UTF-8, but only a binary file or a wider encoding has them.
    let fault = text.find('\0').or_else(|| text.find(char::REPLACEMENT_CHARACTER).filter(|_| is_malformed));
    let Some(fault) = fault else { return Ok(text) };
    let line = 1 + text[..fault].matches('\n').count();
    let message = format!("line {line} is not text in UTF-8, or in UTF-16 with a byte-order mark: save the file as UTF-8");
    Err(Error::new(ErrorKind::InvalidData, message))
}

/// Converts text in UTF-16 to UTF-8, for a file that is passed on. Any other contents keep every byte.
pub fn to_utf8(bytes: &[u8]) -> Cow<'_, [u8]> {
    match decode(bytes) {
        Ok(Cow::Owned(text)) => Cow::Owned(text.into_bytes()),
        Ok(Cow::Borrowed(_)) | Err(_) => Cow::Borrowed(bytes),
    }
}

/// Splits a file into lines. Unlike [`str::lines`], it also ends a line at a lone carriage return, which would otherwise turn all
/// that follows a comment into a part of that comment.
pub fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().flat_map(|line| line.strip_suffix('\r').unwrap_or(line).split('\r'))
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

/// Joins values with commas for a message or a log field. An empty list becomes `none`.
pub fn comma_separated(values: impl IntoIterator<Item = impl std::fmt::Display>) -> String {
    let texts: Vec<String> = values.into_iter().map(|value| value.to_string()).collect();
    if texts.is_empty() { "none".to_owned() } else { texts.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "# café \u{fffd}\r\nkey = 1\n";

    fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(to_bytes).collect()
    }

    #[test]
    fn a_byte_order_mark_selects_the_encoding() {
        let marked = format!("\u{feff}{TEXT}");
        for bytes in [TEXT.as_bytes(), marked.as_bytes()] {
            assert_eq!((&*decode(bytes).unwrap(), &*to_utf8(bytes)), (TEXT, bytes));
        }
        for bytes in [utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes)] {
            assert_eq!((&*decode(&bytes).unwrap(), &*to_utf8(&bytes)), (TEXT, TEXT.as_bytes()));
        }
    }

    #[test]
    fn other_bytes_are_refused_with_their_line_and_are_not_converted() {
        let unmarked = utf16("{}", u16::to_le_bytes);
        let others: [(&[u8], usize); 4] =
            [(&unmarked, 1), (b"\xff\xfe\0\0{\0\0\0", 1), (b"\xff\xfe\n\0{", 2), (b"\n\ncaf\xe9", 3)];
        for (bytes, line) in others {
            assert!(decode(bytes).unwrap_err().to_string().starts_with(&format!("line {line} is not text")), "{bytes:?}");
            assert_eq!(to_utf8(bytes), bytes);
        }
    }

    #[test]
    fn every_kind_of_line_end_gives_the_same_lines() {
        for end in ["\n", "\r\n", "\r"] {
            assert_eq!(Vec::from_iter(lines(&["a", "", "b", ""].join(end))), ["a", "", "b"]);
        }
    }
}
