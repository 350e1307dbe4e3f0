//! The accepted proposals and attestations of the latest slots. It has no IO and no clock.

use std::collections::BTreeMap;
use std::sync::Arc;

use ollin_consensus::{Duty, DutyKind};
use ollin_p2p::PeerId;
use ollin_planted::{Fault, planted};
use ollin_protocol::chain::MAX_BLOCKS_PER_CHECKPOINT;
use ollin_protocol::field::{FIELD_BYTES, Fr};
use ollin_protocol::gossip::{Attestation, BlockProposal, CheckpointProposal, ConsensusMessage};
use ollin_protocol::units::{BlockIndex, SigningRoot, Slot};

use crate::gate::{Recovered, SignedPart};

/// Slots that are kept.
const SLOTS: usize = 4;
/// Most bytes of transaction hashes in one slot. All else in a message has a fixed size.
const HASH_BYTES_PER_SLOT: usize = 3 << 20;
/// Most roots that are kept for one duty, as by official nodes. The second one already proves an equivocation.
const ROOTS_PER_CHECKPOINT: usize = 5;
const ROOTS_PER_OTHER_DUTY: usize = 3;

/// The messages that have passed the gate, by slot and duty.
///
/// Messages are told apart by their signing root. Official nodes go by the archive root alone, and so miss some equivocations.
#[derive(Debug, Default)]
pub struct Board {
    slots: BTreeMap<Slot, SlotPosts>,
    /// Number of the latest post.
    sequence: u64,
}

/// A message on the board.
#[derive(Clone, Debug)]
pub struct Post {
    /// The duty that the message's signer has done.
    pub duty: Duty,
    /// The root under the signature.
    pub root: SigningRoot,
    /// The message.
    pub message: Arc<ConsensusMessage>,
    /// Where the message first came from.
    pub(crate) source: Source,
    /// Position among all posts. `None` for a block that came inside its checkpoint, which the mirror does not send by itself.
    pub(crate) sequence: Option<u64>,
    /// Whether gossip has brought the message, so that this replica has forwarded it.
    was_forwarded: bool,
}

/// Where a message comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Peer(PeerId),
    Mirror,
    Outlet,
}

/// The result of adding a message to the board.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Posted {
    /// The message is new to the board, or known only from the mirror and therefore not forwarded yet.
    New,
    /// The message's signer has signed another root for the same duty. It is kept as proof, and never processed.
    Equivocation,
    /// The checkpoint's last block is an equivocation. Official nodes punish whoever forwards such a checkpoint.
    EmbeddedEquivocation,
    /// The message has been forwarded before.
    Known,
    /// The message exceeds a limit of the board.
    NoRoom,
}

#[derive(Debug, Default)]
struct SlotPosts {
    /// The posts of each duty, in the order of their arrival.
    duties: BTreeMap<Duty, Vec<Post>>,
    hash_bytes: usize,
}

impl Board {
    /// Returns the first block that was heard at a position, and the peer that delivered it.
    pub fn block(&self, slot: Slot, index: BlockIndex) -> Option<(&BlockProposal, Option<PeerId>)> {
        let post = self.first(slot, DutyKind::BlockProposal { index })?;
        Some((post.message.block()?, if let Source::Peer(peer) = post.source { Some(peer) } else { None }))
    }

    /// Returns the first checkpoint that was heard in a slot.
    pub fn checkpoint(&self, slot: Slot) -> Option<&CheckpointProposal> {
        let ConsensusMessage::Checkpoint(checkpoint) = &*self.first(slot, DutyKind::CheckpointProposal)?.message else {
            return None;
        };
        Some(checkpoint)
    }

    /// Returns the attestations of a slot, to whatever checkpoint.
    pub fn attestations(&self, slot: Slot) -> impl Iterator<Item = (&Post, &Attestation)> {
        self.posts_of(slot).filter_map(|post| {
            let ConsensusMessage::Attestation(attestation) = &*post.message else { return None };
            Some((post, attestation))
        })
    }

