//! Runs the database port and the signer port for official nodes. They stop before every other part, because they still need the
//! signing log while they drain.

use std::sync::Arc;

use ollin_drop_in::{ClaimContext, ConnectedL1, NodeTimetable, Ports, PortsContext};
use ollin_keystore::SpendingLedger;
use ollin_leader_policy::{ChainHandles, LeaderPolicyHandle};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::engines::Engines;
use super::task::spawn;

/// A handle for stopping the running database port and signer port.
pub(super) struct OfficialPortsHandle {
    stop: CancellationToken,
    drained: oneshot::Receiver<()>,
}

impl OfficialPortsHandle {
    /// Stops accepting connections, and waits a bounded time for the official nodes to close their open connections. The replica
    /// avoids closing them itself, because a 4.x node exits if the server closes one of its idle connections.
    pub(super) async fn drain(self) {
        self.stop.cancel();
        // An error only means that the task of the ports has ended already.
        let _ = self.drained.await;
    }
}

impl Engines<'_> {
    pub(super) fn serve(&mut self, ports: Ports, chain: &ChainHandles, leading: &LeaderPolicyHandle) -> OfficialPortsHandle {
        let (horizon, rollups, leadership) = (chain.horizon.clone(), chain.rollups.clone(), leading.view());
        let clock = horizon.clone();
        let signers = chain.signers.clone();
        let parts = PortsContext {
            spending: Arc::new(SpendingLedger::new(self.config.spending)),
            l1: Arc::new(ConnectedL1 { client: chain.rollup.clone(), rollups }),
            keystore: self.config.keystore_path.as_ref().map(|_| Arc::clone(&chain.keystore)),
            allows_eth_sign: self.config.allows_eth_sign,
            data_directory: self.config.data_directory.clone(),
        };
        let context = ClaimContext {
            log: self.log.clone(),
            timers: self.config.cluster.timers,
            schedule: chain.rollup.schedule(),
            node_timetable: NodeTimetable {
                sub_slot: self.config.sequencer.block_duration,
                l1_publishing_time: self.config.sequencer.l1_publishing_time,
            },
            current_time: Box::new(move || horizon.advance()),
            is_time_confirmed: Box::new(move || clock.read().is_confirmed()),
            draining: Box::new(move || leadership.borrow().draining),
            has_landed: Box::new(move |rollup, slot| signers.has_landed(rollup, slot)),
        };
        let (shutdown, stop, (done, drained)) = (self.shutdown.clone(), self.shutdown.child_token(), oneshot::channel());
        let serving = OfficialPortsHandle { stop: stop.clone(), drained };
        spawn(self.tasks, "ports for official nodes", async move {
            shutdown.run_until_cancelled(ports.run(context, parts, stop.clone())).await;
            // After a requested drain, stay alive until shutdown. Otherwise the ports ended unexpectedly, and returning lets
            // the supervisor notice.
            if stop.is_cancelled() && done.send(()).is_ok() {
                shutdown.cancelled().await;
            }
            Ok(())
        });
        serving
    }
}
