//! Parses the lines of an outlet record. Each line is a JSON object whose `outlet` field gives its type.

use alloy_primitives::{Address, B256, FixedBytes};
use ollin_guard::{Duty, DutyKind};
use ollin_protocol::units::{BlockIndex, ReplicaId, SigningRoot, Slot};
use serde::Deserialize;

use crate::{AttemptKey, DutyKey, Emitted, EmittedSignature, EmittedTransaction};

#[derive(Debug, thiserror::Error)]
pub enum OutletLineError {
    /// The line is not JSON or does not have the expected fields.
    #[error("not an outlet line")]
    Json(#[from] serde_json::Error),
    /// The line describes a block proposal but has no block index.
    #[error("a block proposal needs an index")]
    IndexMissing,
    /// The line has a block index but its duty is not a block proposal.
    #[error("only a block proposal has an index, found {index}")]
    IndexUnexpected { index: u64 },
}

#[derive(Debug)]
pub(crate) struct OutletLine {
    pub(crate) time_ms: u64,
    pub(crate) replica: ReplicaId,
    pub(crate) event: OutletEvent,
}

/// The kind of event that a line records.
#[derive(Debug)]
pub(crate) enum OutletEvent {
    /// A signature left the keystore, or a transaction was sent to L1.
    Emitted(Emitted),
    /// A signature was published or forwarded on the p2p network.
    Gossiped(EmittedSignature),
    /// An L1 transaction was signed for an official node. It has no attempt in the log, so the oracles leave it out.
    NodeTransaction,
}

#[derive(Deserialize)]
#[serde(tag = "outlet", rename_all = "snake_case")]
enum WireLine {
    Keystore(WireSignature),
    Gossip(WireSignature),
    L1(WireTransaction),
    NodeTransaction { time_ms: u64, replica: u64 },
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WireSignature {
    time_ms: u64,
    replica: u64,
    chain_id: u64,
    rollup: Address,
    attester: Address,
    kind: WireKind,
    #[serde(deserialize_with = "Option::deserialize")]
    index: Option<u64>,
    slot: u64,
    root: B256,
    signature: FixedBytes<65>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WireTransaction {
    time_ms: u64,
    replica: u64,
    chain_id: u64,
    rollup: Address,
    publisher: Address,
    nonce: u64,
    attempt: u32,
    slot: u64,
    transaction: B256,
    content: Option<B256>,
    // Naming a deserializer makes serde reject a missing field instead of reading it as `None`.
    #[serde(deserialize_with = "Option::deserialize")]
    root: Option<B256>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
enum WireKind {
    BlockProposal,
    CheckpointProposal,
    Attestation,
    AttestationsAndSigners,
    GovernanceVote,
    SlashingVote,
}

impl OutletLine {
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, OutletLineError> {
        match serde_json::from_slice(bytes)? {
            WireLine::Keystore(wire) => wire.parse(|signature| OutletEvent::Emitted(Emitted::Signature(signature))),
            WireLine::Gossip(wire) => wire.parse(OutletEvent::Gossiped),
            WireLine::L1(wire) => Ok(wire.parse()),
            WireLine::NodeTransaction { time_ms, replica } => {
                Ok(Self { time_ms, replica: ReplicaId::new(replica), event: OutletEvent::NodeTransaction })
            }
        }
    }
}

impl WireSignature {
    fn parse(self, event_of: fn(EmittedSignature) -> OutletEvent) -> Result<OutletLine, OutletLineError> {
        let kind = self.kind.with_index(self.index)?;
        let duty = Duty { attester: self.attester, slot: Slot::new(self.slot), kind };
        let key = DutyKey { chain_id: self.chain_id, rollup: self.rollup, duty };
        let event = event_of(EmittedSignature { key, root: SigningRoot::new(self.root), bytes: self.signature });
        Ok(OutletLine { time_ms: self.time_ms, replica: ReplicaId::new(self.replica), event })
    }
}

impl WireTransaction {
    fn parse(self) -> OutletLine {
        let Self { chain_id, publisher, nonce, attempt: number, .. } = self;
        let emitted = Emitted::Transaction(EmittedTransaction {
            attempt: AttemptKey { chain_id, publisher, nonce, number },
            rollup: self.rollup,
            slot: Slot::new(self.slot),
            hash: self.transaction,
            content: self.content.unwrap_or(self.transaction),
            root: self.root.map(SigningRoot::new),
        });
        OutletLine { time_ms: self.time_ms, replica: ReplicaId::new(self.replica), event: OutletEvent::Emitted(emitted) }
    }
}

impl WireKind {
    fn with_index(self, index: Option<u64>) -> Result<DutyKind, OutletLineError> {
        let kind = match (self, index) {
            (Self::BlockProposal, None) => return Err(OutletLineError::IndexMissing),
            (Self::BlockProposal, Some(index)) => {
                return Ok(DutyKind::BlockProposal { index: BlockIndex::new(index) });
            }
            (_, Some(index)) => return Err(OutletLineError::IndexUnexpected { index }),
            (Self::CheckpointProposal, None) => DutyKind::CheckpointProposal,
            (Self::Attestation, None) => DutyKind::Attestation,
            (Self::AttestationsAndSigners, None) => DutyKind::AttestationsAndSigners,
            (Self::GovernanceVote, None) => DutyKind::GovernanceVote,
            (Self::SlashingVote, None) => DutyKind::SlashingVote,
        };
        Ok(kind)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    const SIGNATURE: &str = r#"{"time_ms":5,"replica":2,"outlet":"keystore","chain_id":31337,
        "rollup":"0x7777777777777777777777777777777777777777","attester":"0xa1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1",
        "kind":"block_proposal","index":0,"slot":7,
        "root":"0x0101010101010101010101010101010101010101010101010101010101010101","signature":"0xSIG"}"#;
    const TRANSACTION: &str = r#"{"time_ms":6,"replica":2,"outlet":"l1","chain_id":31337,
        "rollup":"0x7777777777777777777777777777777777777777","publisher":"0xb0b0b0b0b0b0b0b0b0b0b0b0b0b0b0b0b0b0b0b0",
        "nonce":3,"attempt":1,"slot":7,
        "transaction":"0x0202020202020202020202020202020202020202020202020202020202020202","root":null}"#;

    fn signature() -> String {
        SIGNATURE.replace("SIG", &"11".repeat(65))
    }

    fn parse(line: &str) -> Result<OutletLine, OutletLineError> {
        OutletLine::parse(line.as_bytes())
    }

    #[test]
    fn keystore_gossip_and_l1_lines_of_an_outlet_record_are_parsed() {
        let line = parse(&signature()).unwrap();
        let OutletEvent::Emitted(Emitted::Signature(released)) = line.event else { panic!("no signature") };
        assert_eq!((line.time_ms, line.replica, released.key.duty.slot), (5, ReplicaId::new(2), Slot::new(7)));
        assert_eq!(released.key.duty.kind, DutyKind::BlockProposal { index: BlockIndex::new(0) });
        let gossip = parse(&signature().replace("keystore", "gossip")).unwrap();
        assert_matches!(gossip.event, OutletEvent::Gossiped(gossiped) if gossiped == released);
        let OutletEvent::Emitted(Emitted::Transaction(transaction)) = parse(TRANSACTION).unwrap().event else {
            panic!("no transaction")
        };
        assert_eq!((transaction.attempt.nonce, transaction.attempt.number, transaction.root), (3, 1, None));
    }

    #[test]
    fn an_outlet_line_with_an_unknown_field_outlet_or_duty_kind_is_rejected() {
        for (from, to) in [(r#""slot":7"#, r#""slot":7,"extra":1"#), ("keystore", "email"), ("block_proposal", "proposal")] {
            assert_matches!(parse(&signature().replace(from, to)), Err(OutletLineError::Json(_)), "{to}");
        }
        assert!(parse(&TRANSACTION.replace(r#""slot":7"#, r#""slot":7,"extra":1"#)).is_err());
    }

    #[test]
    fn an_outlet_line_that_omits_a_nullable_field_is_rejected() {
        assert_matches!(parse(&signature().replace(r#""index":0,"#, "")), Err(OutletLineError::Json(_)));
        assert_matches!(parse(&TRANSACTION.replace(r#","root":null"#, "")), Err(OutletLineError::Json(_)));
    }

    #[test]
    fn an_outlet_line_needs_a_block_index_for_a_block_proposal_and_rejects_one_otherwise() {
        assert_matches!(parse(&signature().replace(r#""index":0"#, r#""index":null"#)), Err(OutletLineError::IndexMissing));
        let attestation = signature().replace("block_proposal", "attestation");
        assert_matches!(parse(&attestation), Err(OutletLineError::IndexUnexpected { index: 0 }));
    }

    #[test]
    fn an_outlet_line_with_a_64_byte_signature_is_rejected() {
        assert!(parse(&SIGNATURE.replace("SIG", &"11".repeat(64))).is_err());
    }
}
