//! What logs are looked up by.

use std::collections::BTreeMap;

use ollin_protocol::blob::TxEffect;
use ollin_protocol::field::Fr;
use serde::Serialize;

/// A kind of log, narrowed by contract and by tag. A log's tag is its first field.
///
/// Its encoding is part of keys on disk: variants and fields keep their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Topic {
    /// Private logs.
    Private {
        /// The kernels have siloed it with the contract.
        tag: Fr,
    },
    /// Public logs.
    Public {
        /// `None` for those of any contract.
        contract: Option<Fr>,
        /// `None` for those with any tag, or without fields.
        tag: Option<Fr>,
    },
    /// Contract class logs.
    Class {
        /// `None` for those of any contract.
        contract: Option<Fr>,
    },
}

/// One log of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Log<'a> {
    /// Its place among the transaction's logs of its kind.
    pub index: usize,
    /// The contract that emitted it. A private log does not tell.
    pub contract: Option<Fr>,
    /// What was emitted.
    pub fields: &'a [Fr],
}

impl Topic {
    /// The logs of a transaction that belong to this topic, in order.
    pub fn logs_in(self, effect: &TxEffect) -> impl Iterator<Item = Log<'_>> {
        filed(effect).filter_map(move |(topic, log)| (topic == self).then_some(log))
    }

    /// How many logs a transaction has of each topic.
    pub(crate) fn count_in(effect: &TxEffect) -> BTreeMap<Self, usize> {
        let mut counts = BTreeMap::new();
        filed(effect).for_each(|(topic, _)| *counts.entry(topic).or_default() += 1);
        counts
    }
}

/// Each log once for every topic that it belongs to.
fn filed(effect: &TxEffect) -> impl Iterator<Item = (Topic, Log<'_>)> {
    let private = effect.private_logs.iter().enumerate().map(|(index, fields)| {
        (Topic::Private { tag: fields.first().copied().unwrap_or_default() }, Log { index, contract: None, fields })
    });
    let public = effect.public_logs.iter().enumerate().flat_map(|(index, log)| {
        let log = Log { index, contract: Some(log.contract_address), fields: &log.fields };
        let tags = log.fields.first().copied().map(Some).into_iter().chain([None]);
        tags.flat_map(move |tag| [log.contract, None].map(|contract| (Topic::Public { contract, tag }, log)))
    });
    let classes = effect.contract_class_logs.iter().enumerate().flat_map(|(index, log)| {
        let log = Log { index, contract: Some(log.contract_address), fields: &log.fields };
        [log.contract, None].map(|contract| (Topic::Class { contract }, log))
    });
    private.chain(public).chain(classes)
}

#[cfg(test)]
mod tests {
    use ollin_protocol::blob::PublicLog;

    use super::*;

    #[test]
    fn a_public_log_is_found_once_by_its_contract_its_tag_both_and_neither() {
        let [one, two] = [1, 2].map(Fr::from_u64);
        let logs = [(one, vec![one]), (one, vec![]), (two, vec![one, two]), (one, vec![two])];
        let public_logs = logs.map(|(contract_address, fields)| PublicLog { contract_address, fields }).to_vec();
        let effect = TxEffect { public_logs, private_logs: vec![vec![one]], ..TxEffect::default() };
        let found = |contract, tag| Topic::Public { contract, tag }.logs_in(&effect).map(|log| log.index).collect::<Vec<_>>();
        assert_eq!(found(None, None), [0, 1, 2, 3]);
        assert_eq!(found(Some(one), None), [0, 1, 3]);
        assert_eq!(found(None, Some(one)), [0, 2]);
        assert_eq!(found(Some(one), Some(two)), [3]);
    }
}
