//! Arms, observes and releases the failpoints of a replica's test build.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use serde::Deserialize;

use crate::wait::until;

/// A failpoint, which is a place in a replica's code where a test can make it pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Failpoint {
    /// A block has been built, but not yet sent to any other replica.
    BlockBuilt,
    /// Another replica has executed the draft of a block, or of a checkpoint that adds no block. The draft is not yet claimed.
    BlockRehearsed,
    /// The leader is about to make the slot's first claim.
    BeforeFirstClaim,
    /// A block's claim is committed, but the block is not yet signed.
    ClaimCommitted,
    /// A block has been signed.
    BlockSigned,
    /// The checkpoint's claim is committed.
    CheckpointClaimed,
    /// The bundle's claim is committed.
    BundleClaimed,
    /// An attempt to publish on L1 is recorded in the log, but not yet sent.
    AttemptRecorded,
    /// The attempt's transaction has been sent to L1, but is not yet mined.
    AttemptSent,
    /// A sync of the Raft log to disk has begun. This failpoint belongs to no slot.
    LogSync,
    /// The leader has accepted an operator's request to change the cluster's membership, but has changed nothing yet.
    OrderTaken,
    /// A Raft id has been reserved for a new replica, which is not yet a member.
    IdReserved,
    /// The joint configuration for a change of voters is committed, but the final configuration is not yet proposed.
    JointApplied,
    /// A membership change is committed, but the response has not been sent.
    MembersChanged,
    /// A complete snapshot has been received, but none of it is stored yet.
    SnapshotReceived,
    /// A wallet's transaction is in every replica's pool, and is about to be gossiped.
    BeforeAnnouncing,
    /// One of the cluster's own messages is on the gossip board, and is about to be sent to peers.
    BeforeGossip,
    /// One of the cluster's own blocks has been gossiped to peers.
    BlockSent,
    /// The cluster has proposed its checkpoint and attested to it, and is collecting attestations from peers.
    Collecting,
    /// An attestation is claimed but not yet signed.
    AttestationClaimed,
    /// An attestation is signed but not yet gossiped.
    AttestationSigned,
    /// A governance signal or a slashing vote is claimed but not yet signed.
    VoteClaimed,
}

impl Failpoint {
    /// The failpoints that each block passes, in order.
    pub const BLOCK_POINTS: [Self; 4] = [Self::BlockBuilt, Self::BlockRehearsed, Self::ClaimCommitted, Self::BlockSigned];

    /// The main failpoints of a slot, from its first claim to the L1 transaction, in order.
    pub const SLOT_POINTS: [Self; 7] = [
        Self::BeforeFirstClaim,
        Self::ClaimCommitted,
        Self::BlockSigned,
        Self::CheckpointClaimed,
        Self::BundleClaimed,
        Self::AttemptRecorded,
        Self::AttemptSent,
    ];

    /// Checks whether this failpoint is one of `SLOT_POINTS` and is reached only after a claim for the slot has been committed.
    pub const fn follows_claim(self) -> bool {
        matches!(
            self,
            Self::ClaimCommitted
                | Self::BlockSigned
                | Self::CheckpointClaimed
                | Self::BundleClaimed
                | Self::AttemptRecorded
                | Self::AttemptSent
        )
    }
}

/// The text is the variant's name in kebab case, which also names its files in the failpoint directory.
impl std::fmt::Display for Failpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.to_possible_value().ok_or(std::fmt::Error)?.get_name())
    }
}

/// The record that a replica writes when it reaches an armed failpoint.
#[derive(Clone, Debug, Deserialize)]
pub struct FailpointHit {
    /// The slot that the replica was working on.
    pub slot: u64,
    /// The time at which the failpoint was reached, in milliseconds since the Unix epoch.
    pub time_ms: u64,
}

/// The choice to start a test's replicas with or without failpoints. A release build refuses to start with them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum FailpointSetting {
    #[default]
    Off,
    On,
}

/// The directory whose files control one replica's failpoints.
#[derive(Clone, Debug)]
pub struct Failpoints(PathBuf);

impl Failpoints {
    /// Names the directory of a replica's failpoints. None can be armed before [`Self::enable`].
    pub const fn at(path: PathBuf) -> Self {
        Self(path)
    }

    /// Creates the directory, and returns its path.
    ///
    /// # Errors
    /// When the directory cannot be created.
    pub fn enable(&self) -> Result<&Path> {
        std::fs::create_dir_all(&self.0).with_context(|| format!("making {}", self.0.display()))?;
        Ok(&self.0)
    }

