//! The image or the package on the operator's machine that the hosts are to run.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result};
use ollin_folder::Runtime;
use ollin_folder::source::{SourceFolder, sha256};
use tokio::process::Command;

use crate::remote::RemoteHost;

const VERSION_TIMEOUT: Duration = Duration::from_secs(20);

pub struct LocalRelease {
    source: ReleaseSource,
    /// The hash by which the hosts report this release too.
    pub hash: String,
    /// The version, such as `0.6.0`, if it is known.
    pub version: Option<String>,
}

enum ReleaseSource {
    Image(String),
    Package(PathBuf),
}

impl LocalRelease {
    /// Returns `None` if this machine has no release to send. Each host then runs the one that is installed there.
    pub async fn find(folder: &SourceFolder) -> Result<Option<Self>> {
        let description = folder.description();
        if description.runtime == Runtime::Compose {
            return Ok(Self::image(description.image()).await);
        }
        let Some(package) = description.release.as_ref().map(|path| folder.root().join(path)) else { return Ok(None) };
        let sums = output_of(Command::new("dpkg-deb").arg("--info").arg(&package).arg("md5sums")).await.unwrap_or_default();
        let hash = sums.lines().find_map(|line| line.strip_suffix("  usr/bin/ollin"));
        let hash =
            hash.with_context(|| format!("dpkg-deb finds no Ollin in {}: correct `release` in cluster.toml", package.display()))?;
        let version = output_of(Command::new("dpkg-deb").arg("--field").arg(&package).arg("Version")).await;
        let version = version.as_deref().and_then(version_number);
        Ok(Some(Self { source: ReleaseSource::Package(package), hash: hash.to_owned(), version }))
    }

    async fn image(name: &str) -> Option<Self> {
        let format = "{{range .RootFS.Layers}}{{.}}{{end}}";
        let layers = output_of(Command::new("docker").args(["image", "inspect", "--format", format, name])).await?;
        let run = ["run", "--rm", "--network", "none", "--entrypoint", "ollin", name, "--version"];
        let printed = tokio::time::timeout(VERSION_TIMEOUT, output_of(Command::new("docker").args(run))).await.ok().flatten();
        let version = printed.as_deref().and_then(printed_version);
        Some(Self { source: ReleaseSource::Image(name.to_owned()), hash: sha256(layers.trim()), version })
    }

    pub async fn send_to(&self, host: &RemoteHost) -> Result<()> {
        match &self.source {
            ReleaseSource::Package(path) => host.load(tokio::fs::File::open(path).await?).await,
            ReleaseSource::Image(image) => {
                let mut save = Command::new("docker").args(["save", image]).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
                host.load(save.stdout.take().context("docker has no output")?).await
            }
        }
    }
}

/// Returns the version in the output of `ollin --version`.
pub(crate) fn printed_version(output: &str) -> Option<String> {
    version_number(output.strip_prefix("ollin ")?)
}

/// Returns the digits and dots with which `text` begins. A package's version goes on with the time of its commit.
fn version_number(text: &str) -> Option<String> {
    let number = String::from_iter(text.chars().take_while(|character| matches!(character, '0'..='9' | '.')));
    (!number.is_empty()).then_some(number)
}

/// Returns a command's output, or `None` if the command is missing or fails.
async fn output_of(command: &mut Command) -> Option<String> {
    let output = command.stdin(Stdio::null()).kill_on_drop(true).output().await.ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_and_its_package_have_the_same_version_and_another_program_has_none() {
        assert_eq!(printed_version("ollin 0.6.0\nframes between replicas: version 2").unwrap(), "0.6.0");
        assert_eq!(version_number("0.6.0+20270102\n").unwrap(), "0.6.0");
        assert_eq!(printed_version("systemd 252"), None);
    }
}
