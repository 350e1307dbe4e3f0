//! Serves the figures of each attester. They are computed for each request, because there may be 1,500 attesters.

use std::sync::Arc;

use ollin_consensus::SigningLog;
use ollin_doppelganger::OtherSigners;
use ollin_duty_monitor::streak::AttesterCountsFeed;
use ollin_keystore::Keystore;
use ollin_schema::view::{AttesterList, ClusterStatus};
use tokio::sync::watch;

use crate::attester_list::AttesterFacts;
use crate::attester_metrics::render_attester_metrics;
use crate::held_keys::HeldKeys;
use crate::key_comparison::KeyComparison;
use crate::stake::Stakes;

/// The sources of the figures of each attester.
#[derive(Clone)]
pub struct AttesterFeeds {
    pub(crate) log: SigningLog,
    pub(crate) status: watch::Receiver<ClusterStatus>,
    pub(crate) counts: AttesterCountsFeed,
    pub(crate) stakes: watch::Receiver<Stakes>,
    pub(crate) keys: watch::Receiver<KeyComparison>,
    pub(crate) held_keys: watch::Receiver<HeldKeys>,
    pub(crate) other_signers: OtherSigners,
    pub(crate) keystore: Option<Arc<Keystore>>,
}

impl AttesterFeeds {
    /// Returns the response of `/cluster/attesters`.
    pub fn list(&self) -> AttesterList {
        // Each source is copied by a statement of its own, so that no two locks are held at once.
        let status = self.status.borrow().clone();
        let counts = self.counts.borrow().clone();
        let stakes = self.stakes.borrow().clone();
        let keys = self.keys.borrow().clone();
        let states = self.log.attesters().into_iter().collect();
        let now = ollin_clock::now().as_secs();
        let with_other_signer =
            status.attesters.iter().copied().filter(|attester| self.other_signers.has_recent_finding(attester, now)).collect();
        let mut needs_replica = self.held_keys.borrow().attesters.clone();
        if let Some(keystore) = &self.keystore {
            needs_replica.extend(status.attesters.iter().filter(|attester| keystore.signer_fault(attester).is_some()));
            needs_replica.extend(keystore.reload_status().removed);
        }
        AttesterFacts { status, states, counts, stakes, keys, with_other_signer, needs_replica }.list()
    }

    /// Returns the response of `/metrics/attesters`.
    pub fn render_metrics(&self) -> String {
        let status = self.status.borrow().clone();
        render_attester_metrics(&self.log, &self.counts, &status)
    }
}
