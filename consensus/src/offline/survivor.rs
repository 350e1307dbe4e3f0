//! Rebuilds a cluster from one surviving replica after its quorum is permanently lost (safety rule R12). This implements `ollin
//! cluster recover --from-survivor`.
//!
//! The command runs offline on the survivor's directories, and makes it the only voter of a new cluster:
//!
//! - A new cluster id keeps out messages from the old cluster.
//! - A new Raft id means that its votes and acknowledgements in the old cluster no longer count.
//! - Every entry in its log is kept, committed or not, because either kind may have been signed.
//!
//! The lost replicas may have committed entries that the survivor lacks. These are harmless once the slots that have begun are
//! closed. A sole voter has no peer to confirm its store, so its first start demands that closing ([`crate::recovery`]), using
//! the clock and the L1 head at that time.
//!
//! No replica can tell whether the others are gone for good, or form an unreachable quorum that is still signing. The command
//! therefore queries all members. It fails if a lost voter responds, if any member knows of a later membership, or if any member
//! has already been recovered. The operator must confirm each silent voter as lost, by name.

mod error;
mod log;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use alloy_primitives::Address;
use futures::future::join_all;
use ollin_guard::{AttesterState, ForeignSignature, SetupPhase};
use ollin_link::{ClusterFile, ReplicaAddress, Wire};
use ollin_planted::{Fault, planted};
use ollin_protocol::units::{ReplicaId, Slot};

use crate::config::ConsensusConfig;
use crate::log::SigningLogParts;
use crate::membership::{Member, MemberKind, MembershipRecord};
use crate::primitives::incarnation::RaftId;
use crate::primitives::role::LogIndex;
use crate::recovery::{DurableState, StartRefusal, continuity};
use crate::runtime;
use crate::state::audit::AuditHead;
use crate::state::audit::file::{AuditCheck, AuditFault};
use crate::store::{Database, StoreIdentity};
use crate::transport::admission::CertificateStatus;
use crate::transport::{CertificateReportError, request_certificate_report};

pub use error::RecoverError;
use log::SurvivorState;

/// The timeout for another member to respond to the survivor's query.
/// It allows for a new connection at the slowest pace, because a member that is only slow must not count as lost.
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
const CLUSTER_FILE: &str = "cluster.json";

/// The facts that the operator confirms for a recovery from a survivor, because the command cannot check them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OperatorConfirmation {
    /// The replicas that will never run again with their old data directories.
    pub lost: BTreeSet<ReplicaId>,
    /// True if the operator accepts that the audit files have later records than the store, and confirms that the store was not
    /// restored from a backup. A killed process can also leave this difference.
    pub audit_ahead: bool,
}

/// A summary of the new cluster that was created from a survivor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveredCluster {
    pub replica: ReplicaId,
    /// The survivor's new Raft id.
    pub raft_id: RaftId,
    /// The new cluster's id, as 32 hex digits.
    pub cluster_id: String,
    /// The retired cluster's id, as 32 hex digits.
    pub retired: String,
    /// The voters of the retired cluster that are not members of the new cluster.
    pub lost: Vec<ReplicaId>,
    /// The index of the last entry in the survivor's log.
    pub last_log: LogIndex,
    /// The number of entries that the survivor did not know to be committed. The new cluster treats them as committed.
    pub uncommitted: u64,
    /// The attesters' states according to the survivor's log. If only the lost replicas knew that an attester was released or
    /// frozen, that is missing here.
    pub attesters: BTreeMap<Address, AttesterState>,
    /// The evidence against each attester that is frozen, or whose proposals are stopped.
    pub signing_elsewhere: BTreeMap<Address, ForeignSignature>,
    /// The highest slot in which the survivor's log binds a duty, or `None` if it binds none.
    pub highest_slot: Option<Slot>,
    /// The record count and hash of the survivor's audit trail, which the new cluster continues.
    pub audit: AuditHead,
    /// True if an earlier run had already assigned the store to the new cluster, and was interrupted before it replaced
    /// `cluster.json`.
    pub already: bool,
}

