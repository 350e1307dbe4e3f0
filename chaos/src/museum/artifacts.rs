//! Finds the compiled test binaries in cargo's JSON output.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
use serde::Deserialize;

use super::exhibit::Suite;

/// The cargo arguments that compile all tests. They match the build that the `tests/run` script does.
const CARGO_ARGS: [&str; 8] = [
    "test",
    "--workspace",
    "--locked",
    "--features",
    "ollin/failpoints",
    "--no-run",
    "--message-format=json",
    "--config=build.rustc-workspace-wrapper='clippy-driver'",
];

/// The workspace's compiled test binaries, keyed by the kind and name of their cargo target.
pub(crate) struct Artifacts {
    binaries: BTreeMap<(String, String), TestBinary>,
}

pub(crate) struct TestBinary {
    pub(crate) executable: PathBuf,
    /// The package's directory, which cargo would use as the working directory.
    pub(crate) directory: PathBuf,
}

#[derive(Deserialize)]
struct CargoMessage {
    reason: String,
    manifest_path: Option<PathBuf>,
    target: Option<CargoTarget>,
    profile: Option<CargoProfile>,
    executable: Option<PathBuf>,
}

#[derive(Deserialize)]
struct CargoTarget {
    kind: Vec<String>,
    name: String,
}

#[derive(Deserialize)]
struct CargoProfile {
    test: bool,
}

impl Artifacts {
    /// Reads cargo's JSON messages from `file`, or runs cargo to get them if no file is given.
    pub(crate) fn load(file: Option<&Path>) -> anyhow::Result<Self> {
        let text = match file {
            Some(path) => std::fs::read_to_string(path).with_context(|| format!("{}", path.display()))?,
            None => {
                let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
                let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
                let built = Command::new(cargo).args(CARGO_ARGS).current_dir(root).stderr(Stdio::inherit()).output();
                let built = built.context("cargo cannot be run; give its messages with --artifacts")?;
                ensure!(built.status.success(), "cargo {} failed", CARGO_ARGS.join(" "));
                String::from_utf8(built.stdout).context("cargo's messages")?
            }
        };
        Self::parse(&text)
    }

    pub(super) fn parse(text: &str) -> anyhow::Result<Self> {
        let mut binaries = BTreeMap::new();
        for line in text.lines().filter(|line| line.starts_with('{')) {
            let message: CargoMessage = serde_json::from_str(line).context("a message of cargo")?;
            let is_test = message.reason == "compiler-artifact" && message.profile.is_some_and(|profile| profile.test);
            let (Some(target), Some(executable), Some(manifest), true) =
                (message.target, message.executable, message.manifest_path, is_test)
            else {
                continue;
            };
            let directory = manifest.parent().map(Path::to_owned).unwrap_or_default();
            let kind = target.kind.into_iter().next().unwrap_or_default();
            let earlier = binaries.insert((kind, target.name.clone()), TestBinary { executable, directory });
            ensure!(earlier.is_none(), "two packages have tests named {}: rename one, for catchers are found by it", target.name);
        }
        ensure!(!binaries.is_empty(), "cargo's messages name no compiled test");
        Ok(Self { binaries })
    }

    pub(crate) fn binary(&self, suite: Suite) -> anyhow::Result<&TestBinary> {
        let (kind, name) = suite.target();
        self.binaries.get(&(kind.to_owned(), name.to_owned())).with_context(|| format!("cargo built no tests of {kind} {name}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_binaries_are_located_from_cargo_json_output() {
        let text = r#"
            noise
{"reason":"compiler-artifact","manifest_path":"/w/slashing-guard/Cargo.toml","target":{"kind":["lib"],"name":"ollin_guard"},"profile":{"test":false},"executable":null}
{"reason":"compiler-artifact","manifest_path":"/w/slashing-guard/Cargo.toml","target":{"kind":["test"],"name":"guard"},"profile":{"test":true},"executable":"/t/guard-1"}
{"reason":"build-finished","success":true}"#;
        let artifacts = Artifacts::parse(text).unwrap();
        let found = artifacts.binary(Suite::GuardTests).unwrap();
        assert_eq!(
            (found.executable.as_path(), found.directory.as_path()),
            (Path::new("/t/guard-1"), Path::new("/w/slashing-guard"))
        );
        assert!(artifacts.binary(Suite::Guard).is_err(), "a library is no set of tests");
        assert!(Artifacts::parse("").is_err());
        assert!(Artifacts::parse(&text.repeat(2)).is_err(), "two sets of one name");
    }
}
