//! Reads the network's file from a URL or a path, within limits on size and time.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ollin_console::path::sought_in;
use ollin_http::{client_with_proxy, proxy_name, redact_message, server_message};
use ollin_text::limit;
use reqwest::Url;

use crate::fault::ExpectedValue;
use crate::{parse, redaction};

/// The URLs at which Aztec publishes the file, in the order in which they are tried.
///
/// Source: npm @aztec/cli 4.1.2, `src/config/network_config.ts`.
const OFFICIAL_URLS: [&str; 2] = [
    "https://raw.githubusercontent.com/AztecProtocol/networks/refs/heads/main/network_config.json",
    "https://metadata.aztec.network/network_config.json",
];
/// The time allowed for one download. It is short, because a restarting replica does not vote meanwhile.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(5);

/// The place of the network's file. Its display hides the parts of a URL that may hold a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Location {
    Http(Url),
    Path(PathBuf),
}

/// A reason why the network's file could not be read. The message never contains the URL.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReadError {
    #[error("{0}")]
    Io(#[from] std::io::Error),
    #[error("it is not a regular file")]
    NotAFile,
    #[error("no complete answer within {} s", DOWNLOAD_TIMEOUT.as_secs())]
    Timeout,
    #[error("the server answers with HTTP {status}{}{said}", if said.is_empty() { "" } else { ": " })]
    Status { status: u16, said: String },
    #[error("{reason}")]
    Transport { reason: String },
}

impl Location {
    /// Returns the locations that are tried if the operator names none.
    pub(super) fn official() -> Vec<Self> {
        OFFICIAL_URLS.into_iter().filter_map(|url| Self::parse(url).ok()).collect()
    }

    /// Parses an `http`, `https` or `file` URL, or a path.
    pub(super) fn parse(text: &str) -> Result<Self, ExpectedValue> {
        if !text.contains("://") {
            return parse::path(text).map(Self::Path);
        }
        let location = Url::parse(text).ok().and_then(|url| match url.scheme() {
            "http" | "https" => Some(Self::Http(url)),
            "file" => url.to_file_path().ok().map(Self::Path),
            _ => None,
        });
        location.ok_or_else(|| ExpectedValue::rule("an http or https URL, or the path of a file"))
    }

    /// Returns a remark to follow a message about this location. It names the proxy through which a URL is requested, or the
    /// folder in which a relative path is sought. Otherwise it is empty.
    pub(super) fn access_remark(&self) -> String {
        match self {
            Self::Http(url) => proxy_name(url).map(|proxy| format!(" (asked through {proxy})")).unwrap_or_default(),
            Self::Path(path) => sought_in(path),
        }
    }

    pub(super) async fn read(&self) -> Result<Vec<u8>, ReadError> {
        match self {
            Self::Http(url) => download(url).await,
            Self::Path(path) => read_file(path),
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Http(url) if OFFICIAL_URLS.contains(&url.as_str()) => url.fmt(f),
            Self::Http(url) => f.write_str(&redaction::url(url.as_str())),
            Self::Path(path) => path.display().fmt(f),
        }
    }
}

impl From<reqwest::Error> for ReadError {
    fn from(error: reqwest::Error) -> Self {
        if error.is_timeout() {
            return Self::Timeout;
        }
        // Only the outermost error quotes the URL.
        let cause = std::iter::successors(std::error::Error::source(&error), |cause| cause.source()).last();
        Self::Transport { reason: cause.map_or_else(|| "the request failed".to_owned(), ToString::to_string) }
    }
}

pub(super) fn read_file(path: &Path) -> Result<Vec<u8>, ReadError> {
    // Opening a named pipe would block until somebody writes to it.
    if !std::fs::metadata(path)?.is_file() {
        return Err(ReadError::NotAFile);
    }
    Ok(ollin_text::read_bytes(path, limit::SETTINGS)?)
}

async fn download(url: &Url) -> Result<Vec<u8>, ReadError> {
    // Redirects are followed, but never from HTTPS to HTTP.
    let client = client_with_proxy().timeout(DOWNLOAD_TIMEOUT).https_only(url.scheme() == "https");
    let mut response = client.build()?.get(url.clone()).send().await?;
    let (status, mut bytes) = (response.status(), Vec::new());
    // The status of a refusal is reported even if its body breaks off.
    let ignore_in_refusal = |error| if status.is_success() { Err(error) } else { Ok(None) };
    while bytes.len() <= limit::SETTINGS.bytes()
        && let Some(chunk) = response.chunk().await.or_else(ignore_in_refusal)?
    {
        bytes.extend_from_slice(&chunk);
    }
    if !status.is_success() {
        let said = redact_message(&server_message(&bytes), url, []);
        return Err(ReadError::Status { status: status.as_u16(), said });
    }
    limit::SETTINGS.check(bytes.len())?;
    Ok(bytes)
}
