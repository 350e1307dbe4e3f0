//! Defines and parses the command line of `ollin`.

#[cfg(test)]
mod address;
mod path;

use std::any::TypeId;

use clap::builder::{StringValueParser, TypedValueParser};
use clap::{Arg, Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use ollin_config::{Modules, SettingFlags, StartRequest};
use ollin_consensus::{FRAME_VERSION, SupportedRules};
use ollin_console::path::PathArgument;
use ollin_text::unquoted;

/// A highly available sequencer for Aztec: several replicas, one identity.
#[derive(Debug, Parser)]
#[command(name = "ollin", version, long_version = long_version(), propagate_version = true)]
pub(crate) struct Cli {
    /// The subcommand to run.
    #[command(subcommand)]
    pub(crate) command: OllinCommand,
}

impl Cli {
    /// Parses this process's command line and environment variables.
    pub(crate) fn read() -> Result<Self, clap::Error> {
        let command = with_settings(Self::command());
        let matches = command.clone().try_get_matches()?;
        path::explain_missing_inputs(&command, &matches);
        Self::from_arg_matches(&matches)
    }
}

fn with_settings(command: clap::Command) -> clap::Command {
    command.mut_args(as_setting).mut_subcommands(with_settings)
}

/// Makes an argument that has an environment variable behave like a setting of `ollin start`: quotes are stripped, and an empty
/// variable counts as unset. The help text hides the variable's value, which may be a key.
fn as_setting(argument: Arg) -> Arg {
    let Some(name) = argument.get_env() else { return argument };
    let is_empty = std::env::var(name).is_ok_and(|value| unquoted(&value).is_empty());
    let argument = if is_empty { argument.env(None) } else { argument.hide_env_values(true) };
    if argument.get_value_parser().type_id() == TypeId::of::<PathArgument>() {
        // The parser of a path strips the quotes itself.
        argument
    } else {
        argument.value_parser(StringValueParser::new().map(|text| unquoted(&text)))
    }
}

/// Returns the text of `--version`. It includes the frame and rules versions, which decide whether two builds can run in one
/// cluster.
fn long_version() -> &'static str {
    format!(
        "{}\nframes between replicas: version {FRAME_VERSION}\nrules of the log: {}",
        env!("CARGO_PKG_VERSION"),
        SupportedRules::RELEASED
    )
    .leak()
}

/// The subcommands of `ollin`.
#[derive(Debug, Subcommand)]
pub(crate) enum OllinCommand {
    #[command(flatten)]
    Operator(ollin_admin::OperatorCommand),
    /// Diagnose all hosts in the cluster's folder, or elsewhere this machine's replica with the settings of `start`
    #[command(display_order = 0)]
    Doctor(ollin_doctor::DoctorArgs),
    /// Create, list and check keystores
    Keys(ollin_keys::KeysArgs),
    /// Show an attester's stake on L1, register it, check its rewards, or exit
    Sequencer(ollin_stake::SequencerArgs),
    /// Run a replica
    Start(StartArgs),
    /// Run next to an official node, and retry its requests at another replica when one fails
    Companion(crate::companion::CompanionArgs),
    /// Print the script that completes Ollin's commands and flags in a shell
    Completions {
        /// The shell for which the script is written
        shell: clap_complete::Shell,
    },
    /// Write a man page for each command
    ManPages {
        /// The folder for the pages, such as /usr/local/share/man/man1
        directory: PathArgument,
    },
}

/// The arguments of `ollin start`.
#[derive(Debug, Args)]
pub(crate) struct StartArgs {
    /// Start the node
    #[arg(long)]
    node: bool,
    /// Accepted for compatibility with the official command line; --node already includes an archiver
    #[arg(long)]
    archiver: bool,
    /// Build and publish checkpoints. Without this flag the replica runs in drop-in mode, for official nodes of 4.1.2, 5 or 6
    #[arg(long)]
    sequencer: bool,
    /// TOML file with settings [env: OLLIN_CONFIG]
    #[arg(long, value_name = "FILE", value_parser = PathArgument::input())]
    config: Option<PathArgument>,
    /// Print the effective settings, with secrets hidden, and exit
    #[arg(long)]
    pub(crate) print_config: bool,
    #[command(flatten)]
    settings: SettingFlags,
}

impl StartArgs {
    /// Converts the arguments into the input of [`ollin_config::NodeConfig::resolve`].
    pub(crate) fn request(&self) -> StartRequest {
        StartRequest {
            modules: Modules {
                node: self.node || self.print_config,
                archiver: self.archiver,
                sequencer: self.sequencer || (self.print_config && !self.node),
            },
            file: self.config.clone().map(Into::into),
            flags: self.settings.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cli_definition_passes_claps_consistency_checks() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_cli_argument_with_an_environment_variable_is_a_path_or_a_string() {
        let mut commands = vec![Cli::command()];
        while let Some(command) = commands.pop() {
            for argument in command.get_arguments().filter(|argument| argument.get_env().is_some()) {
                let read = argument.get_value_parser().type_id();
                assert!(read == TypeId::of::<PathArgument>() || read == TypeId::of::<String>(), "{}", argument.get_id());
            }
            commands.extend(command.get_subcommands().cloned());
        }
    }

    #[test]
    fn every_command_that_asks_a_replica_takes_both_url_and_admin_url() {
        let mut asking = 0;
        for (name, argument) in path::tests::arguments(&Cli::command()) {
            let mut flags = argument.get_long_and_visible_aliases().unwrap_or_default();
            flags.retain(|flag| ["url", "admin-url"].contains(flag));
            assert_ne!(flags.len(), 1, "{name}");
            asking += flags.len() / 2;
        }
        assert!(asking > 10, "only {asking} commands were found");
    }

    #[test]
    fn the_start_command_from_the_official_guide_is_parsed() {
        let cli = Cli::try_parse_from(["ollin", "start", "--node", "--archiver", "--sequencer", "--network", "local"]).unwrap();
        let OllinCommand::Start(start) = cli.command else { panic!("start") };
        let request = start.request();
        assert_eq!(request.modules, Modules { node: true, archiver: true, sequencer: true });
        assert_eq!(request.flags.get("network"), Some("local"));
        assert!(!start.print_config);
    }
}
