//! Formats results as Markdown tables, and writes them between marker comments in `docs/benchmarks.md`. Plots are written next to
//! that file.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

/// The results of one benchmark, as Markdown text and SVG plots.
#[derive(Debug)]
pub struct ReportSection {
    name: &'static str,
    text: String,
    plots: Vec<(&'static str, String)>,
}

impl ReportSection {
    pub fn new(name: &'static str) -> Self {
        Self { name, text: String::new(), plots: Vec::new() }
    }

    pub fn line(&mut self, line: impl AsRef<str>) {
        self.text.push_str(line.as_ref());
        self.text.push('\n');
    }

    /// Starts a table with the given column headings.
    pub fn head<const N: usize>(&mut self, cells: [&str; N]) {
        self.line("");
        self.row(cells.map(str::to_owned));
        self.line(format!("|{}", "---|".repeat(N)));
    }

    pub fn row<const N: usize>(&mut self, cells: [String; N]) {
        self.line(format!("| {} |", cells.join(" | ")));
    }

    /// Adds a plot, which will be written to `file` in the directory of `benchmarks.md`.
    pub fn plot(&mut self, file: &'static str, svg: String) {
        self.plots.push((file, svg));
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    /// Replaces the text between this section's markers in `benchmarks.md`, and writes the plots. All files are in the directory
    /// `docs`.
    ///
    /// # Errors
    /// When a file cannot be read or written, or the page lacks the markers.
    pub fn write(&self, docs: &Path) -> Result<()> {
        let path = docs.join("benchmarks.md");
        let page = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
        fs::write(&path, replaced(&page, self.name, &self.text)?)?;
        for (file, svg) in &self.plots {
            fs::write(docs.join(file), svg)?;
        }
        Ok(())
    }
}

fn replaced(page: &str, name: &str, text: &str) -> Result<String> {
    let (begin, end) = (format!("<!-- {name}: begin -->\n"), format!("<!-- {name}: end -->"));
    let no_marker = || format!("benchmarks.md has no markers of {name}");
    let (before, rest) = page.split_once(&begin).with_context(no_marker)?;
    let (_, after) = rest.split_once(&end).with_context(no_marker)?;
    Ok(format!("{before}{begin}{text}{end}{after}"))
}

/// Formats microseconds as milliseconds, with two decimals below 10 ms, one below 100 ms, and none above.
pub fn ms(micros: u64) -> String {
    let (whole, rest) = (micros / 1000, micros % 1000);
    match whole {
        0..10 => format!("{whole}.{:02}", rest / 10),
        10..100 => format!("{whole}.{}", rest / 100),
        _ => whole.to_string(),
    }
}

/// Formats `number` divided by `of`, with two decimals if the result is below 10. Returns "-" if `of` is zero.
pub fn ratio(number: u64, of: u64) -> String {
    match number.saturating_mul(100).checked_div(of) {
        Some(hundredths) if hundredths < 1000 => format!("{}.{:02}", hundredths / 100, hundredths % 100),
        Some(hundredths) => (hundredths / 100).to_string(),
        None => "-".to_owned(),
    }
}

/// Returns the median of `values`, or `None` if there are none.
pub fn median(mut values: Vec<u64>) -> Option<u64> {
    values.sort_unstable();
    values.get(values.len() / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_section_replaces_the_text_between_its_marker_comments() {
        let page = "a\n<!-- x: begin -->\nold\n<!-- x: end -->\nb\n";
        assert_eq!(replaced(page, "x", "new\n").unwrap(), "a\n<!-- x: begin -->\nnew\n<!-- x: end -->\nb\n");
        assert!(replaced(page, "y", "new\n").is_err());
    }

    #[test]
    fn latencies_and_ratios_are_formatted_with_two_or_three_digits() {
        assert_eq!([ms(5), ms(1234), ms(45_678), ms(345_678)], ["0.00", "1.23", "45.6", "345"]);
        assert_eq!([ratio(3, 2), ratio(45, 1), ratio(1, 0)], ["1.50", "45", "-"]);
    }
}
