use std::assert_matches;

use serde_json::json;

use super::*;

fn all_codes() -> impl Iterator<Item = &'static RefusalCode> {
    RefusalCode::DOCUMENTED.iter().flat_map(|(_, rows)| *rows).map(|(code, _)| code)
}

fn manual_row((code, text): &(RefusalCode, &str)) -> String {
    let retry = match code.retry() {
        RetryRule::Never => "",
        RetryRule::Briefly => " *Retried.*",
        RetryRule::IfHarmless => " *Retried if harmless.*",
        RetryRule::UntilTimeout => " *Retried until `--timeout`.*",
    };
    format!("| `{code}` | {} | {}{retry} |\n", code.exit().code(), text.trim())
}

#[test]
fn the_manual_lists_every_refusal() {
    let sections = RefusalCode::DOCUMENTED.iter().map(|(heading, rows)| {
        format!("### {heading}\n\n| Code | Exit | Meaning |\n|---|---|---|\n{}\n", String::from_iter(rows.iter().map(manual_row)))
    });
    ollin_manual::assert_current("docs/refusals.md", "refusals", &String::from_iter(sections));
}

#[test]
fn every_refusal_is_written_and_read_as_its_name() {
    for code in all_codes() {
        assert_eq!(json!(code), code.as_str());
        assert_eq!(RefusalCode::deserialize(json!(code.as_str())).unwrap(), *code);
    }
}

#[test]
fn a_refusal_of_another_release_keeps_its_name_and_is_final() {
    let code = RefusalCode::deserialize(json!("added_later")).unwrap();
    assert_eq!(json!(code), "added_later");
    assert_eq!((code.exit().code(), code.retry()), (3, RetryRule::Never));
}

#[test]
fn the_refusals_keep_their_released_exit_codes() {
    let names = |exit| Vec::from_iter(all_codes().filter(|code| code.exit().code() == exit).map(RefusalCode::as_str));
    assert_eq!(names(1), ["failed", "unknown", "halted", "stopping", "not_elected", "raft"]);
    assert_eq!(names(4), ["too_long"]);
}

#[test]
fn a_refusal_that_may_have_changed_something_is_retried_only_if_that_is_harmless() {
    for code in all_codes().filter(|code| code.exit() != RefusalExit::Refused) {
        assert_matches!(code.retry(), RetryRule::Never | RetryRule::IfHarmless, "{code}");
    }
}
