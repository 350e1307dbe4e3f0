//! The latest L1 blocks, linked by their parents' hashes. This module does no IO.

use std::collections::VecDeque;

use alloy::primitives::B256;
use ollin_protocol::units::L1BlockNumber;

use crate::block::L1Block;

const KEPT_BLOCKS: usize = 64;

/// The head and its latest ancestors, oldest first and without gaps.
#[derive(Debug, Default)]
pub(super) struct RecentBlocks(VecDeque<L1Block>);

impl RecentBlocks {
    /// Replaces the head, and drops the blocks that are not known to lead to it. Returns false if the head is unchanged.
    ///
    /// A gap drops all blocks. The few readers that then ask L1 for a block need fewer requests than filling the gap would.
    pub(super) fn set_head(&mut self, head: L1Block, parent_hash: Option<B256>) -> bool {
        if self.head() == Some(head) {
            return false;
        }
        let parent = self.0.iter().position(|block| Some(block.hash) == parent_hash);
        self.0.truncate(parent.map_or(0, |position| position + 1));
        self.0.push_back(head);
        if self.0.len() > KEPT_BLOCKS {
            self.0.pop_front();
        }
        true
    }

    pub(super) fn head(&self) -> Option<L1Block> {
        self.0.back().copied()
    }

    pub(super) fn find(&self, hash: B256) -> Option<L1Block> {
        self.0.iter().copied().find(|block| block.hash == hash)
    }

    /// Returns the block with this number in the chain that leads to `descendant`, if both are kept.
    pub(super) fn ancestor(&self, number: L1BlockNumber, descendant: B256) -> Option<L1Block> {
        self.0.iter().copied().rev().skip_while(|block| block.hash != descendant).find(|block| block.number == number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block(number: u8, fork: u8) -> L1Block {
        L1Block { number: L1BlockNumber::new(number.into()), hash: B256::left_padding_from(&[fork, number]), timestamp: 0 }
    }

    #[test]
    fn only_the_latest_ancestors_of_the_head_are_kept() {
        let mut blocks = RecentBlocks::default();
        for number in 1..=100 {
            assert!(blocks.set_head(block(number, 0), Some(block(number - 1, 0).hash)));
        }
        assert!(!blocks.set_head(block(100, 0), Some(block(99, 0).hash)));
        assert_eq!([36, 37].map(|number| blocks.find(block(number, 0).hash).is_some()), [false, true]);

        blocks.set_head(block(99, 1), Some(block(98, 0).hash));
        assert_eq!(blocks.ancestor(L1BlockNumber::new(98), block(99, 1).hash), Some(block(98, 0)));
        assert_eq!(blocks.ancestor(L1BlockNumber::new(98), block(100, 0).hash), None, "a reorg has removed that descendant");

        blocks.set_head(block(101, 2), Some(block(100, 2).hash));
        assert_eq!(blocks.0, [block(101, 2)], "a gap may hide a reorg");
    }
}
