//! A node's peer key, and the signed records (ENR) by which nodes are found.

use std::fmt;
use std::fs;
use std::io;
use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use discv5::Enr;
use enr::{CombinedKey, EnrPublicKey};
use libp2p::PeerId;
use libp2p::identity::{Keypair, PublicKey, secp256k1};
use ollin_protocol::gossip::ProtocolVersion;
use ollin_text::limit;
use zeroize::Zeroizing;

/// The first bytes of a secp256k1 private key in libp2p's protobuf form.
const KEY_PREFIX: &str = "08021220";
/// The key of the ENR entry in which a node states its Aztec network.
const NETWORK_KEY: &str = "aztec";

/// The key that identifies a node to its peers. It is unrelated to the attester keys.
#[derive(Clone)]
pub struct PeerKey(secp256k1::Keypair);

/// A node's signed discovery record (ENR), with the peer id derived from its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeRecord {
    pub(crate) enr: Enr,
    peer: PeerId,
}

/// An error from reading or creating a peer key.
#[derive(Debug, thiserror::Error)]
pub enum PeerKeyError {
    /// The text is not a valid peer key. The message never includes the text, which may be secret.
    #[error("a peer key is {KEY_PREFIX} followed by 64 hexadecimal digits")]
    Form,
    /// The file does not contain a valid peer key.
    #[error(
        "{path} holds no peer key: it holds {found}, expected 72 hexadecimal digits that start with {KEY_PREFIX}. Correct or \
         restore it, or move it to a backup to get a new key"
    )]
    Content { path: PathBuf, found: String },
    /// The file is not text.
    #[error("the peer key's file {path} cannot be read")]
    Encoding { path: PathBuf, source: io::Error },
    /// The file cannot be read or written.
    #[error("the peer key's file {} cannot be used: check its folder and rights, or set PEER_ID_PRIVATE_KEY_PATH", .path.display())]
    File { path: PathBuf, source: io::Error },
}

/// An error from parsing a node record (ENR).
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The text cannot be decoded, or its signature is wrong.
    #[error("it is no valid node record")]
    Form,
    /// The record's key is not a secp256k1 key, the only type that Aztec nodes use.
    #[error("its key is not a secp256k1 key")]
    KeyType,
}

impl PeerKey {
    pub fn generate() -> Self {
        Self(secp256k1::Keypair::generate())
    }

    /// Reads the key from `path`. If the file does not exist, generates a key and writes it there, readable only by its owner.
    ///
    /// # Errors
    /// [`PeerKeyError`]. An existing file with invalid content is never overwritten.
    pub fn load_or_create(path: &Path) -> Result<Self, PeerKeyError> {
        if let Some(key) = Self::load(path)? {
            return Ok(key);
        }
        let key = Self::generate();
        key.write(path).map_err(|source| PeerKeyError::File { path: path.to_owned(), source })?;
        Ok(key)
    }

