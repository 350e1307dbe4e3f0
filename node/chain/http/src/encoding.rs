//! Decompresses the bodies of requests. Aztec's own client compresses every request of 1 kB or more.
//!
//! Source: npm @aztec/foundation 4.1.2, `src/json-rpc/client/undici.ts`.

use std::io::{self, Read};

use flate2::read::{MultiGzDecoder, ZlibDecoder};
use reqwest::header::{CONTENT_ENCODING, HeaderMap};

/// The compression of a request's body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContentEncoding {
    Identity,
    Gzip,
    Deflate,
}

/// An error from decompressing a request's body. The first two messages are those of the official server.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("Unsupported Content-Encoding: {0}")]
    Unsupported(String),
    #[error("request entity too large")]
    TooLarge,
    #[error("the body is not compressed as its Content-Encoding says")]
    Corrupt(#[from] io::Error),
}

impl ContentEncoding {
    /// Reads the encoding from a request's headers.
    ///
    /// # Errors
    /// [`DecodeError::Unsupported`] for an unknown encoding.
    pub fn of(headers: &HeaderMap) -> Result<Self, DecodeError> {
        let name = headers.get(CONTENT_ENCODING).map_or("", |name| name.to_str().unwrap_or("?"));
        match name.to_ascii_lowercase().as_str() {
            "" | "identity" => Ok(Self::Identity),
            "gzip" | "x-gzip" => Ok(Self::Gzip),
            "deflate" => Ok(Self::Deflate),
            _ => Err(DecodeError::Unsupported(name.chars().take(64).collect())),
        }
    }

    /// Decompresses `body`, and stops as soon as the result exceeds `limit` bytes.
    ///
    /// # Errors
    /// [`DecodeError::TooLarge`] or [`DecodeError::Corrupt`].
    pub fn decode(self, body: Vec<u8>, limit: usize) -> Result<Vec<u8>, DecodeError> {
        let plain = match self {
            Self::Identity => body,
            Self::Gzip => read_past(MultiGzDecoder::new(body.as_slice()), limit)?,
            Self::Deflate => read_past(ZlibDecoder::new(body.as_slice()), limit)?,
        };
        if plain.len() > limit { Err(DecodeError::TooLarge) } else { Ok(plain) }
    }
}

/// Reads at most one byte more than `limit`.
fn read_past(source: impl Read, limit: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take((limit as u64).saturating_add(1)).read_to_end(&mut bytes)?;
    Ok(bytes)
}
