//! Decides which Raft id a new store may use, based on what the members know about this replica's certificate.
//!
//! An empty store cannot tell whether it belongs to a new cluster, to a new member, or to a replica that has voted before and
//! then lost its data. The replica therefore queries every other replica in `cluster.json` about its own certificate. It stays
//! out of Raft until it has an id (see [`Enlistment`]).

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use ollin_planted::{Fault, planted};
use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::membership::{EnlistToken, Member, Retirement};
use crate::primitives::chain::TermIndex;
use crate::primitives::error_chain::format_error_chain;
use crate::primitives::halt::HaltSwitch;
use crate::primitives::incarnation::RaftId;
use crate::primitives::rules::{RulesVersion, SupportedRules};
use crate::runtime;
use crate::state::ReplicatedState;
use crate::store::{Database, StoreError, StoreIdentity};

/// One replica's report on a certificate, sent to a replica that has started with an empty store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CertificateReport {
    /// The id of the reporting replica's cluster, from its own `cluster.json`.
    pub(crate) cluster: [u8; 16],
    /// True if the reporting replica has a log, which means that a cluster already exists.
    pub(crate) has_log: bool,
    pub(crate) certificate_status: CertificateStatus,
    /// The members in the reporting replica's applied state, by Raft id. Empty unless the certificate belongs to a member.
    pub(crate) members: BTreeMap<RaftId, Member>,
    /// The term and index of the log entry that set the reported membership.
    pub(crate) set_by: Option<TermIndex>,
}

/// The membership status of a certificate in a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum CertificateStatus {
    Stranger,
    Member {
        id: RaftId,
        /// True if the Raft id that is reserved for the certificate's member has not been taken by any store yet.
        open: bool,
    },
    Retired {
        id: RaftId,
        index: u64,
    },
}

/// The decision on whether a replica with an empty store may join, based on what the other replicas report about its certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AdmissionDecision {
    /// No replica that responded has a log, so a new cluster may be created.
    Fresh,
    /// The replica was added or healed, and the new store may take the Raft id reserved for it.
    Join {
        id: RaftId,
    },
    Refused(AdmissionRefusal),
}

/// The reason why a replica with an empty store may not join the cluster. Each message tells the operator how to fix it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdmissionRefusal {
    /// The replica was already active under its Raft id, but with another store, whose votes and entries are now lost.
    #[error(
        "the store of replica {replica} is empty, but it has taken part as {id}: if its data directory is only unmounted or \
         swapped, stop the replica and put that directory back. Otherwise its votes and log entries are lost: run \
         `ollin cluster heal {replica}` on another replica, and this one joins by itself"
    )]
    Wiped {
        replica: ReplicaId,
        /// The Raft id that the lost store used.
        id: RaftId,
    },
    /// The replica was removed from the cluster.
    #[error(
        "replica {replica} was removed from the cluster ({id}, at log index {index}). To add it again, run \
         `ollin cluster add {replica}` on a member; this one then joins by itself"
    )]
    Retired {
        replica: ReplicaId,
        /// The Raft id that the replica had before its removal.
        id: RaftId,
        /// The log index of the removal.
        index: u64,
    },
    /// The replica was never added to the cluster.
    #[error(
        "replica {replica} is no member of the cluster. To add it, run `ollin cluster add {replica}` on a member; this one then \
         joins by itself"
    )]
    Stranger { replica: ReplicaId },
    /// Every responding replica that has a log belongs to another cluster. This replica's `cluster.json` describes a retired
    /// cluster.
    #[error(
        "cluster.json of replica {replica} says cluster {listed}, and the replicas in it are of cluster {found}. If that cluster runs \
         in its place (`ollin cluster recover`), copy cluster.json from one of them, and start this replica again"
    )]
    OtherCluster {
        replica: ReplicaId,
        /// The cluster id in this replica's `cluster.json`.
        listed: String,
        /// The cluster id that the other replicas reported.
        found: String,
    },
    /// The replica's binary does not support the cluster's current rules version.
    #[error(
        "version {version} of the rules is in force, and the program of replica {replica} supports {supported}: start one that \
         supports it"
    )]
    Rules { replica: ReplicaId, version: RulesVersion, supported: SupportedRules },
    /// Another store of the same replica has already taken the reserved Raft id.
    #[error(
        "another store of replica {replica} has taken {id}, and this one is not it. If that store is lost, \
         `ollin cluster heal {replica}` on any other replica gives it a new one"
    )]
    Taken { replica: ReplicaId, id: RaftId },
}

