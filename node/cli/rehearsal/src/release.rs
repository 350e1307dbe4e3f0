//! Starts Node.js where a release's packages are.

use std::process::Stdio;

use anyhow::{Context, Result};
use tokio::process::{Child, Command};

use crate::cleanup::Cleanup;

/// The program of Node.js. It imports the URL in the first line of its input, and exits at the end of that input.
const LOADER: &str =
    r#"require("readline").createInterface(process.stdin).once("line", url => import(url)).on("close", () => process.exit())"#;
const CONTAINER_FLAGS: [&str; 13] = [
    "--rm",
    "--interactive",
    "--pull=never",
    "--network=none",
    "--read-only",
    "--tmpfs=/tmp:size=64m",
    "--cap-drop=ALL",
    "--security-opt=no-new-privileges",
    "--memory=2g",
    "--pids-limit=512",
    "--no-healthcheck",
    "--log-driver=none",
    "--entrypoint=node",
];
/// A shell script that runs its arguments without the caller's variables, which may name real keys and databases.
const WITHOUT_VARIABLES: &str = r#"exec env -i PATH="$PATH" "$@""#;

/// A release of the official node, as it is installed on a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeRelease {
    /// The name or id of an image that the host's Docker engine has.
    Image(String),
    /// Installed packages, which run without a container.
    Packages {
        /// The absolute path of the folder that has `node_modules`.
        folder: String,
        /// The words that start Node.js.
        node_command: Vec<String>,
    },
}

/// A machine that has a release.
pub trait ReleaseHost: Sync {
    /// Returns a command that runs `program` on that machine, and passes on its input and output.
    ///
    /// # Errors
    /// If an argument cannot be passed.
    fn command(&self, program: &str, arguments: &[&str]) -> Result<Command>;
}

/// The machine on which this process runs.
pub struct ThisMachine;

impl ReleaseHost for ThisMachine {
    fn command(&self, program: &str, arguments: &[&str]) -> Result<Command> {
        let mut command = Command::new(program);
        command.args(arguments);
        Ok(command)
    }
}

impl NodeRelease {
    /// Starts [`LOADER`]. Returns its process, and the removal of its container if it has one.
    pub(crate) fn start(&self, host: &dyn ReleaseHost) -> Result<(Child, Option<Cleanup>)> {
        match self {
            Self::Image(image) => {
                let name = format!("ollin-rehearsal-{:016x}", rand::random::<u64>());
                let removal = Cleanup::schedule(host, &["docker", "rm", "--force", "--volumes", &name])?;
                let arguments = [&["run", "--name", &name][..], &CONTAINER_FLAGS, &["--", image, "--eval", LOADER]].concat();
                let process = spawn(host.command("docker", &arguments)?).context("`docker` cannot be run")?;
                Ok((process, Some(removal)))
            }
            Self::Packages { folder, node_command } => {
                let mut arguments = vec!["-c", WITHOUT_VARIABLES, "ollin-rehearsal"];
                arguments.extend(node_command.iter().map(String::as_str).chain(["--eval", LOADER, folder]));
                Ok((spawn(host.command("sh", &arguments)?).context("`sh` cannot be run")?, None))
            }
        }
    }

    /// Returns what the operator should check if the script does not start.
    pub(crate) const fn requirements(&self) -> &'static str {
        match self {
            Self::Image(_) => "check that Docker runs and has the node's image, which `docker pull` fetches",
            Self::Packages { .. } => "check that the folder has the node's `node_modules`, and that Node.js is installed",
        }
    }
}

fn spawn(mut command: Command) -> std::io::Result<Child> {
    // If Ctrl-C reached Docker's client, that client could leave a container that is created but not started.
    command.process_group(0).kill_on_drop(true).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()
}
