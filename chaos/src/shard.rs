//! Splits a test suite that is too slow for every commit into ten shards.

use std::str::FromStr;

const SHARD_COUNT: usize = 10;

/// One of ten shards of a test suite. If each commit runs the next shard, ten consecutive commits cover the whole suite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TestShard(usize);

/// An error from parsing a shard number that is not between 0 and 9.
#[derive(Debug, thiserror::Error)]
#[error("expected a part from 0 to {}", SHARD_COUNT - 1)]
pub struct InvalidShard;

impl TestShard {
    /// Returns every tenth item of `all`, starting at this shard's number. Adjacent items, which are often similar, thus land in
    /// different shards.
    pub fn of<T>(self, all: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
        all.into_iter().skip(self.0).step_by(SHARD_COUNT)
    }
}

impl FromStr for TestShard {
    type Err = InvalidShard;

    fn from_str(text: &str) -> Result<Self, InvalidShard> {
        text.parse().ok().filter(|part| *part < SHARD_COUNT).map(Self).ok_or(InvalidShard)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn the_ten_shards_together_contain_every_test_exactly_once() {
        let parts = (0..10).map(|part| part.to_string().parse::<TestShard>().unwrap());
        let mut all: Vec<u32> = parts.flat_map(|part| part.of(0..37)).collect();
        all.sort_unstable();
        assert_eq!(all, (0..37).collect::<Vec<_>>());
    }

    #[test]
    fn a_shard_number_outside_0_to_9_is_rejected() {
        for text in ["10", "-1", "", "all"] {
            assert!(text.parse::<TestShard>().is_err(), "{text}");
        }
    }
}
