//! Calls the script `apply-host` on a host, and encodes its input and output.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ollin_init::Runtime;
use ollin_init::source::{Description, FileChanges, Files};
use tokio::io::AsyncRead;

use crate::observed::HostName;
use crate::ssh::SshConnection;

const SCRIPT: &str = include_str!("../../../../deploy/init/apply-host");
/// A command that runs its arguments as root.
const AS_ROOT: &str = r#"[ "$(id -u)" = 0 ] || set -- sudo -n -H "$@"; exec "$@""#;
const ACTION_TIMEOUT: Duration = Duration::from_secs(240);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3_600);

/// A host whose lock this run holds.
pub(crate) struct RemoteHost {
    pub(crate) ssh: SshConnection,
    /// The command line up to the action.
    call: String,
}

/// The script's output.
#[derive(Default)]
pub(crate) struct HostReport {
    pub(crate) files: Files,
    pub(crate) facts: Files,
    pub(crate) flags: BTreeSet<String>,
}

impl RemoteHost {
    pub(crate) async fn lock(description: &Description, name: &HostName, destination: &str) -> Result<Self> {
        let (role, folder) = match name {
            HostName::Replica(_) => ("replica", description.usage.remote_folder()),
            HostName::Node(node) => ("node", description.nodes[node].folder.as_str()),
        };
        let runtime = if description.runtime == Runtime::Compose { "compose" } else { "systemd" };
        let call = shlex::try_join([
            "sh",
            "-c",
            AS_ROOT,
            "sh",
            "bash",
            "-c",
            SCRIPT,
            "apply-host",
            role,
            runtime,
            folder,
            description.image(),
        ])?;
        Ok(Self { ssh: SshConnection::open(destination, &format!("{call} lock")).await?, call })
    }

    pub(crate) async fn call(&self, action: &[&str]) -> Result<HostReport> {
        self.send(action, &FileChanges::new(), &Files::new()).await
    }

    /// Calls an action that writes or removes `files`. `facts` are further files that only the script reads.
    pub(crate) async fn send(&self, action: &[&str], files: &FileChanges, facts: &Files) -> Result<HostReport> {
        if let Some(name) = files.keys().find(|name| name.contains(char::is_control)) {
            anyhow::bail!("rename the file {name:?}");
        }
        let command = format!("{} {}", self.call, shlex::try_join(action.iter().copied())?);
        HostReport::parse(&self.ssh.run(&command, encode(files, facts).as_bytes(), ACTION_TIMEOUT).await?)
    }

    /// Installs an image or a package.
    pub(crate) async fn load(&self, release: impl AsyncRead + Unpin) -> Result<()> {
        self.ssh.run(&format!("{} load", self.call), release, TRANSFER_TIMEOUT).await.map(drop)
    }
}

impl HostReport {
    /// Parses the script's lines, and skips those that the host's shell has printed at the login.
    fn parse(output: &[u8]) -> Result<Self> {
        let mut report = Self::default();
        let decode = |text| BASE64_STANDARD.decode(text).context("the host's answer is damaged");
        let text = String::from_utf8_lossy(output);
        for line in text.lines() {
            let [kind @ ("file" | "hash" | "fact" | "flag"), value, name] = Vec::from_iter(line.splitn(3, ':'))[..] else {
                continue;
            };
            let name = name.to_owned();
            // A fetched file is written under this name.
            let is_plain = name.split('/').all(|part| !["", ".", ".."].contains(&part)) && !name.contains(char::is_control);
            ensure!(is_plain, "the host has a file with the name {name:?}: rename it");
            match kind {
                "file" => drop(report.files.insert(name, decode(value)?)),
                "hash" => drop(report.files.insert(name, value.into())),
                "fact" => drop(report.facts.insert(name, decode(value)?)),
                _ => drop(report.flags.insert(name)),
            }
        }
        Ok(report)
    }

    /// Returns a fact's text, unless it is missing or empty.
    pub(crate) fn fact(&self, name: &str) -> Option<String> {
        Some(ollin_init::source::text_of(&self.facts, name)).filter(|text| !text.is_empty())
    }
}

fn encode(files: &FileChanges, facts: &Files) -> String {
    let line = |kind: &str, name: &str, value: &[u8]| format!("{kind}:{}:{name}\n", BASE64_STANDARD.encode(value));
    let files =
        files.iter().map(|(name, file)| file.as_ref().map_or_else(|| line("remove", name, b""), |file| line("file", name, file)));
    files.chain(facts.iter().map(|(name, fact)| line("fact", name, fact))).chain(["end\n".to_owned()]).collect()
}

#[cfg(test)]
mod tests {
    use std::path::{Component, Path};

    use ollin_fuzz::Fuzz;

    use super::*;

    #[test]
    fn no_answer_of_a_host_names_a_file_outside_the_folder() {
        let answer = |name: &str| encode(&[(name.to_owned(), Some(b"x".to_vec()))].into(), &Files::new()).into_bytes();
        assert_eq!(HostReport::parse(&answer("keys/a $(b).json")).unwrap().files["keys/a $(b).json"], b"x");
        Fuzz::new("host-report").seeds(["keys/a.json", "keys/../../a", "/etc/a"].map(answer)).run(|bytes| {
            for name in HostReport::parse(bytes).unwrap_or_default().files.keys() {
                assert!(Path::new(name).components().all(|part| matches!(part, Component::Normal(_))));
            }
        });
    }
}
