//! Prepares the manual's descriptions of settings and metrics for output that cannot show links.

/// Replaces each Markdown link in `text` with the link's words.
pub fn without_links(mut text: &str) -> String {
    let mut plain = String::new();
    while let Some((left, right)) = text.split_once("](")
        && let Some((before, words)) = left.rsplit_once('[')
        && let Some((_target, after)) = right.split_once(')')
    {
        plain.extend([before, words]);
        text = after;
    }
    plain + text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_become_their_words_and_other_brackets_stay() {
        assert_eq!(without_links("`[::]` for [a](a.md#b) and [`c`](#d) (or [e])"), "`[::]` for a and `c` (or [e])");
    }
}
