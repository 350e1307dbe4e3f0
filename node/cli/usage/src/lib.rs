//! Describes errors in the command line without repeating a secret.
//!
//! An argument that is out of place may be anything, and a password has no recognisable form. An argument is therefore repeated
//! only if it has a form that is known to be harmless. Any other argument is named by its position.

// These macros panic if the reader has gone. `ollin_console` has the ones to use.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod official;
mod suggestion;

use std::error::Error;

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use ollin_console::path::PathMistake;
use ollin_console::secret;

use suggestion::{Likeness, Suggestion};

/// Returns the message for a command-line error, given the program's `arguments`.
pub fn message(error: clap::Error, program: &Command, arguments: &[String]) -> String {
    secret::hide_arguments(describe(error, program, arguments).trim_end())
}

fn describe(mut error: clap::Error, program: &Command, arguments: &[String]) -> String {
    let word = error.get(ContextKind::InvalidSubcommand).filter(|_| error.kind() == ErrorKind::InvalidSubcommand);
    let mut suggestion = word.and_then(|word| Suggestion::find(program, &word.to_string()));
    // The first word of a mnemonic may resemble a command, and a tip would give that word away.
    if word.is_some() && holds_mnemonic(arguments) {
        suggestion = None;
        error.remove(ContextKind::SuggestedSubcommand);
    }
    let resembles_command = suggestion.as_ref().is_some_and(|suggestion| suggestion.likeness <= Likeness::OneTypingError);
    let hidden = if resembles_command { None } else { hide_offending_argument(&mut error, arguments) };
    if let Some(suggestion) = suggestion {
        suggest(&mut error, &suggestion, program);
    } else if error.kind() == ErrorKind::InvalidSubcommand && hidden.is_some() && !holds_mnemonic(arguments) {
        list_commands(&mut error, program, arguments);
    }
    explain_official_argument(&mut error, arguments);
    // The error of a value's own parser may quote the value too.
    hidden.iter().fold(error.to_string(), |message, text| message.replace(&format!("{text:?}"), "<hidden>"))
}

/// Adds a tip with the commands that may be meant. The guesses of clap are dropped if the word is the name of a command.
fn suggest(error: &mut clap::Error, suggestion: &Suggestion, program: &Command) {
    if suggestion.likeness == Likeness::Same {
        error.remove(ContextKind::SuggestedSubcommand);
    }
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![suggestion.tip(program).into()]));
}

/// Adds a tip with the commands that could stand in the place of an unknown word.
fn list_commands(error: &mut clap::Error, program: &Command, arguments: &[String]) {
    let mut words = arguments.iter();
    let parent = std::iter::successors(Some(program), |command| command.find_subcommand(words.next()?)).last().unwrap_or(program);
    let names: Vec<&str> = parent.get_subcommands().filter(|command| !command.is_hide_set()).map(Command::get_name).collect();
    let tip = format!("the commands of `{}` are: {}", parent.get_name(), names.join(", "));
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
}

/// Replaces the argument that the error is about, unless it is harmless. Returns the text that was replaced.
fn hide_offending_argument(error: &mut clap::Error, arguments: &[String]) -> Option<String> {
    let (context, is_harmless): (_, fn(&str) -> bool) = if error.kind() == ErrorKind::UnknownArgument {
        (ContextKind::InvalidArg, |text| is_flag(text) || is_number_or_switch(text))
    } else if error.kind() == ErrorKind::InvalidSubcommand {
        // A word that resembles no subcommand may be a password, or the beginning of a mnemonic.
        let is_typing_error = error.get(ContextKind::SuggestedSubcommand).is_some();
        (ContextKind::InvalidSubcommand, if is_typing_error { is_word } else { |_| false })
    } else if error.source().is_some_and(|source| source.is::<PathMistake>()) {
        (ContextKind::InvalidValue, |text| is_word(text) || is_plain_path(text))
    } else {
        (ContextKind::InvalidValue, |text| is_word(text) || is_number_or_switch(text) || is_address(text))
    };
    let Some(ContextValue::String(text)) = error.get(context).cloned() else { return None };
    if is_harmless(&text) {
        return None;
    }
    let position = arguments.iter().position(|argument| *argument == text);
    let position = position.or_else(|| arguments.iter().position(|argument| argument.contains(text.as_str())));
    let name = position.map_or_else(|| "a value".to_owned(), |index| format!("argument {}", index + 1));
    let reason = if secret::holds_key(&text) { "it looks like a key" } else { "it may be a secret" };
    error.insert(context, ContextValue::String(format!("<{name}, hidden: {reason}>")));
    // The tips of clap quote the argument too.
    error.remove(ContextKind::Suggested);
    Some(text)
}

/// Adds a tip if an unexpected argument of a replica comes from the official node's command line.
fn explain_official_argument(error: &mut clap::Error, arguments: &[String]) {
    let is_for_replica = arguments.first().is_some_and(|command| command == "start" || command == "doctor");
    let Some(ContextValue::String(text)) = error.get(ContextKind::InvalidArg) else { return };
    let tip = match text.as_str() {
        "true" | "false" => Some(format!("join a switch and its value with `=`, as in --p2p-enabled={text}")),
        flag => official::advice(flag),
    };
    if let Some(tip) = tip.filter(|_| is_for_replica && error.kind() == ErrorKind::UnknownArgument) {
        // A flag with a similar name is worth suggesting only for a typing error.
        if !text.contains('.') {
            error.remove(ContextKind::SuggestedArg);
        }
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
}

fn holds_mnemonic(arguments: &[String]) -> bool {
    let words: Vec<&str> = arguments.iter().map(String::as_str).take_while(|argument| !argument.starts_with('-')).collect();
    secret::holds_key(&words.join(" "))
}

/// Checks whether the text is a path of short plain names, such as `~/backup`, `$HOME/backup` or `s3://bucket/2026-01-01`.
fn is_plain_path(text: &str) -> bool {
    let is_plain = |name: &str| {
        let letters: String = name
            .trim_start_matches('~')
            .trim_end_matches(':')
            .split(|character: char| character.is_ascii_digit() || character == '.')
            .collect();
        matches!(name, "$HOME" | "${HOME}") || (name.len() <= 16 && is_word(&letters))
    };
    text == "~" || (text.contains('/') && text.split('/').all(is_plain))
}

fn is_flag(text: &str) -> bool {
    text.starts_with('-') && text.len() <= 64 && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
}

fn is_word(text: &str) -> bool {
    text.len() <= 16 && text.bytes().all(|byte| byte.is_ascii_lowercase() || b"-_".contains(&byte))
}

fn is_number_or_switch(text: &str) -> bool {
    matches!(text, "true" | "false")
        || (text.len() <= 5 && text.bytes().all(|byte| byte.is_ascii_digit() || b"-./x".contains(&byte)))
}

/// Checks whether the text is an L1 address, perhaps with a few digits too many or too few.
fn is_address(text: &str) -> bool {
    text.strip_prefix("0x").is_some_and(|digits| digits.len() <= 44 && digits.bytes().all(|byte| byte.is_ascii_hexdigit()))
}
