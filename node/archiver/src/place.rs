//! Where a transaction is in the chain.

use ollin_protocol::units::BlockNumber;

/// A transaction's place. It ends the key of all that the transaction brought: what a hostile history brings twice has two rows, and
/// unwinding the later one leaves the earlier.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// Its block.
    pub block: BlockNumber,
    /// Its place there, from 0.
    pub index: u16,
}

impl Place {
    pub(crate) fn all_in(block: BlockNumber) -> impl Iterator<Item = Self> {
        (0..=u16::MAX).map(move |index| Self { block, index })
    }

    /// The key that begins with `prefix` and ends with this place.
    pub(crate) fn behind(self, mut prefix: Vec<u8>) -> Vec<u8> {
        prefix.extend(self.block.get().to_be_bytes());
        prefix.extend(self.index.to_be_bytes());
        prefix
    }

    pub(crate) fn of_key(key: &[u8]) -> Option<Self> {
        let (rest, index) = key.split_last_chunk()?;
        Some(Self { block: BlockNumber::new(u64::from_be_bytes(*rest.last_chunk()?)), index: u16::from_be_bytes(*index) })
    }
}
