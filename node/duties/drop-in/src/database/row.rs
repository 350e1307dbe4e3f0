//! Formats records of the signing log as rows of the official `validator_duties` table, with all values as text.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ollin_consensus::{Duty, DutyRecord};
use time::OffsetDateTime;

use super::column::DutyColumn;
use super::parameters::InsertParameters;
use crate::claim_service::{InsertOutcome, InsertRequest};

const HOUR_MS: u64 = 3_600_000;
/// The value of `expires_at` in every row. No node may conclude that another node's claim has expired.
const NEVER_EXPIRES: &str = "9999-01-01 00:00:00";

/// One result row, with each value as text. `None` is SQL's NULL.
pub(super) type ResultRow = Vec<Option<String>>;

/// Builds the result row for an official node's `INSERT`, with the given columns.
///
/// A duty that the node must never sign is reported with the status `signed` rather than as an error. An error for one attester
/// would make the node discard the attestations of all its other attesters too.
pub(super) fn inserted(columns: &[DutyColumn], asked: &InsertParameters, inserted: &InsertOutcome, now_ms: u64) -> ResultRow {
    let InsertRequest { duty, hash, node, token, .. } = &asked.insert;
    let (status, record) = match inserted {
        InsertOutcome::Granted => ("signing", None),
        InsertOutcome::Held(record) => ("signing", Some(record)),
        InsertOutcome::Signed(record) | InsertOutcome::OtherRoot(record) => ("signed", Some(record)),
        InsertOutcome::Refused(_) => ("signed", None),
    };
    let holder = record.and_then(|record| record.holder.as_ref());
    let (node, token, is_new) = match (inserted, holder) {
        (InsertOutcome::Granted, _) => (node.to_string(), token.to_string(), "t"),
        (InsertOutcome::Refused(refusal), _) => (format!("ollin: {refusal}"), String::new(), "f"),
        (_, Some(holder)) => (holder.node.to_string(), String::new(), "f"),
        (_, None) => ("ollin: not claimed here by an official node".to_owned(), String::new(), "f"),
    };
    let hash = if let InsertOutcome::OtherRoot(record) = inserted { record.hash.unwrap_or(*record.root.get()) } else { *hash };
    // Reveal the signature only if the same claim would be granted now (safety rule R4).
    let signature = if let InsertOutcome::Signed(record) = inserted { record.signature.map(|one| one.to_string()) } else { None };
    let index = duty.kind.block_index().map_or_else(|| "-1".to_owned(), |index| index.to_string());
    let started = timestamp(holder.map_or(now_ms, |holder| holder.since_ms));
    let value = |column: &DutyColumn| match column {
        DutyColumn::Rollup => Some(format!("{:#x}", asked.rollup)),
        DutyColumn::Attester => Some(format!("{:#x}", duty.attester)),
        DutyColumn::Slot => Some(duty.slot.to_string()),
        DutyColumn::DutyType => Some(duty.kind.official_name().to_owned()),
        DutyColumn::BlockIndex => Some(index.clone()),
        DutyColumn::BlockNumber | DutyColumn::CheckpointNumber => asked.numbers.get(column).map(u64::to_string),
        DutyColumn::Status => Some(status.to_owned()),
        DutyColumn::MessageHash => Some(hash.to_string()),
        DutyColumn::Signature => signature.clone(),
        DutyColumn::NodeId => Some(node.clone()),
        DutyColumn::LockToken => Some(token.clone()),
        DutyColumn::StartedAt => started.clone(),
        DutyColumn::CompletedAt => started.clone().filter(|_| status == "signed"),
        DutyColumn::ErrorMessage => None,
        DutyColumn::ExpiresAt => Some(NEVER_EXPIRES.to_owned()),
        DutyColumn::IsNew => Some(is_new.to_owned()),
    };
    columns.iter().map(value).collect()
}

/// Returns one row for each of the ten duties that official nodes claimed most recently, newest first.
pub(super) fn latest(duties: &[(Duty, DutyRecord)]) -> Vec<ResultRow> {
    let mut held: Vec<_> = duties.iter().filter_map(|(duty, record)| Some((duty, record, record.held_by()?))).collect();
    held.sort_by_key(|(_, _, holder)| Reverse(holder.since_ms));
    let rows = held.into_iter().take(10).map(|(duty, record, holder)| {
        let status = if record.signature.is_some() { "signed" } else { "signing" };
        let values = [
            format!("{:#x}", duty.attester),
            duty.slot.to_string(),
            duty.kind.official_name().to_owned(),
            holder.node.to_string(),
            status.to_owned(),
        ];
        values.into_iter().map(Some).chain([timestamp(holder.since_ms)]).collect()
    });
    rows.collect()
}

/// Returns one row per duty type and node, with the number of duties that the node started and signed in the last hour.
pub(super) fn by_node(duties: &[(Duty, DutyRecord)], now_ms: u64) -> Vec<ResultRow> {
    let mut counts = BTreeMap::<_, (u64, u64)>::new();
    for (duty, record) in duties {
        let Some(holder) = record.held_by().filter(|holder| now_ms.saturating_sub(holder.since_ms) < HOUR_MS) else { continue };
        let (begun, signed) = counts.entry((duty.kind.official_name(), &holder.node)).or_default();
        *begun += 1;
        *signed += u64::from(record.signature.is_some());
    }
    let values = counts
        .into_iter()
        .map(|((kind, node), (begun, signed))| [kind.to_owned(), node.to_string(), begun.to_string(), signed.to_string()]);
    values.map(|values| values.map(Some).into()).collect()
}

/// Formats Unix time in milliseconds as a PostgreSQL timestamp in UTC.
pub(super) fn timestamp(ms: u64) -> Option<String> {
    let at = OffsetDateTime::from_unix_timestamp_nanos(i128::from(ms) * 1_000_000).ok()?;
    Some(format!("{} {:02}:{:02}:{:02}.{:03}", at.date(), at.hour(), at.minute(), at.second(), at.millisecond()))
}
