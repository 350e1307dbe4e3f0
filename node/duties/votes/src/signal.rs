//! Decides whether a slot's proposer signals for the governance payload.

use ollin_protocol::units::Slot;
use ollin_protocol::vote::GovernanceSignal;
use ollin_schema::view::SignalState;

use crate::Votes;
use crate::error::VoteError;

impl Votes {
    /// Returns the signal for `slot`. Returns `None` if no payload is named, if the payload may not be signalled for, or if the
    /// slot's round already has its quorum.
    ///
    /// Source: npm @aztec/sequencer-client 4.1.2, `src/publisher/sequencer-publisher.ts`.
    pub(crate) async fn decide_signal(&self, slot: Slot) -> Result<Option<GovernanceSignal>, VoteError> {
        let Some(payload) = self.governance_payload() else { return Ok(None) };
        let facts = *self.facts.borrow();
        let (Some(rules), Some((_, state))) = (facts.governance, facts.payload.filter(|(checked, _)| *checked == payload)) else {
            return Err(VoteError::NotRead { what: "the state of the governance payload" });
        };
        if state != SignalState::Signalling || self.l1.signal_count(&rules, slot, payload).await? >= rules.quorum {
            return Ok(None);
        }
        let chain_id = self.l1.constants().chain_id;
        Ok(Some(GovernanceSignal { chain_id, verifying_contract: rules.contract, payload, slot, instance: rules.instance }))
    }
}
