//! Converts rows of the official HA signer's table into an interchange file.
//!
//! A row stores the *message hash*. Depending on the release and the kind of duty, the signing root is either that hash or its
//! EIP-191 hash. The row's duty is bound to whichever of the two makes the row's signature recover to its attester.
//!
//! A row that is still in status `signing`, or whose signature matches neither root, binds no duty. Only the stop line protects
//! such a row, because nothing new is signed at or below its slot.
//!
//! Source: npm @aztec/validator-ha-signer 4.1.2, `src/db/schema.ts`; @aztec/validator-client 4.1.2,
//! `src/key_store/ha_key_store.ts`.

#[cfg(test)]
mod fuzz;

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use alloy_primitives::{Address, B256};
use ollin_guard::interchange::{Interchange, InterchangeError};
use ollin_guard::{Duty, DutyKind};
use ollin_protocol::signature::{Signature, eip191, recover};
use ollin_protocol::units::{BlockIndex, SigningRoot, Slot};

/// One row of the official signers' PostgreSQL table `validator_duties`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OfficialDutyRow {
    pub(crate) validator_address: String,
    pub(crate) slot: i64,
    pub(crate) block_index: i32,
    pub(crate) duty_type: String,
    pub(crate) message_hash: String,
    pub(crate) signature: Option<String>,
}

/// The duties and stop lines of one rollup, read from the official nodes' PostgreSQL table `validator_duties`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OfficialDutyTable {
    pub(crate) rollup: Address,
    /// The address of each attester and its highest slot in the table. That slot becomes the attester's stop line.
    pub(crate) stop_lines: Vec<(String, i64)>,
    /// The rows of `validator_duties` to import. If there are more than `MAX_IMPORTED_DUTIES`, those with the highest slots are
    /// kept.
    pub(crate) rows: Vec<OfficialDutyRow>,
}

/// An error for a value in `validator_duties` that an official node never writes. It suggests that the table belongs to some
/// other program.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OfficialTableError {
    #[error("{column} is {found:?}, expected {expected}")]
    Field { column: &'static str, found: String, expected: &'static str },
    #[error(transparent)]
    Contents(#[from] InterchangeError),
}

impl OfficialDutyTable {
    /// Adds those of `attesters` that have no rows, and returns their number. Nodes delete their oldest rows first, so such an
    /// attester has signed nothing after the table's highest slot, which becomes its stop line.
    pub(crate) fn add_attesters(&mut self, attesters: &BTreeSet<Address>) -> usize {
        let with_rows = self.stop_lines.iter().filter_map(|(attester, _)| address(attester).ok()).collect();
        let highest = self.stop_lines.iter().map(|(_, slot)| *slot).max().unwrap_or_default();
        let without_rows = attesters - &with_rows;
        self.stop_lines.extend(without_rows.iter().map(|attester| (attester.to_string(), highest)));
        without_rows.len()
    }

    /// Converts the table into an interchange file. Also returns the number of rows whose signing root could not be established
    /// from a signature. The file binds no duty for those rows, but its stop lines still prevent signing in their slots.
    pub(crate) fn to_interchange(&self, chain_id: u64) -> Result<(Interchange, usize), OfficialTableError> {
        let mut lines = BTreeMap::new();
        for (attester, slot) in &self.stop_lines {
            lines.insert(address(attester)?, self::slot(*slot)?);
        }
        let mut duties = BTreeMap::new();
        for row in &self.rows {
            let duty = row.duty()?;
            duties.extend(row.root(duty.attester).map(|root| (duty, root)));
        }
        let unproven = self.rows.len().saturating_sub(duties.len());
        Ok((Interchange::handed_over(chain_id, self.rollup, &lines, duties)?, unproven))
    }
}

impl OfficialDutyRow {
    pub(crate) fn duty(&self) -> Result<Duty, OfficialTableError> {
        let kind = match (DutyKind::from_official_name(&self.duty_type), self.block_index) {
            (Some(kind), index) if kind.is_block() => {
                let expected = "a whole number, at least 0";
                let index = u64::try_from(index).map_err(|_| field("block_index_within_checkpoint", index, expected))?;
                DutyKind::BlockProposal { index: BlockIndex::new(index) }
            }
            (Some(kind), _) => kind,
            (None, _) => return Err(field("duty_type", &self.duty_type, "one of the six kinds of duty")),
        };
        Ok(Duty { attester: address(&self.validator_address)?, slot: slot(self.slot)?, kind })
    }

    /// Returns the signing root under which the row's signature recovers to the attester, if there is one.
    fn root(&self, attester: Address) -> Option<SigningRoot> {
        let hash = B256::from_str(&self.message_hash).ok()?;
        [SigningRoot::new(hash), eip191(hash)].into_iter().find(|root| self.signer(root) == Some(attester))
    }

    pub(crate) fn signer(&self, root: &SigningRoot) -> Option<Address> {
        let bytes = hex::decode(self.signature.as_ref()?.trim_start_matches("0x")).ok()?;
        recover(root, &Signature::from_rsv65(&bytes).ok()?).ok()
    }
}

