//! Stores the accepted proposals and attestations of the latest slots in memory. The module does no IO and reads no clock.

use std::collections::BTreeMap;
use std::sync::Arc;

use ollin_consensus::{Duty, DutyKind};
use ollin_p2p::PeerId;
use ollin_planted::{Fault, planted};
use ollin_protocol::chain::MAX_BLOCKS_PER_CHECKPOINT;
use ollin_protocol::field::{FIELD_BYTES, Fr};
use ollin_protocol::gossip::{Attestation, BlockProposal, CheckpointProposal, ConsensusMessage};
use ollin_protocol::units::{BlockIndex, SigningRoot, Slot};

use crate::gate::{RecoveredMessage, SignedPart};

/// The number of most recent slots that the board keeps.
const RETAINED_SLOTS: usize = 4;
/// The maximum total size of the transaction hashes stored for one slot, in bytes. All other parts of a message have a fixed
/// size.
const HASH_BYTES_PER_SLOT: usize = 3 << 20;
/// The maximum number of different signing roots kept for one duty, matching official nodes. A second root already proves an
/// equivocation.
const ROOTS_PER_CHECKPOINT: usize = 5;
const ROOTS_PER_OTHER_DUTY: usize = 3;

/// The proposals and attestations that passed validation in the gate, indexed by slot and duty.
///
/// Messages are distinguished by their signing root. Official nodes compare only the archive root, and therefore miss some
/// equivocations.
#[derive(Debug, Default)]
pub struct Board {
    slots: BTreeMap<Slot, SlotPosts>,
    /// The sequence number of the message that was added last. Messages are numbered in the order of their arrival.
    sequence: u64,
}

/// A proposal or attestation stored on the board, with its duty and origin.
#[derive(Clone, Debug)]
pub struct Post {
    pub duty: Duty,
    /// The signing root that the message's signature covers.
    pub root: SigningRoot,
    pub message: Arc<ConsensusMessage>,
    /// The source from which this replica first received the message.
    pub(crate) source: MessageSource,
    /// The post's position in the order of arrival. It is `None` for a block that arrived inside its checkpoint proposal, because
    /// the mirror does not send such a block separately.
    pub(crate) sequence: Option<u64>,
    /// True if the message has arrived from a p2p peer, and not only from another replica. This replica has then forwarded it.
    was_forwarded: bool,
    /// True if a copy with embedded transactions has arrived.
    had_txs: bool,
}

/// The origin of a message: a peer, another replica (through the mirror), or this replica's own outlet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MessageSource {
    Peer(PeerId),
    Mirror,
    Outlet,
}

/// The result of adding a message to the board.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PostOutcome {
    /// The message is new to the board, or it arrived earlier only from another replica and has not been forwarded yet.
    New,
    /// The message's signer has already signed a different root for the same duty. The message is kept as proof but never
    /// processed.
    Equivocation,
    /// The last block embedded in this checkpoint proposal is an equivocation. Official nodes penalize a peer that forwards such
    /// a checkpoint.
    EmbeddedEquivocation,
    /// The message is already on the board and needs no forwarding.
    Known,
    /// The message was not stored, because it would exceed one of the board's limits.
    BoardFull,
}

#[derive(Debug, Default)]
struct SlotPosts {
    /// The stored messages of each duty, in the order of their arrival.
    duties: BTreeMap<Duty, Vec<Post>>,
    hash_bytes: usize,
}

impl Board {
    /// Returns the first block proposal received for this slot and block index, and the peer that delivered it, if any.
    pub fn block(&self, slot: Slot, index: BlockIndex) -> Option<(&BlockProposal, Option<PeerId>)> {
        let post = self.first(slot, DutyKind::BlockProposal { index })?;
        Some((post.message.block()?, if let MessageSource::Peer(peer) = post.source { Some(peer) } else { None }))
    }

    /// Returns the first checkpoint proposal received for a slot.
    pub fn checkpoint(&self, slot: Slot) -> Option<&CheckpointProposal> {
        let ConsensusMessage::Checkpoint(checkpoint) = &*self.first(slot, DutyKind::CheckpointProposal)?.message else {
            return None;
        };
        Some(checkpoint)
    }

    /// Returns all attestations of a slot, regardless of which checkpoint they attest to.
    pub fn attestations(&self, slot: Slot) -> impl Iterator<Item = (&Post, &Attestation)> {
        self.posts_of(slot).filter_map(|post| {
            let ConsensusMessage::Attestation(attestation) = &*post.message else { return None };
            Some((post, attestation))
        })
    }

    /// Returns the latest slot that has attestations, and the highest number of attestations for any one checkpoint in that slot.
    pub fn latest_tally(&self) -> Option<(Slot, usize)> {
        self.slots.keys().rev().find_map(|slot| {
            let mut by_root: BTreeMap<SigningRoot, usize> = BTreeMap::new();
            self.attestations(*slot).for_each(|(post, _)| *by_root.entry(post.root).or_default() += 1);
            Some((*slot, by_root.into_values().max()?))
        })
    }

    /// Finds a block proposal by the archive root after the block. The newest slot is searched first, because an earlier proposer
    /// can copy a later block's root.
    pub(crate) fn block_by_archive(&self, archive: Fr) -> Option<&BlockProposal> {
        let posts = self.slots.keys().rev().flat_map(|slot| self.posts_of(*slot));
        posts.filter_map(|post| post.message.block()).find(|block| block.archive == archive)
    }

    pub(crate) fn posts(&self) -> impl Iterator<Item = &Post> {
        self.slots.keys().flat_map(|slot| self.posts_of(*slot))
    }

