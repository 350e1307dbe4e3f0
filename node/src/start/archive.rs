//! Starts the tasks that send this replica's archive to other replicas, and that copy theirs when this replica needs it.

use ollin_archive_copy::{ARCHIVE_COPY, CopyReceiver, CopySource, CopyStatus};
use ollin_leader_policy::ChainHandles;
use tokio::sync::watch;

use super::engines::Engines;
use super::task::{ok, spawn};

impl Engines<'_> {
    /// Spawns both ends of the archive's copy, and returns the status of the receiving end. On a replica without an archive it
    /// spawns nothing, and the status never changes.
    pub(super) fn spawn_archive_copy(&mut self, chain: Option<&ChainHandles>) -> watch::Receiver<CopyStatus> {
        let full = chain.filter(|chain| !chain.is_witness);
        let Some((archiver, l1)) = full.and_then(|chain| chain.archiver.as_ref().zip(chain.l1.get())) else {
            return watch::channel(CopyStatus::default()).1;
        };
        let ((link, requests), limits) = (self.log.link(ARCHIVE_COPY), self.config.archive_limits);
        let source = CopySource::new(archiver.clone(), limits).run(requests);
        let receiver = CopyReceiver::new(self.log.clone(), link, (archiver.clone(), l1.clone()), limits);
        let status = receiver.status();
        spawn(self.tasks, "sender of the archive", ok(self.shutdown.clone().run_until_cancelled_owned(source)));
        spawn(self.tasks, "receiver of an archive", ok(self.shutdown.clone().run_until_cancelled_owned(receiver.run())));
        status
    }
}
