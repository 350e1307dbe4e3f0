//! Reads the file of `--api-key-file`, and explains why a replica has refused the key in it.

use std::path::Path;

use anyhow::{Context, Result};
use ollin_console::path::sought_in;
use ollin_text::key::describe;
use reqwest::header::HeaderValue;

pub(super) const HEADER: &str = "x-api-key";
const MAX_FILE_BYTES: usize = 1 << 16;

/// Reads the key. Quotes are kept, because an operator who gives the replica a hash may choose any text as the key.
pub(super) fn read(file: &Path) -> Result<HeaderValue> {
    let key = || {
        let bytes = ollin_text::read_bytes(file, MAX_FILE_BYTES)?;
        let text = ollin_text::decode(&bytes)?.trim();
        HeaderValue::from_str(text).ok().with_context(|| format!("it holds {}, expected only the key", describe(text)))
    };
    // The operator may have given the key in place of its file.
    key().with_context(|| format!("the admin key in {}{}", ollin_console::secret::hide(&file.to_string_lossy()), sought_in(file)))
}

/// Returns the advice for a request that was refused as unauthorised. `sent` is the key that the request had.
pub(super) fn advice(sent: Option<&HeaderValue>) -> String {
    let Some(key) = sent else {
        return "give it with --api-key-file or OLLIN_ADMIN_KEY_FILE (the replica showed it once, at its first start)".to_owned();
    };
    format!(
        "it refuses the key in --api-key-file, which holds {}. Write only this replica's key into that file, and not the key's hash",
        describe(&String::from_utf8_lossy(key.as_bytes()))
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistake_in_the_admin_key_file_is_named_without_showing_the_key() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (text, cause) in [
            ("\u{feff}c0ffee\r\n", "6 hexadecimal digits"),
            ("\"c0ffee\"", "quotes"),
            ("KEY=c0ffee", "NAME=VALUE"),
            ("# replica 1\nc0ffee", "2 lines"),
            ("c\0f\0", "UTF-16"),
            ("", "nothing"),
        ] {
            std::fs::write(file.path(), text).unwrap();
            let message = read(file.path()).map_or_else(|error| format!("{error:#}"), |key| advice(Some(&key)));
            assert!(message.contains(cause) && !message.contains("c0ffee"), "{message}");
        }
        assert!(read(Path::new("/dev/zero")).is_err());
    }
}
