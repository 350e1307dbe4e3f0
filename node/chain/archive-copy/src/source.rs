//! Serves snapshots of this replica's archive to the other full replicas.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ollin_archiver::{ArchiveFile, ArchiverHandle, SnapshotRequest, format_bytes};
use ollin_link::{Encoded, Inbox, Message, ServiceRequest};
use ollin_protocol::units::ReplicaId;
use tokio::time::{Instant, timeout};

use crate::CopyLimits;
use crate::error::blocking;
use crate::folders::remove_folder;
use crate::message::{CopyRequest, CopyResponse, checksum};
use crate::rate_limit::RateLimit;

/// The time without a request after which a receiver's snapshot is deleted. A snapshot keeps tables on the disk that the archive
/// itself no longer needs.
const SNAPSHOT_IDLE_TIMEOUT: Duration = Duration::from_secs(120);
/// The free space above the disk's reserve below which snapshots are deleted. It is the size of one table.
const DISK_MARGIN_BYTES: u64 = 64 << 20;
/// The folder for snapshots. It is inside the archive's folder, because hard links work only within one file system.
const SNAPSHOTS_FOLDER: &str = "snapshots";

/// The task that answers other replicas' requests for this replica's archive. It serves one request at a time, so its rate limit
/// applies to all receivers together.
pub struct CopySource {
    archiver: ArchiverHandle,
    limits: CopyLimits,
    rate_limit: RateLimit,
    /// The replicas that have a snapshot, each with the time of its last request.
    receivers: BTreeMap<ReplicaId, Instant>,
}

impl CopySource {
    pub fn new(archiver: ArchiverHandle, limits: CopyLimits) -> Self {
        Self { archiver, limits, rate_limit: RateLimit::new(limits.bytes_per_second), receivers: BTreeMap::new() }
    }

    /// Deletes the snapshots of an earlier process, and then serves `requests` until the future is dropped.
    pub async fn run(mut self, mut requests: Inbox<CopyRequest, Encoded>) {
        remove(self.archiver.directory().join(SNAPSHOTS_FOLDER)).await;
        loop {
            if let Ok(request) = timeout(SNAPSHOT_IDLE_TIMEOUT / 4, requests.next()).await {
                self.serve(request).await;
            }
            let idle: Vec<_> = self.receivers.extract_if(.., |_, asked| asked.elapsed() >= SNAPSHOT_IDLE_TIMEOUT).collect();
            for (receiver, _) in idle {
                remove(self.snapshot_of(receiver)).await;
            }
        }
    }

    async fn serve(&mut self, ServiceRequest { from, message, reply }: ServiceRequest<CopyRequest, Encoded>) {
        let response = self.answer(from, message).await.unwrap_or_else(|error| CopyResponse::Unavailable(error.to_string()));
        reply.send(&Encoded(response.to_message()));
        if let CopyResponse::Piece(piece) = response {
            self.rate_limit.wait_after(piece.len() as u64).await;
        }
    }

    async fn answer(&mut self, from: ReplicaId, request: CopyRequest) -> io::Result<CopyResponse> {
        let snapshot = self.snapshot_of(from);
        match request {
            CopyRequest::Summary => self.summary(),
            CopyRequest::Begin => self.begin(from).await,
            CopyRequest::Read { file, offset, length } => {
                self.renew(from).await?;
                let length = length.min(self.rate_limit.piece_bytes());
                blocking(move || read_piece(&snapshot, file, offset, length)).await
            }
            CopyRequest::Checksum(file) => {
                self.renew(from).await?;
                blocking(move || checksum(&file.path_in(&snapshot)).map(CopyResponse::Checksum)).await
            }
            CopyRequest::End => {
                self.receivers.remove(&from);
                remove(snapshot).await;
                Ok(CopyResponse::Ended)
            }
        }
    }

    fn summary(&self) -> io::Result<CopyResponse> {
        let view = self.archiver.view().borrow().clone();
        if view.synced_at.is_none() || view.progress.is_some() {
            return Err(io::Error::other("it has not caught up with L1 itself"));
        }
        self.archiver.summary().map(CopyResponse::Summary).map_err(io::Error::other)
    }

    async fn begin(&mut self, receiver: ReplicaId) -> io::Result<CopyResponse> {
        let (archive, destination, reserve) =
            (self.archiver.directory().to_owned(), self.snapshot_of(receiver), self.limits.reserve);
        self.receivers.insert(receiver, Instant::now());
        let snapshot = blocking(move || {
            remove_folder(&destination)?;
            SnapshotRequest { archive: &archive, destination: &destination, reserve }.take(|_, _| ()).map_err(io::Error::other)
        })
        .await?;
        let size = format_bytes(snapshot.files.iter().map(|(_, size)| size).sum());
        tracing::info!(%receiver, checkpoint = %snapshot.summary.checkpoint, size, "sending the archive to another replica");
        Ok(CopyResponse::Files(snapshot.files))
    }

    /// Records that `receiver` still uses its snapshot. Fails if it has none. If the disk is nearly full, the snapshot is
    /// deleted, because following the chain matters more than the copy.
    async fn renew(&mut self, receiver: ReplicaId) -> io::Result<()> {
        if let Err(low_disk) = self.limits.reserve.require_room(self.archiver.directory(), DISK_MARGIN_BYTES) {
            self.receivers.remove(&receiver);
            remove(self.snapshot_of(receiver)).await;
            return Err(io::Error::other(low_disk));
        }
        let asked =
            self.receivers.get_mut(&receiver).ok_or_else(|| io::Error::other("it has restarted, or dropped the snapshot"))?;
        *asked = Instant::now();
        Ok(())
    }

    fn snapshot_of(&self, receiver: ReplicaId) -> PathBuf {
        self.archiver.directory().join(SNAPSHOTS_FOLDER).join(receiver.get().to_string())
    }
}

pub(crate) fn read_piece(snapshot: &Path, file: ArchiveFile, offset: u64, length: u64) -> io::Result<CopyResponse> {
    let (mut file, mut piece) = (File::open(file.path_in(snapshot))?, Vec::new());
    file.seek(SeekFrom::Start(offset))?;
    file.take(length).read_to_end(&mut piece)?;
    Ok(CopyResponse::Piece(piece.into()))
}

async fn remove(folder: PathBuf) {
    if let Err(error) = blocking(move || remove_folder(&folder)).await {
        tracing::warn!(%error, "cannot delete an old snapshot of the archive");
    }
}
