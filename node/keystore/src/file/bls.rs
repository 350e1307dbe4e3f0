//! `bls` beside an attester: the key that it registers with. It signs no duty, so it needs no grant.

use std::fmt;
use std::path::PathBuf;

use alloy_primitives::hex;
use zeroize::Zeroizing;

use super::reading::Reading;
use super::value;
use crate::fault::Place;
use crate::json::Json;

/// A BLS key as a keystore names it. A replica never opens it.
#[derive(Clone)]
pub enum BlsSource {
    /// Written out; big-endian.
    Key(Zeroizing<[u8; 32]>),
    /// In an EIP-2335 file.
    File {
        /// The file.
        path: PathBuf,
        /// Its password, if the keystore has it.
        password: Option<Zeroizing<String>>,
    },
}

impl BlsSource {
    pub(super) fn read(place: &Place, json: &Json, reading: &mut Reading) -> Option<Self> {
        reading.warn_unused(place, "a sequencer signs with its ETH key only");
        if let Some(path) = json.member("path") {
            super::document::only(place, json, &["path", "password"], reading);
            let password = json.member("password").and_then(Json::text).map(|text| Zeroizing::new(text.to_owned()));
            return Some(Self::File { path: path.text()?.into(), password });
        }
        let text = reading.keep(value::text(place, json, "a BLS private key or {path, password}"))?;
        let mut key = Zeroizing::new([0; 32]);
        if !text.starts_with("0x") || hex::decode_to_slice(text, key.as_mut_slice()).is_err() {
            reading.fault(place.fault(value::secret(text), "a BLS private key: 0x and 64 hex digits", "copy the key again"));
            return None;
        }
        Some(Self::Key(key))
    }
}

impl fmt::Debug for BlsSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlsSource").finish_non_exhaustive()
    }
}
