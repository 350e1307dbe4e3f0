//! The types that show duties to an operator: bound duties, missed duties, and the results of imports and attester changes.

use alloy_primitives::{Address, B256};
use ollin_protocol::units::{BlockIndex, ReplicaId, Slot};
use serde::{Deserialize, Serialize};

use super::DutyName;
use super::phase::LogPhase;

/// The attesters and bound duties in the signing log, as far as one replica has applied it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DutyList {
    pub cluster_id: String,
    /// The replica that produced this list.
    pub replica: ReplicaId,
    pub phase: LogPhase,
    /// The L1 chain id, or `null` before the cluster is bound to a rollup.
    pub chain_id: Option<u64>,
    /// The address of the rollup contract, or `null` before the cluster is bound to a rollup.
    pub rollup: Option<Address>,
    /// The cluster's other rollups, whose duties this list leaves out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_rollups: Vec<Address>,
    /// The floor. No new duty is bound at or below this slot.
    pub floor: Option<Slot>,
    /// The watermark. The records of duties at or below this slot have been deleted.
    pub watermark: Option<Slot>,
    /// The last closed slot. No claim at or below it is granted, even for a duty that is already bound. Slots are closed when
    /// claims may have been lost.
    pub closed: Option<Slot>,
    /// The head of the audit hash chain. It is the same on all replicas that have applied the same log entries.
    pub audit: AuditPosition,
    /// The status of every attester that has ever been bound to the cluster.
    pub attesters: Vec<AttesterSummary>,
    /// The total number of duties that match the query, including those that the query's limit leaves out of the list.
    pub total: usize,
    /// The newest matching duties, newest first.
    pub duties: Vec<ListedDuty>,
}

/// A position in the hash chain of audit records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditPosition {
    /// The number of audit records so far.
    pub records: u64,
    /// The hash of the last record, as 64 hex digits.
    pub hash: String,
}

/// The status of one attester in the signing log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttesterSummary {
    pub address: Address,
    /// True if the attester is bound as drop-in, which means that official nodes perform its duties.
    pub drop_in: bool,
    /// True if this replica's keystore holds the attester's key. It is `null` if the list was read offline from a data directory.
    pub key: Option<bool>,
    /// The attester's own floor, if the attester was added after the cluster's creation.
    pub floor: Option<Slot>,
    /// The last slot in which the cluster may sign for the attester, if the attester has been released.
    pub released: Option<Slot>,
    /// The duty that the attester's key was seen to sign outside the cluster. While this is set, the attester is frozen and no
    /// claim is granted.
    pub frozen: Option<ListedDuty>,
    /// The attestation that the attester's key was seen to sign outside the cluster, if that has only stopped its proposals.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped: Option<ListedDuty>,
    /// A description of where the signature in `frozen` or `stopped` was seen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seen: Option<String>,
    /// The last blocked slot of an attester that an operator has unfrozen. None of the attester's claims at or below it is
    /// granted, even for a duty that is already bound.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub thawed: Option<Slot>,
}

impl AttesterSummary {
    /// Checks whether the key has another signer, as far as the cluster knows.
    pub const fn signs_elsewhere(&self) -> bool {
        self.frozen.is_some() || self.stopped.is_some()
    }
}

/// A duty that is bound to a signing root.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedDuty {
    pub slot: Slot,
    pub kind: DutyName,
    /// The block's index within its checkpoint, or `null` if the duty is not a block proposal.
    pub index: Option<BlockIndex>,
    pub attester: Address,
    /// The signing root that the duty is bound to. It is `null` until the slot is over, because the signature may not have been
    /// released yet.
    pub root: Option<B256>,
}

/// The duties that the cluster's attesters failed to complete, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissedDuties {
    /// The replica that produced this list. Each replica records only what it observed itself.
    pub replica: ReplicaId,
    /// The first slot that the replica has checked for missed duties, or `null` if it has checked none yet.
    pub since: Option<Slot>,
    /// The last slot that the replica has checked for missed duties.
    pub until: Option<Slot>,
    pub missed: Vec<MissedDuty>,
    /// The start of slot 0 in Unix seconds, or `null` if the replica does not know the rollup's schedule.
    pub genesis_time: Option<u64>,
    pub slot_duration_s: Option<u64>,
}

