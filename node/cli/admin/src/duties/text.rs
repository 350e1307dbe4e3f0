//! Formats the responses about duties and attesters as human-readable text.

use std::fmt::Write as _;

use ollin_protocol::units::Slot;
use ollin_schema::DutiesResponse;
use ollin_schema::view::{AttesterSummary, DutyList, ListedDuty, RollupAdded};
use ollin_stake::display::date;
use ollin_text::{counted, counted_as, summarise_similar};

use super::{attester, missed};
use crate::status_text::duty_label;

pub(super) fn text(answer: &DutiesResponse) -> String {
    match answer {
        DutiesResponse::List(list) => list_text(list),
        DutiesResponse::Exported(file) => file.clone(),
        DutiesResponse::Missed(missed) => missed::text(missed),
        DutiesResponse::RollupAdded(RollupAdded { rollup, floor, over_at, already }) => {
            let outcome = if *already { "is already served" } else { "added" };
            format!("rollup {rollup} {outcome}: its first slot is after {floor}, which ends at {}\n", date(*over_at))
        }
        DutiesResponse::Imported(imported) => {
            let mut text = format!(
                "{} of {} taken over, stop line {}: nothing is signed at or below it\n",
                counted_as(imported.duties, "duty", "duties"),
                counted(imported.attesters.len(), "attester"),
                imported.stop_line
            );
            let unlisted = imported.unlisted.iter().map(|attester| format!("attester {attester} is not in the file: is it new?"));
            for line in summarise_similar(&Vec::from_iter(unlisted)) {
                let _ = writeln!(text, "{line}");
            }
            text + "now create the cluster: ollin cluster create, at the same replica\n"
        }
        DutiesResponse::Added(moved) => {
            format!("attester {} added: its first slot is after {}\n", moved.attester, moved.slot)
        }
        DutiesResponse::CreationTried {} => "the cluster can be created\n".to_owned(),
        DutiesResponse::AttestersAdded(added) => attester::added_text(added),
        DutiesResponse::AttestersReleased(released) => attester::released_text(released),
        DutiesResponse::Unfrozen(moved) => {
            format!(
                "attester {} unfrozen: its first slot is after {}, and up to there nothing is signed\n",
                moved.attester, moved.slot
            )
        }
        DutiesResponse::ProposalsResumed(resumed) => {
            format!("attester {} unfrozen: it proposes again from now on\n", resumed.attester)
        }
        DutiesResponse::Released(moved) => {
            let (attester, slot) = (moved.attester, moved.slot);
            let over = moved
                .over_at
                .map(|at| format!("that slot is over at {}: start no signer without this cluster's file before then\n", date(at)))
                .unwrap_or_default();
            format!(
                "attester {attester} released: this cluster never signs for it after slot {slot}\n\
                 {over}hand its file over: ollin duties export --attester {attester} --out {attester}.json\n"
            )
        }
    }
}

fn list_text(list: &DutyList) -> String {
    let mut text = String::new();
    let slot = |slot: Option<Slot>| slot.map_or("-".to_owned(), |slot| slot.to_string());
    let _ = writeln!(text, "cluster {} as replica {} has applied it: {}", list.cluster_id, list.replica, list.phase);
    if let (Some(chain_id), Some(rollup)) = (list.chain_id, list.rollup) {
        let _ = writeln!(text, "rollup {rollup} on chain {chain_id}");
    }
    let _ = writeln!(text, "floor {}, watermark {}, closed {}", slot(list.floor), slot(list.watermark), slot(list.closed));
    let _ = writeln!(text, "audit {}, head {}", counted(list.audit.records, "record"), list.audit.hash);
    for attester in &list.attesters {
        let _ = writeln!(text, "attester {}{}", attester.address, attester_status_text(attester));
    }
    let _ = writeln!(
        text,
        "{}{}",
        counted_as(list.total, "duty", "duties"),
        if list.total > list.duties.len() { ", the newest are" } else { "" }
    );
    for duty in &list.duties {
        let _ = writeln!(text, "  {}", line(duty));
    }
    text
}

fn attester_status_text(attester: &AttesterSummary) -> String {
    let mut text = String::new();
    if attester.drop_in {
        text += ", drop-in";
    }
    if let Some(floor) = attester.floor {
        text += &format!(", since slot {floor}");
    }
    if let Some(last_slot) = attester.released {
        text += &format!(", released after slot {last_slot}");
    }
    if let Some(duty) = attester.frozen.as_ref().or(attester.stopped.as_ref()) {
        let seen = attester.seen.as_ref().map_or(String::new(), |seen| format!(" ({seen})"));
        let effect = if attester.frozen.is_some() { "FROZEN" } else { "PROPOSES NOTHING" };
        text += &format!(", {effect}: its key has signed elsewhere, {}{seen}", line(duty));
    }
    if let Some(thawed) = attester.thawed {
        text += &format!(", nothing up to slot {thawed}: it was frozen");
    }
    if attester.key == Some(false) && attester.released.is_none() {
        text += if attester.drop_in { ", its key is not here" } else { ", NO KEY in this replica's keystore" };
    }
    text
}

fn line(duty: &ListedDuty) -> String {
    let index = duty.index.map_or(String::new(), |index| format!(" {index}"));
    let root = duty.root.map_or("(not over)".to_owned(), |root| root.to_string());
    format!("slot {} {}{index} of {} {root}", duty.slot, duty_label(duty.kind), duty.attester)
}
