//! The command line.

use std::any::TypeId;
use std::path::PathBuf;

use clap::builder::{PathBufValueParser, StringValueParser, TypedValueParser};
use clap::{Arg, Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use ollin_config::{Modules, SettingFlags, StartRequest};
use ollin_consensus::{FRAME_VERSION, Supported};
use ollin_text::unquoted;

/// A highly available sequencer for Aztec: several replicas, one identity.
#[derive(Debug, Parser)]
#[command(name = "ollin", version, long_version = long_version(), propagate_version = true)]
pub(crate) struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Cli {
    /// This process's command line and variables.
    pub(crate) fn read() -> Result<Self, clap::Error> {
        Self::from_arg_matches(&with_settings(Self::command()).try_get_matches()?)
    }
}

fn with_settings(command: clap::Command) -> clap::Command {
    command.mut_args(as_setting).mut_subcommands(with_settings)
}

/// An argument that has a variable is read as `start` reads its settings: without quotes, and an empty variable counts as none. The help
/// shows no value, which may be a key.
fn as_setting(argument: Arg) -> Arg {
    let Some(name) = argument.get_env() else { return argument };
    let is_empty = std::env::var(name).is_ok_and(|value| unquoted(&value).is_empty());
    let argument = if is_empty { argument.env(None) } else { argument.hide_env_values(true) };
    if argument.get_value_parser().type_id() == TypeId::of::<PathBuf>() {
        argument.value_parser(PathBufValueParser::new().map(|path| path.to_str().map(unquoted).map_or(path, PathBuf::from)))
    } else {
        argument.value_parser(StringValueParser::new().map(|text| unquoted(&text)))
    }
}

/// With what decides whether two programs work in one cluster.
fn long_version() -> &'static str {
    format!(
        "{}\nframes between replicas: version {FRAME_VERSION}\nrules of the log: {}",
        env!("CARGO_PKG_VERSION"),
        Supported::RELEASED
    )
    .leak()
}

/// What to do.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a replica
    Start(StartArgs),
    /// Run beside an official node, and repeat its requests at the other replicas when one fails
    Companion(crate::companion::CompanionArgs),
    #[command(flatten)]
    Operator(ollin_command::Command),
    /// Make, list and check keystores
    Keys(ollin_keys::KeysArgs),
    /// An attester's stake on L1: status, registration, exit
    Sequencer(ollin_stake::SequencerArgs),
    /// Find what keeps this replica from its duties; reads the settings of `start`
    Doctor(crate::doctor::DoctorArgs),
}

/// `ollin start`.
#[derive(Debug, Args)]
pub(crate) struct StartArgs {
    /// Start the node
    #[arg(long)]
    node: bool,
    /// Accepted as in the official command line; --node contains an archiver
    #[arg(long)]
    archiver: bool,
    /// Build and publish. Without it the replica only signs, for official nodes, and runs on every network
    #[arg(long)]
    sequencer: bool,
    /// TOML file with settings [env: OLLIN_CONFIG]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Print the settings in force, secrets hidden, and stop
    #[arg(long)]
    pub(crate) print_config: bool,
    #[command(flatten)]
    settings: SettingFlags,
}

impl StartArgs {
    /// What was asked for, for [`ollin_config::NodeConfig::load`].
    pub(crate) fn request(&self) -> StartRequest {
        StartRequest {
            modules: Modules {
                node: self.node || self.print_config,
                archiver: self.archiver,
                sequencer: self.sequencer || (self.print_config && !self.node),
            },
            file: self.config.clone(),
            flags: self.settings.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_variable_is_a_path_or_a_text_as_its_reader_takes_for_granted() {
        let mut commands = vec![Cli::command()];
        while let Some(command) = commands.pop() {
            for argument in command.get_arguments().filter(|argument| argument.get_env().is_some()) {
                let read = argument.get_value_parser().type_id();
                assert!(read == TypeId::of::<PathBuf>() || read == TypeId::of::<String>(), "{}", argument.get_id());
            }
            commands.extend(command.get_subcommands().cloned());
        }
    }

    #[test]
    fn the_guides_start_command_is_understood() {
        let cli = Cli::try_parse_from(["ollin", "start", "--node", "--archiver", "--sequencer", "--network", "local"]).unwrap();
        let Command::Start(start) = cli.command else { panic!("start") };
        let request = start.request();
        assert_eq!(request.modules, Modules { node: true, archiver: true, sequencer: true });
        assert_eq!(request.flags.get("network"), Some("local"));
        assert!(!start.print_config);
    }
}
