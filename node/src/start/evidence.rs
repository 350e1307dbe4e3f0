//! Starts the scans of L1 for signatures that someone else made with our keys.

use ollin_doppelganger::{EvidenceScan, OtherSigners};
use ollin_l1::RollupBasics;
use ollin_leader_policy::ChainHandles;

use super::engines::Engines;
use super::task::{ok, spawn};

impl Engines<'_> {
    /// Starts a scan for each rollup that the cluster serves, if this replica reads L1. Returns the record of their warnings.
    pub(super) fn spawn_evidence_scans(&mut self, chain: Option<&ChainHandles>) -> OtherSigners {
        let other_signers = OtherSigners::new(self.log.clone(), self.config.auto_admit);
        let Some(chain) = chain.cloned() else { return other_signers };
        let (log, results, shutdown) = (self.log.clone(), other_signers.clone(), self.shutdown.clone());
        let scans = async move {
            let scan = |rollup: RollupBasics| {
                let (chain, log, head, results, shutdown) =
                    (&chain, log.clone(), chain.head.clone(), results.clone(), shutdown.clone());
                async move {
                    if rollup.is_readable() && rollup.rollup() == chain.rollup.rollup() {
                        EvidenceScan::new(log, chain.l1.wait().await.clone(), head, results)
                            .run(&rollup, &chain.signers, shutdown)
                            .await;
                    } else if !chain.is_witness {
                        results.watch(rollup, &chain.signers).await;
                    }
                }
            };
            tokio::join!(chain.rollups.for_each(scan), results.stop_proposals(&chain.rollup)).0
        };
        spawn(self.tasks, "scan of L1 for foreign signatures", ok(self.shutdown.clone().run_until_cancelled_owned(scans)));
        other_signers
    }
}