    /// Adds a message to the board, and drops the oldest slots beyond the limit. The gate must already have checked the message's
    /// signers.
    pub(crate) fn post(&mut self, recovered: &RecoveredMessage, source: MessageSource) -> PostOutcome {
        let RecoveredMessage { message, signer, embedded_signer: companion } = recovered;
        let slot = message.slot();
        self.sequence += 1;
        let posts = self.slots.entry(slot).or_default();
        let mut posted_block = None;
        if let (ConsensusMessage::Checkpoint(CheckpointProposal { last_block: Some(block), .. }), Some(part)) =
            (message, companion)
        {
            posted_block = Some(posts.insert(part, &ConsensusMessage::Block(block.clone()), source, None));
        }
        let posted = match posted_block {
            Some(PostOutcome::BoardFull) => PostOutcome::BoardFull,
            Some(PostOutcome::Equivocation) => PostOutcome::EmbeddedEquivocation,
            Some(PostOutcome::New | PostOutcome::Known | PostOutcome::EmbeddedEquivocation) | None => {
                posts.insert(signer, message, source, Some(self.sequence))
            }
        };
        while self.slots.len() > RETAINED_SLOTS {
            self.slots.pop_first();
        }
        posted
    }

    /// Adds a proposal that has arrived with embedded transactions. The first such copy is new even if the proposal is known,
    /// because any forwarder can remove the transactions. This holds only for a duty's first signing root.
    pub(crate) fn post_with_txs(&mut self, recovered: &RecoveredMessage, source: MessageSource) -> PostOutcome {
        let (posted, SignedPart { duty, root, .. }) = (self.post(recovered, source), &recovered.signer);
        if !matches!(posted, PostOutcome::New | PostOutcome::Known) {
            return posted;
        }
        let first = self.slots.get_mut(&duty.slot).and_then(|posts| posts.duties.get_mut(duty)?.first_mut());
        let gains_txs = first.is_some_and(|post| post.root == *root && !std::mem::replace(&mut post.had_txs, true));
        if gains_txs { PostOutcome::New } else { posted }
    }

    fn posts_of(&self, slot: Slot) -> impl Iterator<Item = &Post> {
        self.slots.get(&slot).into_iter().flat_map(|posts| posts.duties.values().flatten())
    }

    /// Returns the first message of this kind that arrived for a slot. `kind` must be a duty that only the slot's proposer has.
    fn first(&self, slot: Slot, kind: DutyKind) -> Option<&Post> {
        self.posts_of(slot).find(|post| post.duty.kind == kind)
    }
}

impl SlotPosts {
    fn insert(
        &mut self,
        part: &SignedPart,
        message: &ConsensusMessage,
        source: MessageSource,
        sequence: Option<u64>,
    ) -> PostOutcome {
        let hash_bytes = message.block().map_or(0, |block| block.tx_hashes.len() * FIELD_BYTES);
        let is_too_deep = message.block().is_some_and(|block| block.index.get() >= MAX_BLOCKS_PER_CHECKPOINT as u64);
        if is_too_deep {
            return PostOutcome::BoardFull;
        }
        let (posts, by_gossip) = (self.duties.entry(part.duty).or_default(), matches!(source, MessageSource::Peer(_)));
        let has_room = self.hash_bytes + hash_bytes <= HASH_BYTES_PER_SLOT;
        let position = posts.iter().position(|post| is_same(post, part, message));
        if let Some(position) = position {
            let known = &mut posts[position];
            // The stored copy of a checkpoint may lack its last block, because a forwarding peer can strip the block. A complete
            // copy replaces it.
            let gains_block = known.message.block().is_none() && message.block().is_some() && has_room;
            if gains_block {
                (known.message, known.sequence, known.source) = (Arc::new(message.clone()), sequence, source);
                self.hash_bytes += hash_bytes;
            }
            let is_first_by_gossip = by_gossip && !std::mem::replace(&mut known.was_forwarded, true);
            return match (gains_block || is_first_by_gossip, position) {
                (true, 0) => PostOutcome::New,
                (true, 1..) => PostOutcome::Equivocation,
                // An embedded block that equivocates is reported every time it arrives, so that its checkpoint is never
                // forwarded.
                (false, 1..) if sequence.is_none() => PostOutcome::Equivocation,
                (false, _) => PostOutcome::Known,
            };
        }
        let most_roots = if part.duty.kind == DutyKind::CheckpointProposal { ROOTS_PER_CHECKPOINT } else { ROOTS_PER_OTHER_DUTY };
        if posts.len() >= most_roots || !has_room {
            return PostOutcome::BoardFull;
        }
        self.hash_bytes += hash_bytes;
        let message = Arc::new(message.clone());
        posts.push(Post {
            duty: part.duty,
            root: part.root,
            message,
            source,
            sequence,
            was_forwarded: by_gossip,
            had_txs: false,
        });
        if posts.len() == 1 { PostOutcome::New } else { PostOutcome::Equivocation }
    }
}

fn is_same(post: &Post, part: &SignedPart, message: &ConsensusMessage) -> bool {
    let archive = |message: &ConsensusMessage| match message {
        ConsensusMessage::Block(block) => block.archive,
        ConsensusMessage::Checkpoint(CheckpointProposal { terms, .. })
        | ConsensusMessage::Attestation(Attestation { terms, .. }) => terms.archive,
    };
    post.root == part.root || planted(Fault::EquivocationByArchive) && archive(&post.message) == archive(message)
}

#[cfg(test)]
mod tests;
