//! Reads a unit's `EnvironmentFile` as systemd does. Source: `man systemd.exec`.
//!
//! Some versions of systemd, such as 252, continue a comment that ends with a backslash. Here it ends with its line, so that no key
//! is overlooked.

use std::iter::Peekable;
use std::str::Chars;

use ollin_folder::source::env_file::EnvVariables;

const LINE_BREAKS: [char; 2] = ['\n', '\r'];
const BLANKS: [char; 2] = [' ', '\t'];

/// Returns the last value of each variable. Like systemd, it skips a line such as `export A=1`, whose name is not valid.
pub(crate) fn parse(text: &str) -> EnvVariables {
    let (mut variables, mut rest) = (EnvVariables::new(), text.chars().peekable());
    while rest.peek().is_some() {
        let name = String::from_iter(std::iter::from_fn(|| rest.next_if(|next| *next != '=' && !LINE_BREAKS.contains(next))));
        let name = name.trim_matches(BLANKS);
        if name.starts_with(['#', ';']) {
            rest.find(|next| LINE_BREAKS.contains(next));
        } else if rest.next() == Some('=') {
            let value = read_value(&mut rest);
            variables.extend(is_name(name).then(|| (name.to_owned(), value)));
        }
    }
    variables
}

fn is_name(name: &str) -> bool {
    name.starts_with(|first: char| !first.is_ascii_digit())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Reads any number of quoted parts, and then the rest of the line, in which quotes have no meaning.
fn read_value(rest: &mut Peekable<Chars<'_>>) -> String {
    let mut value = String::new();
    while let Some(first) = rest.next_if(|next| BLANKS.contains(next) || ['\'', '"'].contains(next)) {
        match first {
            '\'' => value.extend(rest.take_while(|next| *next != '\'')),
            '"' => read_double_quoted(rest, &mut value),
            _ => {}
        }
    }
    let mut length_without_blanks = value.len();
    while let Some(next) = rest.next().filter(|next| !LINE_BREAKS.contains(next)) {
        value.extend(if next == '\\' { rest.next().filter(|escaped| !LINE_BREAKS.contains(escaped)) } else { Some(next) });
        if !BLANKS.contains(&next) {
            length_without_blanks = value.len();
        }
    }
    value.truncate(length_without_blanks);
    value
}

fn read_double_quoted(rest: &mut Peekable<Chars<'_>>, value: &mut String) {
    while let Some(next) = rest.next().filter(|next| *next != '"') {
        match (next == '\\').then(|| rest.next()) {
            None => value.push(next),
            Some(Some(escaped @ ('"' | '\\' | '`' | '$'))) => value.push(escaped),
            Some(Some('\n') | None) => {}
            Some(Some(other)) => value.extend(['\\', other]),
        }
    }
}

#[cfg(test)]
mod tests {
    use ollin_fuzz::Fuzz;

    use super::*;

    /// Files, each with the variables that systemd 252 has read from it.
    const FILES: [(&str, &str); 10] = [
        ("A=1,\\\n2\nB=3", "A=1,2|B=3"),
        ("A=\"1,\\\n2\"\nB='3,\n4'\nC=\"5,\n6\"", "A=1,2|B=3,\n4|C=5,\n6"),
        ("A=1,\\\r\n2\r\nB=3\r\n", "A=1,|B=3"),
        ("# A='0\n ; B=0\nC\n D = 1 2 \t\nD2=", "D=1 2|D2="),
        ("export A=1\n1B=2\n=3\nexport C='4\nD=5'\nE=6", "E=6"),
        ("A=1 # one\nB=a'b'\nC='a' \"b\" c", "A=1 # one|B=a'b'|C=abc"),
        (r#"A="a\"b\\c\d""#, r#"A=a"b\c\d"#),
        ("A=a\\\\b\\c\\ \nB='a\\'", "A=a\\bc |B=a\\"),
        ("A=1\nA=2", "A=2"),
        ("A='never closed\nB=1", "A=never closed\nB=1"),
    ];

    #[test]
    fn a_file_has_the_variables_that_systemd_reads() {
        for (file, expected) in FILES {
            assert_eq!(Vec::from_iter(parse(file).iter().map(|(name, value)| format!("{name}={value}"))).join("|"), expected);
        }
    }

    #[test]
    fn a_fuzzed_file_has_variables_that_survive_quoting() {
        Fuzz::new("environment-file").seeds(FILES.map(|(file, _)| file.into())).run(|bytes| {
            let variables = parse(&String::from_utf8_lossy(bytes));
            let quoted = |(name, value): (&String, &String)| format!("{name}='{}'\n", value.replace('\'', r#"'"'"'"#));
            assert_eq!(parse(&String::from_iter(variables.iter().map(quoted))), variables);
        });
    }
}
