//! The topics by which the logs of L2 transactions are indexed and looked up.

use std::collections::BTreeMap;

use ollin_protocol::blob::TxEffect;
use ollin_protocol::field::Fr;
use serde::Serialize;

/// A lookup key for L2 logs. It selects a kind of log, optionally narrowed by contract and by tag. A log's tag is its first
/// field.
///
/// The encoding of this type is part of database keys, so the order of variants and fields must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum LogTopic {
    /// The topic selects the private logs that have a given tag.
    Private {
        /// The log's tag. The kernel circuits have already hashed it with the contract's address ("siloing"), so no contract
        /// field is needed.
        tag: Fr,
    },
    Public {
        /// The contract that emitted the log, or `None` to match any contract.
        contract: Option<Fr>,
        /// The log's tag, or `None` to match any log, including a log without fields.
        tag: Option<Fr>,
    },
    /// The topic selects contract class logs, which carry published contract code.
    Class {
        /// The contract that emitted the log, or `None` to match any contract.
        contract: Option<Fr>,
    },
}

/// One log of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TxLog<'a> {
    /// The log's index among the transaction's logs of the same kind.
    pub index: usize,
    /// The contract that emitted the log. It is `None` for a private log, which does not reveal its contract.
    pub contract: Option<Fr>,
    pub fields: &'a [Fr],
}

impl LogTopic {
    /// Returns the logs of a transaction that match this topic, in order.
    pub fn logs_in(self, effect: &TxEffect) -> impl Iterator<Item = TxLog<'_>> {
        logs_by_topic(effect).filter_map(move |(topic, log)| (topic == self).then_some(log))
    }

    /// Counts a transaction's logs by topic.
    pub(crate) fn count_in(effect: &TxEffect) -> BTreeMap<Self, usize> {
        let mut counts = BTreeMap::new();
        logs_by_topic(effect).for_each(|(topic, _)| *counts.entry(topic).or_default() += 1);
        counts
    }
}

/// Returns each log of a transaction once for every topic that it matches, paired with that topic.
fn logs_by_topic(effect: &TxEffect) -> impl Iterator<Item = (LogTopic, TxLog<'_>)> {
    let private = effect.private_logs.iter().enumerate().map(|(index, fields)| {
        (LogTopic::Private { tag: fields.first().copied().unwrap_or_default() }, TxLog { index, contract: None, fields })
    });
    let public = effect.public_logs.iter().enumerate().flat_map(|(index, log)| {
        let log = TxLog { index, contract: Some(log.contract_address), fields: &log.fields };
        let tags = log.fields.first().copied().map(Some).into_iter().chain([None]);
        tags.flat_map(move |tag| [log.contract, None].map(|contract| (LogTopic::Public { contract, tag }, log)))
    });
    let classes = effect.contract_class_logs.iter().enumerate().flat_map(|(index, log)| {
        let log = TxLog { index, contract: Some(log.contract_address), fields: &log.fields };
        [log.contract, None].map(|contract| (LogTopic::Class { contract }, log))
    });
    private.chain(public).chain(classes)
}

#[cfg(test)]
mod tests {
    use ollin_protocol::blob::PublicLog;

    use super::*;

    #[test]
    fn public_logs_can_be_filtered_by_contract_by_tag_by_both_or_by_neither() {
        let [one, two] = [1, 2].map(Fr::from_u64);
        let logs = [(one, vec![one]), (one, vec![]), (two, vec![one, two]), (one, vec![two])];
        let public_logs = logs.map(|(contract_address, fields)| PublicLog { contract_address, fields }).to_vec();
        let effect = TxEffect { public_logs, private_logs: vec![vec![one]], ..TxEffect::default() };
        let found = |contract, tag| LogTopic::Public { contract, tag }.logs_in(&effect).map(|log| log.index).collect::<Vec<_>>();
        assert_eq!(found(None, None), [0, 1, 2, 3]);
        assert_eq!(found(Some(one), None), [0, 1, 3]);
        assert_eq!(found(None, Some(one)), [0, 2]);
        assert_eq!(found(Some(one), Some(two)), [3]);
    }
}
