//! The guard with a fault patched in: built in a copy, so that the checkout never holds a broken rule.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};

use super::artifacts::Artifacts;
use super::exhibit::{Catcher, Exhibit};

const GUARD: &str = "slashing-guard";

/// A workspace whose guard is a copy; everything else in it links to the checkout.
pub(crate) struct GuardCopy {
    source: PathBuf,
    target: PathBuf,
    /// Two museums at once would run each other's patches.
    _lock: File,
}

impl GuardCopy {
    /// Lays it out in `directory`, where what was built stays for the next run.
    pub(crate) fn new(directory: &Path) -> anyhow::Result<Self> {
        fs::create_dir_all(directory).with_context(|| format!("cannot make {}", directory.display()))?;
        let lock = File::create(directory.join("lock"))?;
        lock.lock()?;
        let source = directory.join("source");
        remove(&source)?;
        fs::create_dir(&source)?;
        for entry in fs::read_dir(checkout())? {
            let name = entry?.file_name();
            if ![GUARD, ".git", "target"].iter().any(|own| name == *own) {
                symlink(checkout().join(&name), source.join(&name))?;
            }
        }
        Ok(Self { source, target: directory.join("target"), _lock: lock })
    }

    /// Makes the copy the checkout's guard with one patch.
    pub(crate) fn patch(&self, name: &str) -> anyhow::Result<()> {
        remove(&self.source.join(GUARD))?;
        self.run(Command::new("cp").arg("-R").arg(checkout().join(GUARD)).arg("."))?;
        // Within a repository git would skip paths outside the current directory, and say nothing.
        let mut git = Command::new("git");
        git.env("GIT_DIR", self.source.join(".git")).arg("apply").arg(format!("chaos/patches/{name}.patch"));
        self.run(&mut git).map(drop).with_context(|| format!("make chaos/patches/{name}.patch anew, with `git diff`"))
    }

    /// The exhibit's catchers under its patch; good until the next build.
    pub(crate) fn build(&self, exhibit: &Exhibit) -> anyhow::Result<Artifacts> {
        self.patch(exhibit.fault.name())?;
        let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        cargo.args(["test", "--package=ollin-guard", "--locked", "--no-run", "--message-format=json-render-diagnostics"]);
        cargo.arg("--config=profile.dev.package.ollin-guard.opt-level=0");
        cargo.env("CARGO_TARGET_DIR", &self.target).env("CARGO_INCREMENTAL", "1");
        for catcher in exhibit.catchers {
            let Catcher::Test(suite, ..) = catcher else { anyhow::bail!("only tests of the guard can catch a patch") };
            match suite.target() {
                ("lib", _) => cargo.arg("--lib"),
                (_, name) => cargo.args(["--test", name]),
            };
        }
        Artifacts::parse(&self.run(&mut cargo)?)
    }

    fn run(&self, command: &mut Command) -> anyhow::Result<String> {
        let ended = command.current_dir(&self.source).output().with_context(|| format!("cannot run {command:?}"))?;
        ensure!(ended.status.success(), "{command:?} failed: {}", String::from_utf8_lossy(&ended.stderr));
        Ok(String::from_utf8(ended.stdout)?)
    }
}

fn checkout() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn remove(directory: &Path) -> std::io::Result<()> {
    if directory.exists() { fs::remove_dir_all(directory) } else { Ok(()) }
}
