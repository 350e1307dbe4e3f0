//! Finds the strings and numbers in a JavaScript or TypeScript file that consists of constants.

use crate::activity::excerpt;
use crate::database::MAX_FRAME_BYTES;

/// The maximum number of literals in a file. A release has about twenty.
const MAX_LITERALS: usize = 256;

/// A string, or a number that is assigned to a name.
#[derive(Debug)]
pub(super) struct Literal {
    /// The name to which the literal is assigned, or else its line.
    pub(super) name: String,
    pub(super) text: String,
    /// True if `text` is certainly the constant's value. Otherwise the program may add to the text or change it.
    pub(super) is_whole_value: bool,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum SourceFault {
    #[error("the string or comment that starts in line {line} does not end, so the file is cut short or is not JavaScript")]
    Unterminated { line: usize },
    #[error("the file has more than {MAX_LITERALS} constants, far more than a schema.js")]
    TooManyLiterals,
}

/// Returns the literals outside of comments, in the order of the file.
pub(super) fn read(source: &str) -> Result<Vec<Literal>, SourceFault> {
    // `code` holds the source since the previous literal, without comments.
    let (mut literals, mut code, mut rest) = (Vec::new(), String::new(), source);
    while let Some(first) = rest.chars().next() {
        let offset = source.len() - rest.len();
        let line = || source[..offset].matches('\n').count() + 1;
        let unterminated = || SourceFault::Unterminated { line: line() };
        if rest.starts_with("//") || rest.starts_with("/*") {
            rest = after_comment(rest).ok_or_else(unterminated)?;
            continue;
        }
        let (text, is_exact) = if matches!(first, '\'' | '"' | '`') {
            take_string(&mut rest, &literals).ok_or_else(unterminated)?
        } else if first.is_ascii_digit() && code.trim_end().ends_with('=') {
            let digits;
            (digits, rest) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
            (digits.to_owned(), true)
        } else {
            code.extend(take_character(&mut rest));
            continue;
        };
        if literals.len() == MAX_LITERALS {
            return Err(SourceFault::TooManyLiterals);
        }
        let name = assigned_name(&code);
        let is_whole_value = is_exact && name.is_some() && ends_value(rest);
        literals.push(Literal { name: name.map_or_else(|| format!("line {}", line()), excerpt), text, is_whole_value });
        code.clear();
    }
    Ok(literals)
}

/// Returns the text after the comment with which `text` starts, or `None` if it does not start with a complete comment.
fn after_comment(text: &str) -> Option<&str> {
    match text.strip_prefix("//") {
        Some(comment) => Some(comment.trim_start_matches(|character| character != '\n')),
        None => text.strip_prefix("/*")?.split_once("*/").map(|(_, after)| after),
    }
}

/// Removes the string at the start of `rest`. Returns its text, and whether all its escapes and substitutions could be resolved.
fn take_string(rest: &mut &str, earlier: &[Literal]) -> Option<(String, bool)> {
    let (quote, mut text, mut is_exact) = (take_character(rest)?, String::new(), true);
    loop {
        match take_character(rest)? {
            end if end == quote => return Some((text, is_exact)),
            '\\' => match take_character(rest)? {
                'n' | 'r' => text.push('\n'),
                't' => text.push('\t'),
                '\n' => {}
                other => {
                    is_exact &= other.is_ascii_punctuation();
                    text.push(other);
                }
            },
            '$' if quote == '`' && rest.starts_with('{') => {
                let (name, after) = rest.strip_prefix('{')?.split_once('}')?;
                let value = earlier.iter().rfind(|literal| literal.name == name.trim());
                let value = value.filter(|value| value.is_whole_value && text.len() + value.text.len() <= MAX_FRAME_BYTES);
                is_exact &= value.is_some();
                text.extend(value.map(|value| value.text.as_str()));
                *rest = after;
            }
            other => text.push(other),
        }
    }
}

fn take_character(rest: &mut &str) -> Option<char> {
    let first = rest.chars().next()?;
    *rest = &rest[first.len_utf8()..];
    Some(first)
}

/// Returns the name if `code` ends with `NAME =`, `NAME: string =` or `NAME: number =`.
fn assigned_name(code: &str) -> Option<&str> {
    let target = code.trim_end().strip_suffix('=')?.trim_end().trim_end_matches(": string").trim_end_matches(": number");
    target.rsplit(|character: char| !character.is_ascii_alphanumeric() && character != '_').next().filter(|name| !name.is_empty())
}

/// Checks whether the code after a literal leaves its meaning as it is.
fn ends_value(after: &str) -> bool {
    let mut after = after.trim_start_matches(".trim()").trim_start();
    while let Some(rest) = after_comment(after) {
        after = rest.trim_start();
    }
    after.is_empty() || [";", ",", "as const", "const ", "export"].iter().any(|end| after.starts_with(end))
}
