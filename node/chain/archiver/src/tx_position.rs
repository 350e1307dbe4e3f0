//! The position of a transaction in the L2 chain.

use ollin_protocol::units::BlockNumber;

/// The position of a transaction in the L2 chain.
///
/// The store appends the position to the key of every row that the transaction adds. If two transactions add the same item, such
/// as a contract class, each therefore gets its own row, and unwinding the later transaction leaves the earlier row intact.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TxPosition {
    pub block: BlockNumber,
    /// The transaction's index in the block, from 0.
    pub index: u16,
}

impl TxPosition {
    pub(crate) fn all_in(block: BlockNumber) -> impl Iterator<Item = Self> {
        (0..=u16::MAX).map(move |index| Self { block, index })
    }

    /// Returns a database key made of `prefix` followed by this position.
    pub(crate) fn append_to(self, mut prefix: Vec<u8>) -> Vec<u8> {
        prefix.extend(self.block.get().to_be_bytes());
        prefix.extend(self.index.to_be_bytes());
        prefix
    }

    pub(crate) fn from_key(key: &[u8]) -> Option<Self> {
        let (rest, index) = key.split_last_chunk()?;
        Some(Self { block: BlockNumber::new(u64::from_be_bytes(*rest.last_chunk()?)), index: u16::from_be_bytes(*index) })
    }
}
