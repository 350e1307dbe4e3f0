//! The invariants that the model checker verifies in every state.

use super::cluster::ModelCluster;
use super::log::ModelSlot;
use super::protocol::ModelProtocol;
use super::replica::{ModelProcess, ProcessPhase};

/// The display name of the invariant that [`one_root`] checks.
pub(super) const S1: &str = "S1 one root";
/// The display name of the invariant that [`write_ahead`] checks.
pub(super) const S2: &str = "S2 write-ahead";
/// The display name of the invariant that [`no_forgetting`] checks.
pub(super) const S3: &str = "S3 no forgetting";

/// The display name of the invariant about L1 attempts, which [`super::ledger::LedgerState`] checks.
pub(super) const S4: &str = "S4 one live attempt";
/// The names of all invariants, as written in counterexample files.
pub(super) const ALL: [&str; 4] = [S1, S2, S3, S4];

/// Checks whether the invariant called `name` holds in the state `cluster`.
pub(super) fn holds(name: &'static str, protocol: &ModelProtocol, cluster: &ModelCluster) -> bool {
    match name {
        S1 => one_root(cluster),
        S2 => write_ahead(cluster),
        _ => no_forgetting(protocol, cluster),
    }
}

/// Checks invariant S1: at most one payload is signed for each duty.
pub(super) fn one_root(cluster: &ModelCluster) -> bool {
    cluster.released.iter().all(|released| !(released.x && released.y))
}

/// Checks invariant S2: a process releases a signature only after it has applied the claim.
pub(super) fn write_ahead(cluster: &ModelCluster) -> bool {
    !cluster.signed_unapplied
}

/// Checks invariant S3 (no claim is lost): once the leader of the highest term may grant claims, every signed duty is bound in
/// its state or is in a closed slot.
///
/// The check is skipped unless another voter is running and is not doubtful. A leader without such a voter is harmless: it either
/// cannot commit at all, or learns from a doubtful voter that it must close slots first.
pub(super) fn no_forgetting(protocol: &ModelProtocol, cluster: &ModelCluster) -> bool {
    let living = || ModelProcess::ALL.into_iter().filter(|process| !matches!(cluster.at(*process).phase, ProcessPhase::Gone));
    let highest = living().map(|process| cluster.at(process).disk.term).max();
    let leaders = living().filter(|process| Some(cluster.at(*process).disk.term) == highest);
    let still_leads = |leader: ModelProcess| {
        let sure =
            |process: &ModelProcess| cluster.at(*process).is_up() && cluster.at(*process).disk.restrictions.doubt.is_none();
        cluster.quorum() == 1 || living().filter(sure).any(|process| process.voter() != leader.voter())
    };
    let able = leaders.filter(|process| protocol.may_grant(cluster, *process) && still_leads(*process));
    able.into_iter().all(|leader| remembers(cluster, leader))
}

fn remembers(cluster: &ModelCluster, leader: ModelProcess) -> bool {
    let applied = cluster.applied(leader);
    let slots = ModelSlot::FIRST.next().into_iter().flat_map(ModelSlot::up_to);
    slots.filter(|slot| applied.closed < Some(*slot)).all(|slot| {
        let left = cluster.released[slot.position()].only();
        left.is_none() || applied.bound(slot) == left
    })
}

/// Checks whether some duty has been signed. This shows that the model is not safe merely because nothing happens.
pub(super) fn something_is_signed(cluster: &ModelCluster) -> bool {
    cluster.released.iter().any(|released| released.only().is_some())
}
