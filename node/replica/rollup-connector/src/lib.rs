//! Connects to L1 and selects the rollups to read. The settings name the first rollup until the signing log is bound to one,
//! and from then on the log's binding decides.
//!
//! [`RollupConnector::reach`] makes the first attempt, and returns a [`ConnectedRollup`]. A process never changes its first
//! rollup, so [`RollupConnector::wait_until_restart_needed`] tells the caller when to restart.
//!
//! Later rollups need no restart:
//!
//! 1. [`RegistryFollower`] notices that the network has moved, or an operator names a rollup.
//! 2. [`RollupAdmission`] checks that rollup against every endpoint, and the leader adds it to the log.
//! 3. [`ServedRollupsUpdater`] finds it in the log of each replica, and gives it a client for L1.

mod admission;
mod error;
mod registry;
mod served;
mod stored;

use std::time::{Duration, Instant};

use ollin_config::{L1Config, NodeConfig, is_public_chain};
use ollin_consensus::{RaftId, SigningLog, Usage, format_error_chain};
use ollin_l1::{L1, L1Error, RelatedContracts, RollupBasics, RollupId, VoteContracts};
use ollin_leader_policy::ChainHandles;
use ollin_protocol::genesis::{Genesis, GenesisSettings};

pub use admission::{CheckedRollup, RollupAdmission, RollupAdmissionError};
pub use error::RollupConnectError;
use error::reading;
pub use registry::{CanonicalRollup, NotServed, RegistryFollower};
pub use served::ServedRollupsUpdater;

/// The time allowed for one attempt to connect to L1 at startup. It is limited so that an unreachable L1 does not keep this
/// replica from voting, which the other replicas may need for a quorum.
const L1_CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// The time for which a replica that has just joined a cluster waits for the log's binding, before it selects a rollup by itself.
const BINDING_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay between attempts to connect to an L1 that was unreachable at startup.
const L1_RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// The number of consecutive successful connections to L1 after which a replica that started without L1 restarts itself.
const L1_SUCCESSES_BEFORE_RESTART: u32 = 2;
/// The interval between log messages that explain why L1 is still unusable.
const L1_WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// The chain id of Ethereum mainnet and its block time in seconds. A replica refuses to start on mainnet with any other block
/// time. With the development L1's block time, the first claims of every slot would be refused as too early.
const MAINNET: (u64, u64) = (1, 12);

/// The settings needed to connect to L1 and to decide how much of the rollup to read.
pub struct RollupConnector {
    config: L1Config,
    signs_only: bool,
    is_witness: bool,
    has_signer_port: bool,
}

/// A connection to L1, with the parameters of the rollup that was found there.
pub struct ConnectedRollup {
    pub basics: RollupBasics,
    /// The client that reads the rollup's checkpoints. `None` if the rollup's release is not 4.1.2.
    pub l1: Option<L1>,
    /// The genesis state and the addresses of the rollup's related contracts. `None` on a drop-in replica.
    pub to_build: Option<(Genesis, RelatedContracts)>,
    /// The addresses of the governance and slashing vote contracts. They are read only if the signer port is enabled.
    pub votes: VoteContracts,
    pub source: RollupSource,
}

/// The place from which a replica has read the rollup's parameters at its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RollupSource {
    L1,
    /// L1 was not usable, so the parameters are those that a leader has recorded in the signing log.
    Log,
}

impl RollupConnector {
    /// Takes the L1 settings from `config`. Returns `None` on a witness that has none.
    pub fn of(config: &NodeConfig) -> Option<Self> {
        Some(Self {
            config: config.l1.clone()?,
            signs_only: config.signs_only,
            is_witness: config.cluster.witness,
            has_signer_port: has_signer_port(config),
        })
    }

