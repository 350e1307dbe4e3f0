//! Tests the oracles on outlet records that were deliberately altered. Each alteration must be caught, and the unaltered run must
//! pass.

mod binary;
mod chain;
mod gossip;
mod record;
mod run;
mod transaction;
mod wake;
