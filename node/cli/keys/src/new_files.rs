//! All-or-nothing creation of a command's output files. An existing file is never overwritten.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use ollin_console::{errln, output};
use serde::Serialize;

use crate::error::KeysError;

/// The files that a command has created so far. Dropping this value deletes them, unless the result was printed.
#[derive(Default)]
pub(crate) struct NewFiles(Vec<PathBuf>);

impl NewFiles {
    /// Writes `content` as JSON to a new file and syncs it to disk. Only the owner can access the file, from the moment it is
    /// created.
    pub(crate) fn write(&mut self, path: &Path, content: &impl Serialize) -> Result<(), KeysError> {
        let failed = |error| KeysError::Write(path.to_owned(), error);
        let folder = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        DirBuilder::new().recursive(true).mode(0o700).create(folder).map_err(failed)?;
        let file = match OpenOptions::new().write(true).create_new(true).mode(0o600).open(path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => return Err(KeysError::Exists(path.to_owned())),
            opened => opened.map_err(failed)?,
        };
        self.0.push(path.to_owned());
        serde_json::to_writer_pretty(&file, content).map_err(|error| failed(error.into()))?;
        file.sync_all().and_then(|()| File::open(folder)?.sync_all()).map_err(failed)
    }

    /// Prints the command's result, and keeps the files if printing succeeds or the reader has gone.
    pub(crate) fn print_and_keep(self, answer: &str) -> Result<(), KeysError> {
        self.keep_if(output::ignore_closed_pipe(output::try_print(format_args!("{answer}\n"))))
    }

    /// Prints a result that holds a new mnemonic, and keeps the files only if printing succeeds. Otherwise an operator could
    /// stake on keys whose mnemonic was never shown.
    pub(crate) fn print_mnemonic_and_keep(self, answer: &str) -> Result<(), KeysError> {
        self.keep_if(output::try_print(format_args!("{answer}\n")))
    }

    fn keep_if(mut self, printed: io::Result<()>) -> Result<(), KeysError> {
        printed.map_err(|error| KeysError::Write("standard output".into(), error))?;
        self.0.clear();
        Ok(())
    }
}

impl Drop for NewFiles {
    fn drop(&mut self) {
        for path in &self.0 {
            if let Err(error) = fs::remove_file(path) {
                errln!("ollin: remove {}, which is left over: {error}", path.display());
            }
        }
    }
}
