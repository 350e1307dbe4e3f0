//! The directory that every machine sees as `/mnt`.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::network::run;
use crate::official::launcher_path;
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
        let shared = Self { directory };
        shared.add_program("systemctl", &script("systemctl"))?;
        shared.add_program("test-node", &program("test-node")?)?;
        Ok(shared)
    }

    /// Shows the installation of `deploy/setup/official-node` to the machines that boot from now on.
    pub(super) fn add_official_node(&self) -> Result<()> {
        let launcher = launcher_path()?;
        let installation = launcher.parent().context("the official node's launcher has no directory")?;
        self.add_folder("official", installation)?;
        let newer_system = installation.with_file_name("rootfs-trixie");
        if newer_system.is_dir() {
            self.add_folder("newer-system", &newer_system)?;
        }
        self.add_program("install-official-node", &script("install-official-node"))
    }

    /// Returns a program without its symbol names, as the real package has it. The names are half of a test build, which the hosts
    /// copy and hash many times.
    pub(super) fn strip(&self, program: &Path) -> Result<Vec<u8>> {
        let file = tempfile::NamedTempFile::new_in(&self.directory)?;
        run(Command::new("strip").arg("-o").arg(file.path()).arg(program))?;
        Ok(fs::read(file.path())?)
    }

    /// Makes a Debian package whose `ollin` has these contents, and returns its path on the machines.
    pub fn package(&self, name: &str, ollin: impl AsRef<[u8]>) -> Result<String> {
        let file = tempfile::NamedTempFile::new_in(&self.directory)?;
        fs::write(&file, ollin)?;
        let package = self.directory.join(format!("{name}.deb"));
        run(Command::new(script("make-package")).arg(file.path()).arg(package).env("TMPDIR", &self.directory))?;
        Ok(format!("/mnt/{name}.deb"))
    }

    fn add_program(&self, name: &str, source: &Path) -> Result<()> {
        fs::copy(source, self.directory.join(name))?;
        Ok(fs::set_permissions(self.directory.join(name), Permissions::from_mode(0o755))?)
    }

    fn add_folder(&self, name: &str, source: &Path) -> Result<()> {
        fs::create_dir(self.directory.join(name))?;
        run(Command::new("mount").args(["--bind", "--read-only"]).arg(source).arg(self.directory.join(name)))
    }
}

/// Returns the path of a script that lies beside this module's source.
pub(super) fn script(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src/machines").join(name)
}
