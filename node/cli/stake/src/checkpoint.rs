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
    /// The committee's attestations in the packed form of the `propose` call, or `None` if they were not found in the
    /// transaction's calldata.
    attestations: Option<CommitteeAttestations>,
}

/// The result of verifying a checkpoint's attestations as an Aztec node would. A checkpoint on L1 can still be invalid, because
/// the rollup contract verifies only the proposer's signature.
pub(crate) enum AttestationValidity {
    /// Aztec nodes accept the attestations. The list has one entry for each committee member, in committee order.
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
    /// Attesters of Aztec 4.1.2 sign the payload digest with the EIP-191 prefix, and those of versions 5 and 6 sign the bare
    /// digest, so both forms are tried. This cannot make an invalid checkpoint valid, because the proposer's signature, which the
    /// rollup has verified, fits only the right form.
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

/// Returns the slot of the checkpoint that `event` announces, computed from the timestamp of the event's L1 block. This works
/// because the rollup accepts a checkpoint only during the checkpoint's own slot.
async fn slot_of(l1: &L1, event: &CheckpointProposed) -> Result<Slot, L1Error> {
    let slot = l1.block_at(event.l1_block).await?.and_then(|block| l1.schedule().slot_at(block.timestamp));
    slot.ok_or_else(|| L1Error::Malformed { call: "eth_getBlockByNumber", reason: format!("no block {}", event.l1_block) })
}
