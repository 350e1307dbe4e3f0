use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::*;

const ALERT_RULES: &str = include_str!("../../../../../../deploy/monitoring/alerts.yml");

fn table_of(is_listed: impl Fn(&WarningCode) -> bool) -> String {
    let listed = WarningCode::DOCUMENTED.iter().filter(|(code, _)| is_listed(code));
    let rows = Vec::from_iter(listed.map(|(code, text)| format!("| `{code}` | {} |", text.trim())));
    format!("| Code | Meaning, and what to do |\n|---|---|\n{}", rows.join("\n"))
}

#[test]
fn the_manual_lists_every_warning_code() {
    ollin_manual::assert_current("docs/trouble.md", "warnings", &table_of(|code| code.meaning().modes == BothModes));
    ollin_manual::assert_current("docs/trouble.md", "native warnings", &table_of(|code| code.meaning().modes == NativeOnly));
}

/// Returns the runbook's row for an alert. `rule` is the text after `- alert: `.
fn alert_row(rule: &str) -> String {
    let name = rule.lines().next().unwrap();
    let annotation = |key: &str| rule.lines().find_map(|line| line.trim().strip_prefix(key)).unwrap().trim_matches('"');
    let summary = annotation("summary: ").split(". ").next().unwrap().trim_end_matches('.');
    let link = annotation("runbook: docs/").trim_start_matches("trouble.md");
    format!("| `{name}` | [{}]({link}). |", with_placeholders(summary))
}

/// Replaces each template in a summary with its label's name in capitals, or with N for the alert's value.
fn with_placeholders(summary: &str) -> String {
    let Some((before, rest)) = summary.split_once("{{ ") else { return summary.to_owned() };
    let (template, after) = rest.split_once(" }}").unwrap();
    let placeholder = template.strip_prefix("$labels.").unwrap_or("N").to_uppercase();
    format!("{before}{placeholder}{}", with_placeholders(after))
}

#[test]
fn the_manual_lists_every_alert() {
    let rows = Vec::from_iter(ALERT_RULES.split("- alert: ").skip(1).map(alert_row));
    let table = format!("| Alert | Meaning, with a link to the remedy |\n|---|---|\n{}", rows.join("\n"));
    ollin_manual::assert_current("docs/trouble.md", "alerts", &table);
}

#[test]
fn every_code_is_written_and_read_as_its_name() {
    for (code, _) in WarningCode::DOCUMENTED {
        assert_eq!(json!(code), code.as_str());
        assert_eq!(WarningCode::deserialize(json!(code.as_str())).unwrap(), *code);
    }
}

#[test]
fn a_remedy_is_the_manuals_text_without_the_targets_of_links() {
    assert_eq!(
        WarningCode::Recovering.remedy().unwrap(),
        "This replica is waiting for other voters after a restart. Start those voters."
    );
    assert!(WarningCode::DOCUMENTED.iter().all(|(code, _)| !code.remedy().unwrap().contains(['[', ']'])));
}

#[test]
fn a_code_of_another_release_keeps_its_name() {
    let code = WarningCode::deserialize(json!("added_later")).unwrap();
    assert_eq!(code.to_string(), "added_later");
    assert_eq!(json!(code), "added_later");
}

/// Returns the names of the codes whose row passes `filter`, in the order of the table.
fn codes_where(filter: impl Fn(WarningMeaning) -> bool) -> String {
    let codes = WarningCode::DOCUMENTED.iter().filter(|(code, _)| filter(code.meaning()));
    Vec::from_iter(codes.map(|(code, _)| code.as_str())).join(" ")
}

/// Operators' probes and scripts rely on these verdicts, so one changes only if it is wrong.
#[test]
fn the_warnings_keep_their_released_verdicts() {
    assert_eq!(
        codes_where(|row| row.readiness == Unready),
        "not_reached recovering certificate archiver catching_up signer ports_closed"
    );
    assert_eq!(codes_where(|row| row.readiness == UnreadyIfL1IsNeeded), "clock_skew l1_missing");
    assert_eq!(codes_where(|row| row.signing != CanSign), "doubtful frozen signer ports_closed key_lost");
    assert_eq!(
        codes_where(|row| row.doctor == DoctorFails),
        "missed_duties not_reached recovering frozen l1_missing certificate secrets_revoked archiver signer ports_closed key_lost"
    );
    assert_eq!(
        codes_where(|row| row.doctor == DoctorHasOwnCheck),
        "not_created no_leader no_peers keystore_mode publisher_balance"
    );
    assert_eq!(
        codes_where(|row| row.restart == HoldsRestart),
        "not_created not_reached unreachable path_fails behind recovering doubtful diverged starved_host l1_missing \
         time_borrowed certificate secrets_revoked catching_up signer ports_closed key_removed hardware_module"
    );
    assert_eq!(
        codes_where(|row| row.audience == AdminOnly),
        "shared_login archiver archive_copy signer node_silent node_cannot_work node_port_silent \
         fee_ceiling official_refused login_keys_file login_keys_mismatch"
    );
}

/// Returns the codes that a rule selects from the metric `ollin_warning`, or `None` if the rule has no such selector.
fn codes_selected_by(rule: &str) -> Option<BTreeSet<&'static str>> {
    let (selector, _) = rule.split_once("ollin_warning{")?.1.split_once('}')?;
    let all = BTreeSet::from_iter(WarningCode::DOCUMENTED.iter().map(|(code, _)| code.as_str()));
    let mut selected = all.clone();
    for matcher in selector.split(',') {
        let named = BTreeSet::from_iter(matcher.split('"').nth(1).unwrap().split('|'));
        assert!(named.is_subset(&all), "{matcher} names a code that does not exist");
        let is_negated = matcher.contains('!');
        selected.retain(|code| named.contains(code) != is_negated);
    }
    Some(selected)
}

#[test]
fn the_alert_rules_select_exactly_the_warnings_whose_rows_name_them() {
    let rules = BTreeMap::from_iter(ALERT_RULES.split("- alert: ").skip(1).map(|rule| rule.split_once('\n').unwrap()));
    for (code, _) in WarningCode::DOCUMENTED {
        let named = code.meaning().alerts;
        assert!(named.iter().all(|alert| rules.contains_key(alert)), "{code} names an alert that does not exist");
        for (alert, selected) in rules.iter().filter_map(|(alert, rule)| Some((alert, codes_selected_by(rule)?))) {
            assert_eq!(selected.contains(code.as_str()), named.contains(alert), "{alert} and the row of {code} disagree");
        }
    }
    assert!(codes_selected_by(rules["OllinWarning"]).is_some());
}