/// A missed duty, or a group of duties of the same kind that were missed for the same reason.
///
/// A group covers several attesters in one slot, or a range of slots during which a replica was not running.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissedDuty {
    /// The slot of the missed duty, or the first slot of a range.
    pub slot: Slot,
    /// The last slot of the range that this entry covers. Not every slot in the range necessarily has a missed duty.
    pub until: Slot,
    /// The number of missed duties, counting one per attester and slot.
    pub count: u64,
    /// The kind of the missed duty. When a checkpoint is missed, its blocks and its bundle are not listed separately.
    pub kind: DutyName,
    /// The attesters that missed the duty.
    pub attesters: Vec<Address>,
    pub reason: MissReason,
    /// A human-readable explanation of the miss. If the entry covers a range of slots, the text describes the last slot.
    pub detail: String,
}

/// The reason why a duty was missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MissReason {
    /// No leader was known, or the claim did not reach a quorum.
    NoQuorum,
    /// The leader changed during the slot, and too little time was left.
    Failover,
    /// Another replica was the leader in that slot, so that replica's list of missed duties has the actual reason.
    LedElsewhere,
    /// This replica was unfit to lead because of its disk, L1 connection, archiver or clock, and no other replica led.
    Unfit,
    /// This replica was not running, or was still starting.
    NotRunning,
    /// The slot is older than the history that this replica keeps, so it is no longer known whether a checkpoint landed in it.
    NotKept,
    /// This replica had halted, and granted no claims.
    Halted,
    /// The cluster was still sealed, which means that it had not been opened for signing yet.
    Sealed,
    /// The slot is at or below the floor or the watermark.
    Floor,
    /// The slot was closed because the cluster may have lost claims for it.
    Closed,
    /// The attester is frozen, because its key has signed elsewhere.
    Frozen,
    /// The attester's key is in the keystore, but the cluster does not sign for that attester. Duties after an attester's release
    /// do not count as missed.
    Unbound,
    /// No L1 endpoint responded.
    L1Down,
    /// This replica had not synced L1 up to the slot in time.
    L1Behind,
    /// The rollup contract on L1 would not accept a proposal for the slot.
    NotProposable,
    /// The timetable's deadline had passed, or the slot was over.
    Late,
    /// There were no transactions to include, and empty checkpoints are disabled.
    NothingToBuild,
    /// The checkpoint could not be built, or the official node that began it has stopped.
    NotBuilt,
    /// The L1 state that the claimed payload depends on changed, through a reorg, a prune or a change of fees. With official
    /// nodes, the parent checkpoint did not reach L1.
    InputChanged,
    /// The duty was already bound to another payload, and this replica could not continue with that payload.
    Conflict,
    /// Fewer attestations were collected than the rollup contract requires.
    TooFewAttestations,
    /// Signing with a key failed.
    SignerFailed,
    /// L1's fees were above the configured caps, or above the official nodes' ceilings.
    FeesAboveCap,
    /// The L1 transaction failed in simulation, was mined without effect, could not be sent, or was refused at the signer port.
    PublishFailed,
    /// The L1 transaction was sent, but no L1 block within the slot included it.
    NotMined,
    /// The checkpoint was included on L1, but a reorg removed it.
    LostToReorg,
    /// The duty needs the p2p network, and `P2P_ENABLED` is off.
    NoP2p,
    /// No official node requested the duty.
    NotAsked,
    /// An official node claimed the duty, but never reported a signature.
    NotSigned,
    /// No replica received the other proposer's checkpoint, or one of its blocks, so the cluster could not attest.
    NotHeard,
    /// No peer delivered all transactions of another proposer's block.
    TransactionsMissing,
    /// Another proposer's block or checkpoint violates a rule or a limit, or re-executing it gives a different result.
    InvalidProposal,
}

/// The result of importing signing history from an interchange file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DutiesImported {
    pub cluster_id: String,
    pub duties: usize,
    /// The attesters listed in the file.
    pub attesters: Vec<Address>,
    /// The attesters of this cluster that the file does not list.
    pub unlisted: Vec<Address>,
    /// The stop line of the imported history. From now on, the cluster's floor is at least this slot.
    pub stop_line: Slot,
}

/// The result of adding, releasing or unfreezing an attester.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttesterChanged {
    pub attester: Address,
    /// The slot at which the change takes effect. For an added or unfrozen attester, nothing is signed at or below it. For a
    /// released attester, nothing is signed above it.
    pub slot: Slot,
    /// The Unix time, in seconds, at the end of the slot after which the change applies. Absent if the replica does not read L1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub over_at: Option<u64>,
}

/// The result of adding or releasing several attesters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttestersChanged {
    pub changed: Vec<AttesterChanged>,
    /// The attesters for which the change had been made before, each with the slot of that earlier change.
    pub unchanged: Vec<AttesterChanged>,
    /// The attesters of a keystore that were not added, because this cluster has released them.
    pub released: Vec<Address>,
}
