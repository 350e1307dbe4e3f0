//! Tests commands whose output cannot be written.

use std::fs::File;
use std::time::Duration;

use crate::host::{OperatorShell, RECIPIENT};

const CERTIFICATES: &str = "cluster certificates --replica 1=127.0.0.1:1 --out";

fn closed_pipe() -> std::io::PipeWriter {
    std::io::pipe().unwrap().1
}

#[tokio::test]
async fn a_command_with_a_closed_stdout_pipe_exits_quietly_with_its_usual_code() {
    let host = OperatorShell::new();
    host.run_json(&format!("keys new --fee-recipient {RECIPIENT}")).await;
    host.write("empty.json", "{}");
    for (line, exit) in [
        ("status --watch --url http://127.0.0.1:1", 0),
        (&format!("{CERTIFICATES} cluster"), 0),
        ("keys list", 0),
        ("keys check empty.json", 3),
        ("duties verify empty.json", 3),
        ("doctor", 2),
        ("--help", 0),
    ] {
        let child = host.command(line).stdout(closed_pipe()).stderr(std::process::Stdio::piped()).spawn().unwrap();
        let ended = tokio::time::timeout(Duration::from_secs(60), child.wait_with_output()).await.expect(line).unwrap();
        assert_eq!((ended.status.code(), String::from_utf8(ended.stderr).unwrap().as_str()), (Some(exit), ""), "{line}");
    }
}

#[tokio::test]
async fn a_failing_command_keeps_its_exit_code_when_stdout_and_stderr_are_closed() {
    for (line, exit) in [("nonsense", 2), ("start", 1), ("duties verify missing --json", 1)] {
        let status = OperatorShell::new().command(line).stdout(closed_pipe()).stderr(closed_pipe()).current_dir("/").status();
        assert_eq!(status.await.unwrap().code(), Some(exit), "{line}");
    }
}

#[tokio::test]
async fn a_command_fails_if_stdout_is_full_or_a_new_mnemonic_cannot_be_shown() {
    let host = OperatorShell::new();
    let full = host.command(&format!("{CERTIFICATES} cluster")).stdout(File::create("/dev/full").unwrap()).status();
    assert_eq!(full.await.unwrap().code(), Some(1));
    let unseen = host.command(&format!("keys new --fee-recipient {RECIPIENT}")).stdout(closed_pipe()).status();
    assert_eq!(unseen.await.unwrap().code(), Some(1));
    assert!(!host.path("keys/keystore.json").exists(), "nobody has seen the mnemonic of these keys");
}
