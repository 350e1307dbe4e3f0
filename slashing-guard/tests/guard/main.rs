//! Tests of the guard's public API. Some apply hand-written sequences of commands, and others apply random sequences and compare
//! the replies with those of a simple reference implementation.

mod batch;
mod claim;
mod entry;
mod fixture;
mod limit;
mod line;
mod model;
mod property;
mod roster;
mod snapshot;
