//! Copies audit records from the replicated state to segment files in `DATA_DIRECTORY/audit/`.
//!
//! After a delay or a crash, copying resumes after the last complete line. Records that the state has dropped by then leave a
//! gap, which the next segment's header shows. Files that are damaged or belong to another log history are moved aside and kept,
//! so that a bad audit file never stops a replica.

#![allow(clippy::disallowed_methods, reason = "a store reads its own files")]

#[cfg(test)]
mod tests;

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use ollin_consensus::SigningLog;
use ollin_consensus::state::audit::file::{self, Header};
use ollin_consensus::state::audit::{AuditHead, AuditPage};
use tokio_util::sync::CancellationToken;

/// The size in bytes at which a new segment file is started.
const MAX_SEGMENT_BYTES: u64 = 8 << 20;
/// The maximum number of segment files. The oldest is deleted first.
const MAX_SEGMENTS: usize = 8;

/// The writer of one replica's audit files.
pub struct AuditFiles {
    directory: PathBuf,
    cluster: String,
    replica: u64,
    segment_bytes: u64,
    open: Option<Segment>,
}

struct Segment {
    file: File,
    bytes: u64,
    head: AuditHead,
}

impl AuditFiles {
    /// Opens the audit directory and resumes the last segment after its last complete line.
    ///
    /// # Errors
    /// If the directory cannot be used.
    pub fn open(directory: PathBuf, cluster: String, replica: u64) -> anyhow::Result<Self> {
        fs::create_dir_all(&directory).with_context(|| format!("making {}", directory.display()))?;
        let last = last_segment(&directory)?;
        let mut files = Self { directory, cluster, replica, segment_bytes: MAX_SEGMENT_BYTES, open: None };
        match last.map(|path| resume(&path, &files.cluster)).transpose() {
            Ok(open) => files.open = open,
            Err(fault) => files.set_aside(&format!("{fault:#}"))?,
        }
        Ok(files)
    }

    /// Renames the audit directory to keep its files, and starts over with an empty directory.
    fn set_aside(&mut self, reason: &str) -> anyhow::Result<()> {
        let aside = |number: u32| self.directory.with_extension(format!("aside-{number}"));
        let aside = (1..).map(aside).find(|path| !path.exists()).context("finding an unused name for the old audit directory")?;
        tracing::error!(reason, kept = %aside.display(), "the audit files do not match the log: moving them aside and starting new ones");
        fs::rename(&self.directory, &aside).with_context(|| format!("setting {} aside", self.directory.display()))?;
        fs::create_dir_all(&self.directory).with_context(|| format!("making {}", self.directory.display()))?;
        self.open = None;
        Ok(())
    }

    /// Copies new audit records to disk until `shutdown` is cancelled.
    ///
    /// # Errors
    /// If the disk refuses.
    pub async fn run(mut self, log: SigningLog, shutdown: CancellationToken) -> anyhow::Result<()> {
        let mut applied = log.applied();
        loop {
            applied.mark_unchanged();
            // Prefer the cheap `audit_since`. The expensive `audit_page` is needed only when the files do not line up with the
            // log.
            let since = self.open.as_ref().and_then(|segment| log.audit_since(&segment.head));
            self.copy(&since.unwrap_or_else(|| log.audit_page(self.next())), &log.audit_head())?;
            tokio::select! {
                () = shutdown.cancelled() => return Ok(()),
                changed = applied.changed() => if changed.is_err() { return Ok(()) },
            }
        }
    }

    /// Returns the number of the next record to copy.
    fn next(&self) -> u64 {
        self.open.as_ref().map_or(0, |segment| segment.head.count)
    }

    fn copy(&mut self, page: &AuditPage, head: &AuditHead) -> anyhow::Result<()> {
        if let Some(segment) = &self.open
            && head.count < segment.head.count
        {
            // The replicated state has fewer records than the files, because it is still catching up after a restart.
            return Ok(());
        }
        if let Some(segment) = &self.open
            && page.base.count == segment.head.count
            && page.base != segment.head
        {
            self.set_aside("the last hash on disk differs from the log's")?;
        }
        let mut head = page.base;
        for record in &page.records {
            head = head.after(record);
            self.write(record, page.base, head)?;
        }
        Ok(())
    }

