//! Asks each L1 endpoint of this replica what it knows of a foreign attestation.

use std::collections::BTreeMap;
use std::sync::Arc;

use alloy_primitives::{Address, B256, keccak256};
use ollin_consensus::{ForeignAttestation, Sighting};
use ollin_l1::{L1, L1Error, LogCheck, RollupBasics};
use ollin_protocol::units::SigningRoot;
use serde::{Deserialize, Serialize};
use tokio::sync::{OnceCell, watch};

use crate::checkpoint::possible_roots;

/// The number of slots by which an endpoint's head may be old, before the endpoint counts as one that does not answer.
const STUCK_AFTER_SLOTS: u64 = 2;

/// What an endpoint that answers says of an attestation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Testimony {
    Shows,
    /// The endpoint has the attestation's whole slot, but not the attestation.
    Refutes,
    /// The endpoint follows the chain, and has not reached the end of that slot.
    Undecided,
}

/// The testimonies of the endpoints that have answered, by each endpoint's scheme, host and port.
pub type Testimonies = BTreeMap<String, Testimony>;

/// A replica's L1 endpoints and its clock, which the simulation replaces.
pub trait Testifier: Sync {
    /// Asks all endpoints about `attestation`, except the one whose name has the hash `except`.
    fn testimonies(&self, attestation: ForeignAttestation, except: Option<B256>) -> impl Future<Output = Testimonies> + Send;

    /// Returns the wall clock's time, in seconds.
    fn unix_time(&self) -> u64;
}

/// This replica's L1 clients for the rollups that it watches. The handle is cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct WatchedRollups(watch::Sender<BTreeMap<Address, Arc<WatchedRollup>>>);

struct WatchedRollup {
    basics: RollupBasics,
    client: OnceCell<L1>,
}

impl WatchedRollups {
    pub(crate) fn add(&self, basics: &RollupBasics) {
        let rollup = Arc::new(WatchedRollup { basics: basics.clone(), client: OnceCell::new() });
        self.0.send_modify(|rollups| drop(rollups.insert(basics.rollup().address, rollup)));
    }
}

impl Testifier for WatchedRollups {
    fn unix_time(&self) -> u64 {
        ollin_clock::now().as_secs()
    }

    async fn testimonies(&self, attestation: ForeignAttestation, except: Option<B256>) -> Testimonies {
        let Some(rollup) = self.0.borrow().get(&attestation.rollup).cloned() else { return Testimonies::new() };
        let l1 = match rollup.client.get_or_try_init(|| L1::from_basics(rollup.basics.clone())).await {
            Ok(l1) => l1,
            Err(error) => {
                tracing::warn!(%error, "cannot ask L1 about another signer of our keys, retrying");
                return Testimonies::new();
            }
        };
        let ask = |endpoint: L1| async move {
            let is_left_out = endpoint.endpoints().iter().any(|one| Some(name_hash(&one.url_redacted)) == except);
            if is_left_out { Ok(None) } else { testify(endpoint, attestation).await }
        };
        let responses = l1.query_each_endpoint(ask).await;
        responses.into_iter().filter_map(|response| Some((response.url_redacted, response.answer??))).collect()
    }
}

/// Returns the hash by which the signing log knows an endpoint.
pub fn name_hash(endpoint: &str) -> B256 {
    keccak256(endpoint)
}

/// Returns the testimony of one endpoint, or `None` if it is stuck before the end of the attestation's slot.
async fn testify(endpoint: L1, ForeignAttestation { evidence, .. }: ForeignAttestation) -> Result<Option<Testimony>, L1Error> {
    let Sighting::L1 { block, .. } = evidence.seen else { return Ok(None) };
    let (schedule, slot) = (endpoint.schedule(), evidence.duty.slot);
    // The head is read first, so that a block which arrives during the other requests refutes nothing.
    let head = endpoint.newest_block().await?;
    if endpoint.block_at(block).await?.is_some_and(|block| schedule.slot_at(block.timestamp) == Some(slot)) {
        let proposed = endpoint.checkpoints_proposed(block, block, LogCheck::Trust).await?.events;
        let is_attested = |roots: [SigningRoot; 2]| roots.contains(&evidence.root);
        if proposed.iter().map(|event| possible_roots(event.payload_digest)).any(is_attested) {
            return Ok(Some(Testimony::Shows));
        }
    }
    if head.timestamp >= schedule.slot_end(slot) {
        return Ok(Some(Testimony::Refutes));
    }
    let age = ollin_clock::now().as_secs().saturating_sub(head.timestamp);
    Ok((age <= STUCK_AFTER_SLOTS.saturating_mul(schedule.slot_duration)).then_some(Testimony::Undecided))
}
