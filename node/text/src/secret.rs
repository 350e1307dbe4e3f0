//! Keys that were typed where something else belongs stay out of every message.

/// Hex digits of a private key, and of an admin key.
const KEY_DIGITS: usize = 64;
const HIDDEN: &str = "<hidden: it looks like a key>";

fn keys(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_ascii_hexdigit()).filter(|digits| digits.len() >= KEY_DIGITS)
}

/// Whether the text is nothing but what looks like a key.
pub fn is_key(text: &str) -> bool {
    keys(text).next() == Some(text.trim_start_matches("0x"))
}

/// The text without anything that looks like a key.
pub fn hide(text: &str) -> String {
    hide_those_of(text, text)
}

/// The text without what looks like a key on this process's command line. Roots and hashes from elsewhere stay.
pub fn hide_arguments(text: &str) -> String {
    std::env::args_os().skip(1).fold(text.to_owned(), |text, argument| hide_those_of(&argument.to_string_lossy(), &text))
}

fn hide_those_of(source: &str, text: &str) -> String {
    keys(source).fold(text.to_owned(), |text, key| text.replace(key, HIDDEN))
}
