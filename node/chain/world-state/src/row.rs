//! The encoding of database rows. Every value carries a checksum over its key and its contents, so that a damaged value, or a
//! value stored under the wrong key, is detected.

/// The size in bytes of the checksum that follows each value.
const CHECKSUM_BYTES: usize = 4;

/// A part of a tree that is stored as one database row. It is either a leaf or a page, which is a group of neighbouring nodes.
pub(crate) trait TreeRow: Sized {
    /// The address that identifies a row of this kind.
    type At;

    /// Returns the row's database key. The first byte identifies the kind of row, from which [`split_key`] derives the key's
    /// length.
    fn key(at: &Self::At) -> Vec<u8>;

    /// Encodes the row's value without a checksum. The result is never empty.
    fn write(&self, at: &Self::At) -> Vec<u8>;

    /// Decodes a value that [`Self::write`] encoded. Returns `None` for any other bytes.
    fn read(at: &Self::At, bytes: &[u8]) -> Option<Self>;
}

/// Splits a concatenation of row keys into the first key and the remaining bytes.
pub(crate) fn split_key(keys: &[u8]) -> Option<(&[u8], &[u8])> {
    let length = match keys.first()? {
        b'p' => 7,
        b'l' => 34,
        _ => return None,
    };
    keys.split_at_checked(length)
}

/// Appends the checksum to a value that will be stored under `key`.
pub(crate) fn with_checksum(key: &[u8], mut value: Vec<u8>) -> Vec<u8> {
    value.extend(checksum(key, &value));
    value
}

/// Verifies and strips the checksum of a stored value. Returns `None` if the bytes are damaged or were written under another key.
pub(crate) fn without_checksum<'a>(key: &[u8], stored: &'a [u8]) -> Option<&'a [u8]> {
    let (value, found) = stored.split_last_chunk::<CHECKSUM_BYTES>()?;
    (checksum(key, value) == *found).then_some(value)
}

fn checksum(key: &[u8], value: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let mut sum = crc32fast::Hasher::new();
    sum.update(key);
    sum.update(value);
    sum.finalize().to_be_bytes()
}

#[cfg(test)]
mod tests {
    use ollin_protocol::field::Fr;

    use super::*;
    use crate::leaf::{LeafKey, LeafRow};
    use crate::page::{NodePage, PageAddress};
    use crate::tree::Tree;

    #[test]
    fn concatenated_row_keys_are_split_by_their_type_prefix() {
        let page = NodePage::key(&PageAddress { tree: Tree::Archive, level: 8, position: 3 });
        let leaf = LeafRow::key(&LeafKey { tree: Tree::Nullifier, key: Fr::from_u64(9) });
        let keys = [page.clone(), leaf.clone()].concat();
        let (first, rest) = split_key(&keys).unwrap();
        assert_eq!((first, rest), (&page[..], &leaf[..]));
        assert_eq!(split_key(rest), Some((&leaf[..], &[][..])));
        assert_eq!(split_key(&rest[..33]), None);
        assert_eq!(split_key(b"x"), None);
    }

    #[test]
    fn the_row_checksum_detects_corruption_truncation_and_a_wrong_key() {
        let stored = with_checksum(b"key", b"value".to_vec());
        assert_eq!(without_checksum(b"key", &stored), Some(&b"value"[..]));
        assert_eq!(without_checksum(b"kez", &stored), None);
        for index in 0..stored.len() {
            let mut damaged = stored.clone();
            damaged[index] ^= 1;
            assert_eq!(without_checksum(b"key", &damaged), None);
            assert_eq!(without_checksum(b"key", &stored[..index]), None);
        }
    }
}