impl AdmissionRefusal {
    pub(crate) fn halt(&self, halt: &HaltSwitch) {
        // A renewal and an extension start the replica before they add it.
        let awaits_addition = matches!(self, Self::Stranger { .. } | Self::Retired { .. });
        if awaits_addition { halt.halt_as_no_member(&self.to_string()) } else { halt.halt(self.to_string()) }
    }
}

impl CertificateReport {
    /// Builds the report on whether the certificate with this `fingerprint` belongs to a member. The applied state suffices for
    /// this, because a Raft id is reserved in the log before its member is added.
    pub(crate) fn of(cluster: [u8; 16], state: &ReplicatedState, has_log: bool, fingerprint: &[u8; 32]) -> Self {
        let members = &state.membership().membership.members;
        let newest = members.iter().rfind(|(_, member)| member.fingerprint == *fingerprint).map(|(id, _)| *id);
        let certificate_status = match (newest, state.roster().retired_certificate(fingerprint)) {
            (Some(id), _) => CertificateStatus::Member { id, open: state.roster().is_untaken(id) },
            (None, Some((id, Retirement { index, .. }))) => CertificateStatus::Retired { id, index: *index },
            (None, None) => CertificateStatus::Stranger,
        };
        let (members, set_by) =
            if newest.is_some() { (members.clone(), state.membership().set_by) } else { (BTreeMap::new(), None) };
        Self { cluster, has_log, certificate_status, members, set_by }
    }
}

/// Decides whether the replica `name` may join `cluster` with an empty store.
///
/// Some reports may come from lagging replicas, so the report with the highest Raft id wins. Among reports on the same id, a
/// removal wins over membership. An id reported as still free wins over one reported as taken, because the log itself decides
/// when the store tries to take it.
pub(crate) fn decide((cluster, name): ([u8; 16], ReplicaId), testimonies: &[CertificateReport]) -> AdmissionDecision {
    let rank = |certificate_status: &CertificateStatus| match certificate_status {
        CertificateStatus::Stranger => (RaftId::default(), 0),
        CertificateStatus::Member { id, open: false } => (*id, 1),
        CertificateStatus::Member { id, open: true } => (*id, 2),
        CertificateStatus::Retired { id, .. } => (*id, 3),
    };
    let with_log = || testimonies.iter().filter(|one| one.has_log);
    let Some(latest) = with_log().filter(|one| one.cluster == cluster).max_by_key(|one| rank(&one.certificate_status)) else {
        return with_log().next().map_or(AdmissionDecision::Fresh, |other| {
            let (listed, found) = (hex::encode(cluster), hex::encode(other.cluster));
            AdmissionDecision::Refused(AdmissionRefusal::OtherCluster { replica: name, listed, found })
        });
    };
    match latest.certificate_status {
        CertificateStatus::Member { id, open: true } => AdmissionDecision::Join { id },
        CertificateStatus::Member { open: false, .. } if planted(Fault::WipedIsFresh) => AdmissionDecision::Fresh,
        CertificateStatus::Member { id, open: false } => {
            AdmissionDecision::Refused(AdmissionRefusal::Wiped { replica: name, id })
        }
        CertificateStatus::Retired { id, index } => {
            AdmissionDecision::Refused(AdmissionRefusal::Retired { replica: name, id, index })
        }
        CertificateStatus::Stranger => AdmissionDecision::Refused(AdmissionRefusal::Stranger { replica: name }),
    }
}

/// A shared flag that records whether this process may act under its Raft id. Until it is set, the process serves no Raft
/// request, because a wiped store that used its old id could vote twice in a term (safety rule R6).
#[derive(Clone)]
pub(crate) struct Enlistment {
    /// The database in which the Raft id is recorded. The reference is weak, so that the database can close when Raft stops.
    database: Weak<Database>,
    identity: StoreIdentity,
    done: Arc<watch::Sender<bool>>,
    halt: HaltSwitch,
}

impl Enlistment {
    /// Creates the flag. `done` is true if the store already has its Raft id.
    pub(crate) fn new(database: &Arc<Database>, identity: StoreIdentity, done: bool, halt: HaltSwitch) -> Self {
        Self { database: Arc::downgrade(database), identity, done: Arc::new(watch::Sender::new(done)), halt }
    }

