//! Calls the script `apply-host` on a host, and encodes its input.

mod action;
mod report;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub use action::HostAction;
use anyhow::Result;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ollin_folder::Runtime;
use ollin_folder::source::{Description, FileChanges, Files};
pub use report::{HostFact, HostFlag, HostReport};
use tokio::io::AsyncRead;

use crate::observed::HostName;
use crate::record::is_keystore;
use crate::ssh::SshConnection;

const SCRIPT: &str = concat!(
    include_str!("../../../../deploy/init/host/process"),
    include_str!("../../../../deploy/init/host/node"),
    include_str!("../../../../deploy/init/host/node-compose"),
    include_str!("../../../../deploy/init/host/node-systemd"),
    include_str!("../../../../deploy/init/host/file-list"),
    include_str!("../../../../deploy/init/host/retire"),
    include_str!("../../../../deploy/init/host/old-keys"),
    include_str!("../../../../deploy/init/apply-host"),
);
/// A command that runs its arguments as root.
pub const AS_ROOT: &str = r#"[ "$(id -u)" = 0 ] || set -- sudo -n -H "$@"; exec "$@""#;
const ACTION_TIMEOUT: Duration = Duration::from_secs(240);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3_600);

#[derive(Clone, Copy)]
pub(crate) enum HostUse {
    /// The command holds the host's lock.
    Change,
    Read,
}

/// The connection to a replica's or a node's host.
pub struct RemoteHost {
    pub ssh: SshConnection,
    /// The command line up to the action.
    call: String,
}

impl RemoteHost {
    pub(crate) async fn connect(description: &Description, name: &HostName, destination: &str, usage: HostUse) -> Result<Self> {
        let (role, folder) = match name {
            HostName::Replica(_) => ("replica", description.usage.remote_folder().to_owned()),
            HostName::Node(node) => ("node", description.node_place(node)),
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
            &folder,
            description.image(),
        ])?;
        let mut ssh = SshConnection::open(destination).await?;
        match usage {
            HostUse::Change => ssh.hold(&command_line(&call, HostAction::Lock)?).await?,
            HostUse::Read => {}
        }
        Ok(Self { ssh, call })
    }

    pub async fn call(&self, action: HostAction<'_>) -> Result<HostReport> {
        self.send(action, &FileChanges::new(), &Files::new()).await
    }

    /// Calls an action that writes or removes `files`. `facts` are further files that only the script reads.
    pub async fn send(&self, action: HostAction<'_>, files: &FileChanges, facts: &Files) -> Result<HostReport> {
        if let Some(name) = files.keys().find(|name| name.contains(char::is_control)) {
            anyhow::bail!("rename the file {name:?}");
        }
        let command = command_line(&self.call, action)?;
        HostReport::parse(&self.ssh.run(&command, encode(files, facts).as_bytes(), ACTION_TIMEOUT).await?)
    }

    /// Starts an action whose output has no end. It is stopped when the result is dropped.
    pub(crate) fn spawn(&self, action: HostAction<'_>) -> Result<tokio::process::Child> {
        Ok(self.ssh.command(&command_line(&self.call, action)?).spawn()?)
    }

    /// Installs an image or a package.
    pub(crate) async fn load(&self, release: impl AsyncRead + Unpin) -> Result<()> {
        self.ssh.run(&command_line(&self.call, HostAction::Load)?, release, TRANSFER_TIMEOUT).await.map(drop)
    }
}

fn command_line(call: &str, action: HostAction<'_>) -> Result<String> {
    Ok(format!("{call} {}", shlex::try_join(action.words().iter().map(String::as_str))?))
}

/// Ranks a file above those that it may refer to. Settings name the keystores, which name the encrypted key files.
fn reference_depth(path: &str) -> i8 {
    match (is_keystore(path), path.contains("/encrypted/")) {
        (true, true) => 0,
        (true, false) => 1,
        (false, _) => 2,
    }
}

/// Encodes the files in the order in which the host changes them, so that none ever refers to a missing one.
fn encode(files: &FileChanges, facts: &Files) -> String {
    let line = |kind: &str, name: &str, value: &[u8]| format!("{kind}:{}:{name}\n", BASE64_STANDARD.encode(value));
    let mut files = Vec::from_iter(files);
    files.sort_by_key(|(path, file)| if file.is_some() { (0, reference_depth(path)) } else { (1, -reference_depth(path)) });
    let files = files
        .into_iter()
        .map(|(name, file)| file.as_ref().map_or_else(|| line("remove", name, b""), |file| line("file", name, file)));
    files.chain(facts.iter().map(|(name, fact)| line("fact", name, fact))).chain(["end\n".to_owned()]).collect()
}
