//! The parts of the simulation that belong to drop-in mode.
//!
//! The replicas run the real signing log, verified clock, leader policy and claim service. The nodes reach them through the
//! companion's real router. Two official nodes with different logins state the same id and race for the duties. An operator adds
//! rollups and keys and releases a key, and another signer may be using those keys.

mod builder;
mod command;
mod companion;
mod endpoints;
mod erratic_node;
mod keys;
mod node;
mod other_signer;
mod plan;
mod proposal_stop;
mod punctual_node;
mod replica;
pub(super) mod rollup;
#[cfg(test)]
mod scripts;

pub use command::OperatorCommand;
pub(super) use endpoints::{ENDPOINT_COUNT, SimulatedEndpoints};
pub use endpoints::{EndpointFault, EndpointSelection};
pub(super) use keys::{LEAVING_KEY, NEW_KEYS};
pub(super) use other_signer::first_checkpoint_time;
pub(super) use replica::SigningReplicas;
pub use rollup::RollupSchedules;

/// Returns one of `among`, as chosen by the seed.
fn pick<T: Clone>(among: &[T]) -> Option<T> {
    among.get(usize::try_from(super::network::world().below(among.len() as u64)).ok()?).cloned()
}