    fn write(
        &mut self,
        record: &ollin_consensus::state::audit::AuditRecord,
        base: AuditHead,
        head: AuditHead,
    ) -> anyhow::Result<()> {
        let limit = self.segment_bytes;
        let continues = |segment: &Segment| segment.head.count == record.number && segment.bytes < limit;
        if !self.open.as_ref().is_some_and(continues) {
            let base = self.open.as_ref().map(|segment| segment.head).filter(|end| end.count == record.number).unwrap_or(base);
            self.begin(base)?;
        }
        let segment = self.open.as_mut().context("a segment was just begun")?;
        let line = file::record_line(record, &head);
        segment.file.write_all(line.as_bytes()).context("the audit cannot be written")?;
        segment.bytes = segment.bytes.saturating_add(u64::try_from(line.len()).unwrap_or(u64::MAX));
        segment.head = head;
        Ok(())
    }

    fn begin(&mut self, base: AuditHead) -> anyhow::Result<()> {
        let path = self.directory.join(format!("{:020}.jsonl", base.count));
        let line = Header::new(self.cluster.clone(), self.replica, base).to_line();
        let write = || -> io::Result<File> {
            let mut file = OpenOptions::new().create_new(true).append(true).open(&path)?;
            file.write_all(line.as_bytes())?;
            Ok(file)
        };
        let file = write().with_context(|| format!("the audit's segment {}", path.display()))?;
        self.open = Some(Segment { file, bytes: u64::try_from(line.len()).unwrap_or(u64::MAX), head: base });
        let mut all = segments(&self.directory)?;
        while all.len() > MAX_SEGMENTS {
            fs::remove_file(all.remove(0)).context("removing an old audit segment")?;
        }
        Ok(())
    }
}

/// Returns the last segment that has a complete header line. A crash right after creating a segment can leave it without a
/// header. Such a segment holds no records and is deleted.
fn last_segment(directory: &Path) -> anyhow::Result<Option<PathBuf>> {
    let mut all = segments(directory)?;
    while let Some(path) = all.pop() {
        let text = fs::read(&path).with_context(|| format!("the audit's segment {}", path.display()))?;
        if text.contains(&b'\n') {
            return Ok(Some(path));
        }
        fs::remove_file(&path).with_context(|| format!("removing the empty segment {}", path.display()))?;
    }
    Ok(None)
}

fn resume(path: &Path, cluster: &str) -> anyhow::Result<Segment> {
    let text = fs::read_to_string(path).with_context(|| format!("the audit's segment {}", path.display()))?;
    let damaged = || format!("the audit's segment {} is damaged", path.display());
    let header = Header::parse(text.lines().next().unwrap_or_default()).with_context(damaged)?;
    if header.cluster != cluster {
        bail!("the audit in {} belongs to cluster {}, but this is cluster {cluster}", path.display(), header.cluster);
    }
    let (head, whole) = file::find_segment_end(&text).with_context(damaged)?;
    let bytes = u64::try_from(whole).unwrap_or(u64::MAX);
    let file = OpenOptions::new().append(true).open(path)?;
    // Cut off a partial last line left by a crash. Its record will be written again.
    file.set_len(bytes)?;
    Ok(Segment { file, bytes, head })
}

/// Returns the paths of the segment files in `directory`, oldest first.
///
/// # Errors
/// If the directory cannot be read.
pub fn segments(directory: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).with_context(|| format!("the audit in {}", directory.display()))? {
        let path = entry?.path();
        let named = path.file_stem().and_then(|stem| stem.to_str()).is_some_and(|stem| stem.parse::<u64>().is_ok());
        if named && path.extension().is_some_and(|extension| extension == "jsonl") {
            found.push(path);
        }
    }
    found.sort_unstable();
    Ok(found)
}
