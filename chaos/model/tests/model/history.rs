//! Tests the counterexamples in `chaos/histories`. Each must violate its property when its rule is dropped, and be impossible
//! when the rule is enforced.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use ollin_model::{Counterexample, CounterexampleParseError, RuleExperiment};

/// Returns the contents of the files in the subdirectory `place` of `chaos/histories`, keyed by file name without extension.
pub(crate) fn files(place: &str) -> BTreeMap<String, String> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../histories").join(place);
    let entries = fs::read_dir(&directory).unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
    let paths = entries.map(|entry| entry.unwrap().path()).filter(|path| path.is_file());
    let read = |path: PathBuf| (path.file_stem().unwrap().to_string_lossy().into_owned(), fs::read_to_string(&path).unwrap());
    paths.map(read).collect()
}

/// Parses the counterexample files in the subdirectory `place` of `chaos/histories`, keyed by file name without extension.
pub(crate) fn kept<T: FromStr<Err = CounterexampleParseError>>(place: &str) -> BTreeMap<String, T> {
    let parse = |(name, text): (String, String)| {
        let script = text.parse().unwrap_or_else(|error| panic!("{name}: {error}"));
        (name, script)
    };
    files(place).into_iter().map(parse).collect()
}

#[test]
fn every_rule_removal_that_violates_a_property_has_a_saved_counterexample() {
    let histories = kept::<Counterexample>("");
    for switch in RuleExperiment::ALL {
        let history = histories.get(&switch.name()).map(|script| (script.without.as_slice(), script.violates));
        assert_eq!(history, switch.violates.map(|violates| (switch.rules, violates)), "{}", switch.name());
    }
}

#[test]
fn each_counterexample_violates_its_property_only_if_all_its_listed_rules_are_disabled() {
    let histories = kept::<Counterexample>("");
    assert!(!histories.is_empty());
    for (name, script) in histories {
        assert_eq!(script.replay(&script.without), Ok(true), "{name}");
        for kept in &script.without {
            let others: Vec<_> = script.without.iter().copied().filter(|rule| rule != kept).collect();
            let played = script.replay(&others);
            assert_ne!(played, Ok(true), "{name}: {kept} does not prevent it");
            println!(
                "{name}: with {kept}: {}",
                played.map_or_else(|error| error.to_string(), |_| "nothing is violated".to_owned())
            );
        }
    }
}

#[test]
fn every_saved_counterexample_survives_printing_and_parsing() {
    for (name, script) in kept::<Counterexample>("") {
        assert_eq!(script.to_string().parse(), Ok(script), "{name}");
    }
}

#[test]
fn a_malformed_counterexample_file_is_rejected_with_a_specific_error() {
    let read = |text: &str| text.parse::<Counterexample>().unwrap_err();
    assert_eq!(read("violates: S1 one root\n"), CounterexampleParseError::Missing("world: ..."));
    assert_eq!(read("world: quiet\n"), CounterexampleParseError::Missing("violates: ..."));
    for (line, fault) in [
        ("world: loud", "no world is called \"loud\""),
        ("without: r99", "no rule is called \"r99\""),
        ("violates: S9", "no property is called \"S9\""),
        ("claim A slot 3 X", "\"claim A slot 3 X\" is no step"),
        ("vote A2", "\"vote A2\" is no step"),
    ] {
        assert_eq!(read(&format!("world: quiet\nviolates: S1 one root\n{line}\n")).to_string(), fault);
    }
}
