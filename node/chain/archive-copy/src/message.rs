//! The requests and responses with which one replica copies another replica's archive.

use std::fs::File;
use std::io;
use std::path::Path;

use bytes::Bytes;
use digest_io::IoWrapper;
use ollin_archiver::{ArchiveFile, ArchiveSummary};
use ollin_link::{Encoded, Message, Service, ServiceId};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The service between replicas that carries a copy. The response is a `CopyResponse`, whose size is checked before it is decoded.
pub const ARCHIVE_COPY: Service<CopyRequest, Encoded> = Service::new(ServiceId::ArchiveCopy);

/// The maximum size of a response. It holds a piece of a file, or a list of 100,000 files, which is 6 TB of tables.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// The SHA-256 hash of a file.
pub(crate) type Checksum = [u8; 32];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CopyRequest {
    /// The receiver asks what the source could offer. The response is `CopyResponse::Summary`.
    Summary,
    /// The receiver asks for a new snapshot, which replaces its previous one. The response is `CopyResponse::Files`.
    Begin,
    /// The receiver asks for at most `length` bytes of a file in its snapshot. The response is `CopyResponse::Piece`.
    Read { file: ArchiveFile, offset: u64, length: u64 },
    /// The receiver asks for the checksum of a file in its snapshot. The response is `CopyResponse::Checksum`.
    Checksum(ArchiveFile),
    /// The receiver no longer needs its snapshot. The response is `CopyResponse::Ended`.
    End,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum CopyResponse {
    /// The source cannot serve the request, for this reason.
    Unavailable(String),
    Summary(ArchiveSummary),
    /// The files of the snapshot, with their sizes in bytes.
    Files(Vec<(ArchiveFile, u64)>),
    Piece(Bytes),
    Checksum(Checksum),
    Ended,
}

impl CopyResponse {
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        (bytes.len() <= MAX_RESPONSE_BYTES).then(|| Self::from_message(bytes)).flatten()
    }
}

pub(crate) fn checksum(file: &Path) -> io::Result<Checksum> {
    let mut hash = IoWrapper(Sha256::new());
    io::copy(&mut File::open(file)?, &mut hash)?;
    Ok(hash.0.finalize().into())
}
