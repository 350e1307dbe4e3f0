//! The signing steps of the signing log model: claiming duties, closing slots and releasing signatures.

use super::ModelProtocol;
use crate::cluster::ModelCluster;
use crate::log::{ModelCommand, ModelEntry, ModelPayload, ModelSlot};
use crate::replica::{ModelProcess, WaitingClaim};
use crate::rule::ModelRule;

impl ModelProtocol {
    fn has_keys(&self, process: ModelProcess) -> bool {
        !(self.world.witness && process == ModelProcess::C)
    }

    /// Returns the slot up to which `leader` must close before it grants any claim, because claims up to that slot may have been
    /// lost. Returns `None` if there is no such slot above `closed`.
    fn open_doubt(&self, cluster: &ModelCluster, leader: ModelProcess, closed: Option<ModelSlot>) -> Option<ModelSlot> {
        let replica = cluster.at(leader);
        let doubt = replica.leader_state()?.doubt.max(replica.disk.restrictions.doubt);
        doubt.filter(|_| doubt > closed)
    }

    /// Checks whether `process` may grant claims. It must be a leader with keys, must have applied an entry of its own term, and
    /// must have closed all slots in which claims may have been lost.
    pub(crate) fn may_grant(&self, cluster: &ModelCluster, process: ModelProcess) -> bool {
        let replica = cluster.at(process);
        let applied_own = replica.disk.log.get(replica.applied).is_some_and(|entry| entry.term == replica.disk.term);
        let closed = cluster.applied(process).closed;
        replica.leader_state().is_some()
            && applied_own
            && self.open_doubt(cluster, process, closed).is_none()
            && self.has_keys(process)
    }

    pub(super) fn claim(
        &self,
        cluster: &ModelCluster,
        leader: ModelProcess,
        slot: ModelSlot,
        payload: ModelPayload,
    ) -> Option<ModelCluster> {
        let begun = slot <= cluster.now || !self.keeps(ModelRule::NotTooEarly);
        let count = cluster.claims[slot.position()];
        if !begun || count != payload as u8 || count >= self.world.payloads || slot > self.last_slot() {
            return None;
        }
        if !self.may_grant(cluster, leader) {
            return None;
        }
        let applied = cluster.applied(leader);
        if applied.bound(slot).is_some() || applied.closed >= Some(slot) {
            return None;
        }
        let mut next = *cluster;
        next.claims[slot.position()] += 1;
        self.append_own(&mut next, leader, ModelCommand::Claim(slot, payload))?;
        if !self.keeps(ModelRule::NothingFromApply) {
            let replica = next.at_mut(leader);
            replica.waiter = Some(WaitingClaim { index: replica.disk.log.len(), slot, payload });
        }
        Some(next)
    }

    pub(super) fn close(&self, cluster: &ModelCluster, leader: ModelProcess) -> Option<ModelCluster> {
        let replica = cluster.at(leader);
        let asked = replica.disk.log.apply(replica.disk.log.len()).closed;
        self.open_doubt(cluster, leader, asked)?;
        let mut next = *cluster;
        let now = next.now;
        self.append_own(&mut next, leader, ModelCommand::Close(now))?;
        Some(next)
    }

    /// Releases every signature that some process is allowed to release in this state.
    ///
    /// The model signs as early as possible. This also covers a paused process that uses its grant later, because a signature
    /// stays released forever and no process's behaviour depends on it.
    pub(super) fn sign_all(&self, next: &mut ModelCluster) {
        let slots = || self.last_slot().up_to();
        for process in ModelProcess::ALL.into_iter().filter(|process| self.has_keys(*process)) {
            for (slot, payload) in slots().flat_map(|slot| [(slot, ModelPayload::X), (slot, ModelPayload::Y)]) {
                if self.permits(next, process, slot, payload) {
                    self.release(next, process, slot, payload);
                }
            }
        }
    }

    fn permits(&self, cluster: &ModelCluster, process: ModelProcess, slot: ModelSlot, payload: ModelPayload) -> bool {
        let replica = cluster.at(process);
        if !replica.is_up() {
            return false;
        }
        let by_index = replica
            .waiter
            .is_some_and(|waiter| waiter.slot == slot && waiter.payload == payload && replica.applied >= waiter.index);
        if replica.leader_state().is_none() {
            return by_index;
        }
        let applied = cluster.applied(process);
        let closed = applied.closed >= Some(slot) && self.keeps(ModelRule::CloseEndsBound);
        let granted = applied.bound(slot) == Some(payload) && !closed && self.may_grant(cluster, process);
        let claim = ModelEntry { term: replica.disk.term, command: ModelCommand::Claim(slot, payload) };
        let ahead =
            !self.keeps(ModelRule::WriteAhead) && replica.disk.log.up_to(replica.disk.log.len()).any(|entry| entry == claim);
        granted || ahead || by_index
    }

    pub(super) fn gossip(
        &self,
        cluster: &ModelCluster,
        process: ModelProcess,
        slot: ModelSlot,
        payload: ModelPayload,
    ) -> Option<ModelCluster> {
        let released = cluster.released[slot.position()];
        let left = match payload {
            ModelPayload::X => released.x,
            ModelPayload::Y => released.y,
        };
        let applied = cluster.applied(process).bound(slot) == Some(payload);
        if !left || !cluster.at(process).is_up() || (self.keeps(ModelRule::OutletGuard) && !applied) {
            return None;
        }
        let mut next = *cluster;
        self.release(&mut next, process, slot, payload);
        Some(next)
    }

    fn release(&self, next: &mut ModelCluster, process: ModelProcess, slot: ModelSlot, payload: ModelPayload) {
        next.released[slot.position()].add(payload);
        next.signed_unapplied |= next.applied(process).bound(slot) != Some(payload);
    }

    fn last_slot(&self) -> ModelSlot {
        if self.world.slots == 1 { ModelSlot::FIRST } else { ModelSlot::FIRST.next().unwrap_or(ModelSlot::FIRST) }
    }

    pub(super) fn tick(&self, cluster: &ModelCluster) -> Option<ModelCluster> {
        let now = cluster.now.next().filter(|slot| *slot <= self.last_slot())?;
        Some(ModelCluster { now, ..*cluster })
    }
}
