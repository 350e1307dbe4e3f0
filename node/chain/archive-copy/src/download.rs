//! Downloads the files of a source's snapshot into a folder, and continues what an earlier download left there.
//!
//! A file is written under the name `NAME.part`, and gets its real name once it matches the source's checksum.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use ollin_archiver::{ArchiveFile, SYNC_INTERVAL_BYTES, format_bytes};
use tokio::io::AsyncWriteExt;

use crate::CopyLimits;
use crate::error::{CopyError, blocking};
use crate::folders::SOURCE_FILE;
use crate::message::{CopyRequest, CopyResponse, checksum};
use crate::rate_limit::RateLimit;

/// The connection to the replica whose archive is copied.
pub(crate) trait SourceLink {
    /// Sends one request. A refusal by the source is returned as [`CopyError::Interrupted`].
    fn ask(&self, request: CopyRequest) -> impl Future<Output = Result<CopyResponse, CopyError>> + Send;
}

/// The state of one attempt to download a snapshot.
pub(crate) struct Download<'a, L, P> {
    link: &'a L,
    folder: &'a Path,
    limits: CopyLimits,
    rate_limit: RateLimit,
    /// The function that receives the stored and the total bytes after each piece.
    progress: P,
    stored_bytes: u64,
    total_bytes: u64,
}

impl<'a, L: SourceLink, P: FnMut(u64, u64)> Download<'a, L, P> {
    pub(crate) fn new(link: &'a L, folder: &'a Path, limits: CopyLimits, progress: P) -> Self {
        Self {
            link,
            folder,
            limits,
            rate_limit: RateLimit::new(limits.bytes_per_second),
            progress,
            stored_bytes: 0,
            total_bytes: 0,
        }
    }

    /// Downloads a new snapshot. The folder is then an archive that RocksDB can open.
    pub(crate) async fn run(mut self) -> Result<(), CopyError> {
        let CopyResponse::Files(files) = self.link.ask(CopyRequest::Begin).await? else { return Err(unexpected_response()) };
        let fetched = self.fetch_files(&files).await;
        if !matches!(fetched, Err(CopyError::Interrupted(_))) {
            // The source also drops the snapshot by itself after a while, so a lost request does no harm.
            drop(self.link.ask(CopyRequest::End).await);
        }
        let (manifest, folder) = (fetched?, self.folder.to_owned());
        Ok(blocking(move || manifest.make_current(&folder)).await?)
    }

    /// Fetches the files that are still missing, and returns the snapshot's manifest.
    async fn fetch_files(&mut self, files: &[(ArchiveFile, u64)]) -> Result<ArchiveFile, CopyError> {
        let Listing { sizes, manifest, total_bytes } = Listing::validate(files)?;
        let (folder, wanted) = (self.folder.to_owned(), sizes.clone());
        (self.stored_bytes, self.total_bytes) = (blocking(move || keep_reusable(&folder, &wanted)).await?, total_bytes);
        self.limits.reserve.require_room(self.folder, total_bytes.saturating_sub(self.stored_bytes))?;
        if self.stored_bytes > 0 {
            tracing::info!(kept = format_bytes(self.stored_bytes), "continuing an interrupted copy of the archive");
        }
        (self.progress)(self.stored_bytes, total_bytes);
        for (file, size) in sizes {
            if !tokio::fs::try_exists(file.path_in(self.folder)).await? {
                self.fetch_file(file, size).await?;
            }
        }
        Ok(manifest)
    }

    /// Completes one file. If the result has the wrong checksum, the file is fetched once more from its start, because the part
    /// from an earlier attempt may have been damaged by a crash.
    async fn fetch_file(&mut self, file: ArchiveFile, size: u64) -> Result<(), CopyError> {
        let CopyResponse::Checksum(expected) = self.link.ask(CopyRequest::Checksum(file)).await? else {
            return Err(unexpected_response());
        };
        for _ in 0..2 {
            self.fetch_rest(file, size).await?;
            let part = part_path(self.folder, file);
            if blocking(move || checksum(&part)).await? == expected {
                return Ok(tokio::fs::rename(part_path(self.folder, file), file.path_in(self.folder)).await?);
            }
            tokio::fs::remove_file(part_path(self.folder, file)).await?;
            self.stored_bytes = self.stored_bytes.saturating_sub(size);
        }
        Err(CopyError::Refused(format!("its file {file} arrived twice with a wrong checksum")))
    }

