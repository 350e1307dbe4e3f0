//! Keys and mnemonics that were typed where something else belongs stay out of every message.

/// Hex digits of a private key, and of an admin key.
const KEY_DIGITS: usize = 64;
/// Words of the shortest mnemonic.
const MNEMONIC_WORDS: usize = 12;
const HIDDEN: &str = "<hidden: it looks like a key>";

fn keys(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_ascii_hexdigit()).filter(|digits| digits.len() >= KEY_DIGITS)
}

/// A whole value, also behind `--flag=`, that is nothing but words of the lengths of BIP-39. No list is asked: one with a misspelt word is as
/// secret. A sentence has shorter words, or punctuation.
fn mnemonic(text: &str) -> Option<&str> {
    let value = text.rsplit('=').next()?.trim().trim_matches(['"', '\'']).trim();
    let is_word = |word: &str| (3..=9).contains(&word.len()) && word.bytes().all(|byte| byte.is_ascii_alphabetic());
    (value.split_whitespace().count() >= MNEMONIC_WORDS && value.split_whitespace().all(is_word)).then_some(value)
}

/// Whether the text is nothing but what looks like a key.
pub fn is_key(text: &str) -> bool {
    keys(text).next() == Some(text.trim_start_matches("0x"))
}

/// The text without anything that looks like a key.
pub fn hide(text: &str) -> String {
    hide_those_of(text, text)
}

/// The text without what looks like a key on this process's command line or in its variables. Roots and hashes from elsewhere stay.
pub fn hide_arguments(text: &str) -> String {
    let given = std::env::args_os().skip(1).chain(std::env::vars_os().map(|(_, value)| value));
    given.fold(text.to_owned(), |text, given| hide_those_of(&given.to_string_lossy(), &text))
}

fn hide_those_of(source: &str, text: &str) -> String {
    keys(source).chain(mnemonic(source)).fold(text.to_owned(), |text, key| text.replace(key, HIDDEN))
}
