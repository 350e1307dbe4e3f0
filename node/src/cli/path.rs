//! Explains why a path on the command line does not exist. The tests make sure that every such path is a [`PathArgument`].

use clap::{ArgMatches, Command};
use ollin_console::path::PathArgument;

/// Prints the cause for each input that is missing because of a mistake in its path, such as a `~` that no shell has expanded.
/// The command then reports the missing file with its own exit code.
pub(super) fn explain_missing_inputs(command: &Command, matches: &ArgMatches) {
    for argument in command.get_arguments() {
        let id = argument.get_id().as_str();
        let Ok(Some(mut paths)) = matches.try_get_many::<PathArgument>(id) else { continue };
        if let Some(mistake) = paths.find_map(PathArgument::cause_of_absence) {
            let name = argument.get_long().map_or_else(|| format!("<{}>", id.to_uppercase()), |flag| format!("--{flag}"));
            let variable = argument.get_env().map(|variable| format!(" ({})", variable.display())).unwrap_or_default();
            ollin_telemetry::print_last_message(format!("ollin: the path given for {name}{variable} does not exist: {mistake}"));
        }
    }
    if let Some((name, matches)) = matches.subcommand()
        && let Some(command) = command.find_subcommand(name)
    {
        explain_missing_inputs(command, matches);
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::any::TypeId;
    use std::ffi::OsString;
    use std::path::PathBuf;

    use clap::{Arg, Args, CommandFactory, value_parser};
    use ollin_config::{CompanionRequest, SettingFlags};

    use super::*;
    use crate::cli::{Cli, with_settings};

    /// The arguments that accept any text and are not paths.
    const TEXTS: &[&str] = &[
        "accept",
        "address",
        "from_postgres",
        "l1_chain_id",
        "l1_rpc_urls",
        "name",
        "network",
        "node check image",
        "node_url",
        "pkcs11_token",
        "reason",
        "registry_address",
        "remove",
        "rollup_version",
        "ssh_user",
        "to_node",
        "to_postgres",
        "vouch_for",
    ];
    /// The paths that their commands never create. An entry without a command applies to all commands.
    const INPUTS: &[&str] = &[
        "api_key_file",
        "cluster_file",
        "config",
        "data_directory",
        "key_file",
        "key_store_directory",
        "keystore",
        "pkcs11_module",
        "pkcs11_pin_file",
        "attester add after",
        "cluster recover cluster_directory",
        "duties import file",
        "duties verify paths",
        "keys new from_mnemonic",
        "keys new password_file",
        "sequencer register staker_output",
    ];

    /// Returns each argument that takes a value, with a name such as `ollin keys new out`.
    pub(in crate::cli) fn arguments(command: &Command) -> Vec<(String, Arg)> {
        let own = command.get_arguments().filter(|argument| argument.get_action().takes_values());
        let all = own
            .map(|argument| (argument.get_id().to_string(), argument.clone()))
            .chain(command.get_subcommands().flat_map(arguments));
        all.map(|(name, argument)| (format!("{} {name}", command.get_name()), argument)).collect()
    }

    pub(in crate::cli) fn accepts(argument: &Arg, text: &str) -> bool {
        let alone = Arg::new("value").value_parser(argument.get_value_parser().clone());
        Command::new("ollin").arg(alone).try_get_matches_from(["ollin", text]).is_ok()
    }

    /// Checks whether the argument is the flag of a setting. The reader of the settings makes the `PathArgument` for such a flag,
    /// so that all invalid settings are reported together.
    fn is_setting(argument: &Arg) -> bool {
        let tables = [SettingFlags::augment_args, CompanionRequest::augment_args].map(|declare| declare(Command::new("ollin")));
        let mut flags = tables.iter().flat_map(Command::get_arguments).filter(|flag| flag.get_id() != "config");
        flags.any(|flag| flag.get_id() == argument.get_id() && flag.get_help() == argument.get_help())
    }

    fn unchecked_paths(command: &Command) -> Vec<String> {
        let is_unchecked = |(name, argument): &(String, Arg)| {
            let is_in = |list: &[&str]| list.iter().any(|entry| name.ends_with(&format!(" {entry}")));
            let parsed = argument.get_value_parser().type_id();
            if parsed == TypeId::of::<PathArgument>() {
                return !is_in(INPUTS) && ["~/a", "$HOME/a", "s3://a/b", "host:a", ""].iter().any(|text| accepts(argument, text));
            }
            parsed == TypeId::of::<PathBuf>() || (accepts(argument, "/srv/a.json") && !is_in(TEXTS) && !is_setting(argument))
        };
        arguments(command).into_iter().filter(is_unchecked).map(|(name, _)| name).collect()
    }

    #[test]
    fn every_path_of_every_command_is_a_checked_path_argument() {
        let unchecked = unchecked_paths(&with_settings(Cli::command()));
        assert!(unchecked.is_empty(), "declare these as PathArgument, or list them in TEXTS or INPUTS: {unchecked:?}");
    }

    #[test]
    fn a_new_path_that_avoids_the_check_is_found_whatever_its_type() {
        let to = || Arg::new("to").long("to");
        for argument in [
            to().value_parser(value_parser!(String)),
            to().value_parser(value_parser!(OsString)),
            to().value_parser(value_parser!(PathBuf)),
            to().value_parser(PathArgument::input()),
        ] {
            assert_eq!(unchecked_paths(&Command::new("ollin").subcommand(Command::new("copy").arg(argument))), ["ollin copy to"]);
        }
    }
}