    async fn fetch_rest(&mut self, file: ArchiveFile, size: u64) -> Result<(), CopyError> {
        let mut part = tokio::fs::File::options().create(true).append(true).open(part_path(self.folder, file)).await?;
        let mut offset = part.metadata().await?.len();
        let mut synced = offset;
        while offset < size {
            let length = (size - offset).min(self.rate_limit.piece_bytes());
            let CopyResponse::Piece(piece) = self.link.ask(CopyRequest::Read { file, offset, length }).await? else {
                return Err(unexpected_response());
            };
            let received = piece.len() as u64;
            if !(1..=length).contains(&received) {
                return Err(CopyError::Refused(format!("it sent {received} bytes of {file}, expected 1 to {length}")));
            }
            self.limits.reserve.require_room(self.folder, received)?;
            part.write_all(&piece).await?;
            part.flush().await?;
            (offset, self.stored_bytes) = (offset + received, self.stored_bytes.saturating_add(received));
            if offset - synced >= SYNC_INTERVAL_BYTES {
                part.sync_data().await?;
                synced = offset;
            }
            (self.progress)(self.stored_bytes, self.total_bytes);
            self.rate_limit.wait_after(received).await;
        }
        Ok(part.sync_all().await?)
    }
}

/// A source's list of files that can be an archive.
struct Listing {
    sizes: BTreeMap<ArchiveFile, u64>,
    manifest: ArchiveFile,
    total_bytes: u64,
}

impl Listing {
    fn validate(files: &[(ArchiveFile, u64)]) -> Result<Self, CopyError> {
        let refused = |fault: &str| CopyError::Refused(format!("its list of files {fault}"));
        let sizes: BTreeMap<_, _> = files.iter().copied().collect();
        if sizes.len() != files.len() {
            return Err(refused("names a file twice"));
        }
        let manifests: Vec<_> = sizes.keys().copied().filter(|file| matches!(file, ArchiveFile::Manifest(_))).collect();
        let [manifest] = manifests[..] else { return Err(refused(&format!("has {} manifests, expected one", manifests.len()))) };
        let total_bytes = sizes.values().try_fold(0_u64, |sum, size| sum.checked_add(*size));
        Ok(Self { total_bytes: total_bytes.ok_or_else(|| refused("has sizes that no disk can hold"))?, sizes, manifest })
    }
}

/// Deletes everything in `folder` that cannot become one of the `wanted` files, and returns the number of bytes kept.
///
/// A finished table of the right size is kept as it is. Any other file may have grown at the source, so it is continued as a
/// part. If RocksDB has opened the folder, it may have written tables of its own. All tables then become parts, so that their
/// checksums are compared again.
fn keep_reusable(folder: &Path, wanted: &BTreeMap<ArchiveFile, u64>) -> io::Result<u64> {
    let (mut kept_bytes, was_opened) = (0_u64, folder.join("CURRENT").try_exists()?);
    for entry in fs::read_dir(folder)?.collect::<io::Result<Vec<_>>>()? {
        let (name, bytes) = (entry.file_name().to_string_lossy().into_owned(), entry.metadata()?.len());
        let file = ArchiveFile::parse(name.strip_suffix(".part").unwrap_or(&name));
        match file.and_then(|file| wanted.get_key_value(&file)).filter(|(_, size)| bytes <= **size) {
            Some((file, size)) => {
                if was_opened || !matches!(file, ArchiveFile::Table(_)) || bytes < *size {
                    fs::rename(entry.path(), part_path(folder, *file))?;
                }
                kept_bytes = kept_bytes.saturating_add(bytes);
            }
            None if name == SOURCE_FILE => {}
            None => fs::remove_file(entry.path())?,
        }
    }
    Ok(kept_bytes)
}

fn part_path(folder: &Path, file: ArchiveFile) -> PathBuf {
    file.path_in(folder).with_added_extension("part")
}

fn unexpected_response() -> CopyError {
    CopyError::Refused("it sent a response that does not fit the request".to_owned())
}

#[cfg(test)]
mod tests;
