//! Recognizes a list that is written in brackets, as in JSON or YAML. Variables and flags take only comma-separated items.

use std::net::Ipv6Addr;

/// The remedy for a list in brackets.
pub const LIST_REMEDY: &str = "write the items as first,second without brackets and quotes";

/// Checks whether `text` starts a list in brackets. The list need not be valid JSON, because a shell removes its quotes, and an
/// environment file keeps only its first line. An IPv6 address and a placeholder such as `[your endpoint]` are not lists.
pub fn is_bracketed_list(text: &str) -> bool {
    let Some(rest) = text.trim_start_matches(['"', '\'', ' ']).strip_prefix('[') else { return false };
    let first = rest.split([',', ']']).next().unwrap_or_default().trim();
    let has_only_words = first.starts_with(char::is_alphabetic) && !first.contains([':', '.']);
    let is_placeholder = has_only_words && (first.contains(' ') || !rest.contains(','));
    !is_placeholder && first.parse::<Ipv6Addr>().is_err()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_placeholders_in_brackets_are_not_lists() {
        for text in ["a,b", "[fd00::1]", "[::1],[::2]", "[::]:7000", "[HOST]", "[your L1 endpoint, or several]"] {
            assert!(!is_bracketed_list(text), "{text}");
        }
        for text in ["[]", "[", "[a,b]", "[enr:-a]", "[one.example]", "[0x12]", "[[::1]]"] {
            assert!(is_bracketed_list(text), "{text}");
        }
    }
}
