//! The encoding of the replicated state as a snapshot, and the checks that a decoded snapshot must pass.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use ollin_guard::{Duty, Guard, SnapshotError};
use ollin_protocol::official::Family;
use serde::{Deserialize, Serialize};

use super::attempt::AttemptLedger;
use super::audit::AuditTrail;
use super::drain::MAX_DRAINED_NODES;
use super::entry::StoredMembership;
use super::holder::LoginName;
use super::holder_register::HolderRegister;
use super::lineage::Lineage;
use super::rollup::RollupParameters;
use super::rollup_state::RollupState;
use super::signature_register::SignatureRegister;
use super::votes::VotePolicy;
use super::{MAX_SETTLED_DEMANDS, ReplicatedState};
use crate::membership::RaftIdRegistry;
use crate::primitives::chain::Position;
use crate::primitives::checksummed::{self, ChecksummedError};
use crate::primitives::incarnation::Incarnation;
use crate::primitives::rules::{RulesVersion, SupportedRules};
use crate::state::proposal_stop::{ProposalStop, StopOfVersion7};

/// An error from decoding or validating a snapshot of the replicated state.
#[derive(Debug, thiserror::Error)]
pub enum StateBytesError {
    /// The bytes are damaged, have another format version, or do not encode a state.
    #[error(transparent)]
    Seal(#[from] ChecksummedError),
    /// The guard's part of the snapshot is invalid.
    #[error("the guard's state was refused")]
    Guard(#[from] SnapshotError),
    /// The audit records do not hash to the stored head of the audit trail.
    #[error("the audit records do not form a valid hash chain")]
    Audit,
    /// A signature is recorded for a duty that is not bound.
    #[error("a signature is recorded for a duty that is not bound")]
    Signatures,
    /// A holder's record names a message hash that its duty is not bound to, or the same message hash is recorded for two duties.
    #[error("a holder is recorded for a root that is not bound")]
    Holders,
    /// No sequence of commands could have produced the attempt ledger.
    #[error("the attempts break a rule of the ledger")]
    Attempts,
    /// No sequence of reservations and membership changes could have produced the registry of Raft ids.
    #[error("the Raft ids contradict the members")]
    Roster,
    /// The snapshot uses a rules version that this binary does not support.
    #[error("a state under version {version} of the rules, this program supports {supported}: start one that supports it")]
    Rules { version: RulesVersion, supported: SupportedRules },
    /// The snapshot's list of retired clusters is impossible. For example, it names a retirement after the last applied entry.
    #[error("the retired clusters are newer than the state")]
    Lineage,
    /// The membership was set by an entry that is newer than the last applied entry.
    #[error("the members are newer than the state")]
    Membership,
    /// A later rollup is listed twice, is not open, or does not have the attesters of the first rollup.
    #[error("the later rollups contradict the first rollup")]
    Rollups,
    /// A stop of proposals is for an attester that is unknown, or for a closed slot.
    #[error("a stop of proposals contradicts the guard")]
    ProposalStops,
    /// The bytes are not the canonical encoding of the state, or a list exceeds its size limit.
    #[error("not in canonical form")]
    NotCanonical,
}

impl StateBytesError {
    /// Checks whether the snapshot was refused because it needs another release, rather than because it is damaged.
    pub(crate) fn is_of_other_version(&self) -> bool {
        matches!(self, Self::Seal(ChecksummedError::Version { .. }) | Self::Rules { .. })
    }
}

/// The serialized form of the replicated state, without the checksum header. From rules version 2 on, a snapshot appends the
/// family of official nodes and the duties' holders to this struct. From version 4 on, it also appends the vote policy, and
/// from version 5 on the holders' logins and the rollup's parameters. Version 6 appends the later rollups and the drained nodes,
/// and version 7 the stops of proposals. Under earlier versions a snapshot omits these parts.
#[derive(Serialize, Deserialize)]
struct SerializedState {
    /// The rules version. It comes first so that a binary that does not support it can stop before decoding the rest.
    rules: RulesVersion,
    applied: Option<Position>,
    membership: StoredMembership,
    guard: Vec<u8>,
    signatures: SignatureRegister,
    attempts: AttemptLedger,
    audit: AuditTrail,
    roster: RaftIdRegistry,
    settled: VecDeque<Incarnation>,
    lineage: Lineage,
}

/// The serialized form of one rollup's state. The first rollup's fields are stored apart from each other, in the places that
/// earlier rules versions gave them.
#[derive(Default, Serialize, Deserialize)]
struct SerializedRollup {
    guard: Vec<u8>,
    signatures: SignatureRegister,
    holders: HolderRegister,
    logins: BTreeMap<Duty, LoginName>,
    parameters: Option<RollupParameters>,
}

impl ReplicatedState {
    /// Encodes the state with a version and a checksum. Equal states give equal bytes.
    pub fn encode(&self) -> Vec<u8> {
        let RollupState { guard, signatures, holders, parameters } = &self.first;
        let record = SerializedState {
            rules: self.rules,
            applied: self.applied,
            membership: self.membership.clone(),
            guard: guard.encode(),
            signatures: signatures.clone(),
            attempts: self.attempts.clone(),
            audit: self.audit.clone(),
            roster: self.roster.clone(),
            settled: self.settled.clone(),
            lineage: self.lineage.clone(),
        };
        if self.rules < RulesVersion::DROP_IN {
            checksummed::encode(&record)
        } else if self.rules < RulesVersion::VOTES {
            checksummed::encode(&(record, self.family, holders))
        } else if self.rules < RulesVersion::LOGINS_AND_TIME {
            checksummed::encode(&(record, self.family, holders, &self.vote_policy))
        } else if self.rules < RulesVersion::ROLLUPS {
            checksummed::encode(&(record, self.family, holders, &self.vote_policy, holders.logins(), parameters))
        } else {
            let later: Vec<_> = self.later.iter().map(SerializedRollup::of).collect();
            let of_version_6 =
                (record, self.family, holders, &self.vote_policy, holders.logins(), parameters, later, &self.drained);
            if self.rules < RulesVersion::PROPOSAL_STOPS {
                checksummed::encode(&of_version_6)
            } else if self.rules < RulesVersion::LASTING_STOPS {
                let stops =
                    BTreeMap::from_iter(self.proposal_stops.iter().map(|(attester, stop)| (attester, stop.to_version_7())));
                checksummed::encode(&(of_version_6, stops))
            } else {
                checksummed::encode(&(of_version_6, &self.proposal_stops))
            }
        }
    }

    /// Reads the rules version of an encoded state, even if this binary does not support that version.
    ///
    /// # Errors
    /// [`ChecksummedError`] if the bytes are damaged or do not encode a state.
    pub(crate) fn rules_of(bytes: &[u8]) -> Result<RulesVersion, ChecksummedError> {
        checksummed::decode_first_field(bytes)
    }

    /// Decodes and validates the output of [`ReplicatedState::encode`].
    ///
    /// # Errors
    /// [`StateBytesError`] if the bytes are damaged, have an unsupported version, or hold a state that no sequence of commands
    /// could produce.
    pub fn decode(bytes: &[u8]) -> Result<Self, StateBytesError> {
        let version = Self::rules_of(bytes)?;
        if !SupportedRules::BUILD.includes(version) {
            return Err(StateBytesError::Rules { version, supported: SupportedRules::BUILD });
        }
        let (mut first, mut later) = (SerializedRollup::default(), Vec::<SerializedRollup>::new());
        let (mut family, mut vote_policy, mut drained) = (None, VotePolicy::default(), BTreeSet::new());
        let mut proposal_stops = BTreeMap::new();
        let record: SerializedState;
        if version < RulesVersion::DROP_IN {
            record = checksummed::decode(bytes)?;
        } else if version < RulesVersion::VOTES {
            (record, family, first.holders) = checksummed::decode(bytes)?;
        } else if version < RulesVersion::LOGINS_AND_TIME {
            (record, family, first.holders, vote_policy) = checksummed::decode(bytes)?;
        } else if version < RulesVersion::ROLLUPS {
            (record, family, first.holders, vote_policy, first.logins, first.parameters) = checksummed::decode(bytes)?;
        } else if version < RulesVersion::PROPOSAL_STOPS {
            (record, family, first.holders, vote_policy, first.logins, first.parameters, later, drained) =
                checksummed::decode(bytes)?;
        } else if version < RulesVersion::LASTING_STOPS {
            let stops: BTreeMap<_, StopOfVersion7>;
            ((record, family, first.holders, vote_policy, first.logins, first.parameters, later, drained), stops) =
                checksummed::decode(bytes)?;
            proposal_stops = stops.into_iter().map(|(attester, stop)| (attester, ProposalStop::from_version_7(stop))).collect();
        } else {
            ((record, family, first.holders, vote_policy, first.logins, first.parameters, later, drained), proposal_stops) =
                checksummed::decode(bytes)?;
        }
        if !record.attempts.is_consistent() {
            return Err(StateBytesError::Attempts);
        }
        if !record.audit.is_consistent() {
            return Err(StateBytesError::Audit);
        }
        if !record.roster.is_consistent(&record.membership.membership) {
            return Err(StateBytesError::Roster);
        }
        if !record.lineage.is_consistent(record.applied.map(|applied| applied.index)) {
            return Err(StateBytesError::Lineage);
        }
        let SerializedState { rules, applied, membership, guard, signatures, attempts, audit, roster, settled, lineage } = record;
        let first = SerializedRollup { guard, signatures, ..first }.validate(family)?;
        let later = later.into_iter().map(|rollup| rollup.validate(family)).collect::<Result<_, _>>()?;
        if membership.set_by > applied.map(|applied| (applied.term, applied.index)) {
            return Err(StateBytesError::Membership);
        }
        let state = Self {
            rules,
            applied,
            membership,
            first,
            later,
            attempts,
            audit,
            roster,
            settled,
            lineage,
            family,
            vote_policy,
            drained,
            proposal_stops,
        };
        if !state.has_consistent_rollups() {
            return Err(StateBytesError::Rollups);
        }
        if !state.has_consistent_stops() {
            return Err(StateBytesError::ProposalStops);
        }
        let is_too_long = state.settled.len() > MAX_SETTLED_DEMANDS || state.drained.len() > MAX_DRAINED_NODES;
        // Equal states must have equal bytes on every replica. Compare with a fresh encoding, because postcard accepts repeated
        // keys and overlong numbers.
        if is_too_long || state.vote_policy.check_size().is_err() || state.encode() != bytes {
            return Err(StateBytesError::NotCanonical);
        }
        Ok(state)
    }
}

impl SerializedRollup {
    fn of(rollup: &RollupState) -> Self {
        Self {
            guard: rollup.guard.encode(),
            signatures: rollup.signatures.clone(),
            holders: rollup.holders.clone(),
            logins: rollup.holders.logins(),
            parameters: rollup.parameters,
        }
    }

    fn validate(self, family: Option<Family>) -> Result<RollupState, StateBytesError> {
        let Self { guard, signatures, mut holders, logins, parameters } = self;
        let guard = Guard::decode(&guard)?;
        if !signatures.is_consistent(&guard) {
            return Err(StateBytesError::Signatures);
        }
        if !holders.is_consistent(&guard, family) {
            return Err(StateBytesError::Holders);
        }
        holders.restore_logins(logins);
        Ok(RollupState { guard, signatures, holders, parameters })
    }
}

#[cfg(test)]
mod tests;