    /// Reads the key from `path`, skipping a byte-order mark and quotes. Returns `None` if the file does not exist.
    ///
    /// # Errors
    /// [`PeerKeyError`].
    pub fn load(path: &Path) -> Result<Option<Self>, PeerKeyError> {
        let bytes = match ollin_text::read_bytes(path, limit::KEY) {
            Ok(bytes) => Zeroizing::new(bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(PeerKeyError::File { path: path.to_owned(), source }),
        };
        let text = ollin_text::decode(&bytes).map_err(|source| PeerKeyError::Encoding { path: path.to_owned(), source })?;
        let text = ollin_text::key::trimmed(&text);
        text.parse()
            .map(Some)
            .map_err(|_| PeerKeyError::Content { path: path.to_owned(), found: ollin_text::key::describe(text) })
    }

    /// Returns the secret key as hex text, in the format that official nodes use.
    pub fn expose(&self) -> Zeroizing<String> {
        Zeroizing::new(format!("{KEY_PREFIX}{}", hex::encode(self.0.secret().to_bytes())))
    }

    pub fn peer_id(&self) -> PeerId {
        self.keypair().public().to_peer_id()
    }

    /// Creates and signs a node record that advertises `address` for both TCP and UDP. Peers replace a stored record only if the
    /// new record has a higher `sequence`.
    pub fn record(&self, version: &ProtocolVersion, address: SocketAddrV4, sequence: u64) -> NodeRecord {
        let mut builder = Enr::builder();
        builder.seq(sequence).tcp4(address.port()).add_value(NETWORK_KEY, &version.as_str().as_bytes());
        // If the external IP address is unknown, the record omits it, and discovery may fill it in later.
        if !address.ip().is_unspecified() {
            builder.ip4(*address.ip()).udp4(address.port());
        }
        let enr = builder.build(&self.record_key()).expect("the longest version string leaves a record below its 300 bytes");
        NodeRecord { enr, peer: self.peer_id() }
    }

    pub(crate) fn keypair(&self) -> Keypair {
        self.0.clone().into()
    }

    pub(crate) fn record_key(&self) -> CombinedKey {
        CombinedKey::secp256k1_from_bytes(&mut self.0.secret().to_bytes()).expect("both libraries take the same keys")
    }

    fn write(&self, path: &Path) -> io::Result<()> {
        if let Some(folder) = path.parent() {
            std::os::unix::fs::DirBuilderExt::mode(fs::DirBuilder::new().recursive(true), 0o700).create(folder)?;
        }
        ollin_text::replace(path, 0o600, self.expose().as_bytes())
    }
}

impl FromStr for PeerKey {
    type Err = PeerKeyError;

    fn from_str(text: &str) -> Result<Self, PeerKeyError> {
        let mut secret = [0; 32];
        let digits = text.trim().strip_prefix(KEY_PREFIX).ok_or(PeerKeyError::Form)?;
        hex::decode_to_slice(digits, &mut secret).map_err(|_| PeerKeyError::Form)?;
        Ok(Self(secp256k1::SecretKey::try_from_bytes(&mut secret).map_err(|_| PeerKeyError::Form)?.into()))
    }
}

impl fmt::Debug for PeerKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PeerKey({})", self.peer_id())
    }
}

impl PartialEq for PeerKey {
    fn eq(&self, other: &Self) -> bool {
        self.0.public() == other.0.public()
    }
}

impl Eq for PeerKey {}

impl NodeRecord {
    pub const fn peer_id(&self) -> PeerId {
        self.peer
    }

    /// Returns the address at which the node accepts TCP connections, if the record has one.
    pub fn tcp_address(&self) -> Option<SocketAddrV4> {
        self.enr.tcp4_socket()
    }

    /// Returns the node's UDP address for discovery, if the record has one.
    pub fn udp_address(&self) -> Option<SocketAddrV4> {
        self.enr.udp4_socket()
    }

    /// Checks whether the record states the Aztec network that `version` identifies.
    pub fn is_on_network(&self, version: &ProtocolVersion) -> bool {
        self.enr
            .get_decodable::<bytes::Bytes>(NETWORK_KEY)
            .is_some_and(|named| named.is_ok_and(|named| named == version.as_str()))
    }
}

/// Checks whether a record belongs to an Aztec node on any network.
pub(crate) fn is_aztec(enr: &Enr) -> bool {
    enr.get_raw_rlp(NETWORK_KEY).is_some()
}

impl TryFrom<Enr> for NodeRecord {
    type Error = RecordError;

    fn try_from(enr: Enr) -> Result<Self, RecordError> {
        let key = secp256k1::PublicKey::try_from_bytes(enr.public_key().encode().as_ref()).map_err(|_| RecordError::KeyType)?;
        Ok(Self { enr, peer: PublicKey::from(key).to_peer_id() })
    }
}

impl FromStr for NodeRecord {
    type Err = RecordError;

    fn from_str(text: &str) -> Result<Self, RecordError> {
        text.parse::<Enr>().map_err(|_| RecordError::Form)?.try_into()
    }
}

