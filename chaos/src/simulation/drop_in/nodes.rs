//! The simulated official nodes. They claim random duties of the slot that they believe to be next.

use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::{Address, keccak256};
use ollin_consensus::{HoldRequest, Holder, SigningLog};
use ollin_guard::{Duty, DutyKind};
use ollin_protocol::units::{BlockIndex, SigningRoot, Slot};
use parking_lot::Mutex;

use crate::simulation::network::world;

pub(super) const LOGINS: [&str; 2] = ["node-1", "node-2"];
const CLAIM_TIMEOUT: Duration = Duration::from_millis(500);

/// A duty that a node was allowed to sign.
pub(super) struct GrantedDuty {
    pub(super) login: &'static str,
    pub(super) rollup: Address,
    pub(super) duty: Duty,
    pub(super) root: SigningRoot,
    /// The time since the start of the run.
    pub(super) at: Duration,
}

/// The request of a simulated official node for the duties of one slot.
pub(super) struct NodeClaim {
    pub(super) login: &'static str,
    pub(super) rollup: Address,
    pub(super) attester: Address,
    pub(super) slot: Slot,
    /// True after the restore. The node has then forgotten what it has signed, and builds other messages for the same slots.
    pub(super) is_restored: bool,
}

impl NodeClaim {
    /// Claims one of the slot's first three blocks or its attestation, and adds it to `granted` if the log grants it.
    pub(super) async fn send(self, log: SigningLog, granted: Arc<Mutex<Vec<GrantedDuty>>>) {
        let Self { login, rollup, attester, slot, is_restored } = self;
        let kind = match world().below(4) {
            3 => DutyKind::Attestation,
            index => DutyKind::BlockProposal { index: BlockIndex::new(index) },
        };
        let (duty, hash) = (Duty { slot, kind, attester }, keccak256(format!("{login} {rollup} {slot} {kind:?} {is_restored}")));
        let holder = Holder {
            node: "the same id".to_owned().try_into().unwrap(),
            token: hex::encode(hash).try_into().unwrap(),
            since_ms: 0,
            login: Some(login.to_owned().try_into().unwrap()),
        };
        let request = HoldRequest { duty, hash, holder: Some(holder), replaces: None };
        let deadline = world().now() + CLAIM_TIMEOUT;
        if let Some(log) = log.drop_in().on_rollup(rollup)
            && let Ok(grant) = log.hold(request, deadline).await
        {
            granted.lock().push(GrantedDuty { login, rollup: grant.rollup(), duty, root: *grant.root(), at: world().elapsed() });
        }
    }
}
