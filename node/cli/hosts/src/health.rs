//! Describes the state of a running replica.

use ollin_schema::view::ClusterStatus;

use crate::observed::ObservedHalt;

pub(crate) fn halt(status: &ClusterStatus) -> Option<ObservedHalt> {
    let state = if status.log.last.is_some() { ObservedHalt::WithEntries } else { ObservedHalt::WithEmptyLog };
    status.halted.is_some().then_some(state)
}

/// Returns what a replica says about its own faults.
pub fn fault(status: &ClusterStatus) -> String {
    let own =
        status.leadership.replicas.iter().filter(|fitness| fitness.id == status.replica.id).flat_map(|fitness| &fitness.reasons);
    let mut reasons = status.halted.iter().chain(own).chain(status.warnings.iter().map(|warning| &warning.message));
    reasons.next().map_or("it names no fault", String::as_str).to_owned()
}
