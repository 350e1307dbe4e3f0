//! Collects the debug logs that contracts print for their developers. The logs have no effect on the chain.

use ollin_protocol::field::Fr;

use crate::memory::{CallMemory, Span};

/// The names of the log levels, indexed by level number. Source: npm @aztec/foundation 4.1.2, `src/log/log-levels.ts`.
const LEVELS: [&str; 8] = ["silent", "fatal", "error", "warn", "info", "verbose", "debug", "trace"];
/// The number of memory cells that each debug log counts towards the size limit for debug logs, in addition to its message and
/// fields. Without this overhead, a call could print any number of empty logs.
const LOG_OVERHEAD_CELLS: usize = 16;

/// The output of one `DEBUGLOG` instruction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DebugLog {
    pub contract: Fr,
    /// The log level, by the name that the official node uses.
    pub level: &'static str,
    /// The message, as a format string with placeholders for `fields`.
    pub message: Vec<u8>,
    /// The values to insert into the format string `message`.
    pub fields: Vec<Fr>,
}

#[derive(Debug)]
pub(crate) struct DebugLogOperands {
    pub(crate) addresses: [u32; 4],
    pub(crate) message_size: u32,
}

/// The debug logs collected during a call. Logging costs almost no gas, so the logs have a separate size limit, counted in memory
/// cells.
pub(crate) struct DebugLogBuffer {
    pub(crate) logs: Vec<DebugLog>,
    pub(crate) remaining_cells: usize,
}

impl DebugLog {
    /// Returns the number of memory cells that this log counts for against the size limit for debug logs.
    pub const fn cells(&self) -> usize {
        LOG_OVERHEAD_CELLS + self.message.len() + self.fields.len()
    }
}

impl DebugLogBuffer {
    /// Reads a debug log from `memory` and stores it. A malformed or oversized log is silently skipped. Block execution ignores
    /// debug logs, so a bad log must not stop the call in a simulation either.
    pub(crate) fn add(&mut self, contract: Fr, memory: &CallMemory, print: &DebugLogOperands) {
        let [level, message, fields, count] = print.addresses;
        let (Some(level), Ok(count)) = (LEVELS.get(memory.get(level).number.saturating_to::<usize>()), memory.get(count).u32())
        else {
            return;
        };
        let cells = (LOG_OVERHEAD_CELLS + print.message_size as usize).saturating_add(count as usize);
        let Some(room_cells) = self.remaining_cells.checked_sub(cells) else { return };
        let read = |start, size| Span { start, size }.addresses().map(|address| memory.get(address));
        let message = read(message, print.message_size).map(|cell| cell.number.byte(0)).collect();
        self.logs.push(DebugLog { contract, level, message, fields: read(fields, count).map(|cell| cell.untagged()).collect() });
        self.remaining_cells = room_cells;
    }
}
