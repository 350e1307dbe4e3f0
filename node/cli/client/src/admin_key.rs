//! Reads the file of the admin key, and explains why a replica has refused the key in it.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use ollin_console::path::sought_in;
use ollin_text::key::describe;
use ollin_text::limit;
use reqwest::RequestBuilder;
use reqwest::header::HeaderValue;

const FILE_VARIABLE: &str = "OLLIN_ADMIN_KEY_FILE";

/// The admin key, or the metrics key for a public port.
#[derive(Clone)]
pub struct AdminKey {
    value: HeaderValue,
    /// The name of the key's file in messages.
    file_name: String,
}

impl AdminKey {
    /// Returns the file that `OLLIN_ADMIN_KEY_FILE` names. Quotes are stripped, and an empty value counts as unset.
    pub fn file_from_variable() -> Option<PathBuf> {
        let value = ollin_text::unquoted(&std::env::var_os(FILE_VARIABLE)?.to_string_lossy());
        (!value.is_empty()).then(|| value.into())
    }

    /// Reads the key. Quotes are kept, because an operator who gives the replica a hash may choose any text as the key.
    ///
    /// # Errors
    /// If the file cannot be read, or holds more than a key.
    pub fn read(file: &Path) -> Result<Self> {
        // The operator may have given the key in place of its file.
        let file_name = ollin_console::secret::hide(&file.to_string_lossy());
        let key = || Self::parse(&ollin_text::read(file, limit::KEY)?, &file_name);
        key().with_context(|| format!("the admin key in {file_name}{}", sought_in(file)))
    }

    /// Takes the key from the text of the file that messages call `file_name`.
    ///
    /// # Errors
    /// If the text is more than a key.
    pub fn parse(text: &str, file_name: &str) -> Result<Self> {
        let text = text.trim();
        let value =
            HeaderValue::from_str(text).ok().with_context(|| format!("it holds {}, expected only the key", describe(text)))?;
        Ok(Self { value, file_name: file_name.to_owned() })
    }

    pub(crate) fn add_to(&self, request: RequestBuilder) -> RequestBuilder {
        request.header("x-api-key", &self.value)
    }
}

/// Returns the advice for a request that was refused as unauthorised. `sent` is the key that the request had.
pub(crate) fn advice(sent: Option<&AdminKey>) -> String {
    let Some(AdminKey { value, file_name }) = sent else {
        return "give it with --api-key-file or OLLIN_ADMIN_KEY_FILE (the replica showed it once, at its first start)".to_owned();
    };
    format!(
        "it refuses the key in {file_name}, which holds {}. Write only this replica's key into that file, and not the key's hash",
        describe(&String::from_utf8_lossy(value.as_bytes()))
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
            let message = AdminKey::read(file.path()).map_or_else(|error| format!("{error:#}"), |key| advice(Some(&key)));
            assert!(message.contains(cause) && !message.contains("c0ffee"), "{message}");
        }
        assert!(AdminKey::read(Path::new("/dev/zero")).is_err());
    }
}
