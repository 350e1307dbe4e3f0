//! Keeps the list of served rollups equal to the signing log's, and rereads each rollup's vote contracts.

use std::time::{Duration, Instant};

use alloy_primitives::Address;
use futures::future::join_all;
use ollin_clock::HorizonUpdater;
use ollin_config::NodeConfig;
use ollin_consensus::SigningLog;
use ollin_l1::{RollupBasics, ServedRollup, ServedRollups, VoteContracts};
use tokio::sync::watch;

use crate::stored::recorded_votes;
use crate::{ConnectedRollup, has_signer_port};

/// The task that updates [`ServedRollups`]. Later rollups come from the signing log, so the list is complete while L1 is down.
pub struct ServedRollupsUpdater {
    log: SigningLog,
    first: RollupBasics,
    has_signer_port: bool,
    list: watch::Sender<Vec<ServedRollup>>,
    wants_vote_contracts: watch::Sender<bool>,
}

impl ServedRollupsUpdater {
    /// Creates the task. Its list already holds every rollup that `log` has applied.
    pub fn new(config: &NodeConfig, log: SigningLog, first: &ConnectedRollup) -> Self {
        let list = watch::Sender::new(vec![ServedRollup { l1: first.basics.clone(), votes: first.votes }]);
        let updater = Self {
            log,
            first: first.basics.clone(),
            has_signer_port: has_signer_port(config),
            list,
            wants_vote_contracts: watch::Sender::new(false),
        };
        updater.append_new_rollups();
        updater
    }

    pub fn rollups(&self) -> ServedRollups {
        ServedRollups::new(self.list.subscribe(), self.wants_vote_contracts.clone())
    }

    /// Updates the list forever. `clock` tells whether L1 has been usable since the start.
    pub async fn run(self, clock: HorizonUpdater) -> ! {
        let follow_log = async {
            let mut applied = self.log.applied();
            loop {
                self.append_new_rollups();
                if applied.changed().await.is_err() {
                    std::future::pending::<!>().await;
                }
            }
        };
        let rollups = self.rollups();
        tokio::select! {
            never = follow_log => never,
            never = rollups.for_each(|l1| self.read_vote_contracts_each_epoch(l1, &clock)), if self.has_signer_port => never,
            never = self.read_vote_contracts_on_request(&clock) => never,
        }
    }

    fn append_new_rollups(&self) {
        let in_log = self.log.rollups();
        // A process that has selected another first rollup than the log's is about to restart.
        if in_log.first().is_none_or(|first| first.address != self.first.rollup().address) {
            return;
        }
        let known = self.list.borrow().len();
        for (address, parameters) in in_log.iter().skip(known).map_while(|rollup| Some((rollup.address, rollup.parameters?))) {
            let schedule = parameters.schedule(self.first.schedule().ethereum_slot_duration);
            let l1 = self.first.for_rollup(address, schedule, parameters.circuits);
            self.list.send_modify(|list| list.push(ServedRollup { l1, votes: recorded_votes(&parameters) }));
            tracing::info!(rollup = %address, "this replica serves a further rollup");
        }
    }

    /// Reads a rollup's vote contracts once an epoch, forever. After a failure it tries again in the next slot.
    async fn read_vote_contracts_each_epoch(&self, l1: RollupBasics, clock: &HorizonUpdater) {
        let mut ticker = l1.slot_ticker();
        let mut slots = 1;
        loop {
            for _ in 0..slots {
                ticker.next_slot().await;
            }
            slots = if self.read_vote_contracts(&l1, clock).await { l1.schedule().epoch_duration } else { 1 };
        }
    }

    /// Reads the vote contracts of all rollups whenever a node names an unknown one, but at most once in an L1 block's time.
    async fn read_vote_contracts_on_request(&self, clock: &HorizonUpdater) -> ! {
        let block_time = Duration::from_secs(self.first.schedule().ethereum_slot_duration);
        let mut requests = self.wants_vote_contracts.subscribe();
        let mut read_at: Option<Instant> = None;
        loop {
            // The channel cannot close, because this task holds a sender.
            let _ = requests.wait_for(|is_wanted| *is_wanted).await;
            if read_at.is_none_or(|at| at.elapsed() >= block_time) {
                read_at = Some(Instant::now());
                join_all(self.rollups().all().iter().map(|rollup| self.read_vote_contracts(&rollup.l1, clock))).await;
            }
            self.wants_vote_contracts.send_replace(false);
        }
    }

    /// Reads a rollup's vote contracts from L1. If that fails, it takes those that the leader has recorded, and returns false.
    async fn read_vote_contracts(&self, l1: &RollupBasics, clock: &HorizonUpdater) -> bool {
        let address = l1.rollup().address;
        let on_l1 = if clock.is_schedule_confirmed() { l1.vote_contracts().await.ok() } else { None };
        if let Some(votes) = on_l1.or_else(|| self.votes_in_log(address)) {
            self.set_votes(address, votes);
        }
        on_l1.is_some()
    }

    /// Returns the recorded vote contracts. A leader without a signer port records none.
    fn votes_in_log(&self, rollup: Address) -> Option<VoteContracts> {
        let parameters = self.log.on_rollup(rollup)?.view()?.parameters?;
        Some(recorded_votes(&parameters)).filter(|votes| *votes != VoteContracts::default())
    }

    fn set_votes(&self, address: Address, votes: VoteContracts) {
        let has_changed = self.list.send_if_modified(|list| {
            let rollup = list.iter_mut().find(|rollup| rollup.address() == address);
            rollup.is_some_and(|rollup| std::mem::replace(&mut rollup.votes, votes) != votes)
        });
        if has_changed {
            tracing::info!(rollup = %address, "the contracts that count votes have changed");
        }
    }
}