/// Makes the stopped replica in `config`'s directories the only member of a new cluster, and writes the new cluster id to
/// `cluster.json`.
///
/// `confirmed` must name every other voter. Those voters are left out of the new cluster, and the operator guarantees that they
/// stay down. `audit` describes the audit files next to the store, which must be consistent with the audit chain in the store.
///
/// # Errors
/// [`RecoverError`]. After [`RecoverError::ClusterFile`], or a [`RecoverError::Store`] from a failed write, the store may already
/// belong to the new cluster, and repeating the call finishes the recovery. No other error changes anything.
pub async fn recover_from_survivor(
    config: &ConsensusConfig,
    confirmed: &OperatorConfirmation,
    audit: Option<&AuditCheck>,
) -> Result<RecoveredCluster, RecoverError> {
    if !config.data_directory.is_dir() {
        return Err(RecoverError::Empty { path: config.data_directory.clone() });
    }
    recover_with(config, SigningLogParts::of(config)?, confirmed, audit).await
}

/// Makes a stopped replica the only member of a new cluster, for `recover_from_survivor`. The caller supplies the disk, network
/// and anchor in `parts`.
pub(crate) async fn recover_with(
    config: &ConsensusConfig,
    parts: SigningLogParts,
    confirmed: &OperatorConfirmation,
    audit: Option<&AuditCheck>,
) -> Result<RecoveredCluster, RecoverError> {
    let SigningLogParts { cluster, disk, wire, anchor, .. } = parts;
    let (database, index) = Database::open(disk)?;
    let path = config.cluster_directory.join(CLUSTER_FILE);
    let survivor = Survivor { replica: config.replica, listed: cluster.cluster_id_bytes()?, file: &cluster, path: &path };
    if let Some(recovered) = survivor.finish_interrupted(&database)? {
        return Ok(recovered);
    }
    let identity = survivor.identity(&database, config)?;
    let store = database.durable_state(&index).await?;
    if let Some(anchor) = &anchor {
        let continuity = continuity(anchor.read(identity.id).as_ref(), &database.boot_history()?, &store, &index);
        if let Some(refusal) = StartRefusal::from_anchor(config.replica, &continuity, &store) {
            return Err(refusal.into());
        }
    }
    let held = SurvivorState::read(&database, &index)?;
    let led = audit.map_or(Ok(()), |audit| audit.compare_with_log(&held.state.audit().page(0)));
    match led {
        // The records missing from the store concern slots that will be closed at the first start.
        Err(AuditFault::Ahead { .. }) if confirmed.audit_ahead => {}
        Err(AuditFault::Ahead { found, log }) => return Err(RecoverError::AuditAhead { found, log }),
        led => led.map_err(|source| RecoverError::Audit { source })?,
    }
    let recovered = survivor.start_new_cluster(&database, (&identity, &store, held), wire.as_ref(), &confirmed.lost).await?;
    if let Some(anchor) = anchor
        && let Err(error) = anchor.remove()
    {
        tracing::warn!(%error, "the anchor of the retired cluster is left behind");
    }
    Ok(recovered)
}

/// The surviving replica and its `cluster.json` from before the recovery.
struct Survivor<'a> {
    replica: ReplicaId,
    listed: [u8; 16],
    file: &'a ClusterFile,
    path: &'a Path,
}

