//! Reads and replaces the files that `ollin sequencer rewards` keeps in the current folder.

use std::fs::{self, File};
use std::io::{self, Write};

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Reads a file, or returns the default value if the file is missing.
pub(super) fn read<T: DeserializeOwned + Default>(name: &str, max_bytes: usize) -> io::Result<T> {
    match ollin_text::read_bytes(name.as_ref(), max_bytes) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(T::default()),
        bytes => Ok(serde_json::from_str(ollin_text::decode(&bytes?)?)?),
    }
}

/// Replaces a file in one step, so that an interruption leaves the earlier version.
pub(super) fn replace(name: &str, value: &impl Serialize) -> io::Result<()> {
    let partial = format!("{name}.{}.partial", std::process::id());
    let mut file = File::create(&partial)?;
    let written = file.write_all(&serde_json::to_vec(value)?).and_then(|()| file.sync_all());
    written.and_then(|()| fs::rename(&partial, name)).inspect_err(|_| drop(fs::remove_file(&partial)))
}
