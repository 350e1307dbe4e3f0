//! What is too long for every commit, in ten parts.

use std::str::FromStr;

const PARTS: usize = 10;

/// One of ten parts: ten commits in a row, each with the next one, play everything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample(usize);

/// Not the number of a part.
#[derive(Debug, thiserror::Error)]
#[error("expected a part from 0 to {}", PARTS - 1)]
pub struct NoSample;

impl Sample {
    /// Every tenth of `all`, from the part's own number on: neighbours, which are often alike, fall into different parts.
    pub fn of<T>(self, all: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
        all.into_iter().skip(self.0).step_by(PARTS)
    }
}

impl FromStr for Sample {
    type Err = NoSample;

    fn from_str(text: &str) -> Result<Self, NoSample> {
        text.parse().ok().filter(|part| *part < PARTS).map(Self).ok_or(NoSample)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn ten_parts_are_the_whole_without_a_repetition() {
        let parts = (0..10).map(|part| part.to_string().parse::<Sample>().unwrap());
        let mut all: Vec<u32> = parts.flat_map(|part| part.of(0..37)).collect();
        all.sort_unstable();
        assert_eq!(all, (0..37).collect::<Vec<_>>());
    }

    #[test]
    fn there_are_no_other_parts() {
        for text in ["10", "-1", "", "all"] {
            assert!(text.parse::<Sample>().is_err(), "{text}");
        }
    }
}
