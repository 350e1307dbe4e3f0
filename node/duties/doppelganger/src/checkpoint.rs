//! Reading of a checkpoint from L1 and verification of its attestations, for rollups of Aztec 4.1.2, 5 or 6.

use alloy_primitives::{Address, B256};
use ollin_archiver::{fetch_propose, recover_propose};
use ollin_consensus::{Duty, DutyKind, ForeignSignature, Sighting};
use ollin_l1::{CheckpointProposed, L1, L1Error, find_attestations, has_no_attestations};
use ollin_protocol::attestations::{CommitteeAttestations, CommitteeEntry};
use ollin_protocol::signature::{RawSignature, eip191};
use ollin_protocol::units::{SigningRoot, Slot};
use tokio::task::spawn_blocking;

use crate::other_signer::UnprovenAttestation;
use crate::signature::signer;

/// The parts of a published checkpoint that show who attested to it.
pub struct Checkpoint {
    /// The checkpoint's slot. On a rollup of version 5 or 6 it comes from an endpoint's block time, and nothing proves it.
    pub slot: Slot,
    /// The account that sent the transaction. An unknown type of transaction may name none.
    pub payer: Option<Address>,
    /// The address that gets the reward, if the calldata shows it.
    pub(crate) coinbase: Option<Address>,
    pub(crate) payload_digest: B256,
    /// The committee's attestations in the packed form of the `propose` call, or `None` if they were not found in the
    /// transaction's calldata.
    pub(crate) attestations: Option<CommitteeAttestations>,
}

/// The result of verifying a checkpoint's attestations as an Aztec node would. A checkpoint on L1 can still be invalid, because
/// the rollup contract verifies only the proposer's signature.
pub enum AttestationValidity {
    /// Aztec nodes accept the attestations. The list has one entry for each committee member, in committee order.
    Valid(Vec<CommitteeEntry>),
    /// Nodes reject the attestations, because a signature is wrong or there are too few.
    Invalid,
    /// The attestations were not found, or are signed in a format that this program does not support.
    Unreadable,
}

impl Checkpoint {
    /// Fetches the transaction that logged `event`, and looks for the attestations in its calldata.
    ///
    /// # Errors
    /// [`L1Error`] if the transaction or its block cannot be read.
    pub async fn read(l1: &L1, event: &CheckpointProposed) -> Result<Self, L1Error> {
        let (transaction, payer) = l1.logged_transaction_with_sender(event.l1_block, event.transaction).await?;
        let members = usize::try_from(l1.constants().target_committee_size).unwrap_or(usize::MAX);
        let (rollup, logged) = (l1.contracts().rollup, event.clone());
        let calldata = transaction.input.clone();
        let search = move || match recover_propose(&transaction, rollup, &logged) {
            // In Aztec 4.1.2 the slot can be read from the decoded header, which saves a request for the L1 block.
            Some(call) => (Some(call.slot), Some(call.attestations)),
            None => {
                let empty =
                    || has_no_attestations(&transaction.input, logged.attestations_hash).then(CommitteeAttestations::default);
                (None, find_attestations(&transaction.input, members, logged.attestations_hash).or_else(empty))
            }
        };
        // The transaction's sender controls how long the search takes, so it must not run on a thread that serves Raft.
        let (slot, attestations) = spawn_blocking(search).await.unwrap_or_default();
        let slot = match slot {
            Some(slot) => slot,
            None => slot_of(l1, event).await?,
        };
        let start = l1.schedule().slot_start(slot);
        let coinbase = spawn_blocking(move || crate::coinbase::find(&calldata, slot, start)).await.unwrap_or_default();
        Ok(Self { slot, payer, coinbase, payload_digest: event.payload_digest, attestations })
    }

    /// Looks for the attestations in a trace of the transaction, if they were not in its calldata. This works for 4.1.2 only.
    pub(crate) async fn complete_from_trace(&mut self, l1: &L1, event: &CheckpointProposed) -> Result<(), L1Error> {
        if self.attestations.is_none() {
            self.attestations = fetch_propose(l1, event).await?.ok().map(|call| call.attestations);
        }
        Ok(())
    }

    /// Returns the checkpoint's attestations with their signers, or `None` if the attestations were not found. Each signature is
    /// recovered for both possible roots, and the wrong root gives an address that nobody has the key of.
    pub(crate) async fn recover_signers(self, event: &CheckpointProposed) -> Option<Vec<UnprovenAttestation>> {
        let seen = Sighting::L1 { block: event.l1_block, transaction: event.transaction };
        let (slot, roots, signatures) = (self.slot, possible_roots(self.payload_digest), self.attestations?.signatures());
        let attestation = move |root: SigningRoot, raw: &RawSignature| {
            let (attester, signature) = signer(&root, raw)?;
            let duty = Duty { slot, kind: DutyKind::Attestation, attester };
            Some(UnprovenAttestation::new(ForeignSignature { duty, root, seen }, signature))
        };
        let recover_all = move || signatures.iter().flat_map(|raw| roots.map(|root| attestation(root, raw))).flatten().collect();
        spawn_blocking(recover_all).await.ok()
    }

    /// Verifies the attestations against the committee of the checkpoint's epoch.
    ///
    /// Both possible roots are tried. This cannot make an invalid checkpoint valid, because the proposer's signature, which the
    /// rollup has verified, fits only the right one.
    pub fn verify(&self, committee: &[Address]) -> AttestationValidity {
        let Some(attestations) = &self.attestations else { return AttestationValidity::Unreadable };
        let roots = possible_roots(self.payload_digest);
        if roots.iter().any(|root| attestations.validate(committee, root).is_ok()) {
            return attestations.unpack(committee.len()).map_or(AttestationValidity::Unreadable, AttestationValidity::Valid);
        }
        // The rollup has verified the proposer's signature. If no member's signature recovers here, this program has misread the
        // format, and the checkpoint may well be valid.
        let is_understood = roots.iter().any(|root| has_member_signed(attestations, committee, root));
        if is_understood { AttestationValidity::Invalid } else { AttestationValidity::Unreadable }
    }
}

/// Returns the payload digest with the EIP-191 prefix, which attesters of Aztec 4.1.2 sign, and the bare digest, which those of
/// versions 5 and 6 sign.
pub(crate) fn possible_roots(payload_digest: B256) -> [SigningRoot; 2] {
    [eip191(payload_digest), SigningRoot::new(payload_digest)]
}

fn has_member_signed(attestations: &CommitteeAttestations, committee: &[Address], root: &SigningRoot) -> bool {
    attestations.signatures().iter().filter_map(|raw| signer(root, raw)).any(|(signer, _)| committee.contains(&signer))
}

/// Returns the slot of the checkpoint that `event` announces, computed from the timestamp of the event's L1 block. This works
/// because the rollup accepts a checkpoint only during the checkpoint's own slot.
async fn slot_of(l1: &L1, event: &CheckpointProposed) -> Result<Slot, L1Error> {
    let recent = l1.follower().recent_block(event.l1_block_hash);
    let block = if recent.is_some() { recent } else { l1.block_at(event.l1_block).await? };
    let slot = block.and_then(|block| l1.schedule().slot_at(block.timestamp));
    slot.ok_or_else(|| L1Error::Malformed { call: "eth_getBlockByNumber", reason: format!("no block {}", event.l1_block) })
}
