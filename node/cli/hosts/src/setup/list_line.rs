//! The line of a node's `.env` that sets `COMPOSE_FILE`. An edit keeps its variables, its quotes and its comment.

/// The line in three parts, which together are its exact text.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ListLine<'a> {
    before: &'a str,
    value: &'a str,
    after: &'a str,
}

impl<'a> ListLine<'a> {
    pub(super) const NEW: Self = Self { before: "COMPOSE_FILE=", value: "", after: "" };

    /// Returns `None` if the value goes on in the next line.
    pub(super) fn parse(line: &'a str) -> Option<Self> {
        let (_, rest) = line.split_once(['=', ':'])?;
        let rest = rest.trim_start_matches([' ', '\t']);
        let (rest, length) = match rest.chars().next() {
            Some(quote @ ('"' | '\'')) => (&rest[1..], rest[1..].find(quote)?),
            Some(_) | None => (rest, rest.split(" #").next()?.trim_end().len()),
        };
        let (value, after) = rest.split_at(length);
        (!value.ends_with('\\')).then_some(Self { before: &line[..line.len() - rest.len()], value, after })
    }

    /// Splits the value at each separator outside a variable's braces.
    pub(super) fn entries(&self, separator: char) -> Vec<&'a str> {
        let mut depth = 0_usize;
        let entries = self.value.split(move |letter| {
            match letter {
                '{' => depth += 1,
                '}' => depth = depth.saturating_sub(1),
                _ => {}
            }
            letter == separator && depth == 0
        });
        entries.filter(|entry| !entry.is_empty()).collect()
    }

    pub(super) fn with_entries(&self, entries: &[&str], separator: char) -> String {
        [self.before, &entries.join(&separator.to_string()), self.after].concat()
    }
}

#[cfg(test)]
mod tests {
    use ollin_fuzz::Fuzz;

    use super::*;

    fn with_further_entry(text: &str) -> Option<String> {
        let line = ListLine::parse(text)?;
        Some(line.with_entries(&[line.entries(':'), vec!["new"]].concat(), ':'))
    }

    #[test]
    fn an_edit_changes_nothing_but_the_entries() {
        for (old, new) in [
            ("COMPOSE_FILE=${A}${B:+:${B}}", "COMPOSE_FILE=${A}${B:+:${B}}:new"),
            (" export COMPOSE_FILE = \"a b:c\" # why", " export COMPOSE_FILE = \"a b:c:new\" # why"),
            ("COMPOSE_FILE='a'", "COMPOSE_FILE='a:new'"),
            ("COMPOSE_FILE=a  # b:c\r", "COMPOSE_FILE=a:new  # b:c\r"),
            ("COMPOSE_FILE: a\r", "COMPOSE_FILE: a:new\r"),
            ("COMPOSE_FILE=", "COMPOSE_FILE=new"),
        ] {
            assert_eq!(with_further_entry(old).unwrap(), new);
        }
    }

    #[test]
    fn a_value_of_several_lines_is_not_edited() {
        assert_eq!(with_further_entry("COMPOSE_FILE=\"a:"), None);
        assert_eq!(with_further_entry("COMPOSE_FILE=a:\\"), None);
    }

    #[test]
    fn the_parts_of_a_fuzzed_line_are_that_line() {
        Fuzz::new("compose-file-line").seeds([b"export COMPOSE_FILE = \"${A:-b}:c\" # d".to_vec()]).run(|bytes| {
            let text = String::from_utf8_lossy(bytes);
            assert!(ListLine::parse(&text).is_none_or(|line| [line.before, line.value, line.after].concat() == text));
            with_further_entry(&text);
        });
    }
}
