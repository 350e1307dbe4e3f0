//! Removes API keys from URLs and from server messages, so that they can be logged and shown.

use std::cmp::Reverse;

use url::{Url, form_urlencoded};

/// The minimum length in bytes of a URL path segment or query value that is treated as a secret. Shorter parts are words such as
/// `v3` and `eth`, and removing them would make error messages unreadable.
const SECRET_BYTES_MIN: usize = 6;
const SHOWN_CHARACTERS_MAX: usize = 400;

/// Returns only the scheme, host and port of a URL. The rest is hidden because providers put API keys in the user part, the path
/// and the query.
pub fn redact(url: &Url) -> String {
    let host = url.host_str().unwrap_or("?");
    let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
    let rest = if url.path().len() > 1 || url.query().is_some() { "/..." } else { "" };
    format!("{}://{host}{port}{rest}", url.scheme())
}

/// Returns a server's message as one line that is safe to show. It removes every part of `url` that may be a key, and the secrets
/// in `others`, such as header values.
pub fn redact_message<'a>(text: &str, url: &'a Url, others: impl IntoIterator<Item = &'a str>) -> String {
    let query = url.query().unwrap_or_default().split('&').map(|pair| pair.split_once('=').map_or(pair, |(_, value)| value));
    let parts = url.path().split('/').chain(query).chain([url.username()]).filter(|part| part.len() >= SECRET_BYTES_MIN);
    let decoded = |part: &str| form_urlencoded::parse(part.as_bytes()).next().map(|(text, _)| text.into_owned());
    let mut secrets: Vec<String> =
        parts.chain(url.password()).chain(others).flat_map(|part| [Some(part.to_owned()), decoded(part)]).flatten().collect();
    secrets.retain(|secret| !secret.is_empty());
    secrets.sort_by_key(|secret| Reverse(secret.len()));
    let cleaned = secrets.iter().fold(text.trim().to_owned(), |text, secret| text.replace(secret, "..."));
    cleaned.chars().map(|character| if character.is_control() { ' ' } else { character }).take(SHOWN_CHARACTERS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redacted_url_shows_neither_user_nor_path_nor_query() {
        let url = Url::parse("https://user:secret@l1.example.org:8545/v3/0123secret?key=secret").unwrap();
        assert_eq!(redact(&url), "https://l1.example.org:8545/...");
        assert_eq!(redact(&Url::parse("http://127.0.0.1:8545").unwrap()), "http://127.0.0.1:8545");
    }

    #[test]
    fn error_messages_are_truncated_and_stripped_of_url_and_header_secrets() {
        let url = Url::parse("https://account:pw@l1.example.org/v3/in-the-path?key=in%2Fthe-query").unwrap();
        let said = "no /v3/in-the-path?key=in%2Fthe-query\n(in/the-query, account:pw, in-a-header)";
        assert_eq!(redact_message(said, &url, ["in-a-header"]), "no /v3/...?key=... (..., ...:..., ...)");
        assert_eq!(redact_message(&"x".repeat(9_999), &url, []).len(), SHOWN_CHARACTERS_MAX);
    }
}
