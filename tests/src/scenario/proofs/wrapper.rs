//! Installs a script in front of the official `bb` program, which records calls and can be made to fail.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use ollin_protocol::field::Fr;
use ollin_protocol::tx::{PROOF_FIELDS, Proof, Tx};

use crate::official::launcher_path;

/// A folder with the script `bb-wrapper` and the files that control it.
pub(crate) struct BbWrapper(PathBuf);

impl BbWrapper {
    pub(crate) fn install(directory: PathBuf) -> Result<Self> {
        let launcher = launcher_path()?;
        let official = launcher.parent().context("the folder of the official node")?;
        let bb = official.join("npm/node_modules/@aztec/bb.js/build/amd64-linux/bb");
        // This folder exists only where the host's C library is too old for the official software.
        let libraries = official.with_file_name("rootfs-trixie/usr/lib/x86_64-linux-gnu");
        let loader = format!("'{0}/ld-linux-x86-64.so.2' --library-path '{0}'", libraries.display());
        let loader = if libraries.is_dir() { loader.as_str() } else { "" };
        fs::create_dir_all(&directory)?;
        write_script(&directory.join("real-bb"), &format!("#!/bin/sh\nexec {loader} '{}' \"$@\"\n", bb.display()))?;
        let wrapper = Self(directory);
        wrapper.behave("real")?;
        Ok(wrapper)
    }

    pub(crate) fn path(&self) -> String {
        self.0.join("bb").display().to_string()
    }

    /// Selects one of the script's behaviours. The script is replaced too, as if somebody had installed another `bb`.
    pub(super) fn behave(&self, behaviour: &str) -> Result<()> {
        fs::write(self.0.join("behaviour.new"), behaviour)?;
        fs::rename(self.0.join("behaviour.new"), self.0.join("behaviour"))?;
        write_script(&self.0.join("bb.new"), include_str!("bb-wrapper"))?;
        Ok(fs::rename(self.0.join("bb.new"), self.0.join("bb"))?)
    }

    /// Returns the arguments of the last call for a transaction, with the SHA-256 of its two files.
    pub(super) fn last_call(&self) -> Result<String> {
        fs::read_to_string(self.0.join("last-call")).context("bb was not called for a transaction")
    }
}

/// Gives a transaction a proof that the script accepts. The hash stays the same.
pub(crate) fn with_accepted_proof(tx: &Tx) -> Result<Tx> {
    Ok(Tx { proof: Proof::new(vec![Fr::from_u64(1); PROOF_FIELDS])?, ..tx.clone() })
}

/// Gives a transaction a proof that the script passes to the real `bb`, which refuses it. The hash stays the same.
pub(crate) fn with_forged_proof(tx: &Tx) -> Result<Tx> {
    Ok(Tx { proof: Proof::new((2..).map(Fr::from_u64).take(PROOF_FIELDS).collect())?, ..tx.clone() })
}

fn write_script(path: &Path, text: &str) -> Result<()> {
    fs::write(path, text)?;
    Ok(fs::set_permissions(path, Permissions::from_mode(0o755))?)
}
