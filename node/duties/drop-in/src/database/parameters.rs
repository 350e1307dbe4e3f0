//! Parses the text parameters of an SQL statement into validated types.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use alloy_primitives::Address;
use bytes::Bytes;
use ollin_consensus::{Duty, DutyKind, HolderToken, NodeId};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{BlockIndex, Slot};

use super::column::DutyColumn;
use super::error::SqlError;
use crate::claim_service::{HeldDuty, InsertRequest};

const ADDRESS: &str = "0x and 40 hexadecimal digits";
const INDEX: (DutyColumn, &str) = (DutyColumn::BlockIndex, "0 to 2^31-1 for a block, and -1 for every other duty");
const DUTY_TYPE: (DutyColumn, &str) = (
    DutyColumn::DutyType,
    "BLOCK_PROPOSAL, CHECKPOINT_PROPOSAL, ATTESTATION, ATTESTATIONS_AND_SIGNERS, GOVERNANCE_VOTE or SLASHING_VOTE",
);

/// A reader that parses a statement's parameters by the columns that they belong to. Its errors never include a parameter's value.
pub(super) struct ParameterReader<'a> {
    map: &'a ParameterMap,
    values: &'a [Option<Bytes>],
}

/// The number of a statement's parameters, and the columns of those that Ollin reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ParameterMap {
    count: usize,
    indexes: BTreeMap<DutyColumn, usize>,
}

/// The parsed parameters of an official node's `INSERT`.
#[derive(Debug)]
pub(super) struct InsertParameters {
    pub(super) rollup: Address,
    pub(super) insert: InsertRequest,
    /// The block number and, for official nodes of versions 5 and 6, the checkpoint number. They are echoed in the result row,
    /// but do not identify the duty.
    pub(super) numbers: BTreeMap<DutyColumn, u64>,
}

impl ParameterMap {
    pub(super) const fn new(count: usize) -> Self {
        Self { count, indexes: BTreeMap::new() }
    }

    pub(super) const fn count(&self) -> usize {
        self.count
    }

    /// Returns the position of the column's parameter among the bound values.
    pub(super) fn index_of(&self, column: DutyColumn) -> Option<usize> {
        self.indexes.get(&column).copied()
    }

    /// Records the position of the column's parameter. Returns false if the column or the position is already taken.
    pub(super) fn assign(&mut self, column: DutyColumn, index: usize) -> bool {
        let is_free = self.indexes.iter().all(|(other, taken)| *other != column && *taken != index);
        self.indexes.extend(is_free.then_some((column, index)));
        is_free
    }
}

impl<'a> ParameterReader<'a> {
    pub(super) const fn new(map: &'a ParameterMap, values: &'a [Option<Bytes>]) -> Self {
        Self { map, values }
    }

    pub(super) fn insert(&self) -> Result<InsertParameters, SqlError> {
        let HeldDuty { rollup, duty, token } = self.held()?;
        let numbers = [DutyColumn::BlockNumber, DutyColumn::CheckpointNumber]
            .into_iter()
            .filter(|column| self.map.index_of(*column).is_some())
            .map(|column| self.number(column).map(|number| (column, number)))
            .collect::<Result<_, _>>()?;
        let hash = self.parse((DutyColumn::MessageHash, "0x and 64 hexadecimal digits"), hexadecimal)?;
        Ok(InsertParameters { rollup, insert: InsertRequest { duty, hash, node: self.node()?, token, login: None }, numbers })
    }

    pub(super) fn held(&self) -> Result<HeldDuty, SqlError> {
        let (rollup, attester) = (self.rollup()?, self.parse((DutyColumn::Attester, ADDRESS), hexadecimal)?);
        let slot = Slot::new(self.number(DutyColumn::Slot)?);
        let kind = kind(self.parse(DUTY_TYPE, Some)?, self.parse(INDEX, |text| text.parse().ok())?)?;
        Ok(HeldDuty { rollup, duty: Duty { slot, kind, attester }, token: self.token()? })
    }

    /// Parses the signature parameter. Text that is not a well-formed signature yields `None`, and is treated like a wrong
    /// signature.
    pub(super) fn signature(&self) -> Result<Option<Signature>, SqlError> {
        self.parse((DutyColumn::Signature, "text"), |text| Some(hexadecimal(text)))
    }

    pub(super) fn rollup(&self) -> Result<Address, SqlError> {
        self.parse((DutyColumn::Rollup, ADDRESS), hexadecimal)
    }

    pub(super) fn node(&self) -> Result<NodeId, SqlError> {
        self.parse((DutyColumn::NodeId, "1 to 255 bytes without control characters"), |text| text.to_owned().try_into().ok())
    }

    /// Returns the age from which a node deletes its stuck duties, which is also the period of that statement. It is the only
    /// parameter besides the node's id. Any other form yields `None`, because the statement must not fail for it.
    pub(super) fn cleanup_period(&self) -> Option<Duration> {
        let [first, second] = self.values else { return None };
        let value = if self.map.index_of(DutyColumn::NodeId) == Some(0) { second } else { first };
        str::from_utf8(value.as_ref()?).ok()?.parse().ok().filter(|ms| *ms > 0).map(Duration::from_millis)
    }

    fn token(&self) -> Result<HolderToken, SqlError> {
        self.parse((DutyColumn::LockToken, "1 to 64 bytes without control characters"), |text| text.to_owned().try_into().ok())
    }

    fn number(&self, column: DutyColumn) -> Result<u64, SqlError> {
        self.parse((column, "a number from 0 to 2^63-1"), |text| text.parse::<i64>().ok()?.try_into().ok())
    }

    fn parse<T>(&self, expected: (DutyColumn, &'static str), read: impl FnOnce(&'a str) -> Option<T>) -> Result<T, SqlError> {
        let value = self.map.index_of(expected.0).and_then(|index| self.values.get(index)?.as_ref());
        value.and_then(|value| str::from_utf8(value).ok()).and_then(read).ok_or_else(|| wrong(expected))
    }
}

fn kind(name: &str, index: i32) -> Result<DutyKind, SqlError> {
    let kind = DutyKind::from_official_name(name).ok_or_else(|| wrong(DUTY_TYPE))?;
    if kind.is_block() {
        return Ok(DutyKind::BlockProposal { index: BlockIndex::new(index.try_into().map_err(|_| wrong(INDEX))?) });
    }
    if index == -1 { Ok(kind) } else { Err(wrong(INDEX)) }
}

fn hexadecimal<T: FromStr>(text: &str) -> Option<T> {
    text.parse().ok().filter(|_| text.starts_with("0x"))
}

fn wrong((column, rule): (DutyColumn, &'static str)) -> SqlError {
    SqlError::Parameter { column: column.name(), rule }
}
