//! Tests the tips for a command that was typed at the wrong level.

use crate::host::OperatorShell;

/// Returns the commands that a page of the help lists.
async fn listed(host: &OperatorShell, line: &str) -> Vec<String> {
    let help = host.run(line).await.assert_exit(0).out;
    let rows = help.lines().skip_while(|row| *row != "Commands:").skip(1).take_while(|row| !row.is_empty());
    rows.filter_map(|row| row.split_whitespace().next()).filter(|name| *name != "help").map(str::to_owned).collect()
}

#[tokio::test]
async fn every_nested_command_is_suggested_for_its_last_name() {
    let host = OperatorShell::new();
    let groups = listed(&host, "help").await;
    assert!(groups.contains(&"cluster".to_owned()));
    for group in &groups {
        for name in listed(&host, &format!("help {group}")).await.iter().filter(|name| !groups.contains(name)) {
            host.run(name).await.assert_exit(2).assert_contains(&format!("`ollin {group} {name}`")).assert_omits("hidden");
        }
    }
}

#[tokio::test]
async fn a_mistyped_or_misplaced_command_is_suggested() {
    let host = OperatorShell::new();
    for line in ["inti", "int", "innit", "inot", "INIT", "initialize", "cluster-init", "init-cluster", "keys init", "help init"] {
        host.run(line).await.assert_exit(2).assert_contains("`ollin cluster init`");
    }
    host.run("cluster status").await.assert_exit(2).assert_contains("`ollin status`");
}

#[tokio::test]
async fn a_word_that_resembles_no_command_is_answered_with_the_commands_of_its_level() {
    let host = OperatorShell::new();
    host.run("backup").await.assert_exit(2).assert_contains("the commands of `ollin` are").assert_contains("archive");
    host.run("keys generate").await.assert_exit(2).assert_contains("the commands of `keys` are").assert_omits("generate");
}

#[tokio::test]
async fn a_secret_that_resembles_a_command_stays_hidden() {
    let host = OperatorShell::new();
    for line in ["initSwordFish", "init SwordFish"] {
        host.run(line).await.assert_exit(2).assert_omits("SwordFish");
    }
    for first in ["save", "unit", "doctors"] {
        host.run(&format!("{first}{}", " winner".repeat(11))).await.assert_exit(2).assert_omits(first).assert_omits("tip");
    }
}
