//! Text from people. Files are read as editors and shells save them: a byte-order mark is passed over, and another encoding than UTF-8 is named.

pub mod secret;

use std::io::{Error, ErrorKind, Result};
use std::path::Path;

/// The text of a file's bytes.
///
/// # Errors
/// [`ErrorKind::InvalidData`], with the encoding and the command that converts it. It repeats nothing of the bytes, which may be keys.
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

/// The text of a file.
///
/// # Errors
/// Those of the system, and of [`decode`].
pub fn read(path: &Path) -> Result<String> {
    decode(&std::fs::read(path)?).map(str::to_owned)
}

/// A value without the quotes around it, or around each item of a list: `docker run --env-file`, a compose list and a unit file are no shell.
/// A path of that very name keeps them.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_is_passed_over_and_other_encodings_are_named() {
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
