//! The directory that every machine sees as `/mnt`.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::network::run;
use crate::program::program;

/// The packages, the stand-ins, the SSH key and each machine's changes of `/usr`. They are kept in memory, because writing so many
/// copies of the program to the disk would delay the replicas' syncs.
#[derive(Debug)]
pub struct SharedFiles {
    pub(super) directory: PathBuf,
}

impl SharedFiles {
    pub(super) fn mount(directory: PathBuf) -> Result<Self> {
        fs::create_dir(&directory)?;
        run(Command::new("mount").args(["-t", "tmpfs", "-o", "mode=755", "tmpfs"]).arg(&directory))?;
        run(Command::new("ssh-keygen").args(["-t", "ed25519", "-N", "", "-f"]).arg(directory.join("ssh-key")))?;
        for (name, source) in [("systemctl", script("systemctl")), ("test-node", program("test-node")?)] {
            fs::copy(source, directory.join(name))?;
            fs::set_permissions(directory.join(name), Permissions::from_mode(0o755))?;
        }
        Ok(Self { directory })
    }

    /// Makes a Debian package whose `ollin` has these contents, and returns its path on the machines.
    pub fn package(&self, name: &str, ollin: impl AsRef<[u8]>) -> Result<String> {
        let file = tempfile::NamedTempFile::new_in(&self.directory)?;
        fs::write(&file, ollin)?;
        let package = self.directory.join(format!("{name}.deb"));
        run(Command::new(script("make-package")).arg(file.path()).arg(package).env("TMPDIR", &self.directory))?;
        Ok(format!("/mnt/{name}.deb"))
    }
}

/// Returns the path of a script that lies beside this module's source.
pub(super) fn script(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src/machines").join(name)
}
