//! Lays out labelled lines and tables.

use std::fmt::Write;

/// A builder for the status text. It replaces control characters in values, because they come from the network and a hostile
/// server could otherwise send escape sequences to the terminal.
#[derive(Default)]
pub(super) struct StatusTextBuilder(pub(super) String);

impl StatusTextBuilder {
    const LABEL_WIDTH: usize = 16;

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

    pub(super) fn table(&mut self, title: &str, heads: &[&str], rows: &[Vec<String>]) {
        if rows.is_empty() {
            return;
        }
        let cell = |row: &Vec<String>, column: usize| row.get(column).map(|cell| printable(cell)).unwrap_or_default();
        let widths: Vec<_> = (0..heads.len())
            .map(|column| {
                let cells = rows.iter().map(|row| cell(row, column).chars().count());
                cells.chain([heads[column].chars().count()]).max().unwrap_or_default()
            })
            .collect();
        let padded = |texts: Vec<String>| {
            let cells: Vec<_> = texts.iter().zip(&widths).map(|(text, &width)| format!("{text:<width$}")).collect();
            format!("  {}", cells.join("  ")).trim_end().to_owned()
        };
        let head = padded(heads.iter().map(|&head| head.to_owned()).collect());
        let body = rows.iter().map(|row| padded((0..heads.len()).map(|column| cell(row, column)).collect()));
        let lines: Vec<_> = [title.to_owned(), head].into_iter().chain(body).collect();
        writeln!(self.0, "{}", lines.join("\n")).expect("a String takes every write");
    }
}

fn printable(text: &str) -> String {
    text.chars().map(|character| if character.is_control() { '\u{fffd}' } else { character }).collect()
}
