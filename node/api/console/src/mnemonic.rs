//! Explains what is wrong with the form of a mnemonic, without quoting any of it.

/// Names what a mnemonic has besides its words and the space between them, such as `quotes and commas`. Returns `None` if it has
/// nothing else.
pub fn stray_characters(text: &str) -> Option<String> {
    let mut kinds: Vec<&str> = Vec::new();
    for character in text.chars().filter(|character| !character.is_ascii_alphabetic() && !character.is_whitespace()) {
        let kind = match character {
            '"' | '\'' | '`' | '‘'..='‟' => "quotes",
            ',' => "commas",
            '0'..='9' => "numbers",
            _ if character.is_ascii_punctuation() => "punctuation",
            _ => "characters that are not English letters",
        };
        if !kinds.contains(&kind) {
            kinds.push(kind);
        }
    }
    (!kinds.is_empty()).then(|| kinds.join(" and "))
}
