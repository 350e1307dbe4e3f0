//! Runs a copy when this replica needs one, and tries again after a failure.

use std::time::{Duration, Instant};

use futures::future::join_all;
use ollin_archiver::{ArchiverHandle, Progress, ProgressMeter, check_copy};
use ollin_consensus::{ServiceLink, SigningLog};
use ollin_l1::L1;
use ollin_link::Encoded;
use ollin_protocol::units::ReplicaId;
use tokio::sync::watch;

use crate::CopyLimits;
use crate::download::{Download, SourceLink};
use crate::error::{CopyError, blocking};
use crate::folders::CopyFolders;
use crate::message::{CopyRequest, CopyResponse};
use crate::need::{Need, NeedDetector};
use crate::selection::{Choice, SourceSelection, UnfinishedCopy};
use crate::status::{CopyStatus, CopyStep, RunningCopy};

/// The interval at which the need for a copy is checked, and after which an interrupted copy is continued.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The longest delay between attempts. It applies at once after a failure of this replica's disk or L1.
const MAX_BACKOFF: Duration = Duration::from_secs(15);
/// The timeout for a request. The slowest requests take a snapshot, or hash a whole file.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum number of characters kept from the reason that a source gives for a refusal.
const MAX_REASON_CHARS: usize = 400;

/// The task that copies another replica's archive when this replica needs it.
pub struct CopyReceiver {
    log: SigningLog,
    link: ServiceLink<CopyRequest, Encoded>,
    archiver: ArchiverHandle,
    l1: L1,
    limits: CopyLimits,
    folders: CopyFolders,
    status: watch::Sender<CopyStatus>,
    selection: SourceSelection,
}

impl CopyReceiver {
    /// Creates the task.
    pub fn new(
        log: SigningLog,
        link: ServiceLink<CopyRequest, Encoded>,
        (archiver, l1): (ArchiverHandle, L1),
        limits: CopyLimits,
    ) -> Self {
        let (folders, status) = (CopyFolders::of(archiver.directory()), watch::Sender::default());
        Self { log, link, archiver, l1, limits, folders, status, selection: SourceSelection::default() }
    }

    pub fn status(&self) -> watch::Receiver<CopyStatus> {
        self.status.subscribe()
    }

    /// Watches the archiver, and copies an archive when one is needed. It runs until the future is dropped.
    pub async fn run(mut self) {
        let mut detector = NeedDetector::default();
        while !self.status.borrow().is_ready {
            tokio::time::sleep(POLL_INTERVAL).await;
            let need = detector.detect(&self.archiver, &self.l1).await;
            // An unfinished copy must not take the room that the archiver needs to read the chain from L1.
            if !matches!(need, Some(Need::ExpiredBlobs(_))) && self.limits.reserve.require_room(&self.folders.archive, 0).is_err()
            {
                self.discard_unfinished().await;
            }
            match need {
                Some(need) => self.attempt(need).await,
                None => self.clean_up().await,
            }
        }
        std::future::pending::<()>().await;
    }

    async fn attempt(&mut self, need: Need) {
        let source = match self.choose_source(need).await {
            Ok(source) => source,
            Err(reason) => return self.report_failure(reason),
        };
        let copied = tokio::select! {
            copied = self.copy(source, need) => copied,
            () = until_unneeded(&self.archiver, need) => return tracing::info!("copy abandoned: the missing blobs were found"),
        };
        let Err(error) = copied else {
            return self.status.send_modify(|status| status.is_ready = true);
        };
        let stored_bytes = self.status.borrow().running.map_or(0, |running| running.progress.done);
        self.report_failure(format!("the copy from replica {source} has stopped: {error}"));
        let backoff = match error {
            CopyError::Interrupted(_) => POLL_INTERVAL.saturating_mul(self.selection.record_interruption(stored_bytes)),
            CopyError::Refused(_) => {
                self.selection.record_refusal(Instant::now(), source, error.to_string());
                return self.discard_unfinished().await;
            }
            CopyError::Undecided(_) | CopyError::LowDisk(_) | CopyError::Io(_) | CopyError::MountPoint(_) => MAX_BACKOFF,
        };
        tokio::time::sleep(backoff.min(MAX_BACKOFF)).await;
    }

    /// Downloads and checks the archive of `source`, and leaves it ready for the next start.
    async fn copy(&self, source: ReplicaId, need: Need) -> Result<(), CopyError> {
        if self.folders.is_mount_point()? {
            return Err(CopyError::MountPoint(self.folders.archive.clone()));
        }
        // An archiver that waits for blobs keeps trying, because the copy is needless if they appear.
        let _pause = matches!(need, Need::LongChain(_)).then(|| self.archiver.pause());
        let folders = self.folders.clone();
        blocking(move || folders.begin(source)).await?;
        let (mut meter, mut progress) = (ProgressMeter::default(), Progress::default());
        let on_piece = |stored, total| {
            progress = meter.record(Instant::now(), stored, total);
            let running = self.report_step(source, CopyStep::Downloading, progress);
            if meter.is_log_due(Instant::now(), &progress) {
                tracing::info!("{running}");
            }
        };
        Download::new(&ReplicaLink { link: &self.link, source }, &self.folders.unfinished, self.limits, on_piece).run().await?;

        let running = self.report_step(source, CopyStep::Checking, Progress { per_minute: None, seconds_left: None, ..progress });
        tracing::info!("{running}");
        let checkpoint = check_copy(&self.folders.unfinished, &self.l1, self.archiver.genesis(), need.checkpoint()).await?;
        let folders = self.folders.clone();
        blocking(move || folders.mark_checked()).await?;
        tracing::info!(%source, %checkpoint, "the copied archive agrees with L1: restarting to use it");
        Ok(())
    }

