//! Hides secrets in the values of settings before they are displayed.

use ollin_console::secret;
use reqwest::Url;

use crate::setting::Secrecy;

/// The maximum number of characters shown of a value. Longer values are truncated.
const MAX_SHOWN_CHARS: usize = 80;
const MIN_PORT_SECRET_CHARS: usize = 32;

/// Returns a setting's value for display, with any secret parts hidden.
pub(crate) fn show(secrecy: Secrecy, text: &str) -> String {
    match secrecy {
        Secrecy::Open | Secrecy::NoPortSecret => truncate(&secret::hide_credentials(text)),
        Secrecy::Urls => text.split(',').map(|part| url(part.trim())).collect::<Vec<_>>().join(","),
        Secrecy::UrlOrPath if text.contains("://") && !text.starts_with("file:///") => url(text),
        Secrecy::UrlOrPath => truncate(text),
        Secrecy::Hidden => length(text),
    }
}

/// Returns an invalid value for display. It hides more than `show` does, because the value may be a key pasted into the wrong
/// setting.
pub(crate) fn show_refused(secrecy: Secrecy, text: &str) -> String {
    match secrecy {
        Secrecy::Open => truncate(&secret::hide(text)),
        Secrecy::NoPortSecret => truncate(&without_port_secrets(&secret::hide(text))),
        Secrecy::Urls | Secrecy::UrlOrPath | Secrecy::Hidden => show(secrecy, text),
    }
}

/// Hides every word that is long enough to be a secret with which an official node logs in at the database port or the signer
/// port.
fn without_port_secrets(text: &str) -> String {
    let words = text.split(|character: char| !character.is_ascii_alphanumeric() && !matches!(character, '_' | '-'));
    words.filter(|word| word.len() >= MIN_PORT_SECRET_CHARS).fold(text.to_owned(), |text, word| text.replace(word, "<hidden>"))
}

/// Returns the scheme, host and port of a URL for display. Any other part is replaced with `<hidden>`.
pub(crate) fn url(text: &str) -> String {
    // A `[placeholder]` copied from Aztec's operator guide is not secret, and showing it helps the operator find the mistake.
    if (text.starts_with('[') || text.ends_with(']')) && !text.contains("//") && !text.contains('@') {
        return truncate(&secret::hide(text));
    }
    let Ok(parsed) = Url::parse(text) else { return length(text) };
    let Some(host) = parsed.host_str() else { return length(text) };
    let port = parsed.port().map(|port| format!(":{port}")).unwrap_or_default();
    let bare =
        parsed.username().is_empty() && parsed.password().is_none() && parsed.query().is_none() && parsed.fragment().is_none();
    let rest = if bare && parsed.path() == "/" { "" } else { "/<hidden>" };
    format!("{}://{host}{port}{rest}", parsed.scheme())
}

fn length(text: &str) -> String {
    format!("<{} characters>", text.chars().count())
}

fn truncate(text: &str) -> String {
    match text.char_indices().nth(MAX_SHOWN_CHARS) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None if text.is_empty() => "empty".into(),
        None => text.to_owned(),
    }
}
