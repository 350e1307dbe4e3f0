//! Hides secrets in messages, for cases where an operator typed a secret in place of another value.

use std::ops::Range;
use std::path::Path;

/// The number of hex digits in a private key or an admin key.
const KEY_DIGITS: usize = 64;
/// The number of hex digits from which a text counts as a key, because a key that was cut off is still secret. An address, which
/// has 40, stays visible.
const MIN_KEY_DIGITS: usize = 48;
/// The number of words in the shortest BIP-39 mnemonic.
const MNEMONIC_WORDS: usize = 12;
/// The parts of a name that mark its value as secret, as in `PGPASSWORD=...` or `"apiKey": ...`.
const SECRET_NAMES: [&str; 5] = ["pass", "pwd", "secret", "token", "key"];
const HIDDEN_KEY: &str = "<hidden: it looks like a key>";
const HIDDEN: &str = "<hidden>";

/// A secret, with the text that a message must have around it. A password may be an ordinary word, which must not disappear from
/// the rest of the message.
struct Secret<'a> {
    before: &'a str,
    text: &'a str,
    after: &'a str,
    replacement: &'static str,
}

/// Checks whether the whole text looks like a key, that is, at least 64 hex digits with an optional `0x` prefix.
pub fn is_key(text: &str) -> bool {
    let digits = text.trim_start_matches("0x");
    digits.len() >= KEY_DIGITS && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Checks whether the text holds something that looks like a key or a mnemonic.
pub fn holds_key(text: &str) -> bool {
    keys(text).chain(mnemonic(text)).next().is_some()
}

/// Returns a single value, such as that of a setting, with everything hidden that looks like a secret.
pub fn hide(value: &str) -> String {
    replace(value, in_value(value).chain(url_parts(value)))
}

/// Returns a single value with its passwords and API keys hidden. Long hex strings, such as Aztec addresses, are kept.
pub fn hide_credentials(value: &str) -> String {
    replace(value, passwords(value).chain(named_secret(value)).chain(url_parts(value)))
}

/// Returns a message with the secret parts of its URLs hidden, and with everything hidden that looks like a key.
pub fn hide_keys(message: &str) -> String {
    replace(message, keys(message).chain(in_urls(message)))
}

/// Returns a message with the secret parts of its URLs hidden, and the secrets that occur in this process's arguments or
/// environment variables. Other long hex strings, such as roots and hashes, are kept.
pub fn hide_arguments(message: &str) -> String {
    let given = std::env::args_os().skip(1).chain(std::env::vars_os().map(|(_, value)| value));
    let given: Vec<String> = given.flat_map(|value| forms(&value.to_string_lossy())).collect();
    replace(message, given.iter().flat_map(|value| in_value(value)).chain(in_urls(message)))
}

/// Returns the forms in which a message may repeat a value.
fn forms(value: &str) -> [String; 3] {
    [value.to_owned(), ollin_text::unquoted(value), value.escape_debug().to_string()]
}

fn in_value(value: &str) -> impl Iterator<Item = Secret<'_>> {
    keys(value).chain(mnemonic(value)).chain(passwords(value)).chain(named_secret(value)).chain(login(value)).chain(tokens(value))
}

fn in_urls(message: &str) -> impl Iterator<Item = Secret<'_>> {
    message.split_whitespace().filter(|word| word.contains("://")).flat_map(|word| passwords(word).chain(url_parts(word)))
}

/// Replaces every occurrence of each secret in `message`. Secrets that overlap are replaced together.
fn replace<'a>(message: &str, secrets: impl Iterator<Item = Secret<'a>>) -> String {
    let mut found: Vec<(Range<usize>, &str)> = Vec::new();
    for Secret { before, text, after, replacement } in secrets.filter(|secret| !secret.text.is_empty()) {
        let starts =
            message.match_indices(&format!("{before}{text}{after}")).map(|(at, _)| at + before.len()).collect::<Vec<_>>();
        found.extend(starts.into_iter().map(|start| (start..start + text.len(), replacement)));
    }
    found.sort_by_key(|(range, _)| range.start);
    let (mut hidden, mut end) = (String::new(), 0);
    for (range, replacement) in found {
        if range.start >= end {
            hidden.extend([&message[end..range.start], replacement]);
        }
        end = end.max(range.end);
    }
    hidden + &message[end..]
}

fn key(text: &str) -> Secret<'_> {
    Secret { before: "", text, after: "", replacement: HIDDEN_KEY }
}

fn keys(text: &str) -> impl Iterator<Item = Secret<'_>> {
    text.split(|character: char| !character.is_ascii_hexdigit()).filter(|digits| digits.len() >= MIN_KEY_DIGITS).map(key)
}

/// Finds a mnemonic that makes up the value, or its part after `--flag=`: at least 12 words of 3 to 9 letters each. Quotes,
/// commas or numbers may stand between the words.
///
/// The BIP-39 word list is not consulted, because a mnemonic with a misspelt word is just as secret. Ordinary sentences do not
/// match, as they contain shorter words.
fn mnemonic(value: &str) -> Option<Secret<'_>> {
    let is_separator = |character: char| !character.is_alphabetic();
    let phrase = value.rsplit('=').next()?.trim_matches(is_separator);
    let words = || phrase.split(is_separator).filter(|word| !word.is_empty());
    let is_phrase =
        !phrase.contains('/') && words().count() >= MNEMONIC_WORDS && words().all(|word| (3..=9).contains(&word.len()));
    is_phrase.then(|| key(phrase))
}

