//! Runs hand-written scripts against the production state machine. Each script line gives a command and the expected response.

use alloy_primitives::{Address, B256};
use ollin_consensus::simulation::StandaloneState;
use ollin_consensus::state::command::{Command, CommandEnvelope, ProposalId, StateMachineReply};
use ollin_consensus::{Duty, DutyKind, Incarnation, RaftId, Refusal, RulesVersion, Sighting};
use ollin_guard::{Binding, Claim, GuardCommand, GuardReply, Usage, Verdict};
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{L1BlockNumber, SigningRoot, Slot};

use crate::history::files;

const ATTESTERS: [(&str, Address); 2] = [("A", Address::repeat_byte(0xaa)), ("B", Address::repeat_byte(0xbb))];
const ROOTS: [(&str, SigningRoot); 2] =
    [("X", SigningRoot::new(B256::repeat_byte(0x11))), ("Y", SigningRoot::new(B256::repeat_byte(0x22)))];
/// The signatures that the test scripts can use, as pairs of the name in a script and the signature's ECDSA `r` value.
const SIGNATURES: [(&str, B256); 2] = [("S1", B256::repeat_byte(0x31)), ("S2", B256::repeat_byte(0x32))];

#[test]
fn the_state_machine_returns_the_expected_reply_to_every_scripted_command() {
    let mut differing = Vec::new();
    for (name, text) in files("state") {
        let mut replica = StandaloneState::default();
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (asked, expected) = line.split_once(" -> ").unwrap_or_else(|| panic!("{name}: no answer in {line:?}"));
            let answered = if let Some(duty) = question(asked) {
                replica
                    .recorded_signature(&duty)
                    .map_or_else(|| "none".to_owned(), |signature| B256::from_slice(&signature.to_rsv65()[..32]).to_string())
            } else {
                let command = command(asked).unwrap_or_else(|| panic!("{name}: {asked:?} is no command"));
                replica.apply(command).map_or_else(|error| format!("stops: {error}"), answer)
            };
            let answered = with_script_names(answered);
            if answered != expected {
                differing.push(format!("{name}: {asked} -> {answered}"));
            }
        }
    }
    assert!(differing.is_empty(), "answered otherwise than written:\n{}", differing.join("\n"));
}

fn named<T: Copy>(names: &[(&str, T)], name: &str) -> Option<T> {
    names.iter().find(|(known, _)| *known == name).map(|(_, value)| *value)
}

fn slot(text: &str) -> Option<Slot> {
    text.parse().ok().map(Slot::new)
}

fn attestation(attester: &str, number: &str) -> Option<Duty> {
    Some(Duty { slot: slot(number)?, kind: DutyKind::Attestation, attester: named(&ATTESTERS, attester)? })
}

/// Parses a test script's query `signature of ATTESTER SLOT`, and returns the attestation duty whose recorded signature it asks
/// for.
fn question(text: &str) -> Option<Duty> {
    let (attester, number) = text.strip_prefix("signature of ")?.split_once(' ')?;
    attestation(attester, number)
}

