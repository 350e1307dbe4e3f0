//! Decides which replica should lead, and moves leadership to it. Raft still elects the leader, and `ollin-consensus` performs
//! the transfer. No safety rule depends on this crate.
//!
//! An automatic hand-over takes these steps:
//!
//! 1. Each replica measures its own health and sends it to the others. [`Reports`] collects these reports and gives the signing
//!    log a ranking of the voters.
//! 2. [`fitness`] turns each report into a fitness class, and the classes into a decision to stay or to hand over. It is pure.
//! 3. [`Lead`], the main loop, waits for a safe moment in the slot and then starts the transfer.
//!
//! An operator's request to transfer or drain reaches the same loop through a [`LeadHandle`]. [`TimerProfile`] and
//! [`check_timers`] check that Raft's timers suit the network and the disk.

mod ask;
mod chain;
pub mod fitness;
#[cfg(test)]
mod fuzz;
mod handle;
mod lead;
mod leader_history;
mod measure;
mod readings;
mod reports;
mod safe_point;
pub mod signers;
mod stragglers;
mod timers;

pub use ask::{Answer, Ask};
pub use chain::Chain;
pub use handle::LeadHandle;
pub use lead::{Lead, LeadParts};
pub use leader_history::LeaderHistory;
pub use measure::{TimersMisfit, check_timers};
pub use reports::{Peer, Reports};
pub use stragglers::{Shortfall, Stragglers};
pub use timers::TimerProfile;
