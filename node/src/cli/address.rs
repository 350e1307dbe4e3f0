//! Tests that every L1 address on a command line is an [`AddressArgument`], alone or in an [`AddressList`].

use std::any::TypeId;

use alloy_primitives::Address;
use clap::{Arg, Command, CommandFactory, value_parser};
use ollin_console::address::{AddressArgument, AddressList};

use super::path::tests::{accepts, arguments};
use super::{Cli, with_settings};

const RIGHT: &str = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266";
const MISTYPED: &str = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92626";
/// The addresses that clap takes as text, because they are settings, which are parsed later and have their own exit codes.
/// `tests/validator/inputs/addresses.rs` runs these commands.
const SETTINGS: &[&str] = &["ollin sequencer registry_address"];

/// Returns the arguments that avoid the type. An argument is taken for an address by its value's name, or if it accepts an
/// address but not the same text with a letter that is no hex digit.
fn unchecked_addresses(command: &Command) -> Vec<String> {
    let is_unchecked = |(name, argument): &(String, Arg)| {
        let parsed = argument.get_value_parser().type_id();
        if parsed == TypeId::of::<AddressArgument>() || parsed == TypeId::of::<AddressList>() {
            return !accepts(argument, RIGHT) || accepts(argument, MISTYPED);
        }
        let mut value_names = argument.get_value_names().unwrap_or_default().iter();
        let is_named = value_names.any(|value| value.starts_with("ADDRESS") || value.starts_with("ATTESTER"));
        let is_parsed = accepts(argument, RIGHT) && !accepts(argument, &RIGHT.replace('e', "z"));
        (is_named || is_parsed) && !SETTINGS.contains(&name.as_str())
    };
    arguments(command).into_iter().filter(is_unchecked).map(|(name, _)| name).collect()
}

#[test]
fn every_address_of_every_command_has_its_checksum_checked() {
    let unchecked = unchecked_addresses(&with_settings(Cli::command()));
    assert!(unchecked.is_empty(), "declare these as AddressArgument or AddressList: {unchecked:?}");
}

#[test]
fn a_new_address_that_avoids_the_check_is_found_whatever_its_type() {
    let to = || Arg::new("to").long("to");
    for argument in [
        to().value_parser(value_parser!(Address)),
        to().value_parser(|text: &str| text.parse::<Address>().map(Address::into_array)),
        to().value_parser(value_parser!(String)).value_name("ADDRESS"),
    ] {
        assert_eq!(unchecked_addresses(&Command::new("ollin").subcommand(Command::new("pay").arg(argument))), ["ollin pay to"]);
    }
}