    /// Makes the first attempt to connect to L1, using the rollup that `log` is bound to, if any. If L1 is not usable yet, a
    /// drop-in replica takes the rollup's parameters from the log.
    ///
    /// Returns `None` if L1 is not configured, or if neither source has the parameters. The replica then only votes, like a
    /// witness, and restarts itself once L1 is usable.
    ///
    /// # Errors
    /// Returns the errors that waiting cannot fix, such as a wrong setting.
    pub async fn reach(config: &NodeConfig, log: Option<&SigningLog>) -> Result<Option<ConnectedRollup>, RollupConnectError> {
        let Some(search) = Self::of(config) else { return Ok(None) };
        // A replica that has joined a cluster receives the binding in a moment. Without it, the replica would select the canonical
        // rollup, which need not be the cluster's first, and would have to restart.
        if let Some(log) = log.filter(|log| log.view().raft_id != RaftId::of_founder(log.replica())) {
            let _ = tokio::time::timeout(BINDING_TIMEOUT, wait_for_binding(log)).await;
        }
        let reason = match search.try_to_reach(log).await? {
            Ok(connected) => return Ok(Some(connected)),
            Err(reason) => reason,
        };
        let stored = log.map(|log| search.read_stored(log)).transpose()?.flatten();
        let does = if stored.is_some() { "signs only while another replica lends it the time" } else { "only votes" };
        tracing::warn!(reason, "L1 is not usable yet: until it is, this replica {does}");
        Ok(stored)
    }

    /// Tries once to connect to L1. The inner error is a reason that may be temporary, such as an L1 node that has just started
    /// and is still syncing. The outer error is permanent.
    async fn try_to_reach(&self, log: Option<&SigningLog>) -> Result<Result<ConnectedRollup, String>, RollupConnectError> {
        let Ok(connected) = tokio::time::timeout(L1_CONNECT_TIMEOUT, self.connect(log)).await else {
            return Ok(Err(format!("no answer within {} s", L1_CONNECT_TIMEOUT.as_secs())));
        };
        match connected {
            Err(RollupConnectError::L1 {
                source:
                    reason
                    @ (L1Error::Unreachable(_) | L1Error::Rpc { .. } | L1Error::Malformed { .. } | L1Error::StillSyncing { .. }),
                ..
            }) => Ok(Err(reason.to_string())),
            connected => connected.map(Ok),
        }
    }

    /// Waits until the process must restart, which is the only way to change its rollup because it selects one only at startup.
    /// `chain` holds the rollup that it selected, and is `None` if it has none. With `None`, this returns once L1 is usable.
    /// Otherwise it returns only if that rollup turns out to differ from the log's binding or from L1.
    ///
    /// Meanwhile it keeps the rollups' parameters in the log.
    pub async fn wait_until_restart_needed(&self, log: &SigningLog, chain: Option<&ChainHandles>) {
        let Some(chain) = chain else {
            self.until_l1_answers(log, L1_SUCCESSES_BEFORE_RESTART).await;
            return tracing::info!("L1 is usable now: restarting to use it");
        };
        // Wait for the binding, because a replica that joins a cluster receives it only through replication.
        wait_for_binding(log).await;
        let read = chain.rollup.rollup();
        if let Some(bound) = bound(log).filter(|bound| *bound != read) {
            return tracing::warn!(bound = %bound.address, read = %read.address, "the cluster is bound to another rollup: restarting to read it");
        }
        if !chain.horizon.is_schedule_confirmed() && !self.confirm_stored(log, chain).await {
            return tracing::warn!("L1 contradicts the rollup's parameters in the signing log: restarting to use those of L1");
        }
        match self.keep_recorded(log, &chain.rollups).await {}
    }

    /// Waits until connecting to L1 has succeeded `successes` times in a row, and returns the last connection.
    async fn until_l1_answers(&self, log: &SigningLog, successes: u32) -> ConnectedRollup {
        let (mut answers, mut said_at) = (0, Instant::now());
        loop {
            tokio::time::sleep(L1_RETRY_INTERVAL).await;
            match self.try_to_reach(Some(log)).await.unwrap_or_else(|error| Err(format_error_chain(&error))) {
                Ok(connected) if answers + 1 >= successes => return connected,
                Ok(_) => answers += 1,
                Err(reason) => {
                    answers = 0;
                    if said_at.elapsed() >= L1_WARNING_INTERVAL {
                        tracing::warn!(reason, "L1 is still not usable");
                        said_at = Instant::now();
                    }
                }
            }
        }
    }

