//! Errors from loading a keystore. A fault gives the file, the field, the value found, the value expected and a fix, but never a
//! secret.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use ollin_console::path::sought_in;
use ollin_text::counted;

/// An error from loading a keystore.
#[derive(Debug, thiserror::Error)]
pub enum KeystoreError {
    /// The path does not exist or cannot be read.
    #[error("the keystore {} cannot be read{}: check the path and the owner of the file", path.display(), sought_in(path))]
    Unreadable { path: PathBuf, source: io::Error },
    /// The directory contains no keystore files.
    #[error("{} holds no *.json file, expected at least one keystore file", path.display())]
    Empty { path: PathBuf },
    /// The files failed validation.
    #[error("the keystore has {}{}", counted(faults.len(), "fault"), FaultListDisplay(faults))]
    Invalid {
        /// All faults that were found, ordered by file and field. The list is never empty.
        faults: Vec<KeystoreFault>,
    },
}

/// A problem that makes a keystore file invalid, with its location and a suggested fix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeystoreFault {
    pub file: PathBuf,
    /// The path of the invalid field, such as `validators[0].attester[1]`. It is empty if the fault concerns the whole file.
    pub field: String,
    /// A description of the value that was found, with secrets left out.
    pub found: String,
    /// A description of a valid value.
    pub expected: String,
    /// A suggested fix. It is empty if the description of the expected value makes the fix obvious.
    pub remedy: String,
}

impl From<KeystoreFault> for KeystoreError {
    fn from(fault: KeystoreFault) -> Self {
        Self::Invalid { faults: vec![fault] }
    }
}

impl fmt::Display for KeystoreFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { file, field, found, expected, remedy } = self;
        write!(f, "{}: ", file.display())?;
        match field.is_empty() {
            true => write!(f, "the file {found}, expected {expected}")?,
            false => write!(f, "{field} {found}, expected {expected}")?,
        }
        if remedy.is_empty() { Ok(()) } else { write!(f, ": {remedy}") }
    }
}

struct FaultListDisplay<'a>(&'a [KeystoreFault]);

impl fmt::Display for FaultListDisplay<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|fault| write!(f, "\n  - {fault}"))
    }
}

/// A location in a keystore file, given as the file's path and a JSON field path. Faults and warnings refer to it.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
#[display("{field} in {}", file.display())]
pub(crate) struct FieldLocation {
    file: PathBuf,
    field: String,
}

impl FieldLocation {
    pub(crate) fn file(file: &Path) -> Self {
        Self { file: file.to_owned(), field: String::new() }
    }

    /// Returns the location of the member `name` of the object at this location.
    pub(crate) fn key(&self, name: &str) -> Self {
        let dot = if self.field.is_empty() { "" } else { "." };
        Self { file: self.file.clone(), field: format!("{}{dot}{name}", self.field) }
    }

    /// Returns the location of element `index` of the array at this location.
    pub(crate) fn index(&self, index: usize) -> Self {
        Self { file: self.file.clone(), field: format!("{}[{index}]", self.field) }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.file
    }

    /// Creates a validation error for this location, from descriptions of the value found, the value expected and the fix.
    pub(crate) fn fault(
        &self,
        found: impl Into<String>,
        expected: impl Into<String>,
        remedy: impl Into<String>,
    ) -> KeystoreFault {
        let (found, expected, remedy) = (found.into(), expected.into(), remedy.into());
        KeystoreFault { file: self.file.clone(), field: self.field.clone(), found, expected, remedy }
    }
}
