//! Casts a proposer's votes. A slot's proposer may signal for a governance payload, vote to slash validators, and execute a
//! finished round of slashing votes.
//!
//! [`Votes`] is the handle, and [`Votes::run`] takes each of our slots through these steps on the leader:
//!
//! 1. `signal` and `slashing` decide the votes, from the vote policy, the archiver's offences and the facts that `facts` keeps
//!    from L1. `ballot`, which is pure, turns offences into the levels of a slashing vote. A vote that is already bound in the
//!    log is used as it is (rule R14).
//! 2. `voter` claims each vote in the signing log and signs it.
//! 3. The publisher finds the signed votes in a `ReadyCalls`, and sends them to L1.
//!
//! Neither the sequencer nor the publisher waits for a vote to be signed, so a vote that fails costs only that vote. The only offence that it
//! votes on is a checkpoint with bad attestations, because only that offence is proven by L1. It never votes against the cluster's
//! own attesters, and never executes a round that slashes one of them.

mod ballot;
mod error;
mod facts;
mod signal;
mod slashing;
mod status;
mod voter;

use std::collections::BTreeSet;
use std::sync::Arc;

use alloy_primitives::Address;
use ollin_archiver::ArchiverHandle;
use ollin_clock::HorizonUpdater;
use ollin_consensus::{RulesVersion, SigningLog, VotePolicy};
use ollin_keystore::Keystore;
use ollin_l1::L1;
use ollin_publisher::ReadyCalls;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

pub use error::VoteError;
use facts::{FactsReader, L1Facts};

/// The settings for votes, from this replica's environment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VotesConfig {
    /// The choices that apply where the cluster's vote policy in the signing log makes none.
    pub policy: VotePolicy,
    /// The penalty for proposing a checkpoint with bad attestations, in the smallest unit of the staking token.
    pub penalty: u128,
    /// The number of slots after the rollup became canonical in which offences are ignored.
    pub grace_slots: u64,
    /// The maximum number of committee seats that one vote slashes.
    pub max_slashes: usize,
    /// The number of rounds before the newest executable round that are executed too.
    pub look_back_rounds: u64,
}

/// A handle to the votes of a replica that builds blocks. It is cheap to clone.
#[derive(Clone)]
pub struct Votes {
    log: SigningLog,
    keystore: Arc<Keystore>,
    l1: L1,
    archiver: ArchiverHandle,
    config: Arc<VotesConfig>,
    facts: watch::Sender<L1Facts>,
    ready: watch::Sender<ReadyCalls>,
}

impl Votes {
    pub fn new(log: SigningLog, keystore: Arc<Keystore>, l1: L1, archiver: ArchiverHandle, config: VotesConfig) -> Self {
        Self {
            log,
            keystore,
            l1,
            archiver,
            config: Arc::new(config),
            facts: watch::Sender::default(),
            ready: watch::Sender::default(),
        }
    }

    /// Subscribes to the calls that are ready for our latest slot.
    pub fn ready_calls(&self) -> watch::Receiver<ReadyCalls> {
        self.ready.subscribe()
    }

    /// Returns the vote policy in effect. The policy in the signing log takes precedence over this replica's settings.
    pub fn policy(&self) -> VotePolicy {
        self.log.vote_policy().or(&self.config.policy)
    }

    /// Keeps the facts from L1 current, and votes in our slots while this replica is the active leader, until `shutdown`.
    pub async fn run(self, horizon: HorizonUpdater, shutdown: CancellationToken) {
        tokio::select! {
            () = shutdown.cancelled() => {}
            () = FactsReader::new(&self).run() => {}
            () = self.vote_in_our_slots(&horizon) => {}
        }
    }

    /// Checks whether the rules version in force lets an L1 transaction carry votes.
    fn are_allowed(&self) -> bool {
        self.log.rules() >= RulesVersion::VOTES
    }

    fn governance_payload(&self) -> Option<Address> {
        self.policy().governance_payload.filter(|payload| !payload.is_zero())
    }

    /// Returns every attester that the cluster has ever signed for, or that this replica has a key of.
    fn own_attesters(&self) -> BTreeSet<Address> {
        let bound = self.log.attesters().into_iter().map(|(attester, _)| attester);
        bound.chain(self.keystore.attesters().map(|entry| entry.address)).collect()
    }
}