impl Survivor<'_> {
    /// Completes an earlier recovery that assigned the store to a new cluster, but was interrupted before it replaced
    /// `cluster.json`. Returns `None` if there is no such recovery.
    fn finish_interrupted(&self, database: &Database) -> Result<Option<RecoveredCluster>, RecoverError> {
        let Some(identity) = database.stored_identity()?.filter(|found| found.name == self.replica) else { return Ok(None) };
        if identity.cluster == self.listed {
            return Ok(None);
        }
        let held = SurvivorState::of(database)?;
        // An interrupted recovery leaves the survivor as the only member, because it cannot have started with the old file. A
        // replica that joined the new cluster later has other members too.
        let is_alone = held.membership.members.keys().eq([&identity.id]);
        if !is_alone || !held.state.lineage().has_retired(&self.listed) {
            return Ok(None);
        }
        // Prefer the new file that the earlier run wrote before it converted the store, because that file still lists the old
        // members.
        let fresh = self.new_file_path();
        let cluster = hex::encode(identity.cluster);
        if !ClusterFile::load(&fresh).is_ok_and(|written| written.cluster_id == cluster) {
            self.write_file(&identity.cluster, &held.membership)?;
        }
        self.put_in_place(&fresh)?;
        Ok(Some(self.recovered(&identity, &held, Vec::new(), true)))
    }

    fn identity(&self, database: &Database, config: &ConsensusConfig) -> Result<StoreIdentity, RecoverError> {
        let empty = || RecoverError::Empty { path: config.data_directory.clone() };
        let identity = database.identity(self.listed, self.replica)?.ok_or_else(empty)?;
        // Compare the cluster id, because a store without an identity may have been started with another cluster's file.
        if let Some(retired) = database.retired()?.filter(|retired| retired.cluster == self.listed) {
            return Err(RecoverError::Retired { reason: retired.to_string() });
        }
        Ok(identity)
    }

    async fn start_new_cluster(
        &self,
        database: &Database,
        (identity, store, held): (&StoreIdentity, &DurableState, SurvivorState),
        wire: &dyn Wire,
        lost: &BTreeSet<ReplicaId>,
    ) -> Result<RecoveredCluster, RecoverError> {
        let membership = held.membership.clone();
        let own = self.require_voter(&held, identity.id)?;
        let answering = self.ask_others(&held, identity.id, wire).await?;
        if is_quorum(&membership, &answering, identity.id) && !planted(Fault::RecoveredBesideQuorum) {
            return Err(RecoverError::QuorumReachable { answering: replica_ids(&membership, &answering) });
        }
        let others = other_voters(&membership, identity.id);
        if *lost != others {
            return Err(RecoverError::Unconfirmed {
                lost: others.into_iter().collect(),
                confirmed: lost.iter().copied().collect(),
            });
        }
        if !answering.is_empty() && !planted(Fault::RecoveredBesideQuorum) {
            return Err(RecoverError::LostAnswer { answering: replica_ids(&membership, &answering) });
        }
        let cluster = new_cluster_id();
        // Write the new cluster file before changing the store, because an unwritable directory is the likeliest failure.
        let fresh = self.write_file(&cluster, &membership)?;
        let begun = held.start_new_cluster(identity, cluster, own, store.term())?;
        database.start_new_cluster(&begun.identity, &begun.vote, &begun.entries)?;
        self.put_in_place(&fresh)?;
        Ok(self.recovered(&begun.identity, &begun.held, others.into_iter().collect(), false))
    }

    /// Checks that this replica can be the survivor, and returns its member record. The cluster must have been opened, and this
    /// replica must be a full replica and one of at least two voters.
    fn require_voter(&self, held: &SurvivorState, id: RaftId) -> Result<Member, RecoverError> {
        let replica = self.replica;
        if held.state.guard().phase() != SetupPhase::Open {
            return Err(RecoverError::Sealed);
        }
        let member = held.membership.members.get(&id).ok_or(RecoverError::NoMember { replica, id })?;
        if !held.membership.configurations.iter().any(|voters| voters.contains(&id)) {
            return Err(RecoverError::Learner { replica });
        }
        if member.kind == MemberKind::Witness {
            return Err(RecoverError::Witness { replica });
        }
        if other_voters(&held.membership, id).is_empty() {
            return Err(RecoverError::Alone { replica });
        }
        Ok(member.clone())
    }

    /// Queries all other members, and returns the voters that respond with a log of this cluster.
    ///
    /// An unreadable response is an error, because the replica that sent it is running and may be signing.
    async fn ask_others(&self, held: &SurvivorState, own: RaftId, wire: &dyn Wire) -> Result<BTreeSet<RaftId>, RecoverError> {
        let others = held.membership.members.iter().filter(|(id, _)| **id != own);
        let asked = others.map(|(id, member)| async move {
            // A slow name server must not make a running voter seem silent.
            wire.look_up(&member.address).await;
            (*id, member.name, request_certificate_report(wire, member, QUERY_TIMEOUT).await)
        });
        let mut answering = BTreeSet::new();
        for (id, replica, answer) in join_all(asked).await {
            let answer = match answer {
                Ok(answer) if answer.has_log => answer,
                Ok(_) | Err(CertificateReportError::Silent { .. }) => continue,
                Err(CertificateReportError::Unreadable { reason }) => return Err(RecoverError::Unreadable { replica, reason }),
            };
            if answer.cluster != self.listed {
                return Err(RecoverError::WentOn { replica, cluster: hex::encode(answer.cluster) });
            }
            if matches!(answer.certificate_status, CertificateStatus::Retired { .. })
                || answer.set_by > held.state.membership().set_by
            {
                return Err(RecoverError::Outdated { replica });
            }
            answering.insert(id);
        }
        answering.retain(|id| held.membership.configurations.iter().any(|voters| voters.contains(id)));
        Ok(answering)
    }

    fn recovered(&self, identity: &StoreIdentity, held: &SurvivorState, lost: Vec<ReplicaId>, already: bool) -> RecoveredCluster {
        RecoveredCluster {
            replica: self.replica,
            raft_id: identity.id,
            cluster_id: hex::encode(identity.cluster),
            retired: hex::encode(self.listed),
            lost,
            last_log: LogIndex::new(held.last.index),
            uncommitted: held.uncommitted,
            attesters: held.state.guard().attesters().map(|(attester, attester_entry)| (*attester, *attester_entry)).collect(),
            signing_elsewhere: held.state.signing_elsewhere(held.state.guard()),
            highest_slot: held.state.guard().highest_slot(),
            audit: held.state.audit().head(),
            already,
        }
    }

    fn new_file_path(&self) -> PathBuf {
        self.path.with_extension("json.new")
    }

    /// Writes a cluster file with the new cluster id next to the current `cluster.json`, and returns its path. The new file also
    /// lists members that joined after the current file was written, so that their hosts can use it to rejoin.
    fn write_file(&self, cluster: &[u8; 16], membership: &MembershipRecord) -> Result<PathBuf, RecoverError> {
        let fresh = self.new_file_path();
        let file = ClusterFile { cluster_id: hex::encode(cluster), replicas: self.replicas(membership) };
        let write = || -> io::Result<()> {
            let mut text = serde_json::to_vec_pretty(&file)?;
            text.push(b'\n');
            let mut opened = fs::File::create(&fresh)?;
            opened.write_all(&text)?;
            opened.sync_all()
        };
        write().map_err(|source| RecoverError::ClusterFile { path: fresh.clone(), source })?;
        Ok(fresh)
    }

    /// Returns the replicas for the new cluster file. These are the current members, plus any replica of the old file whose
    /// number, address and certificate no member uses.
    fn replicas(&self, membership: &MembershipRecord) -> Vec<ReplicaAddress> {
        let listed = membership.members.values().map(|Member { name, address, fingerprint, kind }| {
            let fingerprint = hex::encode(fingerprint);
            (*name, ReplicaAddress { id: *name, address: address.clone(), fingerprint, kind: *kind })
        });
        let mut listed: BTreeMap<ReplicaId, ReplicaAddress> = listed.collect();
        for replica in &self.file.replicas {
            let is_taken = listed.values().any(|one| one.address == replica.address || one.fingerprint == replica.fingerprint);
            if !is_taken {
                listed.entry(replica.id).or_insert_with(|| replica.clone());
            }
        }
        listed.into_values().collect()
    }

    fn put_in_place(&self, fresh: &Path) -> Result<(), RecoverError> {
        let rename = || -> io::Result<()> {
            fs::rename(fresh, self.path)?;
            crate::store::directory::sync_directory(self.path.parent().unwrap_or(Path::new(".")))
        };
        rename().map_err(|source| RecoverError::ClusterFile { path: self.path.to_owned(), source })
    }
}

