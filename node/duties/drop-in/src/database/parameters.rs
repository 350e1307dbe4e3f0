//! Parses the text parameters of an SQL statement into validated types.

use std::str::FromStr;

use alloy_primitives::Address;
use bytes::Bytes;
use ollin_consensus::{Duty, DutyKind, HolderToken, NodeId};
use ollin_protocol::official::Family;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{BlockIndex, Slot};

use super::error::SqlError;
use crate::signing_service::InsertRequest;

const ADDRESS: &str = "0x and 40 hexadecimal digits";
const INDEX: (&str, &str) = ("block_index_within_checkpoint", "0 to 2^31-1 for a block, and -1 for every other duty");
const DUTY_TYPE: (&str, &str) =
    ("duty_type", "BLOCK_PROPOSAL, CHECKPOINT_PROPOSAL, ATTESTATION, ATTESTATIONS_AND_SIGNERS, GOVERNANCE_VOTE or SLASHING_VOTE");

/// A reader that parses a statement's parameters in order. Its errors never include a parameter's value.
pub(super) struct ParameterReader<'a>(std::slice::Iter<'a, Option<Bytes>>);

/// The parsed parameters of an official node's `INSERT`.
#[derive(Debug)]
pub(super) struct InsertParameters {
    pub(super) rollup: Address,
    pub(super) insert: InsertRequest,
    /// The block number and, for official nodes of versions 5 and 6, the checkpoint number. They are echoed in the result row,
    /// but do not identify the duty.
    pub(super) numbers: Vec<u64>,
}

/// The parameters with which an `UPDATE` or a `DELETE` identifies a duty and the node's lock on it.
pub(super) struct HeldDutyParameters {
    pub(super) rollup: Address,
    pub(super) duty: Duty,
    pub(super) token: HolderToken,
}

impl<'a> ParameterReader<'a> {
    pub(super) fn new(values: &'a [Option<Bytes>]) -> Self {
        Self(values.iter())
    }

    pub(super) fn insert(mut self, family: Family) -> Result<InsertParameters, SqlError> {
        let (rollup, attester, slot) = self.rollup_attester_and_slot()?;
        let mut numbers = vec![self.number("block_number")?];
        if family == Family::V5 {
            numbers.push(self.number("checkpoint_number")?);
        }
        let index = self.next(INDEX, |text| text.parse().ok())?;
        let duty = Duty { slot, kind: kind(self.next(DUTY_TYPE, Some)?, index)?, attester };
        let hash = self.next(("message_hash", "0x and 64 hexadecimal digits"), hexadecimal)?;
        Ok(InsertParameters {
            rollup,
            insert: InsertRequest { duty, hash, node: self.node()?, token: self.token()?, login: None },
            numbers,
        })
    }

    pub(super) fn held(mut self) -> Result<HeldDutyParameters, SqlError> {
        let (rollup, attester, slot) = self.rollup_attester_and_slot()?;
        let kind = kind(self.next(DUTY_TYPE, Some)?, self.next(INDEX, |text| text.parse().ok())?)?;
        Ok(HeldDutyParameters { rollup, duty: Duty { slot, kind, attester }, token: self.token()? })
    }

    /// Parses the signature parameter. Text that is not a well-formed signature yields `None`, and is treated like a wrong
    /// signature.
    pub(super) fn signature(&mut self) -> Result<Option<Signature>, SqlError> {
        self.next(("signature", "text"), |text| Some(hexadecimal(text)))
    }

    pub(super) fn rollup(&mut self) -> Result<Address, SqlError> {
        self.next(("rollup_address", ADDRESS), hexadecimal)
    }

    pub(super) fn node(&mut self) -> Result<NodeId, SqlError> {
        self.next(("node_id", "1 to 255 bytes without control characters"), |text| text.to_owned().try_into().ok())
    }

    fn token(&mut self) -> Result<HolderToken, SqlError> {
        self.next(("lock_token", "1 to 64 bytes without control characters"), |text| text.to_owned().try_into().ok())
    }

    fn rollup_attester_and_slot(&mut self) -> Result<(Address, Address, Slot), SqlError> {
        Ok((self.rollup()?, self.next(("validator_address", ADDRESS), hexadecimal)?, Slot::new(self.number("slot")?)))
    }

    fn number(&mut self, column: &'static str) -> Result<u64, SqlError> {
        self.next((column, "a number from 0 to 2^63-1"), |text| text.parse::<i64>().ok()?.try_into().ok())
    }

    fn next<T>(
        &mut self,
        expected: (&'static str, &'static str),
        read: impl FnOnce(&'a str) -> Option<T>,
    ) -> Result<T, SqlError> {
        self.0.next().and_then(|value| str::from_utf8(value.as_ref()?).ok()).and_then(read).ok_or(wrong(expected))
    }
}

/// Returns the value that official nodes use for this kind of duty in the `duty_type` column.
pub(super) const fn duty_type(kind: DutyKind) -> &'static str {
    match kind {
        DutyKind::BlockProposal { .. } => "BLOCK_PROPOSAL",
        DutyKind::CheckpointProposal => "CHECKPOINT_PROPOSAL",
        DutyKind::Attestation => "ATTESTATION",
        DutyKind::AttestationsAndSigners => "ATTESTATIONS_AND_SIGNERS",
        DutyKind::GovernanceVote => "GOVERNANCE_VOTE",
        DutyKind::SlashingVote => "SLASHING_VOTE",
    }
}

fn kind(name: &str, index: i32) -> Result<DutyKind, SqlError> {
    let block = DutyKind::BlockProposal { index: BlockIndex::new(index.unsigned_abs().into()) };
    let kinds = [
        block,
        DutyKind::CheckpointProposal,
        DutyKind::Attestation,
        DutyKind::AttestationsAndSigners,
        DutyKind::GovernanceVote,
        DutyKind::SlashingVote,
    ];
    let kind = kinds.into_iter().find(|kind| duty_type(*kind) == name).ok_or(wrong(DUTY_TYPE))?;
    let fits = if kind == block { index >= 0 } else { index == -1 };
    if fits { Ok(kind) } else { Err(wrong(INDEX)) }
}

fn hexadecimal<T: FromStr>(text: &str) -> Option<T> {
    text.parse().ok().filter(|_| text.starts_with("0x"))
}

const fn wrong((column, rule): (&'static str, &'static str)) -> SqlError {
    SqlError::Parameter { column, rule }
}
