//! Builds the output of `ollin duties list`, which shows the bound duties of a running replica or of a stopped replica's data
//! directory.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use ollin_consensus::ForeignSignature;
use ollin_consensus::RollupView;
use ollin_consensus::state::audit::AuditHead;
use ollin_guard::{AttesterState, Duty, SetupPhase, Usage};
use ollin_protocol::units::{ReplicaId, SigningRoot, Slot};
use ollin_schema::view::{AttesterSummary, AuditPosition, DutyList, ListedDuty, LogPhase};
use ollin_schema::{CommandRefused, RefusalCode};
use ollin_text::comma_separated;

/// A copy of one replica's signing state, from which the list of duties is built.
pub struct SigningStateView {
    pub cluster_id: String,
    /// The replica that this state was read from.
    pub replica: ReplicaId,
    pub phase: SetupPhase,
    /// The rollup to which the attesters and duties belong.
    pub rollups: RollupSelection,
    /// The record count and last hash of the audit trail.
    pub audit: AuditHead,
    /// Every attester that was ever bound to the cluster, with its state.
    pub attesters: Vec<(Address, AttesterState)>,
    /// The evidence against each attester that is frozen, or whose proposals are stopped.
    pub signing_elsewhere: BTreeMap<Address, ForeignSignature>,
    /// The bound duties with their signing roots, ordered by slot.
    pub duties: Vec<(Duty, SigningRoot)>,
}

/// The rollup that a command is about, and the cluster's other rollups.
pub struct RollupSelection {
    /// The selected rollup, or `None` if the cluster is not bound to any yet.
    pub selected: Option<RollupView>,
    pub others: Vec<Address>,
}

impl RollupSelection {
    /// Selects the rollup `named` among those that are `served`, or the first if none is named.
    ///
    /// # Errors
    /// The refusal `unknown_rollup`, if the cluster does not serve `named`.
    pub fn new(mut served: Vec<RollupView>, named: Option<Address>) -> Result<Self, CommandRefused> {
        let position = served.iter().position(|rollup| named.is_none_or(|named| named == rollup.address));
        let selected = position.map(|position| served.remove(position));
        let others: Vec<_> = served.iter().map(|rollup| rollup.address).collect();
        let (Some(named), None) = (named, selected) else { return Ok(Self { selected, others }) };
        let message =
            format!("this cluster does not serve rollup {named}: name one of its rollups ({})", comma_separated(others));
        Err(CommandRefused::new(RefusalCode::UnknownRollup, message))
    }
}

impl SigningStateView {
    /// Lists up to `limit` duties, newest first, optionally filtered by `attester` and `slot`. A duty's signing root is included
    /// only if `shows_root` returns true for its slot.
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
        let summarize = |(address, state): (Address, AttesterState)| {
            let evidence = self.signing_elsewhere.get(&address);
            let elsewhere = evidence.map(|evidence| listed(&evidence.duty, Some(&evidence.root)));
            let (frozen, stopped) = if state.frozen.is_some() { (elsewhere, None) } else { (None, elsewhere) };
            AttesterSummary {
                address,
                drop_in: state.usage == Usage::DropIn,
                key: has_key(&address),
                floor: state.floor,
                released: state.released,
                frozen,
                stopped,
                seen: evidence.map(|evidence| evidence.seen.to_string()),
                thawed: state.thawed,
            }
        };
        let RollupSelection { selected, others } = self.rollups;
        DutyList {
            cluster_id: self.cluster_id,
            replica: self.replica,
            phase: match self.phase {
                SetupPhase::Unbound => LogPhase::Unbound,
                SetupPhase::Bound => LogPhase::Bound,
                SetupPhase::Imported => LogPhase::Imported,
                SetupPhase::Open => LogPhase::Open,
            },
            chain_id: selected.map(|rollup| rollup.chain_id),
            rollup: selected.map(|rollup| rollup.address),
            other_rollups: others,
            floor: selected.and_then(|rollup| rollup.floor),
            watermark: selected.and_then(|rollup| rollup.watermark),
            closed: selected.and_then(|rollup| rollup.closed),
            audit: AuditPosition { records: self.audit.count, hash: hex::encode(self.audit.hash) },
            attesters: self.attesters.into_iter().map(summarize).collect(),
            total,
            duties: newest.map(|(duty, root)| listed(duty, shows_root(duty.slot).then_some(root))).collect(),
        }
    }
}

fn listed(duty: &Duty, root: Option<&SigningRoot>) -> ListedDuty {
    let index = duty.kind.block_index();
    ListedDuty { slot: duty.slot, kind: duty.kind.name(), index, attester: duty.attester, root: root.map(|root| *root.get()) }
}
