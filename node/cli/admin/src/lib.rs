//! The operator's commands: `ollin status`, `ollin cluster`, `ollin duties`, `ollin attester` and `ollin archive`.
//!
//! They run in the operator's shell. A command either sends HTTP requests to a running replica, or works on local files such as
//! the data directory of a stopped replica. For example, `ollin cluster transfer` takes these steps:
//!
//! 1. clap parses the command line into an [`OperatorCommand`], and `OperatorCommand::run` calls the function for that
//!    subcommand.
//! 2. That function builds a request, and sends it with the [`ollin_client::AdminClient`] that the `http` module gives it.
//! 3. On success, the command prints the response as text, or as JSON with `--json`.
//! 4. Otherwise the [`refusal`] module prints the error and chooses the exit code. The code distinguishes a refusal, which
//!    changed nothing, from a failure whose outcome may be unknown.

#![cfg_attr(test, allow(clippy::disallowed_methods))]
// These macros panic if the reader has gone. `ollin_console` has the ones to use.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod archive;
mod certificates;
mod cli;
mod discard;
mod duties;
mod http;
mod init;
mod kubernetes;
mod leadership;
mod member_offer;
mod members;
mod node_check;
mod node_drain;
mod recover;
pub mod refusal;
mod rollup;
mod status_text;
mod upgrade;

use std::process::ExitCode;

use cli::ClusterCommand;
pub use cli::OperatorCommand;
use cli::node::NodeCommand;
pub use init::examine_folder;

impl OperatorCommand {
    /// Runs the command, prints its result and returns its exit code.
    pub async fn run(&self) -> ExitCode {
        match self {
            Self::Status(arguments) => http::status(arguments).await,
            Self::Duties(command) => duties::duties(command).await,
            Self::Attester(command) => duties::attester(command).await,
            Self::Rollup(command) => rollup::run(command).await,
            Self::Node(NodeCommand::Drain(arguments)) => node_drain::run(arguments).await,
            Self::Node(NodeCommand::Check(arguments)) => node_check::check(arguments).await,
            Self::Node(NodeCommand::Probe) => refusal::exit(false, duties::node_probe::run().await.map_err(Into::into)),
            Self::Kubernetes(arguments) => kubernetes::run(arguments).await,
            Self::Archive(command) => archive::run(command),
            Self::Cluster(ClusterCommand::Init(arguments)) => init::run(arguments).await,
            Self::Cluster(ClusterCommand::Apply(arguments)) => Box::pin(init::apply(arguments)).await,
            Self::Cluster(ClusterCommand::Migrate(arguments)) => {
                refusal::exit(arguments.admin.json, Box::pin(duties::migrate::run(arguments)).await)
            }
            Self::Cluster(ClusterCommand::MigrateBack(arguments)) => {
                refusal::exit(arguments.json, Box::pin(duties::migrate::run_back(arguments)).await)
            }
            Self::Cluster(ClusterCommand::Logs(arguments)) => init::logs(arguments).await,
            Self::Cluster(ClusterCommand::Extend(arguments)) => init::extend(arguments).await,
            Self::Cluster(ClusterCommand::Certificates(arguments)) => certificates::certificates(arguments),
            Self::Cluster(ClusterCommand::Create(arguments)) => http::create_cluster(arguments).await,
            Self::Cluster(ClusterCommand::Transfer(arguments)) => leadership::transfer(arguments).await,
            Self::Cluster(ClusterCommand::Drain(arguments)) => leadership::drain(arguments).await,
            Self::Cluster(ClusterCommand::ProceedWithout(arguments)) => leadership::proceed_without(arguments).await,
            Self::Cluster(ClusterCommand::Upgrade(arguments)) => upgrade::run(arguments).await,
            Self::Cluster(ClusterCommand::Recover(arguments)) => recover::run(arguments).await,
            Self::Cluster(ClusterCommand::Members(command)) => members::run(command).await,
        }
    }
}
