//! The size limits of the files that people give to Ollin. The reference's table is generated from them.

use std::fmt;
use std::io::{Error, ErrorKind, Result};

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;

/// The largest size that a kind of file may have.
#[derive(Clone, Copy, Debug)]
pub struct SizeLimit(usize);

macro_rules! limits {
    ($($(#[$remark:meta])* $name:ident = $bytes:expr, $files:literal;)*) => {
        $(
            #[doc = concat!("The limit for ", $files, ".")]
            $(#[$remark])*
            pub const $name: SizeLimit = SizeLimit($bytes);
        )*
        #[cfg(test)]
        const ALL: &[(SizeLimit, &str)] = &[$(($name, $files)),*];
    };
}

limits! {
    PIN = KIB, "the PIN of a hardware module";
    KEY = 64 * KIB, "an admin key, a metrics key or its hash, and a peer key";
    /// Hundreds of nodes fit within it.
    NODE_LIST = 64 * KIB, "the nodes' secrets, their schema versions, and a companion's `hosts`";
    SETTINGS = MIB, "the file of `--config`, `cluster.json`, the network's file, a PostgreSQL password file, the \
        `schema.js` of `node check`, and `.ollin-provider`";
    /// A list of 20,000 addresses fits within it.
    ADDRESS_LIST = MIB, "the login keys";
    /// A staker output for 4,096 attesters fits within it.
    KEYS_INPUT = 4 * MIB, "a private key, a mnemonic, a password or a staker output that a command is given";
    /// A bundle of all public authorities has about 250 kB.
    CERTIFICATE = 8 * MIB, "a file of certificates or their keys";
    KEYSTORE = 16 * MIB, "a keystore, a file that it names, and any other file in a cluster's folder";
    /// A folder of 4,096 attesters may have 8 KiB for each.
    FOLDER = 32 * MIB, "the sum of the files in a folder of keystores or encrypted keys, or in another subfolder of a \
        cluster's folder";
    INTERCHANGE = 64 * MIB, "an interchange file, and a segment of the audit";
}

impl SizeLimit {
    /// Creates a limit for a file that only Ollin writes. A file that people give has one of this module's constants.
    pub const fn of_own_file(mebibytes: usize) -> Self {
        Self(mebibytes * MIB)
    }

    pub const fn bytes(self) -> usize {
        self.0
    }

    /// Checks a size against the limit.
    ///
    /// # Errors
    /// [`ErrorKind::FileTooLarge`], with a message that names the limit.
    pub fn check(self, bytes: usize) -> Result<()> {
        if bytes > self.0 {
            let message = format!("it has more than {} bytes ({self}): check that the path is right", self.0);
            return Err(Error::new(ErrorKind::FileTooLarge, message));
        }
        Ok(())
    }
}

/// Checks the sum of the sizes of a folder's files against [`FOLDER`].
///
/// # Errors
/// [`ErrorKind::FileTooLarge`], with a message that names the limit.
pub fn check_folder(total_bytes: usize) -> Result<()> {
    FOLDER.check(total_bytes).map_err(|error| {
        Error::new(
            error.kind(),
            format!("its files together have more than {FOLDER}: move other files away, or shorten repeated lists"),
        )
    })
}

impl fmt::Display for SizeLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 < MIB { write!(f, "{} KiB", self.0 / KIB) } else { write!(f, "{} MiB", self.0 / MIB) }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_reference_lists_every_limit() {
        let rows = String::from_iter(super::ALL.iter().map(|(limit, files)| format!("| {files} | {limit} |\n")));
        ollin_manual::assert_current("docs/reference.md", "file limits", &format!("| File | Limit |\n|---|---|\n{rows}"));
    }
}