/// Finds the passwords in `user:password@host`, with or without a scheme. A password ends at the last `@` of its URL, because
/// people do not always escape the characters in it.
fn passwords(value: &str) -> impl Iterator<Item = Secret<'_>> {
    value.split("://").filter_map(|url| {
        let (login, _) = url.rsplit_once('@')?;
        Some(Secret { before: ":", text: login.split_once(':')?.1, after: "@", replacement: HIDDEN })
    })
}

/// Finds the parts of URLs in which providers put API keys: path segments other than plain names, and the values in the query.
/// A user name without a password may be such a key too.
fn url_parts(value: &str) -> impl Iterator<Item = Secret<'_>> {
    let part = |before, text| Secret { before, text, after: "", replacement: HIDDEN };
    value.split("://").skip(1).flat_map(move |url| {
        let (login, url) = url.rsplit_once('@').unwrap_or(("", url));
        let url = url.split([',', '"', '\'', '`']).next().unwrap_or_default().trim_end_matches([':', '.', ';', ')']);
        let (path, query) = url.split_once('?').unwrap_or((url, ""));
        let user = Some(login).filter(|login| !login.contains(':') && !is_plain_name(login)).map(|login| part("//", login));
        let segments = path.split('/').skip(1).filter(|segment| !is_plain_name(segment)).map(move |segment| part("/", segment));
        let values = query.split('&').enumerate().map(move |(index, pair)| match pair.split_once('=') {
            Some((_, value)) => part("=", value),
            None => part(if index == 0 { "?" } else { "&" }, pair),
        });
        user.into_iter().chain(segments).chain(values)
    })
}

/// Checks whether a part of a URL is a short name such as `cluster`, `v3` or `replica-2`.
fn is_plain_name(text: &str) -> bool {
    let letters = text.trim_end_matches(|character: char| character.is_ascii_digit());
    let is_short = text.len() <= 16 && text.len() - letters.len() <= 2;
    is_short && letters.bytes().all(|byte| byte.is_ascii_lowercase() || b"-_.".contains(&byte))
}

/// Finds a value whose name says that it is secret. The rest of the text is hidden with it, because the end of such a value
/// depends on the quoting rules of its format.
fn named_secret(value: &str) -> Option<Secret<'_>> {
    value.match_indices(['=', ':']).find_map(|(at, separator)| {
        let (head, text) = (&value[..at], &value[at + 1..]);
        let name = head.trim_end_matches(['"', '\'', ' ']);
        let start = name.trim_end_matches(|character: char| character.is_ascii_alphanumeric()).len();
        let is_secret = SECRET_NAMES.iter().any(|part| name[start..].to_ascii_lowercase().contains(part));
        // A colon also stands between a host and its port.
        let is_pair = separator == "=" || text.starts_with([' ', '"', '\'']);
        (is_secret && is_pair).then_some(Secret { before: &value[start..=at], text, after: "", replacement: HIDDEN })
    })
}

/// Finds the secret in the credentials of HTTP, which are `Bearer TOKEN`, `Basic TOKEN` or `user:password`. A port, a path or a
/// plain name after the colon is not a password.
fn login(value: &str) -> Option<Secret<'_>> {
    let token = ["Bearer ", "Basic "].into_iter().find_map(|before| Some((before, value.split_once(before)?.1)));
    let (before, text) = token.or_else(|| {
        let (user, password) = value.split_once(':')?;
        let is_user = !user.is_empty() && user.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        let is_other = password.starts_with(['/', '\\']) || password.contains(':') || password.parse::<u32>().is_ok();
        (is_user && !is_other && !password.split(',').all(is_plain_word)).then_some((":", password))
    })?;
    Some(Secret { before, text, after: "", replacement: HIDDEN })
}

fn is_plain_word(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_lowercase() || b"-_".contains(&byte))
}

/// Finds random strings, such as API keys and the secrets of official nodes. The names of hosts and folders may be random too, so
/// they are left alone.
fn tokens(value: &str) -> impl Iterator<Item = Secret<'_>> {
    let is_location = value.contains("://") || value.starts_with(['/', '.']) || Path::new(value).exists();
    let words = value.split(|character: char| !character.is_ascii_alphanumeric() && !"_-+/.".contains(character));
    words.filter(move |word| !is_location && is_random(word)).map(key)
}

fn is_random(word: &str) -> bool {
    let is_mixed =
        |text: &str| text.bytes().any(|byte| byte.is_ascii_digit()) && text.bytes().any(|byte| byte.is_ascii_lowercase());
    // The name of a file or host ends in an extension, and `keys` decides about hex numbers.
    let has_extension = word.rsplit_once('.').is_some_and(|(_, end)| (1..=8).contains(&end.len()) && !end.contains('/'));
    if has_extension || word.starts_with(['-', '/', '.']) || word.starts_with("0x") {
        return false;
    }
    let has_long_run = word.split(['_', '-', '+', '/', '.']).any(|run| run.len() >= 16 && is_mixed(run));
    has_long_run || (word.len() >= 32 && !word.contains(['/', '.']) && is_mixed(word))
}

#[cfg(test)]
mod tests;