/// Parses one command of a test script into the bytes of a log entry. If a claim names no payload, the name of its root is used
/// as the payload.
fn command(text: &str) -> Option<Vec<u8>> {
    let words: Vec<&str> = text.split(' ').collect();
    let command = match words.as_slice() {
        ["unknown"] => return Some(vec![u8::MAX]),
        ["upgrade", "2"] => Command::Upgrade { version: RulesVersion::DROP_IN },
        ["upgrade", "3"] => Command::Upgrade { version: RulesVersion::GOSSIP },
        ["upgrade", "4"] => Command::Upgrade { version: RulesVersion::VOTES },
        ["upgrade", "5"] => Command::Upgrade { version: RulesVersion::LOGINS_AND_TIME },
        ["upgrade", "6"] => Command::Upgrade { version: RulesVersion::ROLLUPS },
        ["upgrade", "7"] => Command::Upgrade { version: RulesVersion::PROPOSAL_STOPS },
        ["upgrade", "8"] => Command::Upgrade { version: RulesVersion::PLAIN_CANCELLATION },
        ["upgrade", "9"] => Command::Upgrade { version: RulesVersion::LASTING_STOPS },
        ["upgrade", "10"] => Command::Upgrade { version: RulesVersion::LASTING_STOPS.next() },
        ["bind", attesters @ ..] => {
            let attesters = attesters.iter().map(|name| named(&ATTESTERS, name)).collect::<Option<Vec<_>>>()?;
            Command::Guard(GuardCommand::Bind(Binding::native(1, Address::ZERO, attesters)))
        }
        ["import", attester, number, root, "until", stop_line] => {
            let records = vec![(attestation(attester, number)?, named(&ROOTS, root)?)];
            Command::Guard(GuardCommand::Import { records, stop_line: slot(stop_line)? })
        }
        ["open", floor] => Command::Guard(GuardCommand::Open { floor: slot(floor)? }),
        ["claim", attester, number, root, way @ ..] => {
            let (usage, payload) = match way {
                [] => (Usage::Native, root),
                ["drop-in"] => (Usage::DropIn, root),
                ["with", payload] => (Usage::Native, payload),
                _ => return None,
            };
            let claim = Claim::native(vec![attestation(attester, number)?], named(&ROOTS, root)?, payload.as_bytes().to_vec());
            Command::Guard(GuardCommand::Claim(vec![Claim { usage, ..claim }]))
        }
        ["foreign", attester, number, root] => {
            let seen = Sighting::L1 { block: L1BlockNumber::new(1), transaction: B256::ZERO };
            let (duty, root) = (attestation(attester, number)?, named(&ROOTS, root)?);
            Command::Guard(GuardCommand::Foreign { duty, root, seen })
        }
        ["record", signature, attester, number, root] => {
            let signature = Signature::new(named(&SIGNATURES, signature)?, B256::repeat_byte(1), 27).ok()?;
            Command::RecordSignature { duty: attestation(attester, number)?, root: named(&ROOTS, root)?, signature }
        }
        ["watermark", number] => Command::Guard(GuardCommand::RaiseWatermark { slot: slot(number)? }),
        _ => return None,
    };
    Some(
        CommandEnvelope {
            origin: ProposalId { process: Incarnation { raft_id: RaftId::new(1), boot: 1 }, sequence: 1 },
            command,
        }
        .encode(),
    )
}

fn answer(reply: Option<StateMachineReply>) -> String {
    match reply {
        Some(StateMachineReply::Guard(GuardReply::Done)) => "done".to_owned(),
        Some(StateMachineReply::Guard(GuardReply::Rejected(rejection))) => format!("rejected: {rejection}"),
        Some(StateMachineReply::Guard(GuardReply::Verdicts(verdicts))) => {
            verdicts.iter().map(verdict).collect::<Vec<_>>().join(", ")
        }
        Some(StateMachineReply::Upgraded(version)) => format!("version {version}"),
        reply => format!("{reply:?}"),
    }
}

fn verdict(verdict: &Verdict) -> String {
    match verdict {
        Verdict::Granted { newly_bound: true } => "granted".to_owned(),
        Verdict::Granted { newly_bound: false } => "granted again".to_owned(),
        Verdict::Refused(refusal @ Refusal::Conflict { payload: Some(payload), .. }) => {
            format!("refused: {refusal}; its payload is {}", String::from_utf8_lossy(payload))
        }
        Verdict::Refused(refusal) => format!("refused: {refusal}"),
    }
}

/// Replaces the addresses, roots and signatures in a response with the names that the scripts use.
fn with_script_names(answer: String) -> String {
    let attesters = ATTESTERS.iter().map(|(name, address)| (name, address.to_string()));
    let signatures = SIGNATURES.iter().map(|(name, r)| (name, r.to_string()));
    let names = attesters.chain(ROOTS.iter().map(|(name, root)| (name, root.to_string()))).chain(signatures);
    names.fold(answer, |answer, (name, value)| answer.replace(&value, name))
}
