//! Reading of a checkpoint from L1 and verification of its attestations, for rollups of Aztec 4.1.2, 5 or 6.

use alloy::primitives::{Address, B256};
use ollin_archiver::recover_propose;
use ollin_l1::{CheckpointProposed, L1, L1Error, find_attestations};
use ollin_protocol::attestations::{CommitteeAttestations, CommitteeEntry};
use ollin_protocol::signature::{eip191, recover};
use ollin_protocol::units::{SigningRoot, Slot};

/// The parts of a published checkpoint that are needed to compute attestation and proposal rates.
pub(crate) struct Checkpoint {
    pub(crate) slot: Slot,
    /// The account that sent the transaction.
    pub(crate) payer: Address,
    payload_digest: B256,
    /// The packed attestations, or `None` if they were not found in the calldata.
    attestations: Option<CommitteeAttestations>,
}

/// The result of verifying a checkpoint's attestations. The rollup verifies only the proposer's, while nodes verify all of them.
pub(crate) enum AttestationValidity {
    /// Nodes accept the attestations. The list has one entry for each member, in committee order.
    Valid(Vec<CommitteeEntry>),
    /// Nodes reject the attestations, because a signature is wrong or there are too few.
    Invalid,
    /// The attestations were not found, or are signed in a format that this program does not support.
    Unreadable,
}

impl Checkpoint {
    /// Fetches the transaction that logged `event`, and looks for the attestations in its calldata.
    pub(crate) async fn read(l1: &L1, event: &CheckpointProposed) -> Result<Self, L1Error> {
        let (transaction, payer) = l1.logged_transaction_with_sender(event.l1_block, event.transaction).await?;
        let (slot, attestations) = match recover_propose(&transaction, l1.contracts().rollup, event) {
            // In Aztec 4.1.2 the slot can be read from the decoded header, which saves a request for the L1 block.
            Some(call) => (call.slot, Some(call.attestations)),
            None => {
                let members = usize::try_from(l1.constants().target_committee_size).unwrap_or(usize::MAX);
                (slot_of(l1, event).await?, find_attestations(&transaction.input, members, event.attestations_hash))
            }
        };
        Ok(Self { slot, payer, payload_digest: event.payload_digest, attestations })
    }

    /// Verifies the attestations against the committee of the checkpoint's epoch.
    ///
    /// Attesters of 4.1.2 sign the logged digest with the prefix of EIP-191, and those of 5 and 6 sign the digest itself. Trying
    /// both cannot make an invalid checkpoint valid: the rollup has verified the proposer's signature, which fits only the right
    /// form.
    pub(crate) fn verify(&self, committee: &[Address]) -> AttestationValidity {
        let Some(attestations) = &self.attestations else { return AttestationValidity::Unreadable };
        let roots = [eip191(self.payload_digest), SigningRoot::new(self.payload_digest)];
        if roots.iter().any(|root| attestations.validate(committee, root).is_ok()) {
            return attestations.unpack(committee.len()).map_or(AttestationValidity::Unreadable, AttestationValidity::Valid);
        }
        // The rollup has verified the proposer's signature. If no member's signature recovers here, this program has misread the
        // format, and the checkpoint may well be valid.
        let is_understood = roots.iter().any(|root| has_member_signed(attestations, committee, root));
        if is_understood { AttestationValidity::Invalid } else { AttestationValidity::Unreadable }
    }
}

fn has_member_signed(attestations: &CommitteeAttestations, committee: &[Address], root: &SigningRoot) -> bool {
    let signatures = attestations.signatures().into_iter().filter_map(|raw| raw.parse().ok());
    signatures.filter_map(|signature| recover(root, &signature).ok()).any(|signer| committee.contains(&signer))
}

/// Returns the slot of the event's L1 block. The rollup accepts a checkpoint only during the checkpoint's own slot.
async fn slot_of(l1: &L1, event: &CheckpointProposed) -> Result<Slot, L1Error> {
    let slot = l1.block_at(event.l1_block).await?.and_then(|block| l1.schedule().slot_at(block.timestamp));
    slot.ok_or_else(|| L1Error::Malformed { call: "eth_getBlockByNumber", reason: format!("no block {}", event.l1_block) })
}
