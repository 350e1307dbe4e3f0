//! `ollin duties list`: what is bound, from a running replica or from a stopped one's directory.

use alloy_primitives::Address;
use ollin_consensus::Binding;
use ollin_consensus::audit::AuditHead;
use ollin_guard::{AttesterState, Duty, DutyKind, Usage};
use ollin_protocol::units::{BlockIndex, ReplicaId, SigningRoot, Slot};
use ollin_rpc::view::{AttesterStanding, AuditPosition, DutyList, DutyWord, ListedDuty};

/// What a replica holds.
pub struct Held {
    /// The cluster's id.
    pub cluster_id: String,
    /// Whose state it is.
    pub replica: ReplicaId,
    /// How far the cluster is set up.
    pub phase: String,
    /// What it signs for.
    pub binding: Option<Binding>,
    /// Nothing new is bound at or below it.
    pub floor: Option<Slot>,
    /// Records at or below it are gone.
    pub watermark: Option<Slot>,
    /// Nothing is granted at or below it.
    pub closed: Option<Slot>,
    /// The end of the audit.
    pub audit: AuditHead,
    /// Every attester ever bound.
    pub attesters: Vec<(Address, AttesterState)>,
    /// In the guard's order: by slot.
    pub duties: Vec<(Duty, SigningRoot)>,
}

impl Held {
    /// The newest duties, of one attester or in one slot if one is named, at most so many. A root is shown where `shows_root` says so of
    /// its slot.
    pub fn list(
        self,
        (attester, slot, limit): (Option<Address>, Option<Slot>, usize),
        has_key: impl Fn(&Address) -> Option<bool>,
        shows_root: impl Fn(Slot) -> bool,
    ) -> DutyList {
        let mut duties = self.duties;
        duties.retain(|(duty, _)| {
            attester.is_none_or(|attester| duty.attester == attester) && slot.is_none_or(|slot| duty.slot == slot)
        });
        let total = duties.len();
        let newest = duties.iter().rev().take(limit);
        let standing = |(address, state): (Address, AttesterState)| AttesterStanding {
            address,
            drop_in: state.usage == Usage::DropIn,
            key: has_key(&address),
            floor: state.floor,
            released: state.released,
            frozen: state.frozen.map(|evidence| listed(&evidence.duty, Some(&evidence.root))),
            seen: state.frozen.map(|evidence| evidence.seen.to_string()),
            thawed: state.thawed,
        };
        DutyList {
            cluster_id: self.cluster_id,
            replica: self.replica,
            phase: self.phase,
            chain_id: self.binding.as_ref().map(|binding| binding.chain_id),
            rollup: self.binding.as_ref().map(|binding| binding.rollup),
            floor: self.floor,
            watermark: self.watermark,
            closed: self.closed,
            audit: AuditPosition { records: self.audit.count, hash: hex::encode(self.audit.hash) },
            attesters: self.attesters.into_iter().map(standing).collect(),
            total,
            duties: newest.map(|(duty, root)| listed(duty, Some(root).filter(|_| shows_root(duty.slot)))).collect(),
        }
    }
}

/// Kind and index in the words of the status page.
pub fn words(kind: DutyKind) -> (DutyWord, Option<BlockIndex>) {
    match kind {
        DutyKind::BlockProposal { index } => (DutyWord::BlockProposal, Some(index)),
        DutyKind::CheckpointProposal => (DutyWord::CheckpointProposal, None),
        DutyKind::Attestation => (DutyWord::Attestation, None),
        DutyKind::AttestationsAndSigners => (DutyWord::AttestationsAndSigners, None),
        DutyKind::GovernanceVote => (DutyWord::GovernanceVote, None),
        DutyKind::SlashingVote => (DutyWord::SlashingVote, None),
    }
}

fn listed(duty: &Duty, root: Option<&SigningRoot>) -> ListedDuty {
    let (kind, index) = words(duty.kind);
    ListedDuty { slot: duty.slot, kind, index, attester: duty.attester, root: root.map(|root| *root.get()) }
}
