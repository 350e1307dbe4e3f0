//! The oracles, one file per invariant. Each is a pure function that takes the evidence of a run and returns the violations.

mod gossip_in_window;
mod gossip_released;
mod no_news_after_wake;
mod one_attempt;
mod one_builder;
mod one_root;
mod write_ahead;

pub use gossip_in_window::gossip_in_window;
pub use gossip_released::gossip_released;
pub use no_news_after_wake::no_news_after_wake;
pub use one_attempt::{claimed_checkpoints, one_attempt};
pub use one_builder::{NodeSignature, one_builder};
pub use one_root::one_root;
pub use write_ahead::write_ahead;