    async fn connect(&self, log: Option<&SigningLog>) -> Result<ConnectedRollup, RollupConnectError> {
        let chain_id = self.config.chain_id;
        let native = log
            .into_iter()
            .flat_map(SigningLog::attesters)
            .find(|(_, state)| state.usage == Usage::Native && state.released.is_none());
        if let Some((attester, _)) = native.filter(|_| self.signs_only && !self.is_witness && is_public_chain(chain_id)) {
            return Err(RollupConnectError::NativeAttester { attester, chain_id });
        }
        let basics = RollupBasics::connect_to(self.config.client(), log.and_then(bound), self.config.rollup_address)
            .await
            .map_err(reading("L1"))?;
        if !self.signs_only {
            basics.require_readable()?;
        }
        self.check_slot_duration(basics.schedule().slot_duration)?;
        let votes = if self.has_signer_port {
            basics.vote_contracts().await.map_err(reading("the contracts that count votes"))?
        } else {
            VoteContracts::default()
        };
        if self.has_signer_port && votes.governance.and(votes.slashing).is_none() {
            let named = |contract: Option<alloy_primitives::Address>| {
                contract.map_or_else(|| "none".to_owned(), |address| address.to_string())
            };
            tracing::warn!(
                votes = format!("governance {}, slashing {}", named(votes.governance), named(votes.slashing)),
                "L1 does not name both contracts that count votes: the signer port refuses votes for a missing one"
            );
        }
        if self.signs_only && !basics.is_readable() {
            return Ok(ConnectedRollup { basics, l1: None, to_build: None, votes, source: RollupSource::L1 });
        }
        let l1 = L1::from_basics(basics.clone()).await.map_err(reading("L1"))?;
        let to_build = if self.signs_only { None } else { Some(self.to_build(&l1).await?) };
        Ok(ConnectedRollup { basics, l1: Some(l1), to_build, votes, source: RollupSource::L1 })
    }

    /// Checks `ETHEREUM_SLOT_DURATION` against the chain, and against a rollup whose slots last `slot_s` seconds.
    fn check_slot_duration(&self, slot_s: u64) -> Result<(), RollupConnectError> {
        let (chain_id, l1_slot_s) = (self.config.chain_id, self.config.slot_duration_s);
        if !slot_s.is_multiple_of(l1_slot_s) {
            return Err(RollupConnectError::SlotDuration { l1_slot_s, slot_s });
        }
        if chain_id == MAINNET.0 && l1_slot_s != MAINNET.1 {
            return Err(RollupConnectError::MainnetSlotDuration { l1_slot_s, expected_s: MAINNET.1 });
        }
        Ok(())
    }

    async fn to_build(&self, l1: &L1) -> Result<(Genesis, RelatedContracts), RollupConnectError> {
        let genesis = genesis(l1, &self.config.genesis)?;
        l1.check_compatibility(&genesis)?;
        Ok((genesis, l1.related_contracts().await.map_err(reading("the contracts around the rollup"))?))
    }
}

fn has_signer_port(config: &NodeConfig) -> bool {
    config.ports.as_ref().is_some_and(|ports| ports.signer_port.is_some())
}

async fn wait_for_binding(log: &SigningLog) {
    let mut applied = log.applied();
    while bound(log).is_none() && applied.changed().await.is_ok() {}
}

fn bound(log: &SigningLog) -> Option<RollupId> {
    log.view().binding.map(|binding| RollupId { chain_id: binding.chain_id, address: binding.rollup })
}

/// Returns the genesis state that matches the rollup's genesis archive root on L1. If none matches, returns the configured
/// genesis, which the compatibility check then rejects with a message that shows both roots.
fn genesis(l1: &L1, configured: &GenesisSettings) -> Result<Genesis, RollupConnectError> {
    let Some((genesis, deployed)) = Genesis::find_by_root(l1.constants().genesis_archive_root, configured) else {
        return Ok(Genesis::new(configured)?);
    };
    if deployed != *configured {
        tracing::warn!(
            "the rollup was deployed with TEST_ACCOUNTS={}, SPONSORED_FPC={} and {} PREFUND_ADDRESSES: using these values instead of the settings",
            deployed.test_accounts,
            deployed.sponsored_fpc,
            deployed.prefund_addresses.len()
        );
    }
    Ok(genesis)
}
