//! Builds a Markdown table of the safety rules. Each row lists the files in `chaos/histories` whose steps show why the rule is
//! needed, and the planted faults that break the rule.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::Context;

use super::catalogue::CATALOGUE;
use super::exhibit::{Catcher, Exhibit};

/// The subdirectories of `chaos/histories`, whose files list steps that show why a safety rule is needed. In order, they belong
/// to the signing log model, the L1 model and the state machine's tests.
const HISTORY_DIRECTORIES: [&str; 3] = ["", "l1/", "state/"];

/// Returns the Markdown table rows, one for each safety rule and one for each invariant that a planted fault breaks.
pub(crate) fn rows() -> anyhow::Result<Vec<String>> {
    let histories = histories()?;
    let invariants = (1..=7).map(|number| format!("S{number}"));
    let broken = invariants.filter(|name| CATALOGUE.iter().any(|exhibit| exhibit.rule == name));
    let rules = broken.chain((1..=39).map(|number| format!("R{number}")));
    Ok(rules.map(|rule| row(&rule, &histories)).collect())
}

/// Formats the table row of one safety rule, with links to the files in `histories` that show why it is needed, and the planted
/// faults that break it. If there is no such file, the row lists the tests that catch those faults instead.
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

/// Returns the name and a Markdown link of every counterexample and test script in `chaos/histories`, ordered by file name.
fn histories() -> anyhow::Result<Vec<(String, String)>> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("histories");
    let mut files = BTreeSet::new();
    for place in HISTORY_DIRECTORIES {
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
