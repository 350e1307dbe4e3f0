//! An `LD_PRELOAD` library for testing how a replica handles disk faults. It records every change in the watched directories in a
//! journal file, and can make one call fail.
//!
//! Three environment variables configure it:
//!
//! - `FAULTY_DISK_ROOTS`: the watched directories, as `NAME=PATH`, separated by colons. Calls on other paths pass through
//!   unchanged.
//! - `FAULTY_DISK_JOURNAL`: the file that every change is appended to. The `journal` module describes its format.
//! - `FAULTY_DISK_FAULT`: the one call that fails, as `PREFIX:OPERATION:FILE:NUMBER:FAULT`. Among the calls with this operation
//!   on this kind of file below `PREFIX` (`NAME/directory/`), call number `NUMBER` fails, counting from 0.
//!
//! A write takes these steps:
//!
//! 1. The program calls `write`, which the dynamic linker resolves to the replacement in `calls`.
//! 2. The `Interposer` checks whether the descriptor belongs to a watched file. If not, the call goes straight to the kernel.
//! 3. The configured `InjectedDiskFault` decides whether this call fails, or writes only half of its bytes.
//! 4. The write is made, and a `JournalRecord` with its outcome and bytes is appended to the journal.
//!
//! Each call is made and recorded under one lock, so the journal lists the changes in the order in which they happened. The
//! library makes raw system calls and never calls the symbols that it replaces.
//!
//! Access that bypasses those symbols is not recorded. This covers `stdio` streams (RocksDB's own text log) and memory maps,
//! through which a replica writes nothing.

mod calls;
mod fault;
mod journal;
mod kind;
mod layer;
