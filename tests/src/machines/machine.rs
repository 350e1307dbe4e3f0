//! A machine that is made of namespaces.

use std::cell::{Cell, RefCell};
use std::ffi::OsString;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::net::TcpStream;

use super::shared_files::{SharedFiles, script};
use crate::child::{Child, ProcessSpec};
use crate::cluster::CommandOutput;
use crate::network::{VirtualNetwork, which};
use crate::test_chain::STEP_TIMEOUT;
use crate::wait::until;

/// The names that every machine can resolve. The first has the id 1 in the [`VirtualNetwork`].
const NAMES: [&str; 7] = ["one.test", "two.test", "three.test", "four.test", "five.test", "six.test", "desk.test"];
const ENVIRONMENT: [(&str, &str); 3] = [("PATH", "/usr/local/bin:/usr/sbin:/usr/bin"), ("HOME", "/root"), ("TMPDIR", "/tmp")];

/// A machine with an SSH server, at which root can log in from every other machine. Its processes end when it is dropped.
#[derive(Debug)]
pub struct Machine {
    pub name: &'static str,
    /// The machine's id in the [`VirtualNetwork`].
    pub id: u64,
    pub address: Ipv4Addr,
    /// The directory with the output of each command, and with the machine's files in `root`.
    directory: PathBuf,
    boot: ProcessSpec,
    /// The parent of the machine's first process, while the machine is switched on.
    unshare: RefCell<Option<Child>>,
    command_count: Cell<u32>,
}

impl Machine {
    pub(super) async fn start(
        name: &'static str,
        network: &mut VirtualNetwork,
        shared: &SharedFiles,
        parent: &Path,
    ) -> Result<Self> {
        let (id, _) = (1..).zip(NAMES).find(|(_, known)| *known == name).with_context(|| format!("{name} has no address"))?;
        network.add_host(id).await?;
        let directory = parent.join(name);
        let mut arguments = network.prefix(id)?;
        let program = arguments.remove(0).into();
        arguments.extend(["unshare", "--mount", "--pid", "--kill-child"].map(OsString::from));
        arguments.extend([script("boot"), directory.join("root"), shared.directory.clone(), name.into()].map(OsString::from));
        let environment = ENVIRONMENT.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let boot = ProcessSpec { name: name.to_owned(), program, arguments, environment, log: directory.join("boot.log") };
        let address = VirtualNetwork::address(id)?;
        let machine = Self { name, id, address, directory, boot, unshare: RefCell::default(), command_count: Cell::default() };
        machine.write("/etc/hosts", hosts_file()?)?;
        machine.power_on().await?;
        Ok(machine)
    }

    /// Boots the machine, which starts its enabled services, and waits for its SSH server.
    pub async fn power_on(&self) -> Result<()> {
        let unshare = Child::start(self.boot.clone())?;
        let listens = || async { TcpStream::connect((self.address, 22)).await.ok() };
        until(format!("the boot of {}", self.name), STEP_TIMEOUT, listens).await.with_context(|| unshare.tail(5))?;
        self.unshare.replace(Some(unshare));
        Ok(())
    }

    /// Kills all processes of the machine, and discards its `/run` and `/dev/shm`. Its address then refuses connections.
    pub async fn power_off(&self) -> Result<()> {
        kill(self.first_process()?, Signal::SIGKILL)?;
        if let Some(mut unshare) = self.unshare.take() {
            unshare.wait_for_exit(STEP_TIMEOUT).await?;
        }
        Ok(())
    }

    /// Runs a shell command as root, and returns its output. Fails unless it exits with 0.
    pub async fn run(&self, command: &str) -> Result<String> {
        let output = self.try_run(command).await?.ensure_success().with_context(|| format!("{command} on {}", self.name))?;
        Ok(output.text.trim().to_owned())
    }

    /// Runs a shell command that may fail.
    pub async fn try_run(&self, command: &str) -> Result<CommandOutput> {
        CommandOutput::of(self.shell(command)?, STEP_TIMEOUT).await
    }

    /// Starts a shell command, which is killed when the result is dropped.
    pub fn spawn(&self, command: &str) -> Result<Child> {
        Child::start(self.shell(command)?)
    }

    /// Installs the Debian package that has this path on the machine.
    pub async fn install(&self, package: &str) -> Result<()> {
        self.run(&format!("dpkg --install {package}")).await.map(drop)
    }

    /// Returns the id of a service's process, which changes with each restart.
    pub async fn process_of(&self, service: &str) -> Result<u32> {
        let id = self.run(&format!("systemctl show --value --property MainPID {service}")).await?.parse()?;
        Some(id).filter(|id| *id != 0).with_context(|| format!("{service} does not run on {}", self.name))
    }

    /// Returns the path at which the harness finds a file on the machine's disk. That excludes `/usr`, `/run` and `/mnt`.
    pub fn path(&self, path: &str) -> PathBuf {
        self.directory.join("root").join(path.trim_start_matches('/'))
    }

    pub fn read(&self, path: &str) -> Result<String> {
        fs::read_to_string(self.path(path)).with_context(|| format!("reading {path} on {}", self.name))
    }

    /// Writes a file, and creates its directory if that is missing.
    pub fn write(&self, path: &str, contents: impl ToString) -> Result<()> {
        let file = self.path(path);
        fs::create_dir_all(file.parent().context("a file has a directory")?)?;
        fs::write(file, contents.to_string()).with_context(|| format!("writing {path} on {}", self.name))
    }

    fn shell(&self, command: &str) -> Result<ProcessSpec> {
        let number = self.command_count.replace(self.command_count.get() + 1);
        let enter = format!("--target {} --net --mount --pid setpriv --pdeathsig KILL bash -ec", self.first_process()?);
        Ok(ProcessSpec {
            name: format!("`{command}` on {}", self.name),
            program: which("nsenter")?,
            arguments: enter.split(' ').chain([command]).map(OsString::from).collect(),
            environment: self.boot.environment.clone(),
            log: self.directory.join(format!("command-{number:03}.log")),
        })
    }

    fn first_process(&self) -> Result<Pid> {
        let parent = self.unshare.borrow().as_ref().with_context(|| format!("{} is switched off", self.name))?.pid();
        let children = fs::read_to_string(format!("/proc/{parent}/task/{parent}/children"))?;
        Ok(Pid::from_raw(children.trim().parse().with_context(|| format!("the first process of {} has ended", self.name))?))
    }
}

fn hosts_file() -> Result<String> {
    let lines = (1..).zip(NAMES).map(|(id, name)| Ok(format!("{} {name}\n", VirtualNetwork::address(id)?)));
    lines.chain([Ok("127.0.0.1 localhost\n".to_owned())]).collect()
}
