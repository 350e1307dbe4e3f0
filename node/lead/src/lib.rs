//! Who should lead. Raft decides who does, and `ollin-consensus` has the levers; nothing here is a rule of safety.
//!
//! - [`Reports`]: replicas tell each other their readings, and the log gets an ordering of the voters from them.
//! - [`fitness`]: from readings to classes, and from classes to a decision. Pure.
//! - [`Lead`]: the loop that reads, decides, takes operators' orders and waits for a safe moment in the slot.
//! - [`TimerProfile`], [`check_timers`]: whether Raft's timers fit network and disk.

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
