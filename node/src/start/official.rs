//! The ports for official nodes. They stop before every other part, for they answer from the log while they drain.

use std::sync::Arc;

use ollin_drop_in::{Parts, Ports};
use ollin_l1::VoteContracts;
use ollin_lead::{Chain, LeadHandle};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::engines::Engines;
use super::task::spawn;

/// Ports that run.
pub(super) struct Serving {
    stop: CancellationToken,
    drained: oneshot::Receiver<()>,
}

impl Serving {
    /// Takes no new connection, and waits a bounded time for the nodes to close theirs: severing an idle one ends a node of 4.x.
    pub(super) async fn drain(self) {
        self.stop.cancel();
        // An error means that their task has ended.
        let _ = self.drained.await;
    }
}

impl Engines<'_> {
    pub(super) fn serve(&mut self, ports: Ports, chain: &Chain, votes: VoteContracts, leading: &LeadHandle) -> Serving {
        let (horizon, leadership) = (chain.horizon.clone(), leading.view());
        let parts = Parts {
            log: self.log.clone(),
            timers: self.config.cluster.timers,
            keystore: self.config.keystore_path.as_ref().map(|_| Arc::clone(&chain.keystore)),
            schedule: chain.outline.schedule(),
            slashing_proposer: votes.slashing,
            governance_proposer: votes.governance,
            present: Box::new(move || horizon.advance()),
            draining: Box::new(move || leadership.borrow().draining),
        };
        let (shutdown, stop, (done, drained)) = (self.shutdown.clone(), self.shutdown.child_token(), oneshot::channel());
        let serving = Serving { stop: stop.clone(), drained };
        spawn(self.tasks, "ports for official nodes", async move {
            shutdown.run_until_cancelled(ports.run(parts, stop.clone())).await;
            // Ports that were not asked to stop have ended by themselves, which the supervisor must see.
            if stop.is_cancelled() && done.send(()).is_ok() {
                shutdown.cancelled().await;
            }
            Ok(())
        });
        serving
    }
}
