//! Numbers with their nouns, for messages.

use std::fmt::Display;

/// Returns a number with a noun whose plural adds an `s`, such as `1 key` or `2 keys`.
pub fn counted(count: impl Display, noun: &str) -> String {
    counted_as(count, noun, &format!("{noun}s"))
}

/// Returns a number with the words that agree with it, such as `1 duty is` or `2 duties are`.
pub fn counted_as(count: impl Display, singular: &str, plural: &str) -> String {
    let count = count.to_string();
    format!("{count} {}", if count == "1" { singular } else { plural })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_number_one_takes_the_singular() {
        assert_eq!([0, 1, 21].map(|count| counted(count, "key")), ["0 keys", "1 key", "21 keys"]);
    }
}
