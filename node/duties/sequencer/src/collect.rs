//! Collects attestations for our proposed checkpoint, and claims the bundle once more than two thirds of the committee have
//! attested.

use std::collections::BTreeMap;
use std::time::Instant;

use alloy_primitives::Address;
use ollin_builder::L1View;
use ollin_builder::proposal::ClosedCheckpoint;
use ollin_consensus::failpoint;
use ollin_gossip::Gossip;
use ollin_protocol::payload::BlockPayload;
use ollin_protocol::signature::Signature;

use crate::bundle::{self, BundleError, OwnAttestations};
use crate::outcome::{Interrupt, Retry};
use crate::signing::{ProposalSigner, on_sign_error};

/// Our proposed checkpoint while it waits for attestations. This state is not replicated, so a new leader proposes the same
/// checkpoint again.
#[derive(Debug)]
pub(crate) struct AttestationCollector {
    blocks: Vec<BlockPayload>,
    proposal: ClosedCheckpoint,
    own: OwnAttestations,
    began: Instant,
    /// The reason why the latest poll could not assemble a bundle.
    pub(crate) shortfall: Option<BundleError>,
}

impl AttestationCollector {
    /// Proposes a closed checkpoint, and attests it with our own attesters.
    pub(crate) async fn begin(
        signing: &ProposalSigner,
        (proposer, committee): (Address, &[Address]),
        blocks: Vec<BlockPayload>,
        proposal: ClosedCheckpoint,
    ) -> Result<Self, Interrupt> {
        let signature = signing.propose_checkpoint(proposer, &proposal).await?;
        let own = signing.attest(committee, &proposal, (proposer, signature)).await?;
        failpoint::reach("collecting", proposal.checkpoint.header.slot).await;
        Ok(Self { blocks, proposal, own, began: Instant::now(), shortfall: None })
    }

    pub(crate) const fn proposer(&self) -> Address {
        self.own.proposer
    }

    /// Claims the bundle if there are enough attestations. With too few, it returns without writing to the log or calling L1.
    pub(crate) async fn poll(&mut self, signing: &ProposalSigner, view: &L1View, committee: &[Address]) -> Result<(), Interrupt> {
        let heard = signing.gossip.as_ref().map(|gossip| self.gossiped_attestations(gossip)).unwrap_or_default();
        let bundle = bundle::assemble(&self.proposal, committee, &self.own, &heard)
            .map_err(|error| self.retry_or_give_up(error, signing))?;
        if self.shortfall.is_some() {
            // Check L1's inputs again. They may have changed during the wait, and a claimed bundle cannot be replaced (rule R16).
            view.inputs(bundle.propose.header.slot, self.proposer()).await?.check(&self.blocks).map_err(Interrupt::concluded)?;
        }
        signing.claim_bundle(self.proposer(), bundle).await?;
        metrics::histogram!("ollin_collecting_seconds").record(self.began.elapsed());
        Ok(())
    }

    /// Returns the gossiped attestations whose signing root matches our checkpoint.
    fn gossiped_attestations(&self, gossip: &Gossip) -> BTreeMap<Address, Signature> {
        let board = gossip.board();
        let board = board.borrow();
        let ours = board.attestations(self.proposal.checkpoint.header.slot).filter(|(post, _)| post.root == self.own.root);
        ours.map(|(post, attestation)| (post.duty.attester, attestation.signature)).collect()
    }

    /// Decides whether to retry or give up after a bundle could not be assembled. Without p2p, no more attestations can arrive
    /// from peers.
    fn retry_or_give_up(&mut self, error: BundleError, signing: &ProposalSigner) -> Interrupt {
        let may_hear_more = signing.gossip.is_some() && matches!(error, BundleError::Insufficient { .. });
        match self.own.failure.take_if(|failure| failure.is_transient() || !may_hear_more) {
            Some(failure) => on_sign_error(failure),
            None if may_hear_more => Retry::Collecting(self.shortfall.insert(error).clone()).into(),
            None => Interrupt::concluded(error),
        }
    }
}
