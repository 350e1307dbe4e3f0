//! Defines lists that are padded with zeros to a fixed length when they are serialized.

use super::TxError;
use super::wire::TxEncoding;
use crate::bytes::ByteReader;
use crate::field::Fr;

/// A list of at most `N` items, which is padded with zero items to exactly `N` when it is serialized.
///
/// Trailing zeros are not stored, so two lists are equal exactly if they serialize to the same bytes. Zeros between items are
/// kept. The protocol's circuits never produce such gaps, but the transaction hash covers them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Padded<T, const N: usize>(Vec<T>);

/// An error from creating a `Padded` list with more items than its fixed length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{count} items exceed the list's limit of {width}")]
pub struct TooManyItems {
    pub count: usize,
    pub width: usize,
}

impl<T: Default + PartialEq, const N: usize> Padded<T, N> {
    /// Creates a list from `items`, and drops trailing zeros.
    ///
    /// # Errors
    /// [`TooManyItems`] for more than `N`.
    pub fn new(mut items: Vec<T>) -> Result<Self, TooManyItems> {
        if items.len() > N {
            return Err(TooManyItems { count: items.len(), width: N });
        }
        let zero = T::default();
        items.truncate(items.iter().rposition(|item| *item != zero).map_or(0, |last| last + 1));
        items.shrink_to_fit();
        Ok(Self(items))
    }
}

impl<T, const N: usize> Padded<T, N> {
    /// Returns the items without the trailing zeros.
    pub fn items(&self) -> &[T] {
        &self.0
    }
}

impl<T: Default + Clone, const N: usize> Padded<T, N> {
    /// Returns the first `places` items, including zero padding, or `None` if `places` exceeds `N`.
    pub fn first(&self, places: usize) -> Option<Vec<T>> {
        (places <= N).then(|| self.0.iter().cloned().chain(std::iter::repeat_with(T::default)).take(places).collect())
    }
}

impl<T, const N: usize> Default for Padded<T, N> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T: TxEncoding + Default + PartialEq, const N: usize> TxEncoding for Padded<T, N> {
    fn read(reader: &mut ByteReader<'_>) -> Result<Self, TxError> {
        let items = (0..N).map(|_| T::read(reader)).collect::<Result<Vec<T>, TxError>>()?;
        Ok(Self::new(items).expect("exactly N items were read"))
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        let zero = T::default();
        each_place(&self.0, &zero, N, |item| item.write(bytes));
    }

    fn push_fields(&self, fields: &mut Vec<Fr>) {
        let zero = T::default();
        each_place(&self.0, &zero, N, |item| item.push_fields(fields));
    }
}

fn each_place<T>(items: &[T], zero: &T, width: usize, visit: impl FnMut(&T)) {
    items.iter().chain(std::iter::repeat(zero)).take(width).for_each(visit);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn padded_lists_that_differ_only_in_trailing_zeros_are_equal() {
        let [one, two] = [1, 2].map(Fr::from_u64);
        let short = Padded::<Fr, 4>::new(vec![Fr::ZERO, one]).unwrap();
        assert_eq!(short, Padded::new(vec![Fr::ZERO, one, Fr::ZERO]).unwrap());
        assert_ne!(short, Padded::new(vec![one]).unwrap());
        assert_eq!(short.items(), [Fr::ZERO, one]);
        assert_eq!(short.first(3).unwrap(), [Fr::ZERO, one, Fr::ZERO]);
        assert_eq!(short.first(5), None);
        assert_eq!(Padded::<Fr, 1>::new(vec![one, two]), Err(TooManyItems { count: 2, width: 1 }));
    }
}
