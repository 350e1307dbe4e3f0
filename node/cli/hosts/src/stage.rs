//! Derives the stage of the move and the way back, and says what each stage allows. This module does no IO.

#[cfg(test)]
mod tests;

use ollin_schema::{CommandRefused, RefusalCode};

/// The stored and the observed facts from which the stage follows.
#[derive(Clone, Copy, Debug, Default)]
pub struct MoveFacts {
    pub log: LogState,
    pub lock: LockOwner,
    /// True once `cluster migrate` has passed its checks in this folder.
    pub has_begun_move: bool,
    /// True if nodes without a database may have got their files, and the cluster has not been seen since.
    pub awaits_creation: bool,
    /// True if a node has files of the way back that no command has delivered.
    pub has_node_left_by_hand: bool,
    pub way_back: Option<WayBackFacts>,
}

/// The state of the signing log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogState {
    #[default]
    Unseen,
    Empty,
    Imported,
    Created,
}

/// The cluster whose name is on the lock of the nodes' table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LockOwner {
    /// The table is open, has a lock without a name, was not examined, or does not exist.
    #[default]
    Unknown,
    This,
    Another,
}

/// The progress that the records of the way back show.
#[derive(Clone, Copy, Debug, Default)]
pub struct WayBackFacts {
    /// True if a host has the record, and the cluster has not been created since.
    pub is_shared: bool,
    /// True if the keys are released, or if all replicas of a cluster that was never created are retired.
    pub has_signing_ended: bool,
    /// True if the table has got its minimum slots, or the last slot has passed.
    pub is_cleared: bool,
    pub has_node_without_files: bool,
    pub retired: RetiredHosts,
    pub is_by_hand: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RetiredHosts {
    #[default]
    None,
    Some,
    All,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveStage {
    /// No replica has said whether the cluster is created, and there is no way back.
    Unknown,
    Forward(ForwardStage),
    /// Another cluster's folder has locked the table.
    LockedByOther,
    /// Another command than `cluster migrate` has imported duties.
    ImportedByHand,
    CreatedByHand,
    /// A node has gone back by hand, and the folder's commands have not recorded that.
    LeftByHand,
    Back(BackStage),
}

/// The progress of `cluster migrate`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForwardStage {
    /// The nodes sign as before.
    NotBegun,
    /// The table is locked, or nodes without a database are stopped and get their files. Nothing signs until the creation.
    Closed,
    Imported,
    Created,
}

/// The progress of `cluster migrate-back`, once a record of it exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum BackStage {
    /// Only the folder has the record, which has had no effect. The next run begins anew.
    Intended,
    /// The decision is binding, and the cluster still signs.
    Recorded,
    /// The cluster signs nothing after its last slot.
    Released,
    /// The nodes may get their files.
    Cleared,
    /// All nodes have their files, and sign once they are restarted.
    Delivered,
    Retiring,
    Retired,
    /// The nodes have gone back by hand, so only the release and the retirement remain.
    ByHand,
}

/// The changes that `cluster apply` may make.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ApplyScope {
    #[default]
    Everything,
    /// Repairs of the replicas' settings only. The nodes' files and the keys stay as they are.
    Repair,
    Nothing,
}

impl MoveStage {
    pub fn of(facts: MoveFacts) -> Self {
        if let Some(way_back) = facts.way_back {
            return Self::Back(BackStage::of(way_back, facts.has_node_left_by_hand));
        }
        match (facts.log, facts.has_begun_move) {
            _ if facts.has_node_left_by_hand => Self::LeftByHand,
            (LogState::Unseen, _) => Self::Unknown,
            (LogState::Created, true) => Self::Forward(ForwardStage::Created),
            (LogState::Created, false) => Self::CreatedByHand,
            (LogState::Imported, false) => Self::ImportedByHand,
            (LogState::Imported | LogState::Empty, _) if facts.lock == LockOwner::Another => Self::LockedByOther,
            (LogState::Imported, true) => Self::Forward(ForwardStage::Imported),
            (LogState::Empty, _) if facts.lock == LockOwner::This || facts.awaits_creation => Self::Forward(ForwardStage::Closed),
            (LogState::Empty, _) => Self::Forward(ForwardStage::NotBegun),
        }
    }

    /// Returns the stage from which `cluster migrate` goes on, or its refusal.
    pub fn forward(self) -> Result<ForwardStage, CommandRefused> {
        let refusal = |code, message: &str| Err(CommandRefused::new(code, message));
        match self {
            Self::Forward(stage) => Ok(stage),
            Self::Unknown => refusal(RefusalCode::Failed, "no replica says whether the cluster is created: run `ollin doctor`"),
            Self::LockedByOther => refusal(
                RefusalCode::Postgres,
                "the move to another cluster has locked this table: run `ollin cluster migrate-back` in that cluster's folder \
                 first, or move the keys as docs/keys.md says",
            ),
            Self::ImportedByHand => refusal(
                RefusalCode::Rejected,
                "another command has imported duties, so this one has locked nothing: run `ollin cluster create`",
            ),
            Self::CreatedByHand => {
                refusal(RefusalCode::Exists, "the cluster is created already, so this run has locked and imported nothing")
            }
            Self::LeftByHand | Self::Back(_) => Err(moved_back()),
        }
    }

    pub const fn back(self) -> Option<BackStage> {
        if let Self::Back(stage) = self { Some(stage) } else { None }
    }

    pub const fn apply_scope(self) -> ApplyScope {
        match self.back() {
            // The planner keeps a node that has left by hand away from Ollin, unless the operator gives their word.
            None => ApplyScope::Everything,
            Some(BackStage::Intended | BackStage::Recorded | BackStage::Released | BackStage::Cleared | BackStage::Delivered) => {
                ApplyScope::Repair
            }
            Some(BackStage::Retiring | BackStage::Retired | BackStage::ByHand) => ApplyScope::Nothing,
        }
    }

    /// Checks whether the records allow starting or recovering the cluster. Either may bring back replicas that do not know of the
    /// release, so no slot may have been opened outside the cluster yet.
    pub const fn may_revive_cluster(self) -> bool {
        match self.back() {
            None | Some(BackStage::Intended | BackStage::Recorded | BackStage::Released) => true,
            Some(BackStage::Cleared | BackStage::Delivered | BackStage::Retiring | BackStage::Retired | BackStage::ByHand) => {
                false
            }
        }
    }
}

impl BackStage {
    fn of(facts: WayBackFacts, has_node_left_by_hand: bool) -> Self {
        let has_had_effect = facts.has_signing_ended || facts.is_cleared || facts.retired != RetiredHosts::None;
        if facts.retired == RetiredHosts::All {
            Self::Retired
        } else if facts.is_by_hand || has_node_left_by_hand {
            Self::ByHand
        } else if !facts.is_shared && !has_had_effect {
            Self::Intended
        } else if !facts.has_signing_ended {
            // That holds at any later stage too, if the replicas have forgotten the release.
            Self::Recorded
        } else if !facts.is_cleared {
            Self::Released
        } else if facts.has_node_without_files {
            Self::Cleared
        } else if facts.retired == RetiredHosts::None {
            Self::Delivered
        } else {
            Self::Retiring
        }
    }
}

/// Returns the refusal of a command that would bring the nodes to a cluster which they are leaving.
pub fn moved_back() -> CommandRefused {
    let message = "the nodes are leaving this cluster, or have left it: finish that with `ollin cluster migrate-back`. To use Ollin \
                   again, run `ollin cluster init` in a new folder";
    CommandRefused::new(RefusalCode::MovedBack, message)
}
