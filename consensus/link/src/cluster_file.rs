//! Reads and validates `cluster.json`, which lists the replicas until the log has a membership of its own.

use std::collections::BTreeMap;
use std::path::Path;

use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

use crate::member::{Member, MemberKind};

/// The contents of `cluster.json`, written together with the cluster's certificates. Once the cluster exists, the membership in
/// the log takes precedence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterFile {
    /// The cluster id, 16 random bytes as 32 hex digits. Frames with any other cluster id are refused.
    pub cluster_id: String,
    /// All replicas of the cluster, including the local replica.
    pub replicas: Vec<ReplicaAddress>,
}

/// One replica's entry in `cluster.json`, with its address and certificate fingerprint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReplicaAddress {
    /// The replica's permanent number. A founding member also uses it as its first Raft id.
    pub id: ReplicaId,
    /// The address at which the other replicas reach this replica, as `host:port`.
    pub address: String,
    /// The SHA-256 hash of the replica's DER-encoded certificate, as 64 hex digits.
    pub fingerprint: String,
    /// The replica's kind, either full or witness. The default is full.
    #[serde(default, skip_serializing_if = "is_full")]
    pub kind: MemberKind,
}

/// An error from reading or validating `cluster.json`.
#[derive(Debug, thiserror::Error)]
pub enum ClusterFileError {
    #[error("cannot read {path}")]
    Read {
        path: String,
        #[source]
        source: std::io::Error,
    },
    /// The file is not valid JSON, or does not have the expected fields.
    #[error("{path} is not a cluster file")]
    Json {
        path: String,
        #[source]
        source: serde_json::Error,
    },
    /// The cluster id is not 32 hex digits.
    #[error("cluster_id is {found:?}, expected 32 hexadecimal digits")]
    ClusterId { found: String },
    /// A fingerprint is not 64 hexadecimal digits.
    #[error("fingerprint of replica {replica} is {found:?}, expected 64 hexadecimal digits")]
    Fingerprint { replica: ReplicaId, found: String },
    #[error("it names no replica, expected at least one")]
    Empty,
    /// Two replicas have the same id, address or fingerprint.
    #[error("replica {replica} has the same {what} as replica {other}, which was listed before: give it one of its own")]
    Shared {
        /// Of the two conflicting entries in `cluster.json`, the replica that is listed later.
        replica: ReplicaId,
        /// Of the two conflicting entries in `cluster.json`, the replica that is listed earlier.
        other: ReplicaId,
        /// The property that the two replicas share, which is their id, address or fingerprint.
        what: &'static str,
    },
}

impl ClusterFile {
    /// Reads and checks a cluster file.
    ///
    /// # Errors
    /// [`ClusterFileError`] names the file, the field and what was expected.
    pub fn load(path: &Path) -> Result<Self, ClusterFileError> {
        let name = path.display().to_string();
        let text = ollin_text::read(path, ollin_text::limit::SETTINGS)
            .map_err(|source| ClusterFileError::Read { path: name.clone(), source })?;
        Self::parse(text.as_bytes(), name)
    }

    /// Parses and validates the contents of a cluster file. `path` is used only in error messages.
    pub(crate) fn parse(text: &[u8], path: String) -> Result<Self, ClusterFileError> {
        let file: Self = serde_json::from_slice(text).map_err(|source| ClusterFileError::Json { path, source })?;
        file.cluster_id_bytes()?;
        file.members()?;
        Ok(file)
    }

    pub fn replica(&self, id: ReplicaId) -> Option<&ReplicaAddress> {
        self.replicas.iter().find(|replica| replica.id == id)
    }

    /// Returns the cluster id, decoded from hex.
    ///
    /// # Errors
    /// [`ClusterFileError::ClusterId`].
    pub fn cluster_id_bytes(&self) -> Result<[u8; 16], ClusterFileError> {
        let mut id = [0; 16];
        let refused = |_| ClusterFileError::ClusterId { found: self.cluster_id.clone() };
        hex::decode_to_slice(&self.cluster_id, &mut id).map_err(refused)?;
        Ok(id)
    }

    /// Validates the listed replicas and returns them by replica number.
    ///
    /// # Errors
    /// [`ClusterFileError`] if the list is empty, a fingerprint is malformed, or two replicas share an id, address or
    /// fingerprint.
    pub fn members(&self) -> Result<BTreeMap<ReplicaId, Member>, ClusterFileError> {
        let mut members = BTreeMap::new();
        for replica in &self.replicas {
            let mut fingerprint = [0; 32];
            hex::decode_to_slice(&replica.fingerprint, &mut fingerprint)
                .map_err(|_| ClusterFileError::Fingerprint { replica: replica.id, found: replica.fingerprint.clone() })?;
            let member = Member { name: replica.id, address: replica.address.clone(), fingerprint, kind: replica.kind };
            members.insert(replica.id, member);
        }
        for (position, one) in self.replicas.iter().enumerate() {
            for earlier in &self.replicas[..position] {
                let pairs = [
                    ("id", one.id == earlier.id),
                    ("address", one.address == earlier.address),
                    ("fingerprint", one.fingerprint.eq_ignore_ascii_case(&earlier.fingerprint)),
                ];
                if let Some((what, _)) = pairs.into_iter().find(|(_, is_shared)| *is_shared) {
                    return Err(ClusterFileError::Shared { replica: one.id, other: earlier.id, what });
                }
            }
        }
        if members.is_empty() { Err(ClusterFileError::Empty) } else { Ok(members) }
    }
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde asks for this signature")]
fn is_full(kind: &MemberKind) -> bool {
    *kind == MemberKind::Full
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn file() -> ClusterFile {
        let replica = |id: u64| ReplicaAddress {
            id: ReplicaId::new(id),
            address: format!("127.0.0.1:{id}"),
            fingerprint: format!("{id:064x}"),
            kind: MemberKind::Full,
        };
        ClusterFile { cluster_id: "00112233445566778899aabbccddeeff".to_owned(), replicas: (1..=3).map(replica).collect() }
    }

    #[test]
    fn a_cluster_file_loads_with_or_without_a_byte_order_mark() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("cluster.json");
        std::fs::write(&path, serde_json::to_vec(&file()).unwrap()).unwrap();
        assert_eq!(ClusterFile::load(&path).unwrap(), file());
        std::fs::write(&path, format!("\u{feff}{}", serde_json::to_string(&file()).unwrap())).unwrap();
        assert_eq!(ClusterFile::load(&path).unwrap(), file(), "with a byte-order mark");
    }

    #[test]
    fn a_cluster_file_with_malformed_ids_or_duplicate_or_no_replicas_is_refused() {
        let mut bad = file();
        bad.cluster_id.pop();
        assert_matches!(bad.cluster_id_bytes(), Err(ClusterFileError::ClusterId { .. }));
        let mut bad = file();
        bad.replicas[0].fingerprint.push('0');
        assert_matches!(bad.members(), Err(ClusterFileError::Fingerprint { replica, .. }) if replica == ReplicaId::new(1));
        let mut bad = file();
        bad.replicas[1].fingerprint = bad.replicas[0].fingerprint.clone();
        assert_matches!(bad.members(), Err(ClusterFileError::Shared { what: "fingerprint", .. }));
        let mut bad = file();
        bad.replicas[1].address = bad.replicas[0].address.clone();
        assert_matches!(bad.members(), Err(ClusterFileError::Shared { what: "address", .. }));
        let mut bad = file();
        bad.replicas.clear();
        assert_matches!(bad.members(), Err(ClusterFileError::Empty));
    }
}
