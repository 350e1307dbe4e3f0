//! The parts of the simulation that belong to drop-in mode.
//!
//! The replicas run the real signing log, verified clock and leader policy, and the ports' checks of availability.
//! Two official nodes with different logins state
//! the same id and race for the duties, through companions that retry at other replicas. An operator adds rollups and keys and
//! releases a key, and another signer may be using those keys.

mod command;
mod endpoints;
mod nodes;
mod other_signer;
mod plan;
mod punctual_node;
mod replica;
pub(super) mod rollup;
#[cfg(test)]
mod scripts;

use alloy_primitives::Address;

pub use command::OperatorCommand;
pub(super) use endpoints::{ENDPOINT_COUNT, SimulatedEndpoints};
pub use endpoints::{EndpointFault, EndpointSelection};
pub(super) use other_signer::first_checkpoint_time;
pub(super) use replica::SigningReplicas;
pub use rollup::RollupSchedules;

/// The attester that the cluster is created with besides the proposer. It is the only key that an operator releases.
pub(super) const LEAVING_KEY: Address = Address::repeat_byte(0xa2);
/// The keys that an operator may add.
pub(super) const NEW_KEYS: [Address; 2] = [Address::repeat_byte(0xa3), Address::repeat_byte(0xa4)];

/// Returns one of `among`, as chosen by the seed.
fn pick<T: Clone>(among: &[T]) -> Option<T> {
    among.get(usize::try_from(super::network::world().below(among.len() as u64)).ok()?).cloned()
}
