//! Reads the body of a call at the signer port, within limits on its size and on the memory that one login's bodies take together.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::Body;
use ollin_http::{ContentEncoding, DecodeError};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::call::{MAX_BODY_BYTES, SignerCallError};

/// The maximum size of a call to sign a transaction. A node sends its blobs along, and each takes 256 KiB as text.
const MAX_LARGE_BODY_BYTES: usize = 4 << 20;
/// The maximum number of JSON values in a body over `MAX_BODY_BYTES`. A transaction has about 30. Megabytes of tiny values would
/// take a hundred times their size once they are parsed.
const MAX_LARGE_BODY_VALUES: usize = 1024;

/// The maximum number of bodies over `MAX_BODY_BYTES` that one login may have in memory. A duty's call is smaller, so it never
/// waits for them.
const MAX_LARGE_BODIES_PER_LOGIN: usize = 4;

/// The permits of each login that is sending large bodies. They are separate, so that one login's slow uploads cannot delay
/// another's checkpoint. The lock is held for one lookup.
static LARGE_BODY_PERMITS: Mutex<BTreeMap<Option<String>, Arc<Semaphore>>> = Mutex::new(BTreeMap::new());

/// The kinds of call that a caller may make, which decide how large its bodies may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallScope {
    Messages,
    MessagesAndTransactions,
}

/// The decompressed body of a call.
pub(super) struct CallBody {
    pub(super) bytes: Bytes,
    _permit: Option<OwnedSemaphorePermit>,
}

impl CallBody {
    pub(super) async fn read(
        body: &mut (impl Body<Data = Bytes> + Unpin),
        encoding: ContentEncoding,
        scope: CallScope,
        login: Option<&str>,
    ) -> Result<Self, SignerCallError> {
        let mut sent = Vec::new();
        if read_up_to(body, &mut sent, MAX_BODY_BYTES).await? {
            match encoding.decode(sent.clone(), MAX_BODY_BYTES) {
                Err(DecodeError::TooLarge) => {}
                plain => return Ok(Self { bytes: plain?.into(), _permit: None }),
            }
        }
        if scope == CallScope::Messages {
            return Err(SignerCallError::TooLargeForToken);
        }
        let permit = permits_of(login).acquire_owned().await.expect("the semaphore is never closed");
        if !read_up_to(body, &mut sent, MAX_LARGE_BODY_BYTES).await? {
            return Err(SignerCallError::TooLarge);
        }
        let plain = encoding.decode(sent, MAX_LARGE_BODY_BYTES)?;
        // Every value inside a JSON document follows one of these characters.
        if plain.iter().filter(|byte| matches!(byte, b',' | b'[' | b'{')).count() > MAX_LARGE_BODY_VALUES {
            return Err(SignerCallError::TooLarge);
        }
        Ok(Self { bytes: plain.into(), _permit: Some(permit) })
    }
}

fn permits_of(login: Option<&str>) -> Arc<Semaphore> {
    let mut by_login = LARGE_BODY_PERMITS.lock();
    by_login.retain(|_, permits| Arc::strong_count(permits) > 1);
    Arc::clone(by_login.entry(login.map(str::to_owned)).or_insert_with(|| Arc::new(Semaphore::new(MAX_LARGE_BODIES_PER_LOGIN))))
}

/// Appends the body to `bytes` until that holds more than `limit` bytes. Returns true if the body has ended before.
async fn read_up_to(
    body: &mut (impl Body<Data = Bytes> + Unpin),
    bytes: &mut Vec<u8>,
    limit: usize,
) -> Result<bool, SignerCallError> {
    while bytes.len() <= limit {
        let Some(frame) = body.frame().await else { return Ok(true) };
        bytes.extend_from_slice(&frame.map_err(|_| SignerCallError::Incomplete)?.into_data().unwrap_or_default());
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use futures::FutureExt;
    use http_body_util::Full;

    use super::*;

    /// Reads `text` as a body. Returns `None` if the body has to wait for a permit.
    fn read_as(login: &str, text: &str, scope: CallScope) -> Option<Result<CallBody, SignerCallError>> {
        CallBody::read(&mut Full::new(Bytes::from(text.to_owned())), ContentEncoding::Identity, scope, Some(login)).now_or_never()
    }

    #[test]
    fn large_bodies_are_limited_in_size_shape_and_number_and_never_delay_a_small_one_or_another_login() {
        let read = |text: &str, scope| read_as("node-1", text, scope);
        let (scope, large) = (CallScope::MessagesAndTransactions, "0".repeat(MAX_BODY_BYTES + 1));
        assert_matches!(
            read(&large, CallScope::Messages).map(|body| body.map(drop)),
            Some(Err(SignerCallError::TooLargeForToken))
        );
        assert_matches!(read(&"0".repeat(MAX_LARGE_BODY_BYTES), scope).map(|body| body.map(drop)), Some(Ok(())));
        for refused in ["0".repeat(MAX_LARGE_BODY_BYTES + 1), "0,".repeat(MAX_BODY_BYTES), "{\"\":".repeat(MAX_BODY_BYTES)] {
            assert_matches!(read(&refused, scope).map(|body| body.map(drop)), Some(Err(SignerCallError::TooLarge)));
        }
        let held: Vec<_> = std::iter::from_fn(|| read(&large, scope)).take(100).collect();
        assert_eq!(held.len(), MAX_LARGE_BODIES_PER_LOGIN);
        assert_matches!(read_as("node-2", &large, scope).map(|body| body.map(drop)), Some(Ok(())));
        assert_matches!(read(&large[1..], scope).map(|body| body.map(drop)), Some(Ok(())));
    }
}
