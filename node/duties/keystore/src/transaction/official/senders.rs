//! Decides which accounts may send transactions for official nodes, and what they may send (safety rule R35).

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::Address;
use ollin_consensus::{SigningLog, Usage};
use ollin_planted::{Fault, planted};
use ollin_protocol::multicall::MULTICALL3;

use super::{NodeTransaction, NodeTransactionError, funding};
use crate::attester::AttesterEntry;
use crate::key_set::{Funder, KeySet};
use crate::signer::SenderKey;

/// The keystore's accounts, in the roles that they have at one moment.
pub(super) struct NodeSenders<'a> {
    keys: &'a KeySet,
    logged: &'a LoggedAccounts,
    /// The publishers of the attesters that are bound for official nodes.
    drop_in: BTreeSet<Address>,
    /// The publishers whose nonces belong to Ollin's own sequencer (safety rule R21).
    native: BTreeSet<Address>,
}

/// The accounts that the signing log knows.
#[derive(Default)]
pub(super) struct LoggedAccounts {
    /// Every attester that was ever bound, including the released ones.
    pub(super) attesters: BTreeMap<Address, Usage>,
    /// The publishers for which an attempt was recorded.
    pub(super) publishers: Vec<Address>,
    pub(super) rollups: Vec<Address>,
}

impl<'a> NodeSenders<'a> {
    pub(super) fn new(keys: &'a KeySet, logged: &'a LoggedAccounts) -> Self {
        let publishers_of = |usage: Usage| {
            let attesters = keys.attesters.iter().filter(|(address, _)| logged.attesters.get(*address) == Some(&usage));
            AttesterEntry::publishers_of(attesters.map(|(_, (entry, _))| entry))
        };
        let native = publishers_of(Usage::Native).into_iter().chain(logged.publishers.iter().copied()).collect();
        Self { keys, logged, drop_in: publishers_of(Usage::DropIn), native }
    }

    /// Returns the accounts that may send some transaction, in ascending order.
    pub(super) fn addresses(&self) -> Vec<Address> {
        let listed: BTreeSet<Address> = self.drop_in.iter().chain(self.keys.funders.keys()).copied().collect();
        listed.into_iter().filter(|address| self.key_of(*address).is_ok()).collect()
    }

    /// Returns the sender's key, if the sender may send `transaction`.
    pub(super) fn key_for(&self, transaction: &NodeTransaction) -> Result<&'a SenderKey, NodeTransactionError> {
        let key = self.key_of(transaction.from)?;
        if !planted(Fault::PublisherTargetUnchecked) {
            self.check_effect(transaction)?;
        }
        Ok(key)
    }

    fn key_of(&self, sender: Address) -> Result<&'a SenderKey, NodeTransactionError> {
        let is_attester = self.keys.attesters.contains_key(&sender) || self.logged.attesters.contains_key(&sender);
        if is_attester && !planted(Fault::AttesterSendsTransaction) {
            return Err(NodeTransactionError::Attester(sender));
        }
        if self.native.contains(&sender) {
            return Err(NodeTransactionError::NativePublisher(sender));
        }
        let as_publisher = self.keys.publishers.get(&sender).filter(|_| self.drop_in.contains(&sender));
        as_publisher.or_else(|| Some(&self.funder(sender)?.key)).ok_or(NodeTransactionError::UnknownSender(sender))
    }

    fn funder(&self, sender: Address) -> Option<&'a Funder> {
        self.keys.funders.get(&sender).filter(|funder| !funder.publishers.is_disjoint(&self.drop_in))
    }

    /// Checks that a transaction can cost the operator nothing but its fee. A publisher's calls through Multicall3 need no
    /// inspection, because their targets see Multicall3 as the sender.
    fn check_effect(&self, transaction: &NodeTransaction) -> Result<(), NodeTransactionError> {
        let NodeTransaction { from, to, value_wei, .. } = *transaction;
        // A funding account may cancel too. Otherwise one stuck payment would block all later ones.
        let is_cancellation = to == from && transaction.calldata.is_empty();
        if value_wei == 0 && (is_cancellation || (to == MULTICALL3 && self.drop_in.contains(&from))) {
            return Ok(());
        }
        match self.funder(from) {
            Some(funder) if to == MULTICALL3 => check_funding(funder, transaction),
            None if value_wei > 0 => Err(NodeTransactionError::Value { from, value_wei }),
            Some(_) | None => Err(NodeTransactionError::Target { from, to }),
        }
    }
}

impl LoggedAccounts {
    pub(super) fn of(log: &SigningLog) -> Self {
        let attesters = log.attesters().into_iter().map(|(address, state)| (address, state.usage)).collect();
        Self { attesters, publishers: log.publishers(), rollups: log.rollups().iter().map(|rollup| rollup.address).collect() }
    }
}

fn check_funding(funder: &Funder, transaction: &NodeTransaction) -> Result<(), NodeTransactionError> {
    let from = transaction.from;
    let recipients =
        funding::recipients(&transaction.calldata, transaction.value_wei).ok_or(NodeTransactionError::NotFunding(from))?;
    let unlisted = recipients.into_iter().find(|recipient| !funder.publishers.contains(recipient));
    unlisted.map_or(Ok(()), |recipient| Err(NodeTransactionError::Recipient { from, recipient }))
}
