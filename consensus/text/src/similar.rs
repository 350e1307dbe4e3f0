//! Shortens a list of messages that repeats itself for each of many keys.

use std::collections::BTreeMap;

/// The number of similar messages up to which all are shown.
const MAX_SHOWN: usize = 5;

/// Replaces each large group of similar messages with its first message and a count. Messages are similar if they differ only in
/// numbers, addresses and paths.
pub fn summarise_similar(messages: &[String]) -> Vec<String> {
    let mut counts = BTreeMap::<_, usize>::new();
    for message in messages {
        *counts.entry(plain_words(message)).or_default() += 1;
    }
    let shown = messages.iter().filter_map(|message| {
        let words = plain_words(message);
        if *counts.get(&words)? <= MAX_SHOWN {
            return Some(message.clone());
        }
        Some(format!("{message} (and {} more like this)", counts.remove(&words)? - 1))
    });
    shown.collect()
}

fn plain_words(message: &str) -> Vec<&str> {
    let words = message.split(' ').filter(|word| !word.contains('/')).flat_map(|word| word.split('.'));
    words.filter(|word| !word.contains(|character: char| character.is_ascii_digit())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_similar_messages_become_one_and_the_exceptions_stay() {
        let message = |index: usize| {
            let field = if index % 250 == 7 { "coinbase" } else { "feeRecipient" };
            format!("keys/a.json: validators[{index}].{field} is zero")
        };
        let summary = format!("{} (and 497 more like this)", message(0));
        assert_eq!(summarise_similar(&Vec::from_iter((0..500).map(message))), [summary, message(7), message(257)]);
    }
}