    /// Arms `point`, so that the replica pauses when it next reaches that failpoint.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn arm(&self, point: Failpoint) -> Result<()> {
        self.write(point, "arm", "")
    }

    /// Arms `point` for the block with this index in its checkpoint.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn arm_for_block(&self, point: Failpoint, index: usize) -> Result<()> {
        // Write a temporary file and rename it. If the replica saw the file while still empty, it would arm the failpoint for
        // every block.
        self.write(point, "draft", &index.to_string())?;
        std::fs::rename(self.file(point, "draft"), self.file(point, "arm")).with_context(|| format!("arming {point}"))
    }

    /// Disarms `point`. Does nothing if the replica has already reached it.
    ///
    /// # Errors
    /// When the file cannot be removed.
    pub fn disarm(&self, point: Failpoint) -> Result<()> {
        match std::fs::remove_file(self.file(point, "arm")) {
            Err(fault) if fault.kind() != std::io::ErrorKind::NotFound => Err(fault).context(format!("disarming {point}")),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Delays the replica by `each_ms` milliseconds every time it passes `point`, until [`Failpoints::clear`] is called. This
    /// works only for failpoints that are not a step of a slot, such as `LogSync`.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn delay(&self, point: Failpoint, each_ms: u64) -> Result<()> {
        self.write(point, "slow", &each_ms.to_string())
    }

    /// Returns the record that the replica wrote at `point`, or `None` if it has not reached that failpoint.
    pub fn hit(&self, point: Failpoint) -> Option<FailpointHit> {
        serde_json::from_slice(&std::fs::read(self.file(point, "hit")).ok()?).ok()
    }

    /// Checks whether the replica has reached any armed failpoint since [`Failpoints::clear`] was last called.
    pub fn hit_any(&self) -> bool {
        Failpoint::value_variants().iter().any(|point| self.hit(*point).is_some())
    }

    /// Waits until the replica reaches `point`, and returns its record.
    ///
    /// # Errors
    /// When the failpoint is not reached within `max_wait`.
    pub async fn wait_for_hit(&self, point: Failpoint, max_wait: Duration) -> Result<FailpointHit> {
        Ok(until(format!("failpoint {point}"), max_wait, || std::future::ready(self.hit(point))).await?)
    }

    /// Lets a replica that is blocked at `point` continue. If its process is also paused by SIGSTOP, it continues only after
    /// SIGCONT.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn release(&self, point: Failpoint) -> Result<()> {
        self.write(point, "go", "")
    }

    /// Resets all failpoints, so that none is armed, reached, released or delayed.
    ///
    /// # Errors
    /// When a file cannot be removed.
    pub fn clear(&self) -> Result<()> {
        for &point in Failpoint::value_variants() {
            for ending in ["arm", "hit", "go", "slow"] {
                match std::fs::remove_file(self.file(point, ending)) {
                    Err(fault) if fault.kind() != std::io::ErrorKind::NotFound => return Err(fault.into()),
                    Ok(()) | Err(_) => {}
                }
            }
        }
        Ok(())
    }

    fn write(&self, point: Failpoint, ending: &str, text: &str) -> Result<()> {
        ensure!(
            self.0.is_dir(),
            "this test uses the failpoint {point}: add Failpoints to its line in tests/system/catalogue.txt"
        );
        let file = self.file(point, ending);
        std::fs::write(&file, text).with_context(|| format!("writing {}", file.display()))
    }

    fn file(&self, point: Failpoint, ending: &str) -> PathBuf {
        self.0.join(format!("{point}.{ending}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failpoint_hit_is_read_from_its_file_and_clearing_removes_all_failpoint_files() {
        let directory = tempfile::tempdir().unwrap();
        let points = Failpoints::at(directory.path().join("points"));
        assert!(points.arm(Failpoint::LogSync).unwrap_err().to_string().contains("catalogue.txt"));
        let path = points.enable().unwrap();
        points.arm(Failpoint::BlockSigned).unwrap();
        assert!(points.hit(Failpoint::BlockSigned).is_none(), "armed is not reached");
        // Write the hit file in the same way as `ollin_consensus::failpoint`.
        let line = b"{\"point\":\"block-signed\",\"slot\":9,\"time_ms\":5}\n";
        std::fs::write(path.join("block-signed.arm"), line).unwrap();
        std::fs::rename(path.join("block-signed.arm"), path.join("block-signed.hit")).unwrap();
        assert_eq!(points.hit(Failpoint::BlockSigned).unwrap().slot, 9);
        points.release(Failpoint::BlockSigned).unwrap();
        points.clear().unwrap();
        assert_eq!(std::fs::read_dir(path).unwrap().count(), 0);
    }
}
