//! What the admin port's commands work on.

use alloy_primitives::Address;
use ollin_consensus::{Binding, SigningLog, Usage};
use ollin_drop_in::PortsConfig;
use ollin_journal::missed::MissedFeed;
use ollin_lead::Chain;
use ollin_protocol::units::Slot;
use ollin_rpc::CommandRefused;

use super::refusal::refused;

/// The parts of the running replica.
pub(crate) struct Sources {
    pub(crate) log: SigningLog,
    /// None on a witness that reads nothing of L1, and while L1 has not answered since the start.
    pub(crate) chain: Option<Chain>,
    pub(crate) missed: MissedFeed,
    pub(crate) ports: Option<PortsConfig>,
}

impl Sources {
    pub(super) fn chain(&self) -> Result<&Chain, CommandRefused> {
        let message = "this replica is a witness and holds no keys, or L1 has not answered yet: ask another one";
        self.chain.as_ref().filter(|chain| !chain.is_witness).ok_or_else(|| refused("witness", message.to_owned()))
    }

    /// These attesters, for the rollup that this replica reads.
    pub(super) fn binding(&self, attesters: impl IntoIterator<Item = (Address, Usage)>) -> Result<Binding, CommandRefused> {
        let rollup = self.chain()?.outline.rollup();
        Ok(Binding { chain_id: rollup.chain_id, rollup: rollup.address, attesters: attesters.into_iter().collect() })
    }

    /// The keystore's attesters, for our own engines. Refused where those do not run, and so on every public network.
    pub(super) fn native(&self) -> Result<Binding, CommandRefused> {
        let Chain { archiver: Some(_), keystore, .. } = self.chain()? else {
            let message =
                "this replica was started without --sequencer, and binds attesters for official nodes only: add --drop-in";
            return Err(refused("native", message.to_owned()));
        };
        self.binding(keystore.attesters().map(|entry| (entry.address, Usage::Native)))
    }

    /// The last slot that may have begun anywhere, also on the official nodes of an attester that is about to be bound as `usage` (rule R7).
    pub(super) async fn begun_slot(&self, usage: Usage) -> Result<Slot, CommandRefused> {
        let l1 = &self.chain()?.outline;
        let head = l1.head().await.map_err(|error| refused("l1", format!("L1 cannot be read: {error}")))?.timestamp;
        let now = ollin_clock::now().as_secs();
        let Some(begun) = ollin_clock::begun_slot(&l1.schedule(), now, head) else {
            let remedy = "Set the clock, or wait until L1 follows";
            return Err(refused(
                "clock",
                format!("the clock says {now} and the head of L1 {head}: more than a slot apart. {remedy}"),
            ));
        };
        Ok(self.log.with_lead(begun, usage))
    }
}
