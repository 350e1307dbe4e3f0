//! The list of retired clusters that this cluster descends from. A cluster is retired when it loses its quorum and a surviving
//! replica starts a new cluster (safety rule R12).

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

/// The maximum number of retired clusters kept. A member of an older retired cluster is refused like a member of any unrelated
/// cluster.
const MAX_RETIRED_CLUSTERS: usize = 16;

/// The retired clusters that this cluster descends from, oldest first. The list is part of the replicated state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Lineage(VecDeque<Ancestor>);

/// A retired cluster that this cluster descends from, with the log index at which it was retired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Ancestor {
    cluster: [u8; 16],
    /// The log index of the `Recover` command that retired the cluster. The next entry holds the new cluster's membership.
    index: u64,
}

impl Lineage {
    /// Records that the log entry at `index` retires `cluster`.
    pub(crate) fn retire(&mut self, cluster: [u8; 16], index: u64) {
        self.0.push_back(Ancestor { cluster, index });
        if self.0.len() > MAX_RETIRED_CLUSTERS {
            self.0.pop_front();
        }
    }

    /// Checks whether `cluster` is one of the retired clusters that this cluster replaces.
    pub(crate) fn has_retired(&self, cluster: &[u8; 16]) -> bool {
        self.0.iter().any(|ancestor| ancestor.cluster == *cluster)
    }

    /// Checks whether the membership entry at `index` was inherited from a retired cluster. This includes the entry that made the
    /// survivor the only member of the new cluster.
    pub(crate) fn is_from_retired_cluster(&self, index: u64) -> bool {
        self.0.back().is_some_and(|ancestor| index <= ancestor.index.saturating_add(1))
    }

    /// Checks that the retired clusters are in log order, are within the size limit, and were all retired by log index `applied`.
    /// It is used to validate a decoded snapshot.
    pub(crate) fn is_consistent(&self, applied: Option<u64>) -> bool {
        let rises = self.0.iter().zip(self.0.iter().skip(1)).all(|(one, next)| one.index < next.index);
        rises && self.0.len() <= MAX_RETIRED_CLUSTERS && self.0.back().map(|ancestor| ancestor.index) <= applied
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lineage_records_a_retired_cluster_and_which_log_indexes_belong_to_it() {
        let mut lineage = Lineage::default();
        assert!(!lineage.has_retired(&[1; 16]) && !lineage.is_from_retired_cluster(0));
        lineage.retire([1; 16], 40);
        assert!(lineage.has_retired(&[1; 16]) && !lineage.has_retired(&[2; 16]));
        assert!(
            lineage.is_from_retired_cluster(12) && lineage.is_from_retired_cluster(41) && !lineage.is_from_retired_cluster(42)
        );
        assert!(lineage.is_consistent(Some(40)) && !lineage.is_consistent(Some(39)) && !lineage.is_consistent(None));
    }

    #[test]
    fn the_lineage_keeps_a_bounded_number_of_retired_clusters() {
        let mut lineage = Lineage::default();
        for number in 0..=u8::try_from(MAX_RETIRED_CLUSTERS).unwrap() {
            lineage.retire([number; 16], u64::from(number));
        }
        assert!(!lineage.has_retired(&[0; 16]) && lineage.has_retired(&[1; 16]));
        assert!(lineage.is_consistent(Some(99)));
    }
}
