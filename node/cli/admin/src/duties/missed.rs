//! Implements `ollin duties missed`.

use std::process::ExitCode;

use alloy_primitives::Address;
use ollin_console::address::AddressArgument;
use ollin_protocol::units::Slot;
use ollin_schema::DutiesResponse;
use ollin_schema::view::{MissedDuties, MissedDuty};
use ollin_stake::display::date;
use ollin_text::{comma_separated, counted};

use super::attester_list::unknown_attester;
use super::print_response;
use super::source::DutySource;
use crate::cli::duties::MissedArgs;
use crate::refusal::CliError;
use crate::status_text::duty_label;

const ADDRESSES_PER_LINE: usize = 3;

pub(super) async fn run(arguments: &MissedArgs) -> Result<ExitCode, CliError> {
    let source = DutySource::open(&arguments.source).await?;
    let mut missed = source.missed().await?;
    if let Some(attester) = arguments.attester.map(AddressArgument::get) {
        keep_only(&mut missed.missed, attester);
        // A wrong address must not look like an attester that has missed nothing.
        if missed.missed.is_empty() && !source.list(None, None, 0).await?.attesters.iter().any(|known| known.address == attester)
        {
            return Err(unknown_attester(attester));
        }
    }
    print_response(&arguments.source.admin, &DutiesResponse::Missed(missed))
}

/// Removes what concerns other attesters. A record of several slots stays whole, because it has only one count for all.
fn keep_only(records: &mut Vec<MissedDuty>, attester: Address) {
    records.retain(|record| record.attesters.contains(&attester));
    for record in records.iter_mut().filter(|record| record.slot == record.until && record.attesters.len() > 1) {
        record.attesters = vec![attester];
        record.count = 1;
    }
}

pub(super) fn text(missed: &MissedDuties) -> String {
    let (Some(since), Some(until)) = (missed.since, missed.until) else {
        return format!("replica {} has not judged a slot yet\n", missed.replica);
    };
    let start_of = |slot: Slot| missed.genesis_time?.checked_add(slot.get().checked_mul(missed.slot_duration_s?)?).map(date);
    let count = missed.missed.iter().map(|duty| duty.count).fold(0, u64::saturating_add);
    let period = start_of(since).map(|time| format!(" since {time}")).unwrap_or_default();
    let mut text = format!("{count} missed in slots {since} to {until}, as replica {} saw them{period}\n", missed.replica);
    for duty in &missed.missed {
        let time = start_of(duty.slot).map(|time| format!("{time}  ")).unwrap_or_default();
        text += &format!("  {time}{}\n", describe(duty));
        if duty.attesters.len() > 1 {
            text.extend(duty.attesters.chunks(ADDRESSES_PER_LINE).map(|line| format!("    {}\n", comma_separated(line))));
        }
    }
    text
}

fn describe(MissedDuty { slot, until, count, kind, attesters, reason, detail }: &MissedDuty) -> String {
    let reason = serde_json::to_value(reason).ok().and_then(|word| word.as_str().map(str::to_owned)).unwrap_or_default();
    let whose = if let [one] = attesters[..] { one.to_string() } else { counted(attesters.len(), "attester") };
    let kind = duty_label(*kind);
    let what = if slot == until {
        format!("slot {slot} {kind}")
    } else {
        format!("slots {slot} to {until} {kind} {}", counted(count, "time"))
    };
    format!("{what} of {whose}: {reason}: {detail}")
}

#[cfg(test)]
mod tests {
    use ollin_schema::view::{DutyName, MissReason};

    use super::*;

    #[test]
    fn missed_duties_show_their_times_and_addresses_and_can_be_narrowed_to_one_attester() {
        let [one, two] = [1, 2].map(Address::repeat_byte);
        let slot = Slot::new(50);
        let record = |attesters: Vec<Address>| MissedDuty {
            slot,
            until: slot,
            count: attesters.len() as u64,
            kind: DutyName::Attestation,
            attesters,
            reason: MissReason::NotAsked,
            detail: "why".to_owned(),
        };
        let mut missed = MissedDuties {
            since: Some(slot),
            until: Some(slot),
            missed: vec![record(vec![one, two]), record(vec![two])],
            genesis_time: Some(5),
            slot_duration_s: Some(72),
            ..MissedDuties::default()
        };
        let expected = format!("  1970-01-01T01:00:05Z  slot 50 attestation of 2 attesters: not_asked: why\n    {one}, {two}\n");
        assert!(text(&missed).contains(&expected), "{}", text(&missed));
        keep_only(&mut missed.missed, one);
        assert_eq!(missed.missed, [record(vec![one])]);
    }
}
