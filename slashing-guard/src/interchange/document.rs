//! The format of the interchange file, which is JSON (version 2) with a checksum over all other fields.

use std::collections::BTreeMap;

use alloy_primitives::{Address, keccak256};
use ollin_units::{BlockIndex, DutyName, SigningRoot, Slot};
use serde::{Deserialize, Serialize};

use super::{ExportedAttester, Interchange, InterchangeError};
use crate::{Duty, Usage};

/// The value of the file's `format` field.
pub const FORMAT: &str = "ollin-interchange";

/// The only version of the interchange format that this build reads and writes.
pub const VERSION: u64 = 2;

/// The maximum size of an interchange file. A file with a hundred thousand duties has about a fifth of this size.
pub const MAX_BYTES: usize = 64 << 20;

/// The two fields that every version of the interchange file has. They are checked before the rest is parsed.
#[derive(Deserialize)]
struct InterchangeHeader {
    format: String,
    version: u64,
}

/// The JSON layout of an interchange file. The fields are written in this order, and the checksum depends on the order.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct InterchangeDocument {
    format: String,
    version: u64,
    chain_id: u64,
    rollup: Address,
    stop_line: Slot,
    attesters: Vec<AttesterLine>,
    duties: Vec<DutyLine>,
    /// The prefix `keccak256:` followed by the hash of the document, serialized as compact JSON with this field empty.
    checksum: String,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct AttesterLine {
    address: Address,
    usage: Option<Usage>,
    stop_line: Slot,
    released: bool,
    frozen: Option<DutyLine>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct DutyLine {
    attester: Address,
    slot: Slot,
    kind: DutyName,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    index: Option<BlockIndex>,
    root: SigningRoot,
}

impl Interchange {
    /// Serializes the file as indented JSON with a final newline. Equal contents give identical files.
    pub fn to_json(&self) -> String {
        let attester = |(address, attester_entry): (&Address, &ExportedAttester)| AttesterLine {
            address: *address,
            usage: attester_entry.usage,
            stop_line: attester_entry.stop_line,
            released: attester_entry.released,
            frozen: attester_entry.frozen.map(|(duty, root)| DutyLine::of(&duty, &root)),
        };
        let mut document = InterchangeDocument {
            format: FORMAT.to_owned(),
            version: VERSION,
            chain_id: self.chain_id,
            rollup: self.rollup,
            stop_line: self.stop_line(),
            attesters: self.attesters.iter().map(attester).collect(),
            duties: self.duties.iter().map(|(duty, root)| DutyLine::of(duty, root)).collect(),
            checksum: String::new(),
        };
        document.checksum = document.computed();
        let text = serde_json::to_string_pretty(&document).expect("numbers, texts and lists are JSON");
        text + "\n"
    }

    /// Parses a file that [`Interchange::to_json`] wrote. Differences in whitespace are ignored.
    ///
    /// # Errors
    /// [`InterchangeError`] for another format or version, a wrong checksum, or contents that no export can produce.
    pub fn parse(bytes: &[u8]) -> Result<Self, InterchangeError> {
        if bytes.len() > MAX_BYTES {
            return Err(InterchangeError::TooLarge { bytes: bytes.len() });
        }
        let InterchangeHeader { format, version } = serde_json::from_slice(bytes)?;
        if format != FORMAT {
            return Err(InterchangeError::Format { found: format });
        }
        if version != VERSION {
            return Err(InterchangeError::Version { found: version });
        }
        let mut document: InterchangeDocument = serde_json::from_slice(bytes)?;
        let found = std::mem::take(&mut document.checksum);
        let computed = document.computed();
        if found != computed {
            return Err(InterchangeError::Checksum { found, computed });
        }
        document.contents()
    }
}

impl InterchangeDocument {
    /// Computes the document's checksum. The `checksum` field must be empty when this is called.
    fn computed(&self) -> String {
        let bytes = serde_json::to_vec(self).expect("numbers, texts and lists are JSON");
        format!("keccak256:{}", keccak256(bytes))
    }

    fn contents(self) -> Result<Interchange, InterchangeError> {
        let mut attesters = BTreeMap::new();
        for AttesterLine { address, usage, stop_line, released, frozen } in self.attesters {
            let frozen = frozen.map(DutyLine::record).transpose()?;
            if attesters.insert(address, ExportedAttester { usage, stop_line, released, frozen }).is_some() {
                return Err(InterchangeError::RepeatedAttester { attester: address });
            }
        }
        let mut duties = BTreeMap::new();
        for line in self.duties {
            let (duty, root) = line.record()?;
            if duties.insert(duty, root).is_some() {
                return Err(InterchangeError::Repeated { duty });
            }
        }
        let interchange = Interchange { chain_id: self.chain_id, rollup: self.rollup, attesters, duties };
        interchange.check()?;
        let (found, computed) = (self.stop_line, interchange.stop_line());
        if found != computed {
            return Err(InterchangeError::StopLine { found, computed });
        }
        Ok(interchange)
    }
}

impl DutyLine {
    fn of(duty: &Duty, root: &SigningRoot) -> Self {
        Self { attester: duty.attester, slot: duty.slot, kind: duty.kind.name(), index: duty.kind.block_index(), root: *root }
    }

    fn record(self) -> Result<(Duty, SigningRoot), InterchangeError> {
        let wrong_index = InterchangeError::Index { kind: self.kind, indexed: self.index.is_some() };
        let kind = self.kind.with_index(self.index).ok_or(wrong_index)?;
        Ok((Duty { slot: self.slot, kind, attester: self.attester }, self.root))
    }
}
