use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::*;

/// The folders of the workspace that hold the code of `ollin`.
const PRODUCT_FOLDERS: [&str; 3] = ["slashing-guard", "consensus", "node"];
const MACROS: [(&str, MetricKind); 3] =
    [("counter!(", MetricKind::Counter), ("gauge!(", MetricKind::Gauge), ("histogram!(", MetricKind::Summary)];

fn type_name(kind: MetricKind) -> String {
    format!("{kind:?}").to_lowercase()
}

fn markdown_table(table: &[MetricSpec]) -> String {
    let row =
        |metric: &MetricSpec| format!("| `{}` | {} | {} |\n", metric.name_and_labels, type_name(metric.kind), metric.description);
    format!("| Metric | Type | Meaning |\n|---|---|---|\n{}", table.iter().map(row).collect::<String>())
}

/// Returns the Rust files at or below `path`, without the files and folders named `tests`.
fn source_files(path: PathBuf) -> Vec<PathBuf> {
    if path.file_stem().is_some_and(|stem| stem == "tests") {
        return Vec::new();
    }
    if path.is_dir() {
        return fs::read_dir(path).unwrap().flat_map(|entry| source_files(entry.unwrap().path())).collect();
    }
    if path.extension().is_some_and(|extension| extension == "rs") { vec![path] } else { Vec::new() }
}

/// Returns `type name{label,label}` for each macro call in `source` that emits a metric.
fn emitted_metrics(source: &str) -> Vec<String> {
    let code = source.lines().filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n");
    let mut emitted = Vec::new();
    for (call, kind) in MACROS {
        for (start, _) in code.match_indices(call).filter(|(start, _)| !code[..*start].ends_with("describe_")) {
            let keys = argument_keys(&code[start + call.len()..]);
            let labels = if keys.len() > 1 { format!("{{{}}}", keys[1..].join(",")) } else { String::new() };
            emitted.push(format!("{} {}{labels}", type_name(kind), keys[0]));
        }
    }
    emitted
}

/// Returns the part before `=>` of each argument, without its quotes. `code` starts after the opening parenthesis of a call.
fn argument_keys(code: &str) -> Vec<String> {
    let (mut outermost, mut depth) = (String::new(), 0);
    for character in code.chars() {
        match character {
            ')' if depth == 0 => break,
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            _ if depth == 0 && character != '"' && !character.is_whitespace() => outermost.push(character),
            _ => {}
        }
    }
    outermost.split_terminator(',').filter_map(|argument| argument.split("=>").next()).map(str::to_owned).collect()
}

#[test]
fn the_manual_lists_the_metrics_of_a_replica() {
    ollin_manual::assert_current("docs/metrics.md", "metrics", &markdown_table(REPLICA));
}

#[test]
fn the_manual_lists_the_metrics_of_a_companion() {
    ollin_manual::assert_current("docs/companion.md", "metrics", &markdown_table(COMPANION));
}

#[test]
fn the_code_emits_exactly_the_defined_metrics_with_their_types_and_labels() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().find(|folder| folder.join("Cargo.lock").exists()).unwrap();
    let files = PRODUCT_FOLDERS.into_iter().flat_map(|folder| source_files(root.join(folder)));
    let emitted: BTreeSet<_> = files.flat_map(|file| emitted_metrics(&fs::read_to_string(file).unwrap())).collect();
    let defined: BTreeSet<_> =
        REPLICA.iter().chain(COMPANION).map(|metric| format!("{} {}", type_name(metric.kind), metric.name_and_labels)).collect();
    assert!(
        emitted == defined,
        "emitted but not defined: {:?}\ndefined but not emitted: {:?}\n\
         Define each metric in table.rs beside this test, and emit it with string literals for its name and its label keys.",
        &emitted - &defined,
        &defined - &emitted,
    );
}

#[test]
fn the_search_for_emitted_metrics_reads_nested_and_computed_arguments_and_skips_comments() {
    let source = r#"
        // counter!("removed");
        describe_counter!("described", "Only a description.");
        metrics::counter!(
            "a_total",
            "first" => pick(1, "x"),
            "second" => match y { "z" => "1", _ => "2" },
        ).increment(1);
        gauge!(computed, &labels).set(1);
        histogram!("b_seconds").record(1);
    "#;
    assert_eq!(emitted_metrics(source), ["counter a_total{first,second}", "gauge computed{&labels}", "summary b_seconds"]);
}

#[test]
fn each_metric_is_served_with_its_description_and_type_once_it_has_a_value() {
    for table in [REPLICA, COMPANION] {
        let recorder = PrometheusBuilder::new().build_recorder();
        let _installed = metrics::set_default_local_recorder(&recorder);
        describe(table);
        assert_eq!(recorder.handle().render(), "");
        for metric in table {
            let name = metric.name();
            match metric.kind {
                MetricKind::Counter => metrics::counter!(name).increment(1),
                MetricKind::Gauge => metrics::gauge!(name).set(1),
                MetricKind::Summary => metrics::histogram!(name).record(1),
            }
            let (help, served) = (ollin_config::without_links(metric.description), recorder.handle().render());
            assert!(served.contains(&format!("# HELP {name} {help}\n# TYPE {name} {}\n", type_name(metric.kind))), "{served}");
        }
    }
}

#[test]
fn the_process_wide_recorder_serves_descriptions_without_links() {
    let handle = install_recorder(&[gauge("example{label}", "An [example](page.md).")]).unwrap();
    metrics::gauge!("example", "label" => "a").set(1);
    assert!(handle.render().contains("# HELP example An example.\n"));
}