    /// Returns the latest slot that has an attestation, and the most attestations that one checkpoint has in it.
    pub fn latest_tally(&self) -> Option<(Slot, usize)> {
        self.slots.keys().rev().find_map(|slot| {
            let mut by_root: BTreeMap<SigningRoot, usize> = BTreeMap::new();
            self.attestations(*slot).for_each(|(post, _)| *by_root.entry(post.root).or_default() += 1);
            Some((*slot, by_root.into_values().max()?))
        })
    }

    /// Returns a block by the archive root after it. The newest slot counts, because an earlier proposer can copy a later block's root.
    pub(crate) fn block_by_archive(&self, archive: Fr) -> Option<&BlockProposal> {
        let posts = self.slots.keys().rev().flat_map(|slot| self.posts_of(*slot));
        posts.filter_map(|post| post.message.block()).find(|block| block.archive == archive)
    }

    pub(crate) fn posts(&self) -> impl Iterator<Item = &Post> {
        self.slots.keys().flat_map(|slot| self.posts_of(*slot))
    }

    /// Takes a message whose signers the gate has checked.
    pub(crate) fn post(&mut self, recovered: &Recovered, source: Source) -> Posted {
        let Recovered { message, signer, companion } = recovered;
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
            Some(Posted::NoRoom) => Posted::NoRoom,
            Some(Posted::Equivocation) => Posted::EmbeddedEquivocation,
            Some(Posted::New | Posted::Known | Posted::EmbeddedEquivocation) | None => {
                posts.insert(signer, message, source, Some(self.sequence))
            }
        };
        while self.slots.len() > SLOTS {
            self.slots.pop_first();
        }
        posted
    }

    fn posts_of(&self, slot: Slot) -> impl Iterator<Item = &Post> {
        self.slots.get(&slot).into_iter().flat_map(|posts| posts.duties.values().flatten())
    }

    /// Returns the first post of a duty that only the slot's proposer has.
    fn first(&self, slot: Slot, kind: DutyKind) -> Option<&Post> {
        self.posts_of(slot).find(|post| post.duty.kind == kind)
    }
}

impl SlotPosts {
    fn insert(&mut self, part: &SignedPart, message: &ConsensusMessage, source: Source, sequence: Option<u64>) -> Posted {
        let hash_bytes = message.block().map_or(0, |block| block.tx_hashes.len() * FIELD_BYTES);
        let is_too_deep = message.block().is_some_and(|block| block.index.get() >= MAX_BLOCKS_PER_CHECKPOINT as u64);
        if is_too_deep {
            return Posted::NoRoom;
        }
        let (posts, by_gossip) = (self.duties.entry(part.duty).or_default(), matches!(source, Source::Peer(_)));
        let has_room = self.hash_bytes + hash_bytes <= HASH_BYTES_PER_SLOT;
        let position = posts.iter().position(|post| is_same(post, part, message));
        if let Some(position) = position {
            let known = &mut posts[position];
            // A forwarder may have cut the last block off a checkpoint.
            let gains_block = known.message.block().is_none() && message.block().is_some() && has_room;
            if gains_block {
                (known.message, known.sequence, known.source) = (Arc::new(message.clone()), sequence, source);
                self.hash_bytes += hash_bytes;
            }
            let is_first_by_gossip = by_gossip && !std::mem::replace(&mut known.was_forwarded, true);
            return match (gains_block || is_first_by_gossip, position) {
                (true, 0) => Posted::New,
                (true, 1..) => Posted::Equivocation,
                // Its checkpoint stays unfit to be forwarded, however often it comes.
                (false, 1..) if sequence.is_none() => Posted::Equivocation,
                (false, _) => Posted::Known,
            };
        }
        let most_roots = if part.duty.kind == DutyKind::CheckpointProposal { ROOTS_PER_CHECKPOINT } else { ROOTS_PER_OTHER_DUTY };
        if posts.len() >= most_roots || !has_room {
            return Posted::NoRoom;
        }
        self.hash_bytes += hash_bytes;
        let message = Arc::new(message.clone());
        posts.push(Post { duty: part.duty, root: part.root, message, source, sequence, was_forwarded: by_gossip });
        if posts.len() == 1 { Posted::New } else { Posted::Equivocation }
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
