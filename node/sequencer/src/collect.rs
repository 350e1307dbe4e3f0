//! From our proposed checkpoint to the claim of its bundle: waits until two thirds of the committee and one more have attested.

use std::collections::BTreeMap;
use std::time::Instant;

use alloy_primitives::Address;
use ollin_builder::L1View;
use ollin_builder::proposal::Proposal;
use ollin_consensus::failpoint;
use ollin_gossip::Gossip;
use ollin_protocol::payload::BlockPayload;
use ollin_protocol::signature::Signature;

use crate::bundle::{self, BundleError, OwnAttestations};
use crate::outcome::{Pass, Retry};
use crate::signing::{Signing, unsigned};

/// A checkpoint of ours that is proposed and waits for attestations. It is not replicated: a successor proposes the same again.
#[derive(Debug)]
pub(crate) struct Collecting {
    blocks: Vec<BlockPayload>,
    proposal: Proposal,
    own: OwnAttestations,
    began: Instant,
    /// The reason that the latest pass made no bundle.
    pub(crate) shortfall: Option<BundleError>,
}

impl Collecting {
    /// Proposes a closed checkpoint, and attests it with our own attesters.
    pub(crate) async fn begin(
        signing: &Signing,
        (proposer, committee): (Address, &[Address]),
        blocks: Vec<BlockPayload>,
        proposal: Proposal,
    ) -> Result<Self, Pass> {
        let signature = signing.propose_checkpoint(proposer, &proposal).await?;
        let own = signing.attest(committee, &proposal, (proposer, signature)).await?;
        failpoint::reach("collecting", proposal.checkpoint.header.slot).await;
        Ok(Self { blocks, proposal, own, began: Instant::now(), shortfall: None })
    }

    pub(crate) const fn proposer(&self) -> Address {
        self.own.proposer
    }

    /// Claims the bundle if enough have attested. A pass that finds too few costs no claim and no call of L1.
    pub(crate) async fn pass(&mut self, signing: &Signing, view: &L1View, committee: &[Address]) -> Result<(), Pass> {
        let heard = signing.gossip.as_ref().map(|gossip| self.heard(gossip)).unwrap_or_default();
        let bundle =
            bundle::assemble(&self.proposal, committee, &self.own, &heard).map_err(|error| self.lacking(error, signing))?;
        if self.shortfall.is_some() {
            // L1 may have moved during the wait, and a bundle once claimed is final (rule R16).
            view.inputs(bundle.propose.header.slot, self.proposer()).await?.check(&self.blocks).map_err(Pass::concluded)?;
        }
        signing.claim_bundle(self.proposer(), bundle).await?;
        metrics::histogram!("ollin_collecting_seconds").record(self.began.elapsed());
        Ok(())
    }

    /// Returns the attestations on the board that sign exactly our checkpoint.
    fn heard(&self, gossip: &Gossip) -> BTreeMap<Address, Signature> {
        let board = gossip.board();
        let board = board.borrow();
        let ours = board.attestations(self.proposal.checkpoint.header.slot).filter(|(post, _)| post.root == self.own.root);
        ours.map(|(post, attestation)| (post.duty.attester, attestation.signature)).collect()
    }

    /// Decides what follows a pass without a bundle. Without p2p no further attestation can come.
    fn lacking(&mut self, error: BundleError, signing: &Signing) -> Pass {
        let may_hear_more = signing.gossip.is_some() && matches!(error, BundleError::Insufficient { .. });
        match self.own.failure.take_if(|failure| failure.may_pass() || !may_hear_more) {
            Some(failure) => unsigned(failure),
            None if may_hear_more => Retry::Collecting(self.shortfall.insert(error).clone()).into(),
            None => Pass::concluded(error),
        }
    }
}
