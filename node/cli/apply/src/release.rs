//! The image or the package on the operator's machine that the hosts are to run.

use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use ollin_init::Runtime;
use ollin_init::source::{SourceFolder, sha256};
use tokio::process::Command;

use crate::remote::RemoteHost;

pub(crate) struct LocalRelease {
    source: ReleaseSource,
    /// The hash by which the hosts report this release too.
    pub(crate) hash: String,
}

enum ReleaseSource {
    Image(String),
    Package(PathBuf),
}

impl LocalRelease {
    /// Returns `None` if this machine has no release to send. Each host then runs the one that is installed there.
    pub(crate) async fn find(folder: &SourceFolder) -> Result<Option<Self>> {
        let description = folder.description();
        if description.runtime == Runtime::Compose {
            let format = "{{range .RootFS.Layers}}{{.}}{{end}}";
            let found = Command::new("docker").args(["image", "inspect", "--format", format, description.image()]).output().await;
            let hash = found.ok().filter(|found| found.status.success()).map(|found| sha256(found.stdout.trim_ascii()));
            return Ok(hash.map(|hash| Self { source: ReleaseSource::Image(description.image().to_owned()), hash }));
        }
        let Some(package) = description.release.as_ref().map(|path| folder.root().join(path)) else { return Ok(None) };
        let script = r#"set -o pipefail; dpkg-deb --info "$0" md5sums | grep ' usr/bin/ollin$' | cut -c 1-32"#;
        let hashed = Command::new("bash").args(["-c", script]).arg(&package).output().await?;
        ensure!(hashed.status.success(), "dpkg-deb finds no Ollin in {}: correct `release` in cluster.toml", package.display());
        Ok(Some(Self {
            source: ReleaseSource::Package(package),
            hash: String::from_utf8_lossy(&hashed.stdout).trim().to_owned(),
        }))
    }

    pub(crate) async fn send_to(&self, host: &RemoteHost) -> Result<()> {
        match &self.source {
            ReleaseSource::Package(path) => host.load(tokio::fs::File::open(path).await?).await,
            ReleaseSource::Image(image) => {
                let mut save = Command::new("docker").args(["save", image]).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
                host.load(save.stdout.take().context("docker has no output")?).await
            }
        }
    }
}
