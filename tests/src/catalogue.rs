//! Reads `tests/system/catalogue.txt`, the list of the system tests. `tests/run` reads the same file before anything is built.

use anyhow::{Context, Result, bail};

use crate::failpoint::FailpointSetting;

/// A system test, as its line in the catalogue describes it.
#[derive(Debug)]
pub struct CatalogueEntry {
    /// The start of the test's name, in the form `KIND::NAME`.
    pub path: &'static str,
    /// The name `KIND::NAME::SUITE::WEIGHT::what_it_shows`, by which nextest selects and schedules the test.
    pub name: String,
    pub needs: &'static str,
    pub command: Option<&'static str>,
}

/// Returns all system tests, in the order of the file.
pub fn entries() -> Result<Vec<CatalogueEntry>> {
    include_str!("../system/catalogue.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(parse).collect()
}

/// Returns whether the replicas of the test `KIND::NAME` get failpoints.
pub fn failpoints_of(path: &str) -> Result<FailpointSetting> {
    let entry = entries()?.into_iter().find(|entry| entry.path == path).with_context(|| format!("the catalogue lacks {path}"))?;
    let is_declared = entry.needs.split(',').any(|need| need == "Failpoints");
    Ok(if is_declared { FailpointSetting::On } else { FailpointSetting::Off })
}

fn parse(line: &'static str) -> Result<CatalogueEntry> {
    let mut parts = line.split(" | ");
    let words = Vec::from_iter(parts.next().unwrap_or_default().split_whitespace());
    let (&[path, suite, weight, needs], Some(shows)) = (&words[..], parts.next()) else {
        bail!("this line of the catalogue lacks a field: {line}")
    };
    if !["quick", "gate", "pool", "soak"].contains(&suite) || !["background", "light", "long", "heavy", "alone"].contains(&weight)
    {
        bail!("{path} has an unknown suite or weight in the catalogue");
    }
    let name = format!("{path}::{suite}::{weight}::{}", shows.replace(',', "").replace([' ', '-'], "_")).to_lowercase();
    Ok(CatalogueEntry { path, name, needs, command: parts.next() })
}
