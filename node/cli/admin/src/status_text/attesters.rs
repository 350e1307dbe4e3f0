//! Formats the output of `ollin attester list`.

use ollin_schema::view::{AttesterList, AttesterRow, AttesterStake, AttesterStateName, DutyTotals};
use ollin_stake::display::date;
use ollin_text::{comma_separated, counted_as};

use super::builder::StatusTextBuilder;
use super::details::tokens;

/// Renders the rows and then a summary, which thus stays on the screen. `total` includes the rows that `--attention` has left out.
pub(crate) fn render_attesters(list: &AttesterList, total: usize) -> String {
    let mut text = StatusTextBuilder::default();
    let heads = ["address", "state", "stake", "key at", "attestations", "proposals", "next duty", "needs attention"];
    text.table("attesters", &heads, &Vec::from_iter(list.attesters.iter().map(row)));
    let troubled = list.attesters.iter().filter(|row| !row.problems.is_empty()).count();
    text.line("total", &format!("{total}, of which {} attention", counted_as(troubled, "needs", "need")));
    text.line("past duties", &format!("counted since {}, when replica {} started", date(list.counted_since), list.replica));
    text.line(
        "next duties",
        &list.duties_known_until.map_or("unknown".to_owned(), |until| format!("known until {}", date(until))),
    );
    for replica in &list.keys_unknown_at {
        text.line("keys", &format!("unknown at replica {replica}, which is down or lacks L1"));
    }
    text.0
}

fn row(row: &AttesterRow) -> Vec<String> {
    let state = match row.state {
        AttesterStateName::Active => "active",
        AttesterStateName::Frozen => "FROZEN",
        AttesterStateName::Released => "released",
        AttesterStateName::NotAdded => "not added",
    };
    let stake = match row.stake {
        Some(AttesterStake::Validating { amount }) => tokens(amount),
        Some(AttesterStake::Leaving) => "leaving".to_owned(),
        Some(AttesterStake::Absent) => "none".to_owned(),
        None => "not read".to_owned(),
    };
    let holders = if row.held_by.is_empty() { "no replica".to_owned() } else { comma_separated(&row.held_by) };
    let [attestations, proposals] =
        [row.attestations, row.proposals].map(|DutyTotals { done, missed }| format!("{done} done, {missed} missed"));
    vec![
        row.address.to_string(),
        state.to_owned(),
        stake,
        holders,
        attestations,
        proposals,
        next_duty(row),
        row.problems.join("; "),
    ]
}

fn next_duty(row: &AttesterRow) -> String {
    let Some(seat) = row.next_committee else { return "none known".to_owned() };
    let proposal = row.next_proposal.map(|duty| format!(", proposes slot {}", duty.slot)).unwrap_or_default();
    format!("attests from {}{proposal}", date(seat.work_starts_at))
}
