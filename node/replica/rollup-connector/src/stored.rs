//! Keeps the rollup's parameters in the signing log, and starts a drop-in replica from them while L1 is down.
//!
//! Such a replica does not restart when L1 returns. All replicas would do so at the same moment, and nothing would be signed.

use std::num::NonZeroU64;
use std::time::{Duration, Instant};

use ollin_consensus::{RollupParameters, SigningLog};
use ollin_l1::{L1, RollupBasics, ServedRollups, VoteContracts};
use ollin_leader_policy::ChainHandles;

use crate::error::{RollupConnectError, reading};
use crate::{ConnectedRollup, RollupConnector, RollupSource, bound};

/// The interval at which the leader checks that the log holds the rollup's parameters. It is also the timeout for recording them.
const RECORD_INTERVAL: Duration = Duration::from_secs(1);

impl RollupConnector {
    /// Returns the rollup as the log has recorded it. Returns `None` if this replica builds blocks, if the log has no record, or if
    /// the settings name another chain.
    pub(crate) fn read_stored(&self, log: &SigningLog) -> Result<Option<ConnectedRollup>, RollupConnectError> {
        let rollup = bound(log).filter(|rollup| self.signs_only && rollup.chain_id == self.config.chain_id);
        let Some((rollup, stored)) = rollup.zip(log.rollup_parameters()) else { return Ok(None) };
        let schedule = stored.schedule(self.config.slot_duration_s);
        self.check_slot_duration(schedule.slot_duration)?;
        let basics =
            RollupBasics::of_known_rollup(self.config.client(), rollup, schedule, stored.circuits).map_err(reading("L1"))?;
        let votes = recorded_votes(&stored);
        Ok(Some(ConnectedRollup { basics, l1: None, to_build: None, votes, source: RollupSource::Log }))
    }

    /// Waits until L1 answers, and completes the start that `read_stored` has begun. Returns false if L1 reports other parameters.
    pub(crate) async fn confirm_stored(&self, log: &SigningLog, chain: &ChainHandles) -> bool {
        let stored = &chain.rollup;
        loop {
            let connected = self.until_l1_answers(log, 1).await;
            if (connected.basics.schedule(), connected.basics.circuits()) != (stored.schedule(), stored.circuits()) {
                return false;
            }
            if stored.is_readable() {
                // Extend the running client, because it knows which endpoints to pass over.
                let Ok(l1) = L1::from_basics(stored.clone()).await else { continue };
                // This is the only place that sets the client after the start, so setting it cannot fail.
                drop(chain.l1.set(l1));
            }
            chain.horizon.confirm_schedule().await;
            tracing::info!("L1 is usable now");
            return true;
        }
    }

    /// Records the parameters of each rollup whenever this replica leads and the log holds none or others. A replica without a
    /// signer port does not read the vote contracts, so it leaves those as they are recorded.
    pub(crate) async fn keep_recorded(&self, log: &SigningLog, rollups: &ServedRollups) -> ! {
        loop {
            let is_leader = log.role().borrow().active_term().is_some();
            for rollup in rollups.all().into_iter().filter(|_| is_leader) {
                let Some(log) = log.on_rollup(rollup.address()) else { continue };
                let recorded = log.view().and_then(|view| view.parameters).filter(|_| !self.has_signer_port);
                if let Some(parameters) = parameters(&rollup.l1, recorded.as_ref().map_or(rollup.votes, recorded_votes))
                    && let Err(error) = log.record_parameters(parameters, Instant::now() + RECORD_INTERVAL).await
                {
                    tracing::debug!(%error, "cannot record the rollup's parameters, will retry");
                }
            }
            tokio::time::sleep(RECORD_INTERVAL).await;
        }
    }
}

pub(crate) const fn recorded_votes(parameters: &RollupParameters) -> VoteContracts {
    VoteContracts { governance: parameters.governance_proposer, slashing: parameters.slashing_proposer }
}

/// Returns the record of `rollup` for the signing log, or `None` if its slots or epochs are empty.
pub(crate) fn parameters(rollup: &RollupBasics, votes: VoteContracts) -> Option<RollupParameters> {
    let schedule = rollup.schedule();
    Some(RollupParameters {
        genesis_time: schedule.genesis_time,
        slot_duration: NonZeroU64::new(schedule.slot_duration)?,
        epoch_duration: NonZeroU64::new(schedule.epoch_duration)?,
        circuits: rollup.circuits(),
        governance_proposer: votes.governance,
        slashing_proposer: votes.slashing,
    })
}
