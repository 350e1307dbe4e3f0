use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use alloy_primitives::B256;
use tempfile::TempDir;

use crate::run::*;

fn written(run: &DoctoredRun) -> TempDir {
    let directory = TempDir::new().expect("a temporary directory");
    fs::create_dir(directory.path().join("outlets")).expect("a writable directory");
    for (position, (name, _)) in run.files.iter().enumerate() {
        fs::write(directory.path().join("outlets").join(name), run.text_of(position)).expect("a writable directory");
    }
    fs::write(directory.path().join("chain.json"), serde_json::to_vec(&run.facts).expect("facts are JSON"))
        .expect("a writable directory");
    directory
}

fn chaos_judge(directory: &Path, more: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_chaos"));
    command.arg("judge").arg("--outlets").arg(directory.join("outlets")).arg("--chain").arg(directory.join("chain.json"));
    command.args(more).output().expect("the binary runs")
}

#[test]
fn chaos_judge_exits_with_0_on_a_clean_run_and_1_on_a_violation() {
    let clean = written(&DoctoredRun::clean());
    let judged_with = |wakes: &str| {
        let file = clean.path().join("wakes.json");
        fs::write(&file, wakes).unwrap();
        chaos_judge(clean.path(), &["--wakes", file.to_str().unwrap()])
    };
    let output = judged_with(r#"[{"replica": 1, "woke_at_ms": 150, "until_ms": 400}]"#);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let twice = written(&DoctoredRun::clean().with(2, signature(2, 250, "attestation", B256::repeat_byte(9))));
    let output = chaos_judge(twice.path(), &[]);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains("S1: attestation of 0x"), "{output:?}");
    assert_eq!(
        judged_with(r#"[{"replica": 2, "woke_at_ms": 235, "until_ms": null}]"#).status.code(),
        Some(1),
        "the bump was new"
    );
    assert_eq!(judged_with(r#"[{"replica": 2}]"#).status.code(), Some(2), "a pause without its end");
}

#[test]
fn chaos_judge_exits_with_2_on_missing_or_unreadable_input() {
    let empty = written(&DoctoredRun { files: vec![], ..DoctoredRun::clean() });
    assert_eq!(chaos_judge(empty.path(), &[]).status.code(), Some(2), "nothing recorded");

    let garbled = written(&DoctoredRun::clean());
    fs::write(garbled.path().join("outlets/replica-3.jsonl"), "{\"outlet\":\n").unwrap();
    assert_eq!(chaos_judge(garbled.path(), &[]).status.code(), Some(2), "a torn line in the middle");

    let nested = written(&DoctoredRun::clean());
    fs::create_dir(nested.path().join("outlets/more")).unwrap();
    assert_eq!(chaos_judge(nested.path(), &[]).status.code(), Some(2), "records may hide in a directory");

    let factless = written(&DoctoredRun::clean());
    fs::write(factless.path().join("chain.json"), "{}").unwrap();
    assert_eq!(chaos_judge(factless.path(), &[]).status.code(), Some(2), "no chain facts");
}
