use std::assert_matches;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use ollin_archiver::DiskReserve;
use tempfile::TempDir;

use super::*;
use crate::source::read_piece;

const FILES: [(ArchiveFile, u64); 4] = [
    (ArchiveFile::Table(4), 3_000),
    (ArchiveFile::Table(9), 3_000),
    (ArchiveFile::WriteAheadLog(10), 0),
    (ArchiveFile::Manifest(5), 500),
];
const TOTAL_BYTES: u64 = 6_500;
const UNLIMITED: CopyLimits = CopyLimits { bytes_per_second: u64::MAX, reserve: DiskReserve { bytes: Some(0) } };

/// A source that serves a folder in pieces of 500 bytes. It can die, and can change its responses.
struct TestSource {
    snapshot: TempDir,
    sent_bytes: AtomicU64,
    dies_after_bytes: u64,
    change: fn(CopyResponse) -> CopyResponse,
}

impl TestSource {
    fn new() -> Self {
        let snapshot = tempfile::tempdir().unwrap();
        for (file, size) in FILES {
            let content: Vec<u8> = file.to_string().bytes().cycle().take(size.try_into().unwrap()).collect();
            fs::write(file.path_in(snapshot.path()), content).unwrap();
        }
        Self { snapshot, sent_bytes: AtomicU64::new(0), dies_after_bytes: u64::MAX, change: |response| response }
    }

    async fn copy_to(&self, folder: &TempDir, limits: CopyLimits) -> Result<(), CopyError> {
        Download::new(self, folder.path(), limits, |stored, total| assert!(stored <= total)).run().await
    }

    fn assert_copied_to(&self, folder: &TempDir) {
        for (file, _) in FILES {
            assert_eq!(fs::read(file.path_in(folder.path())).unwrap(), fs::read(file.path_in(self.snapshot.path())).unwrap());
        }
        assert_eq!(fs::read_to_string(folder.path().join("CURRENT")).unwrap(), "MANIFEST-000005\n");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), FILES.len() + 1);
    }
}

impl SourceLink for TestSource {
    async fn ask(&self, request: CopyRequest) -> Result<CopyResponse, CopyError> {
        let snapshot = self.snapshot.path();
        if self.sent_bytes.load(Ordering::Relaxed) >= self.dies_after_bytes {
            return Err(CopyError::Interrupted("killed".to_owned()));
        }
        Ok((self.change)(match request {
            CopyRequest::Begin => CopyResponse::Files(FILES.to_vec()),
            CopyRequest::Checksum(file) => CopyResponse::Checksum(checksum(&file.path_in(snapshot))?),
            CopyRequest::Read { file, offset, length } => {
                self.sent_bytes.fetch_add(length.min(500), Ordering::Relaxed);
                read_piece(snapshot, file, offset, length.min(500))?
            }
            CopyRequest::Summary | CopyRequest::End => CopyResponse::Ended,
        }))
    }
}

#[tokio::test]
async fn a_resumed_archive_download_fetches_only_missing_or_corrupt_data() {
    for (damage, fetched_again) in [(None, 0), (Some([0; 1_000]), 3_000)] {
        let folder = tempfile::tempdir().unwrap();
        let dying = TestSource { dies_after_bytes: 4_000, ..TestSource::new() };
        assert_matches!(dying.copy_to(&folder, UNLIMITED).await, Err(CopyError::Interrupted(_)));
        fs::write(ArchiveFile::Table(1).path_in(folder.path()), "the source has compacted this table away").unwrap();
        if let Some(zeros) = damage {
            fs::write(part_path(folder.path(), ArchiveFile::Table(9)), zeros).unwrap();
        }
        let source = TestSource::new();
        source.copy_to(&folder, UNLIMITED).await.unwrap();
        source.assert_copied_to(&folder);
        assert_eq!(source.sent_bytes.into_inner(), TOTAL_BYTES - 4_000 + fetched_again);
    }
}

#[tokio::test]
async fn an_archive_download_fails_with_the_reason_if_the_source_sends_invalid_responses() {
    fn listing(response: CopyResponse, extra: (ArchiveFile, u64)) -> CopyResponse {
        if let CopyResponse::Files(files) = response { CopyResponse::Files([files, vec![extra]].concat()) } else { response }
    }
    fn piece(response: CopyResponse, bytes: usize) -> CopyResponse {
        if matches!(response, CopyResponse::Piece(_)) { CopyResponse::Piece(vec![0; bytes].into()) } else { response }
    }
    type Lie = fn(CopyResponse) -> CopyResponse;
    let lies: [(Lie, &str); 8] = [
        (|response| listing(response, FILES[0]), "names a file twice"),
        (|response| listing(response, (ArchiveFile::Manifest(6), 1)), "has 2 manifests"),
        (|response| listing(response, (ArchiveFile::Table(6), u64::MAX)), "sizes that no disk can hold"),
        (|response| listing(response, (ArchiveFile::Table(6), 1 << 60)), "free some space"),
        (|response| piece(response, 0), "sent 0 bytes of 000004.sst"),
        (|response| piece(response, 3_001), "sent 3001 bytes of 000004.sst"),
        (|response| piece(response, 500), "wrong checksum"),
        (|_| CopyResponse::Ended, "does not fit the request"),
    ];
    for (change, expected) in lies {
        let folder = tempfile::tempdir().unwrap();
        let refusal = TestSource { change, ..TestSource::new() }.copy_to(&folder, UNLIMITED).await.unwrap_err();
        assert!(refusal.to_string().contains(expected), "{refusal}");
        assert!(!folder.path().join("CURRENT").exists());
    }
}

#[tokio::test]
async fn an_archive_download_respects_its_bandwidth_limit() {
    let (source, folder, began) = (TestSource::new(), tempfile::tempdir().unwrap(), Instant::now());
    source.copy_to(&folder, CopyLimits { bytes_per_second: 4 * TOTAL_BYTES, ..UNLIMITED }).await.unwrap();
    source.assert_copied_to(&folder);
    assert!(began.elapsed() >= Duration::from_millis(249));
}
