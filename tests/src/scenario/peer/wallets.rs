//! Simulated wallets that send transactions alternately to a replica and to the official validator. The next transaction is sent
//! as soon as a replica reports the previous one in a block.
//!
//! This yields about one transaction per sub-slot. An official validator on a shared CPU core cannot execute many more in time.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use ollin_dev_l1::test_transaction;
use ollin_protocol::tx::TxHash;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::peering::KeyOwner;
use crate::rpc::Rpc;
use crate::traffic;
use crate::wait::until_every;
use crate::world::World;

/// The timeout for a sent transaction to appear in a block. A transaction can be lost if it was sent to a replica that was then
/// killed.
const INCLUSION_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A handle to the background task that sends transactions. Dropping it stops the task.
pub(super) struct Wallets {
    _tasks: JoinSet<()>,
    sent: Arc<Mutex<Vec<IncludedTransaction>>>,
}

/// A transaction that a replica has reported in a block.
#[derive(Clone, Copy, Debug)]
pub(super) struct IncludedTransaction {
    pub(super) hash: TxHash,
    pub(super) to: KeyOwner,
    /// True if the first receipt that named a block had the status `proposed`, meaning that the block was not on L1 yet.
    pub(super) was_proposed: bool,
}

impl Wallets {
    pub(super) fn start(world: &World, official: Rpc) -> Self {
        let replicas: Vec<Rpc> = world.replicas().iter().map(|replica| replica.public().clone()).collect();
        let (mut tasks, sent, version) = (JoinSet::new(), Arc::new(Mutex::new(Vec::new())), world.l1_info().rollup_version);
        let record = Arc::clone(&sent);
        tasks.spawn(async move {
            let turns = replicas.iter().flat_map(|replica| [(KeyOwner::Ollin, replica), (KeyOwner::Official, &official)]);
            for (to, node) in turns.collect::<Vec<_>>().into_iter().cycle() {
                let Ok(hash) = traffic::send(node, &test_transaction(version, rand::random())).await else { continue };
                if let Ok(status) =
                    until_every(POLL_INTERVAL, "a block", INCLUSION_TIMEOUT, || status_in_block(&replicas, hash)).await
                {
                    record.lock().unwrap_or_else(PoisonError::into_inner).push(IncludedTransaction {
                        hash,
                        to,
                        was_proposed: status == "proposed",
                    });
                }
            }
        });
        Self { _tasks: tasks, sent }
    }

    pub(super) fn stop(self) -> Vec<IncludedTransaction> {
        self.sent.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Returns a transaction's status from the first replica that responds, or `None` if the transaction is not in a block yet.
async fn status_in_block(replicas: &[Rpc], hash: TxHash) -> Option<Value> {
    for replica in replicas {
        if let Ok(mut receipt) = replica.call::<Value>("node_getTxReceipt", json!([hash])).await {
            return receipt["blockNumber"].is_u64().then(|| receipt["status"].take());
        }
    }
    None
}
