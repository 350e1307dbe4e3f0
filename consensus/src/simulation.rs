//! A deterministic simulation that runs several replicas on one thread. It provides a seeded executor, a simulated clock, and a
//! disk that loses unsynced writes in a crash.
//!
//! A [`SimulatedWorld`] runs one task at a time, in an order drawn from its seed, and advances its clock only when no task can
//! run. Every task belongs to a [`ProcessId`], which the tasks that it spawns inherit. A whole process can therefore be killed or
//! paused, as an operating system would do. Nothing runs in parallel, and nothing reads the real clock.

mod anchor;
mod digest;
mod disk;
mod standalone;
mod stored_state;
mod task;
mod timer;
mod world;

pub use anchor::MemoryAnchor;
pub use digest::StateDigest;
pub use disk::{DiskImage, MemoryDisk, SyncTimes};
pub use standalone::StandaloneState;
pub use stored_state::{FrameAssertions, StoredState, StoredStateError};
pub use task::Joined;
pub use timer::SimulatedSleep;
pub use world::{Livelock, ProcessId, SimulatedWorld};