    /// Returns the replica to copy from, or the reason why there is none. The source of an unfinished copy comes first, and the
    /// leader last.
    async fn choose_source(&mut self, need: Need) -> Result<ReplicaId, String> {
        if self.folders.checked.exists() {
            let (copy, archive) = (self.folders.checked.display(), self.folders.archive.display());
            return Err(format!("a checked copy could not be put in place: stop the replica, and replace {archive} with {copy}"));
        }
        let (mut replicas, leader) = (Vec::from_iter(self.link.replicas()), self.log.view().leader);
        replicas.sort_by_key(|replica| Some(*replica) == leader);
        let (mut usable, mut reasons) = (Vec::new(), Vec::new());
        for (replica, verdict) in replicas.iter().zip(join_all(replicas.iter().map(|replica| self.examine(*replica, need))).await)
        {
            match verdict {
                Ok(()) => usable.push(*replica),
                Err(reason) => reasons.push(format!("replica {replica}: {reason}")),
            }
        }
        let (folders, rate) = (self.folders.clone(), self.limits.bytes_per_second.max(1));
        let unfinished = blocking(move || {
            Ok(folders
                .source()
                .map(|source| UnfinishedCopy { source, download_time: Duration::from_secs(folders.unfinished_bytes() / rate) }))
        });
        let unfinished = unfinished.await.map_err(|error| error.to_string())?;
        match self.selection.choose(Instant::now(), &usable, unfinished) {
            Choice::Use(source) => Ok(source),
            Choice::WaitFor(source) => {
                Err(format!("waiting up to two minutes for replica {source}, from which the unfinished copy comes"))
            }
            Choice::Nobody => {
                let reasons =
                    if reasons.is_empty() { "none is in contact with this replica".to_owned() } else { reasons.join("; ") };
                Err(format!("no other full replica can send its archive, so this one keeps trying L1 ({reasons})"))
            }
        }
    }

    /// Checks that `source` has an archive that meets `need`. The error is the reason why it does not.
    async fn examine(&self, source: ReplicaId, need: Need) -> Result<(), String> {
        if let Some(reason) = self.selection.refusal(Instant::now(), source) {
            return Err(reason.to_owned());
        }
        let response =
            ReplicaLink { link: &self.link, source }.ask(CopyRequest::Summary).await.map_err(|error| error.to_string())?;
        let CopyResponse::Summary(offered) = response else { return Err("it does not describe its archive".to_owned()) };
        if let Some(mismatch) = offered.mismatch(&self.archiver.summary().map_err(|error| error.to_string())?) {
            return Err(format!("its archive is refused: {mismatch}"));
        }
        if offered.checkpoint < need.checkpoint() {
            return Err(format!("its archive ends at checkpoint {}", offered.checkpoint));
        }
        Ok(())
    }

    /// Clears the status. Once the archiver has caught up by itself, it also deletes an unfinished copy.
    async fn clean_up(&self) {
        self.status.send_if_modified(|status| std::mem::take(status) != CopyStatus::default());
        let view = self.archiver.view().borrow().clone();
        if view.synced_at.is_some() && view.last_error.is_none() && view.progress.is_none() {
            self.discard_unfinished().await;
        }
    }

    async fn discard_unfinished(&self) {
        let folders = self.folders.clone();
        if let Err(error) = blocking(move || folders.discard_unfinished()).await {
            self.report_failure(format!("{} cannot be deleted: {error}", self.folders.unfinished.display()));
        }
    }

    fn report_step(&self, source: ReplicaId, step: CopyStep, progress: Progress) -> RunningCopy {
        let running = RunningCopy { source, step, progress };
        self.status.send_replace(CopyStatus { running: Some(running), ..CopyStatus::default() });
        running
    }

    /// Shows `reason` in the status, and logs it if it differs from the previous reason.
    fn report_failure(&self, reason: String) {
        if self.status.borrow().failure.as_ref() != Some(&reason) {
            tracing::warn!(reason, "the archive of another replica cannot be copied now");
        }
        self.status.send_replace(CopyStatus { failure: Some(reason), ..CopyStatus::default() });
    }
}

/// The link to one replica's [`crate::CopySource`].
struct ReplicaLink<'a> {
    link: &'a ServiceLink<CopyRequest, Encoded>,
    source: ReplicaId,
}

impl SourceLink for ReplicaLink<'_> {
    async fn ask(&self, request: CopyRequest) -> Result<CopyResponse, CopyError> {
        let bytes = self.link.ask(self.source, &request, REQUEST_TIMEOUT).await.map_err(|error| {
            CopyError::Interrupted(format!("it is down, is starting, or runs a release that cannot send its archive ({error})"))
        })?;
        match CopyResponse::decode(&bytes.0) {
            Some(CopyResponse::Unavailable(reason)) => Err(CopyError::Interrupted(
                reason.chars().filter(|character| !character.is_control()).take(MAX_REASON_CHARS).collect(),
            )),
            Some(response) => Ok(response),
            None => Err(CopyError::Refused("it sent a response that cannot be decoded".to_owned())),
        }
    }
}

/// Waits until the archiver has got past the missing blobs by itself. Never returns for another need.
async fn until_unneeded(archiver: &ArchiverHandle, need: Need) {
    let is_needless =
        matches!(need, Need::ExpiredBlobs(_)) && archiver.view().wait_for(|view| view.missing_blobs.is_none()).await.is_ok();
    if !is_needless {
        std::future::pending::<()>().await;
    }
}