    pub(crate) fn is_done(&self) -> bool {
        *self.done.borrow()
    }

    /// Durably records the Raft id in the store when a cluster is created. Members that join later get their ids from the log
    /// instead. If the write fails, the replica halts and does not retry.
    pub(crate) fn adopt_founder_id(&self) -> Result<(), StoreError> {
        if !self.is_done() {
            let adopted = self.database.upgrade().ok_or(StoreError::Closed)?.write_identity(&self.identity);
            adopted.inspect_err(|error| {
                self.halt.halt(format!("{}; look at the disk, and start the replica again", format_error_chain(&error)));
            })?;
            self.done.send_replace(true);
        }
        Ok(())
    }
}

/// Returns a random token that identifies a new store when it takes its Raft id.
pub(crate) fn new_token() -> EnlistToken {
    EnlistToken::new((u128::from(runtime::random()) << 64 | u128::from(runtime::random())).to_be_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAME: ReplicaId = ReplicaId::new(4);
    const CLUSTER: [u8; 16] = [7; 16];
    const OWN: ([u8; 16], ReplicaId) = (CLUSTER, NAME);

    fn says(certificate_status: CertificateStatus) -> CertificateReport {
        CertificateReport { cluster: CLUSTER, has_log: true, certificate_status, members: BTreeMap::new(), set_by: None }
    }

    #[test]
    fn a_cluster_may_be_created_only_if_no_peer_reports_a_log() {
        assert_eq!(decide(OWN, &[]), AdmissionDecision::Fresh);
        let fresh = CertificateReport { has_log: false, ..says(CertificateStatus::Stranger) };
        assert_eq!(decide(OWN, std::slice::from_ref(&fresh)), AdmissionDecision::Fresh);
        let refused = decide(OWN, &[fresh, says(CertificateStatus::Stranger)]);
        assert_eq!(refused, AdmissionDecision::Refused(AdmissionRefusal::Stranger { replica: NAME }));
    }

    #[test]
    fn an_empty_store_joins_under_a_reserved_raft_id_and_is_refused_if_the_id_is_taken() {
        let open = says(CertificateStatus::Member { id: RaftId::new(57), open: true });
        assert_eq!(decide(OWN, std::slice::from_ref(&open)), AdmissionDecision::Join { id: RaftId::new(57) });
        let taken = says(CertificateStatus::Member { id: RaftId::new(57), open: false });
        let wiped = AdmissionDecision::Refused(AdmissionRefusal::Wiped { replica: NAME, id: RaftId::new(57) });
        assert_eq!(decide(OWN, &[says(CertificateStatus::Stranger), taken.clone()]), wiped);
        let renewed = says(CertificateStatus::Member { id: RaftId::new(90), open: true });
        assert_eq!(decide(OWN, &[taken, renewed]), AdmissionDecision::Join { id: RaftId::new(90) });
    }

    #[test]
    fn admission_is_refused_if_the_only_peers_with_a_log_belong_to_another_cluster() {
        let elsewhere =
            CertificateReport { cluster: [9; 16], ..says(CertificateStatus::Member { id: RaftId::new(57), open: true }) };
        let (listed, found) = ("07".repeat(16), "09".repeat(16));
        let refused = AdmissionRefusal::OtherCluster { replica: NAME, listed, found };
        assert_eq!(decide(OWN, std::slice::from_ref(&elsewhere)), AdmissionDecision::Refused(refused));
        let own = says(CertificateStatus::Member { id: RaftId::new(60), open: true });
        assert_eq!(decide(OWN, &[elsewhere.clone(), own]), AdmissionDecision::Join { id: RaftId::new(60) });
        let without_log = CertificateReport { has_log: false, ..elsewhere };
        assert_eq!(decide(OWN, &[without_log]), AdmissionDecision::Fresh);
    }

    #[test]
    fn admission_is_refused_if_any_member_reports_the_id_as_retired() {
        let open = says(CertificateStatus::Member { id: RaftId::new(57), open: true });
        let retired = says(CertificateStatus::Retired { id: RaftId::new(57), index: 60 });
        for order in [[open.clone(), retired.clone()], [retired, open]] {
            let expected =
                AdmissionDecision::Refused(AdmissionRefusal::Retired { replica: NAME, id: RaftId::new(57), index: 60 });
            assert_eq!(decide(OWN, &order), expected);
        }
    }
}
