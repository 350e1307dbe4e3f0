//! Lays out labelled lines and tables.

use std::fmt::Write;

/// A builder for the status text. It replaces control characters in values, because they come from the network and a hostile
/// server could otherwise send escape sequences to the terminal.
#[derive(Default)]
pub(super) struct StatusTextBuilder(pub(super) String);

impl StatusTextBuilder {
    const LABEL_WIDTH: usize = 16;
    /// The width beyond which one long value no longer widens the other rows.
    const MAX_COLUMN_WIDTH: usize = 120;

    /// Appends a labelled line, with the value in the ANSI colour `colour` if that is given. Control characters are not replaced,
    /// because the value is a constant and does not come from the network.
    pub(super) fn heading(&mut self, label: &str, value: &'static str, colour: Option<u8>) {
        let width = Self::LABEL_WIDTH;
        let written = match colour {
            Some(colour) => writeln!(self.0, "{label:<width$}\u{1b}[{colour}m{value}\u{1b}[0m"),
            None => writeln!(self.0, "{label:<width$}{value}"),
        };
        written.expect("a String takes every write");
    }

    pub(super) fn line(&mut self, label: &str, value: &str) {
        let width = Self::LABEL_WIDTH;
        writeln!(self.0, "{label:<width$}{}", printable(value)).expect("a String takes every write");
    }

    /// Appends a table, without the columns in which no row has a value.
    pub(super) fn table(&mut self, title: &str, heads: &[&str], rows: &[Vec<String>]) {
        if rows.is_empty() {
            return;
        }
        let mut lines = vec![String::new(); rows.len() + 1];
        for (column, head) in heads.iter().enumerate() {
            let values = rows.iter().map(|row| row.get(column).map_or("", String::as_str));
            if values.clone().all(|value| matches!(value, "" | "-")) {
                continue;
            }
            let cells = Vec::from_iter([*head].into_iter().chain(values).map(printable));
            let width = cells.iter().map(|cell| cell.chars().count()).max().unwrap_or_default().min(Self::MAX_COLUMN_WIDTH);
            lines.iter_mut().zip(cells).for_each(|(line, cell)| *line += &format!("  {cell:<width$}"));
        }
        for line in [title].into_iter().chain(lines.iter().map(|line| line.trim_end())) {
            writeln!(self.0, "{line}").expect("a String takes every write");
        }
    }
}

fn printable(text: &str) -> String {
    text.chars().map(|character| if character.is_control() { '\u{fffd}' } else { character }).collect()
}
