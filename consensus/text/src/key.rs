//! Finds the key in a file that holds one key, and describes a file that holds something else. No description quotes the text.

const QUOTES: [char; 7] = ['"', '\'', '`', '“', '”', '‘', '’'];

/// Removes the whitespace, quotes and invisible characters around a hexadecimal key. A password may contain these characters, so
/// it must not be trimmed in this way.
pub fn trimmed(text: &str) -> &str {
    text.trim_matches(|character: char| character.is_whitespace() || QUOTES.contains(&character) || is_invisible(character))
}

/// Names the quotes or invisible characters in a text, as words that follow "it has".
pub fn stray_characters(text: &str) -> Option<String> {
    text.chars().find_map(|character| match character {
        '\u{feff}' => Some("a byte-order mark (U+FEFF)".to_owned()),
        _ if is_invisible(character) => Some(format!("the invisible character U+{:04X}", u32::from(character))),
        _ => QUOTES.contains(&character).then(|| "quotes".to_owned()),
    })
}

/// Describes a text that should be one hexadecimal key, as words that follow "it holds".
pub fn describe(text: &str) -> String {
    let text = text.trim();
    let (prefix, digits) = text.strip_prefix("0x").map_or(("", text), |digits| ("0x and ", digits));
    if text.is_empty() {
        "nothing".to_owned()
    } else if text.starts_with("-----BEGIN") {
        "a key or certificate in PEM format".to_owned()
    } else if text.starts_with(['{', '[']) {
        "JSON or other text in brackets".to_owned()
    } else if text.contains('\n') {
        format!("{} lines", text.lines().count())
    } else if text.trim_end_matches('=').contains(['=', ':']) {
        "a name before the value, as in NAME=VALUE".to_owned()
    } else if let Some(strays) = stray_characters(text) {
        format!("text with {strays}")
    } else if text.contains(char::is_whitespace) {
        format!("{} words", text.split_whitespace().count())
    } else if digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        format!("{prefix}{} hexadecimal digits", digits.len())
    } else {
        format!("{} characters that are not all hexadecimal digits", text.chars().count())
    }
}

fn is_invisible(character: char) -> bool {
    matches!(character, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}' | '\u{feff}')
        || (character.is_control() && !character.is_whitespace())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_found_between_quotes_and_invisible_characters() {
        for text in ["c0de", "\"c0de\" \r\n", "'c0de'", "“c0de”", "\u{200b}c0de\u{a0}", "\u{feff}c0de\n\u{1a}"] {
            assert_eq!(trimmed(text), "c0de", "{text:?}");
        }
    }

    #[test]
    fn the_description_of_a_key_file_names_its_form_and_quotes_nothing() {
        for (text, expected) in [
            (" \n", "nothing"),
            ("-----BEGIN c0de", "PEM"),
            ("{\"key\": \"c0de\"}", "JSON"),
            ("c0de\r\nc0de\r\n", "2 lines"),
            ("KEY=c0de", "NAME=VALUE"),
            ("'c0de'", "quotes"),
            ("c0de\u{200b}00", "U+200B"),
            ("c0de # mine", "3 words"),
            ("0xc0de", "0x and 4 hexadecimal digits"),
            ("c0deZw==", "8 characters"),
        ] {
            let found = describe(text);
            assert!(found.contains(expected) && !found.contains("c0de"), "{found}");
        }
    }
}
