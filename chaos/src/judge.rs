//! Runs the oracles over the evidence of one run and collects their violations.

use std::collections::BTreeSet;
use std::fmt;

use ollin_protocol::units::ReplicaId;
use serde::{Deserialize, Serialize};

use crate::invariant::{claimed_checkpoints, gossip_released, no_news_after_wake, one_attempt, one_root, write_ahead};
use crate::{ChainFact, OutletHistory, Violation};

/// The behaviour of a signer that signs the same root twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignerKind {
    /// The signer always returns the same signature for a root (RFC 6979).
    Deterministic,
    /// The signer may return a different signature each time, as some remote signers do.
    Varying,
}

/// The time window after a paused replica was resumed, in which it may only repeat earlier signatures and transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Wake {
    pub replica: ReplicaId,
    /// The time at which the replica was resumed, in milliseconds since 1970.
    pub woke_at_ms: u64,
    /// The end of the window, after which the replica may lead again and sign new duties. `None` means that the window never
    /// ends.
    pub until_ms: Option<u64>,
}

/// The violations that the oracles found in one run, and the amount of evidence that they checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Judgement {
    /// The amount of evidence that was checked. A run without violations proves nothing if there was no evidence.
    pub counts: Counts,
    pub violations: Vec<Violation>,
}

/// The numbers of signatures, transactions and checkpoints that the oracles checked in a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The number of replicas that emitted a signature or transaction.
    pub replicas: usize,
    /// The number of signatures that left a keystore.
    pub signatures: usize,
    /// The number of distinct duties that were signed.
    pub duties: usize,
    /// The number of times that a replica gossiped one of our signatures, according to the outlet records.
    pub gossiped: usize,
    /// The number of transactions sent to L1, including resends.
    pub transactions: usize,
    /// The number of distinct attempts among the sent transactions.
    pub attempts: usize,
    /// The number of our checkpoints on L1.
    pub checkpoints: usize,
    /// The number of outlet record lines that a killed process left unfinished.
    pub torn_lines: usize,
}

/// Runs all oracles except `gossip_in_window`, which needs the slots' start times. `history` must hold the outlet records of all
/// replicas, `facts` our checkpoints on L1, and `wakes` the times at which paused replicas resumed.
pub fn judge(history: &OutletHistory, facts: &[ChainFact], wakes: &[Wake], signer: SignerKind) -> Judgement {
    let mut violations = one_root(history, signer);
    violations.extend(write_ahead(history));
    violations.extend(gossip_released(history));
    violations.extend(one_attempt(history));
    violations.extend(claimed_checkpoints(history, facts));
    violations.extend(wakes.iter().flat_map(|wake| no_news_after_wake(history, *wake)));
    Judgement { counts: Counts::of(history, facts), violations }
}

impl Counts {
    fn of(history: &OutletHistory, facts: &[ChainFact]) -> Self {
        Self {
            replicas: history.emissions.iter().map(|emission| emission.origin.replica).collect::<BTreeSet<_>>().len(),
            signatures: history.signatures().count(),
            duties: history.signatures().map(|(_, signature)| signature.key).collect::<BTreeSet<_>>().len(),
            gossiped: history.gossip.len(),
            transactions: history.transactions().count(),
            attempts: history.transactions().map(|(_, transaction)| transaction.attempt).collect::<BTreeSet<_>>().len(),
            checkpoints: facts.len(),
            torn_lines: history.torn_lines,
        }
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { replicas, signatures, duties, gossiped, transactions, attempts, checkpoints, torn_lines } = self;
        write!(f, "{replicas} replicas, {signatures} signatures for {duties} duties, {transactions} transactions for ")?;
        write!(f, "{attempts} attempts, {checkpoints} checkpoints on L1, {torn_lines} torn lines")?;
        if *gossiped > 0 {
            write!(f, ", {gossiped} gossip lines")?;
        }
        Ok(())
    }
}
