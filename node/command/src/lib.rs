//! What runs in the operator's shell: commands that ask a running replica at its ports, or work on the files of a stopped one.
//!
//! Each prints its own outcome, in words or with `--json`, and says by its exit code whether anything was changed ([`refusal`]).

mod cli;
mod cluster;
mod discard;
mod duties;
mod health;
mod http;
mod members;
mod order;
mod recover;
pub mod refusal;
mod status_text;

use std::process::ExitCode;

use cli::ClusterCommand;
pub use cli::Command;

impl Command {
    /// Carries it out.
    ///
    /// # Errors
    /// Only of `ollin status`, where no replica answers.
    pub async fn run(&self) -> anyhow::Result<ExitCode> {
        Ok(match self {
            Self::Status(arguments) => http::status(arguments).await?,
            Self::Duties(command) => duties::duties(command).await,
            Self::Attester(command) => duties::attester(command).await,
            Self::Cluster(ClusterCommand::Certificates(arguments)) => cluster::certificates(arguments),
            Self::Cluster(ClusterCommand::Create(arguments)) => http::create_cluster(arguments).await,
            Self::Cluster(ClusterCommand::Transfer(arguments)) => order::transfer(arguments).await,
            Self::Cluster(ClusterCommand::Drain(arguments)) => order::drain(arguments).await,
            Self::Cluster(ClusterCommand::ProceedWithout(arguments)) => order::proceed_without(arguments).await,
            Self::Cluster(ClusterCommand::Upgrade(arguments)) => order::upgrade(arguments).await,
            Self::Cluster(ClusterCommand::Recover(arguments)) => recover::run(arguments).await,
            Self::Cluster(ClusterCommand::Members(command)) => members::run(command).await,
        })
    }
}
