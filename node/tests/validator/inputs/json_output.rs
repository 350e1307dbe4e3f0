//! Tests the output that scripts and log collectors read.

use std::fs::File;
use std::os::unix::fs::MetadataExt;

use serde_json::Value;

use super::replica_shell;
use crate::host::{OperatorShell, RECIPIENT};

const ADDRESS: &str = "0x0000000000000000000000000000000000000001";

/// Returns a value that the parser takes for a placeholder of the help.
fn value_for(placeholder: &str) -> &'static str {
    match placeholder.trim_matches(['<', '>', '.']) {
        "REPLICA" | "OLD" | "SLOT" => "1",
        "NEW" => "2",
        "ADDRESS" | "ATTESTER" => ADDRESS,
        "AZTEC_ADDRESS" => RECIPIENT,
        "USE" => "signing",
        "URL," => "http://127.0.0.1:1",
        "HOST:PORT" | "HOST," => "127.0.0.1:1",
        "SHELL" => "bash",
        _ => "missing",
    }
}

/// Returns the arguments that a command needs, although its help lists them as optional.
fn one_of_several(command: &str) -> &'static str {
    match command {
        "attester add" => ADDRESS,
        "cluster certificates" => "--ports",
        "cluster extend" => "--host four.example",
        "cluster migrate" => "--from-postgres postgresql://127.0.0.1:1/aztec",
        "duties import" => "missing",
        "sequencer exit" | "sequencer finalize" | "sequencer flush" | "sequencer register" => "--key-file missing",
        _ => "",
    }
}

/// Returns each command that has no subcommands, with the arguments that its help requires.
async fn all_commands(shell: &OperatorShell) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut open = vec![String::new()];
    while let Some(command) = open.pop() {
        let help = shell.run(format!("{command} --help").trim()).await.out;
        let listed = help.lines().skip_while(|line| *line != "Commands:").skip(1).take_while(|line| !line.is_empty());
        let names =
            Vec::from_iter(listed.filter_map(|line| line.strip_prefix("  ")?.split(' ').next().filter(|name| !name.is_empty())));
        open.extend(names.iter().filter(|name| **name != "help").map(|name| format!("{command} {name}").trim().to_owned()));
        if names.is_empty() {
            let usage = help.lines().find_map(|line| line.strip_prefix("Usage: ollin ")).unwrap();
            // Of several choices, the first is taken.
            let words = usage.split('|').next().unwrap().split(' ').filter(|word| !word.starts_with('['));
            found.push((
                command,
                Vec::from_iter(words.map(|word| if word.starts_with('<') { value_for(word) } else { word })).join(" "),
            ));
        }
    }
    found
}

#[tokio::test]
async fn every_command_prints_one_object_with_json_even_if_it_fails() {
    let commands = all_commands(&OperatorShell::new()).await;
    assert!(commands.len() > 45, "{commands:?}");
    let mut unparsed = Vec::new();
    for (command, complete) in &commands {
        let shell =
            OperatorShell::new().with("OLLIN_ADMIN_URL", "http://127.0.0.1:1").with("ETHEREUM_HOSTS", "http://127.0.0.1:1");
        for line in [
            format!("{complete} --json {}", one_of_several(command)).trim().to_owned(),
            format!("{command} --json --no-such-flag"),
        ] {
            let ran = shell.run(&line).await;
            let object: Value = serde_json::from_str(&ran.out).unwrap_or_else(|_| panic!("{line}: {ran:?}"));
            assert!(object.is_object(), "{line}: {ran:?}");
            if object["error"]["code"] == "usage" && !line.ends_with("--no-such-flag") {
                unparsed.push(command.as_str());
            }
        }
    }
    unparsed.sort_unstable();
    // Services and generators have no result.
    assert_eq!(unparsed, ["companion", "completions", "man-pages", "start"]);
}

#[tokio::test]
async fn the_status_of_a_dead_replica_is_an_error_object_with_the_exit_code_1() {
    for flags in ["", " --wait --timeout 0"] {
        let ran = OperatorShell::new().run(&format!("status --url http://127.0.0.1:1 --json{flags}")).await.assert_exit(1);
        assert_eq!(ran.json()["error"]["code"], "failed");
    }
}

#[tokio::test]
async fn the_reason_why_a_service_ends_is_an_error_line_of_json_wherever_it_fails() {
    let shell = replica_shell();
    shell.write("settings.toml", "[log]\njson = true\n");
    let by_variable = shell.with("LOG_JSON", "true");
    for (shell, line) in [
        (&by_variable, "start --node --no-such-flag"),
        (&by_variable.with("AZTEC_PORT", "none"), "start --node"),
        (&by_variable.with("LOG_LEVEL", "silent"), "start --node --sequencer"),
        (&by_variable, "start --node --config ~/missing.toml"),
        (&by_variable, "companion"),
        (&shell.with("AZTEC_PORT", "none"), "start --node --config settings.toml"),
    ] {
        let ran = shell.run(line).await;
        let lines = ran.out.lines().chain(ran.err.lines()).map(|text| serde_json::from_str::<Value>(text).expect(text));
        assert_eq!(Vec::from_iter(lines).last().map(|last| last["level"].clone()), Some("ERROR".into()), "{line}: {ran:?}");
    }
}

#[tokio::test]
async fn each_line_has_its_priority_only_if_the_journal_reads_it() {
    let shell = replica_shell().with("P2P_PORT", 3);
    for is_journal in [true, false] {
        let log = File::create(shell.path("log")).unwrap();
        let metadata = log.metadata().unwrap();
        let shell = shell.with("JOURNAL_STREAM", format!("{}:{}", metadata.dev(), metadata.ino() + u64::from(!is_journal)));
        shell.command("start --node --sequencer").stdout(log.try_clone().unwrap()).stderr(log).status().await.unwrap();
        let log = shell.read("log");
        let has = |priority| log.lines().any(|line| line.starts_with(priority));
        assert_eq!([has("<4>"), has("<3>"), log.lines().all(|line| line.starts_with('<'))], [is_journal; 3], "{log}");
    }
}