impl fmt::Display for NodeRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.enr.to_base64())
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::os::unix::fs::PermissionsExt;

    use ollin_fuzz::Fuzz;

    use super::*;

    /// A test key generated by npm @aztec/p2p 4.1.2, which also derived the expected `PEER_ID` and `RECORD` from it.
    const KEY: &str = "0802122095f59ba30d8d4d0c030af6074d9349e8825bb2c2305928ebab1fda43803e1749";
    const PEER_ID: &str = "16Uiu2HAkw7C8H2oeBoDeX5dfqHjNqVHX5Bq82EnidszPxsFp6Srb";
    const RECORD: &str = "enr:-MG4QIZbvttuZGWaXky9syenkHdEpbQikFllwRS-lsbGetG_eRnuRpU6g9p-RIwXGieFUgdNpE-K0qnhooVqCR_SLcQHhWF6dGVjpTAwLTMxMzM3LTVm\
                          YmRiMjMxLTEtMjY3MjM0MGQtMWRkMjY0NGGCaWSCdjSCaXCEfwAAAYlzZWNwMjU2azGhAhj7bMtN1dH4GnNGBeDKrVs2Adjhqffjn4DODL3Cpx04g3Rj\
                          cIKd0IN1ZHCCndCDdmVyhTQuMS4y";

    fn version(chain_id: u64, rollup_version: u64) -> ProtocolVersion {
        ProtocolVersion::new(chain_id, "0x5fbdb2315678afecb367f032d93f642f64180aa3".parse().unwrap(), rollup_version)
    }

    #[test]
    fn an_official_peer_key_and_enr_parse_and_match_the_enr_built_from_that_key() {
        let (key, official): (PeerKey, NodeRecord) = (KEY.parse().unwrap(), RECORD.parse().unwrap());
        assert_eq!((key.peer_id().to_string().as_str(), key.expose().as_str()), (PEER_ID, KEY));
        let address = "127.0.0.1:40400".parse().unwrap();
        let ours: NodeRecord = key.record(&version(31_337, 1), address, 7).to_string().parse().unwrap();
        for record in [official, ours] {
            assert_eq!(
                (record.peer_id(), record.tcp_address(), record.udp_address()),
                (key.peer_id(), Some(address), Some(address))
            );
            assert!(record.is_on_network(&version(31_337, 1)) && !record.is_on_network(&version(31_337, 2)));
        }
        assert!(key.record(&version(u64::MAX, u64::MAX), address, u64::MAX).enr.size() <= 300);
    }

    #[test]
    fn the_peer_key_file_is_created_once_with_mode_600_and_not_replaced_if_corrupt() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("new/p2p-private-key");
        assert_eq!(PeerKey::load_or_create(&path).unwrap(), PeerKey::load_or_create(&path).unwrap());
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        fs::write(&path, &KEY[..40]).unwrap();
        assert_matches!(PeerKey::load_or_create(&path), Err(PeerKeyError::Content { .. }));
        assert_eq!(fs::read_to_string(&path).unwrap(), KEY[..40]);
    }

    #[test]
    fn a_peer_key_file_that_was_saved_by_hand_is_read_or_refused_with_the_cause() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let load = |bytes: &[u8]| {
            fs::write(file.path(), bytes).unwrap();
            PeerKey::load_or_create(file.path())
        };
        for text in [format!("\u{feff}{KEY}\r\n"), format!("\"{KEY}\" \r\n"), format!("{KEY}\u{200b}")] {
            assert_eq!(load(text.as_bytes()).unwrap().expose().as_str(), KEY);
        }
        for (text, cause) in [
            (format!("PEER_ID_PRIVATE_KEY={KEY}"), "NAME=VALUE"),
            (format!("{KEY}\n{KEY}"), "2 lines"),
            (format!("0x{}", &KEY[8..]), "0x and 64"),
            (String::new(), "holds nothing"),
        ] {
            let message = load(text.as_bytes()).unwrap_err().to_string();
            assert!(message.contains(cause) && !message.contains(&KEY[8..20]), "{message}");
        }
        let utf_16 = Vec::from_iter(KEY.encode_utf16().flat_map(u16::to_le_bytes));
        assert_matches!(load(&utf_16), Err(PeerKeyError::Encoding { .. }));
    }

    #[test]
    fn parsing_fuzzed_peer_keys_and_enrs_does_not_panic() {
        Fuzz::new("peer-identity").seeds([KEY.into(), RECORD.into()]).run(|bytes| {
            let text = String::from_utf8_lossy(bytes);
            let _ = (text.parse::<PeerKey>(), text.parse::<NodeRecord>());
        });
    }
}
