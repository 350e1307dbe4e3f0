//! What a contract prints for its author. Nothing on the chain depends on it.

use ollin_protocol::field::Fr;

use crate::memory::{Memory, Span};

/// By their numbers. Source: npm @aztec/foundation 4.1.2, `src/log/log-levels.ts`.
const LEVELS: [&str; 8] = ["silent", "fatal", "error", "warn", "info", "verbose", "debug", "trace"];
/// Cells that a log counts beside its message and fields, so that the room also bounds the number of empty logs.
const OWN_CELLS: usize = 16;

/// One `DEBUGLOG`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DebugLog {
    /// The contract that printed it.
    pub contract: Fr,
    /// The official name of its level.
    pub level: &'static str,
    /// A format string.
    pub message: Vec<u8>,
    /// The values for it.
    pub fields: Vec<Fr>,
}

/// The operands of the instruction.
#[derive(Debug)]
pub(crate) struct Print {
    pub(crate) addresses: [u32; 4],
    pub(crate) message_size: u32,
}

/// The logs of a call. They cost next to no gas, so they have a bound of their own.
pub(crate) struct Printed {
    pub(crate) logs: Vec<DebugLog>,
    pub(crate) room_cells: usize,
}

impl DebugLog {
    /// The room that it takes.
    pub const fn cells(&self) -> usize {
        OWN_CELLS + self.message.len() + self.fields.len()
    }
}

impl Printed {
    /// A log that is malformed or too long is left out: in a block it would not stop the call either.
    pub(crate) fn add(&mut self, contract: Fr, memory: &Memory, print: &Print) {
        let [level, message, fields, count] = print.addresses;
        let (Some(level), Ok(count)) = (LEVELS.get(memory.get(level).number.saturating_to::<usize>()), memory.get(count).u32())
        else {
            return;
        };
        let cells = (OWN_CELLS + print.message_size as usize).saturating_add(count as usize);
        let Some(room_cells) = self.room_cells.checked_sub(cells) else { return };
        let read = |start, size| Span { start, size }.addresses().map(|address| memory.get(address));
        let message = read(message, print.message_size).map(|cell| cell.number.byte(0)).collect();
        self.logs.push(DebugLog { contract, level, message, fields: read(fields, count).map(|cell| cell.untagged()).collect() });
        self.room_cells = room_cells;
    }
}
