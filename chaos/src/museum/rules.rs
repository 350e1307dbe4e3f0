//! The table of the safety rules: the histories that show why each is needed, and the faults that break it in the code.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::Context;

use super::catalogue::CATALOGUE;
use super::exhibit::{Catcher, Exhibit};

/// Directories of `chaos/histories`: of the first model, of the one about L1, and of the state machine.
const PLACES: [&str; 3] = ["", "l1/", "state/"];

/// One row for each invariant with a fault, and for each rule.
pub(crate) fn rows() -> anyhow::Result<Vec<String>> {
    let histories = histories()?;
    let invariants = (1..=7).map(|number| format!("S{number}"));
    let broken = invariants.filter(|name| CATALOGUE.iter().any(|exhibit| exhibit.rule == name));
    let rules = broken.chain((1..=28).map(|number| format!("R{number}")));
    Ok(rules.map(|rule| row(&rule, &histories)).collect())
}

/// Where no file tells a history, the tests that play it are named.
fn row(rule: &str, histories: &[(String, String)]) -> String {
    let exhibits: Vec<&Exhibit> = CATALOGUE.iter().filter(|exhibit| exhibit.rule == rule).collect();
    let prefix = format!("{}-", rule.to_lowercase());
    let told = histories.iter().filter(|(name, _)| name.split('+').any(|part| part.starts_with(&prefix)));
    let mut shown: Vec<String> = told.map(|(_, link)| link.clone()).collect();
    if shown.is_empty() {
        let tests = exhibits.iter().flat_map(|exhibit| exhibit.catchers).filter(|catcher| matches!(catcher, Catcher::Test(..)));
        shown = tests.map(|test| format!("`{}`", test.name())).collect::<BTreeSet<_>>().into_iter().collect();
    }
    let faults: Vec<String> = exhibits.iter().map(|exhibit| format!("`{}`", exhibit.fault.name())).collect();
    let shown = if shown.is_empty() { "-".to_owned() } else { shown.join(", ") };
    format!("| {rule} | {shown} | {} |", faults.join(", "))
}

/// Name and link of every history, by file name.
fn histories() -> anyhow::Result<Vec<(String, String)>> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("histories");
    let mut files = BTreeSet::new();
    for place in PLACES {
        let directory = directory.join(place);
        for entry in fs::read_dir(&directory).with_context(|| format!("cannot read {}", directory.display()))? {
            let file = entry?.file_name().to_string_lossy().into_owned();
            files.extend(file.strip_suffix(".txt").map(|name| (file.clone(), name.to_owned(), place)));
        }
    }
    let link = |(file, name, place): (String, String, &str)| {
        let link = format!("[{name}](histories/{place}{})", file.replace('+', "%2B"));
        (name, link)
    };
    Ok(files.into_iter().map(link).collect())
}
