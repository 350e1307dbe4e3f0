//! Reads and replaces the files that `ollin sequencer rewards` keeps in the current folder.

use std::io;

use ollin_text::limit::SizeLimit;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Reads a file, or returns the default value if the file is missing.
pub(super) fn read<T: DeserializeOwned + Default>(name: &str, limit: SizeLimit) -> io::Result<T> {
    match ollin_text::read(name.as_ref(), limit) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(T::default()),
        text => Ok(serde_json::from_str(&text?)?),
    }
}

/// Replaces a file in one step, so that an interruption leaves the earlier version.
pub(super) fn replace(name: &str, value: &impl Serialize) -> io::Result<()> {
    ollin_text::replace(name.as_ref(), 0o666, &serde_json::to_vec(value)?)
}
