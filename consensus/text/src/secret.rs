//! Redaction of private keys and mnemonics from messages, for cases where an operator typed a secret in place of another value.

/// The number of hex digits in a private key or an admin key.
const KEY_DIGITS: usize = 64;
/// The number of words in the shortest BIP-39 mnemonic.
const MNEMONIC_WORDS: usize = 12;
const HIDDEN: &str = "<hidden: it looks like a key>";

fn keys(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_ascii_hexdigit()).filter(|digits| digits.len() >= KEY_DIGITS)
}

/// Returns the text, or its part after `--flag=`, if it looks like a mnemonic: at least 12 words of 3 to 9 letters each.
///
/// The BIP-39 word list is not consulted, because a mnemonic with a misspelt word is just as secret. Ordinary sentences do not
/// match, as they contain shorter words or punctuation.
fn mnemonic(text: &str) -> Option<&str> {
    let value = text.rsplit('=').next()?.trim().trim_matches(['"', '\'']).trim();
    let is_word = |word: &str| (3..=9).contains(&word.len()) && word.bytes().all(|byte| byte.is_ascii_alphabetic());
    (value.split_whitespace().count() >= MNEMONIC_WORDS && value.split_whitespace().all(is_word)).then_some(value)
}

/// Checks whether the whole text looks like a key, that is, at least 64 hex digits with an optional `0x` prefix.
pub fn is_key(text: &str) -> bool {
    keys(text).next() == Some(text.trim_start_matches("0x"))
}

/// Returns the text with everything that looks like a key or a mnemonic redacted.
pub fn hide(text: &str) -> String {
    hide_secrets_from(text, text)
}

/// Redacts from `text` the apparent keys and mnemonics that occur in this process's arguments or environment variables. Other
/// long hex strings, such as roots and hashes, are kept.
pub fn hide_arguments(text: &str) -> String {
    let given = std::env::args_os().skip(1).chain(std::env::vars_os().map(|(_, value)| value));
    given.fold(text.to_owned(), |text, given| hide_secrets_from(&given.to_string_lossy(), &text))
}

fn hide_secrets_from(source: &str, text: &str) -> String {
    keys(source).chain(mnemonic(source)).fold(text.to_owned(), |text, key| text.replace(key, HIDDEN))
}