pub(crate) fn field(column: &'static str, found: impl ToString, expected: &'static str) -> OfficialTableError {
    OfficialTableError::Field { column, found: found.to_string(), expected }
}

fn address(text: &str) -> Result<Address, OfficialTableError> {
    Address::from_str(text).map_err(|_| field("validator_address", text, "an address"))
}

fn slot(number: i64) -> Result<Slot, OfficialTableError> {
    u64::try_from(number).map(Slot::new).map_err(|_| field("slot", number, "a whole number, at least 0"))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test stops where it fails")]
mod tests {
    use std::assert_matches;

    use k256::ecdsa::SigningKey;

    use super::*;

    const ROLLUP: Address = Address::repeat_byte(0xcc);

    pub(crate) fn signed(duty_type: &str, slot: i64, hash: B256, root: SigningRoot) -> OfficialDutyRow {
        let key = SigningKey::from_slice(&[7; 32]).unwrap();
        let (signature, recovery) = key.sign_prehash_recoverable(root.get().as_slice());
        let mut bytes = signature.to_bytes().to_vec();
        bytes.push(27 + recovery.to_byte());
        let attester = Address::from_raw_public_key(&key.verifying_key().to_sec1_point(false).as_bytes()[1..]);
        OfficialDutyRow {
            validator_address: attester.to_string().to_lowercase(),
            slot,
            block_index: -1,
            duty_type: duty_type.to_owned(),
            message_hash: hash.to_string(),
            signature: Some(format!("0x{}", hex::encode(bytes))),
        }
    }

    fn table(rows: Vec<OfficialDutyRow>) -> OfficialDutyTable {
        let line = rows.iter().map(|row| row.slot).max().unwrap();
        OfficialDutyTable { rollup: ROLLUP, stop_lines: vec![(rows[0].validator_address.clone(), line)], rows }
    }

    #[test]
    fn signed_rows_convert_to_duties_whether_or_not_the_hash_was_eip191_prefixed() {
        let hash = B256::repeat_byte(3);
        let rows = vec![
            signed("ATTESTATION", 9, hash, eip191(hash)),
            OfficialDutyRow { block_index: 2, ..signed("BLOCK_PROPOSAL", 9, hash, SigningRoot::new(hash)) },
            signed("SLASHING_VOTE", 8, hash, SigningRoot::new(hash)),
        ];
        let (file, unproven) = table(rows).to_interchange(31337).unwrap();
        assert_eq!((file.duties().len(), unproven, file.stop_line()), (3, 0, Slot::new(9)));
        let kinds: Vec<DutyKind> = file.duties().keys().map(|duty| duty.kind).collect();
        assert!(kinds.contains(&DutyKind::BlockProposal { index: BlockIndex::new(2) }));
        let attester_entry = file.attesters().values().next().unwrap();
        assert!(attester_entry.released && attester_entry.stop_line == Slot::new(9), "its writers have no rights any more");
        assert_eq!(Interchange::parse(file.to_json().as_bytes()).unwrap(), file);
    }

    #[test]
    fn rows_without_a_valid_signature_are_not_imported_but_count_for_the_stop_line() {
        let (hash, other) = (B256::repeat_byte(3), B256::repeat_byte(4));
        let good = signed("ATTESTATION", 9, hash, eip191(hash));
        let unproven = [
            OfficialDutyRow { signature: None, slot: 12, ..good.clone() },
            OfficialDutyRow { message_hash: other.to_string(), slot: 11, ..good.clone() },
            signed("CHECKPOINT_PROPOSAL", 10, hash, eip191(*eip191(hash).get())),
            OfficialDutyRow { message_hash: "0x12".to_owned(), slot: 8, ..good.clone() },
        ];
        let (file, count) = table([vec![good], unproven.to_vec()].concat()).to_interchange(31337).unwrap();
        assert_eq!((file.duties().len(), count, file.stop_line()), (1, 4, Slot::new(12)));
    }

    #[test]
    fn an_official_duty_table_that_is_empty_or_has_a_malformed_row_is_rejected() {
        let good = signed("ATTESTATION", 9, B256::ZERO, eip191(B256::ZERO));
        let bad = [
            OfficialDutyRow { slot: -1, ..good.clone() },
            OfficialDutyRow { duty_type: "TXS".to_owned(), ..good.clone() },
            OfficialDutyRow { duty_type: "BLOCK_PROPOSAL".to_owned(), ..good.clone() },
            OfficialDutyRow { validator_address: "0x1".to_owned(), ..good.clone() },
        ];
        for row in bad {
            let refused = OfficialDutyTable { rows: vec![row.clone()], ..table(vec![good.clone()]) }.to_interchange(1);
            assert_matches!(refused, Err(OfficialTableError::Field { .. }), "{row:?}");
        }
        let empty = OfficialDutyTable { rollup: ROLLUP, stop_lines: Vec::new(), rows: Vec::new() }.to_interchange(1);
        assert_matches!(empty, Err(OfficialTableError::Contents(InterchangeError::NoAttesters)));
    }
}
