//! URLs, and what their servers say, as they may be shown.

use std::cmp::Reverse;

use url::{Url, form_urlencoded};

/// Shorter parts of a path or a query are words such as `v3` and `eth`, which a refusal needs to be understood.
const SECRET_BYTES_MIN: usize = 6;
const SHOWN_CHARACTERS_MAX: usize = 400;

/// Scheme, host and port of a URL. Providers put keys in the user part, the path and the query.
pub(crate) fn redact(url: &Url) -> String {
    let host = url.host_str().unwrap_or("?");
    let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
    let rest = if url.path().len() > 1 || url.query().is_some() { "/..." } else { "" };
    format!("{}://{host}{port}{rest}", url.scheme())
}

/// A server's text in one line, without any part of its URL that may be a key, nor the `others` that it was sent.
pub(crate) fn clean<'a>(text: &str, url: &'a Url, others: impl IntoIterator<Item = &'a str>) -> String {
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
    fn a_text_that_repeats_the_request_loses_every_key() {
        let url = Url::parse("https://account:pw@l1.example.org/v3/in-the-path?key=in%2Fthe-query").unwrap();
        let said = "no /v3/in-the-path?key=in%2Fthe-query\n(in/the-query, account:pw, in-a-header)";
        assert_eq!(clean(said, &url, ["in-a-header"]), "no /v3/...?key=... (..., ...:..., ...)");
        assert_eq!(clean(&"x".repeat(9_999), &url, []).len(), SHOWN_CHARACTERS_MAX);
    }
}