/// Returns the replica numbers of all voters except the survivor, whose Raft id is `own`.
fn other_voters(membership: &MembershipRecord, own: RaftId) -> BTreeSet<ReplicaId> {
    let own_name = membership.members.get(&own).map(|member| member.name);
    let voters = membership.configurations.iter().flatten().filter_map(|id| membership.members.get(id));
    voters.map(|member| member.name).filter(|name| Some(*name) != own_name).collect()
}

/// Checks whether the voters in `answering` and the survivor (`own`) together form a quorum. During a joint membership change,
/// that needs a majority of both sets of voters.
fn is_quorum(membership: &MembershipRecord, answering: &BTreeSet<RaftId>, own: RaftId) -> bool {
    let present = |voters: &BTreeSet<RaftId>| voters.iter().filter(|id| **id == own || answering.contains(id)).count();
    membership.configurations.iter().all(|voters| present(voters) > voters.len() / 2)
}

fn replica_ids(membership: &MembershipRecord, ids: &BTreeSet<RaftId>) -> Vec<ReplicaId> {
    ids.iter().filter_map(|id| membership.members.get(id)).map(|member| member.name).collect()
}

fn new_cluster_id() -> [u8; 16] {
    (u128::from(runtime::random()) << 64 | u128::from(runtime::random())).to_be_bytes()
}
