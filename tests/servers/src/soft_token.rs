//! A token of SoftHSM, a hardware security module in software. Several processes can use it at the same time.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc::{F_WRLCK, flock};
use tempfile::TempDir;

const MANUAL: &str = include_str!("../../../docs/hardware.md");
const LIBRARY: &str = "/usr/lib/softhsm/libsofthsm2.so";
pub const PIN: &str = "right-pin";

#[derive(Debug)]
pub struct SoftToken {
    directory: TempDir,
}

impl SoftToken {
    /// Creates an empty token with the label `ollin`, and a file with its PIN.
    pub fn create() -> Result<Self> {
        let token = Self { directory: tempfile::tempdir()? };
        fs::create_dir(token.tokens())?;
        fs::write(
            token.directory.path().join("softhsm2.conf"),
            format!("directories.tokendir = {}\n", token.tokens().display()),
        )?;
        fs::write(token.pin_file(), format!("{PIN}\n"))?;
        token.run(&manual_command("--init-token")?)?;
        Ok(token)
    }

    /// Returns the variables with which Ollin uses this token.
    pub fn environment(&self) -> [(&'static str, String); 4] {
        [
            ("SOFTHSM2_CONF", self.directory.path().join("softhsm2.conf").display().to_string()),
            ("OLLIN_PKCS11_MODULE", LIBRARY.to_owned()),
            ("OLLIN_PKCS11_TOKEN", "ollin".to_owned()),
            ("OLLIN_PKCS11_PIN_FILE", self.pin_file().display().to_string()),
        ]
    }

    pub fn pin_file(&self) -> PathBuf {
        self.directory.path().join("pin")
    }

    /// Returns the directory in which SoftHSM looks for tokens.
    pub fn tokens(&self) -> PathBuf {
        self.directory.path().join("tokens")
    }

    /// Imports a private key, given as `0x` and hexadecimal digits, with the manual's command.
    pub fn import(&self, private_key: &str, id: u16) -> Result<()> {
        let command = manual_command("--import")?.replace("--id 01", &format!("--id {id:04x}"));
        self.run(&format!("echo {private_key} > attester.key\n{command}\nrm attester.key"))
    }

    /// Builds a library for this token that behaves like a real device, and returns its path. One process can load only one such
    /// library, because SoftHSM's state is global.
    pub fn faulty_library(&self) -> Result<PathBuf> {
        fs::write(self.directory.path().join("faulty.c"), include_str!("faulty_module.c"))?;
        self.run(&format!(
            r#"cc -Wall -Wextra -Werror -shared -fPIC -o faulty.so faulty.c -DDIRECTORY="\"$PWD\"" -DLIBRARY='"{LIBRARY}"'"#
        ))?;
        Ok(self.directory.path().join("faulty.so"))
    }

    /// Sets a delay or a fault of that library. `faulty_module.c` has the names, and 0 turns each off.
    pub fn set_fault(&self, name: &str, value: u64) -> Result<()> {
        Ok(fs::write(self.directory.path().join(name), value.to_string())?)
    }

    /// Makes every call into SoftHSM hang until the result is dropped, by locking the token's files.
    pub fn hang(&self) -> Result<Vec<File>> {
        let lock = |entry: std::io::Result<fs::DirEntry>| {
            let file = File::options().write(true).open(entry?.path())?;
            fcntl(
                &file,
                FcntlArg::F_SETLKW(&flock { l_type: F_WRLCK.try_into()?, l_whence: 0, l_start: 0, l_len: 0, l_pid: 0 }),
            )?;
            Ok(file)
        };
        fs::read_dir(self.token()?)?.map(lock).collect()
    }

    /// Makes the token report that one more wrong PIN would lock it. SoftHSM counts no tries, so its file is edited.
    pub fn report_final_try(&self) -> Result<()> {
        // The file holds an attribute's type, its kind and its value as big-endian numbers of 8 bytes.
        const FLAGS_ATTRIBUTE: [u8; 8] = 0x8000_534b_u64.to_be_bytes();
        const FINAL_TRY_IN_THIRD_BYTE: u8 = 0x02;
        let path = self.token()?.join("token.object");
        let mut bytes = fs::read(&path)?;
        let attribute = bytes.windows(8).position(|window| window == FLAGS_ATTRIBUTE).context("the token has no flags")?;
        bytes[attribute + 24 - 3] |= FINAL_TRY_IN_THIRD_BYTE;
        Ok(fs::write(path, bytes)?)
    }

    fn token(&self) -> Result<PathBuf> {
        Ok(fs::read_dir(self.tokens())?.next().context("the token is gone")??.path())
    }

    fn run(&self, script: &str) -> Result<()> {
        let ran = Command::new("sh").args(["-ec", script]).envs(self.environment()).current_dir(&self.directory).output()?;
        ensure!(ran.status.success(), "SoftHSM (package softhsm2) has failed: {}", String::from_utf8_lossy(&ran.stderr));
        Ok(())
    }
}

/// Returns the manual's block that calls `softhsm2-util` with `action`, for a PIN's file in the current directory.
fn manual_command(action: &str) -> Result<String> {
    let block = MANUAL.split("```").find(|block| block.contains(&format!("softhsm2-util {action}")));
    Ok(block.with_context(|| format!("the manual has no {action}"))?.trim_start_matches("sh").replace("/etc/ollin/pin", "pin"))
}
