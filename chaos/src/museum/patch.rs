//! Builds the guard or the signing log with a fault patched in. The patch goes into a copy, so the checkout never holds a broken
//! rule.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};

use super::artifacts::Artifacts;
use super::exhibit::{Catcher, Exhibit, Planting};

/// The top-level folders of the repository that a planted fault's patch may change. They are copied before patching, so that the
/// checkout stays untouched.
const COPIED: [&str; 2] = ["slashing-guard", "consensus"];

/// A temporary cargo workspace in which a planted fault's patch is applied and built. The folders listed in [`COPIED`] are
/// copies, and everything else links to the checkout.
pub(crate) struct PatchedWorkspace {
    source: PathBuf,
    target: PathBuf,
    /// A file lock that keeps two concurrent museum runs from building each other's patches.
    _lock: File,
}

impl PatchedWorkspace {
    /// Creates the workspace in `directory`. Build results stay there for the next run.
    pub(crate) fn new(directory: &Path) -> anyhow::Result<Self> {
        fs::create_dir_all(directory).with_context(|| format!("cannot make {}", directory.display()))?;
        let lock = File::create(directory.join("lock"))?;
        lock.lock()?;
        let source = directory.join("source");
        remove(&source)?;
        fs::create_dir(&source)?;
        for entry in fs::read_dir(checkout())? {
            let name = entry?.file_name();
            if !COPIED.iter().chain(&[".git", "target"]).any(|own| name == *own) {
                symlink(checkout().join(&name), source.join(&name))?;
            }
        }
        Ok(Self { source, target: directory.join("target"), _lock: lock })
    }

    /// Replaces the workspace's patchable folders with fresh copies from the checkout, and applies the patch called `name`.
    pub(crate) fn patch(&self, name: &str) -> anyhow::Result<()> {
        for folder in COPIED {
            remove(&self.source.join(folder))?;
            // Preserve modification times, so that cargo does not rebuild the crates nested in the folder.
            self.run(Command::new("cp").arg("-Rp").arg(checkout().join(folder)).arg("."))?;
            // Force a rebuild of the crate itself, because its last build may contain another patch.
            self.run(Command::new("touch").arg(format!("{folder}/src/lib.rs")))?;
        }
        // Inside a repository, git would silently skip paths outside the current directory.
        let mut git = Command::new("git");
        git.env("GIT_DIR", self.source.join(".git")).arg("apply").arg(format!("chaos/patches/{name}.patch"));
        self.run(&mut git).map(drop).with_context(|| format!("make chaos/patches/{name}.patch anew, with `git diff`"))
    }

    /// Applies the exhibit's patch and builds the tests that must catch it. The next call overwrites the test binaries.
    pub(crate) fn build(&self, exhibit: &Exhibit) -> anyhow::Result<Artifacts> {
        self.patch(exhibit.fault.name())?;
        let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        let package = if needs_long_build(exhibit) { "ollin-consensus" } else { "ollin-guard" };
        cargo.args(["test", "--package", package, "--locked", "--no-run", "--message-format=json-render-diagnostics"]);
        cargo.arg("--config=profile.dev.package.ollin-guard.opt-level=0");
        cargo.env("CARGO_TARGET_DIR", &self.target).env("CARGO_INCREMENTAL", "1");
        for catcher in exhibit.catchers {
            let Catcher::Test(suite, ..) = catcher else { anyhow::bail!("only a test of the patched crate can catch a patch") };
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

/// Returns true if the fault is a patch of `ollin-consensus`, whose first build takes minutes. `chaos museum` skips these faults
/// with `--quick`.
pub(crate) fn needs_long_build(exhibit: &Exhibit) -> bool {
    matches!(exhibit.fault, Planting::Patch(..)) && exhibit.place.starts_with("consensus/")
}

fn checkout() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn remove(directory: &Path) -> std::io::Result<()> {
    if directory.exists() { fs::remove_dir_all(directory) } else { Ok(()) }
}
