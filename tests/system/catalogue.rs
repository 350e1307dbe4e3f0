//! Reads `catalogue.txt`, the list of the system tests. `tests/run` reads the same file before anything is built.

use anyhow::{Result, bail};

/// A system test, as its line in the catalogue describes it.
pub(crate) struct CatalogueEntry {
    /// The start of the test's name, in the form `KIND::NAME`.
    pub(crate) path: &'static str,
    /// The name `KIND::NAME::SUITE::WEIGHT::what_it_shows`, by which nextest selects and schedules the test.
    pub(crate) name: String,
    pub(crate) needs: &'static str,
    pub(crate) command: Option<&'static str>,
}

pub(crate) fn entries() -> Result<Vec<CatalogueEntry>> {
    include_str!("catalogue.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(parse).collect()
}

fn parse(line: &'static str) -> Result<CatalogueEntry> {
    let mut parts = line.split(" | ");
    let words = Vec::from_iter(parts.next().unwrap_or_default().split_whitespace());
    let (&[path, suite, weight, needs], Some(shows)) = (&words[..], parts.next()) else {
        bail!("this line of the catalogue lacks a field: {line}")
    };
    if !["quick", "ci", "clusters", "release", "soak"].contains(&suite)
        || !["background", "light", "long", "heavy", "alone"].contains(&weight)
    {
        bail!("{path} has an unknown suite or weight in the catalogue");
    }
    let name = format!("{path}::{suite}::{weight}::{}", shows.replace(',', "").replace([' ', '-'], "_")).to_lowercase();
    Ok(CatalogueEntry { path, name, needs, command: parts.next() })
}
