//! Tests that this program opens the stores that three replicas of the first release wrote, finds all their data, and continues
//! from them.
//!
//! The modules `later_releases` and `drop_in` do the same with the stores of later versions. `fixtures/README.md` describes what
//! each cluster had done.

#![allow(clippy::disallowed_methods, reason = "tests read their own files")]
#![allow(clippy::unwrap_used, reason = "tests, helpers included")]

mod cluster;
mod drop_in;
mod fixture;
mod l1;
mod later_releases;
mod newer_rules;

use std::assert_matches;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::ops::RangeInclusive;
use std::path::Path;
use std::process::Command;

use alloy_primitives::{Address, address};
use ollin_archiver::Archiver;
use ollin_consensus::{Duty, DutyKind, OfflineLog, OpenError, PublisherState, RecoveryStatus, Refusal, StartRefusal};
use ollin_keystore::Keystore;
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::Genesis;
use ollin_protocol::header::CheckpointHeader;
use ollin_protocol::payload::{AttestationPayload, DutyPayload};
use ollin_protocol::signature::RawSignature;
use ollin_protocol::units::{CheckpointNumber, Slot};
use ollin_schema::view::{DutyList, MissReason, MissedDuties};
use serde_json::Value;

use cluster::LoopbackCluster;
use fixture::{REPLICAS, UnpackedFixture};

const ATTESTER: Address = address!("70997970c51812dc3a010c7d01b50e0d17dc79c8");
const PUBLISHER: Address = address!("bcd4042de499d14e55001ccbb24a551f3b954096");
/// The slots in which the fixture's cluster published a checkpoint to L1.
const LANDED: RangeInclusive<u64> = 1223..=1233;
/// The first slot whose payloads the fixture still holds. Earlier payloads were dropped because they were no longer needed.
const PAYLOADS_FROM: Slot = Slot::new(1232);
/// The number of entries in the fixture's log. Every replica knew them to be committed.
const ENTRIES: u64 = 101;
const AUDIT_HEAD: &str = "a68912867350096b572da208978e9216b38682d7f60ca0009d7919f9652877ea";

/// Runs `ollin` with `arguments`, asserts that it succeeds, and returns its standard output.
fn ollin(arguments: &[&OsStr]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_ollin")).args(arguments).output().unwrap();
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Runs `ollin duties COMMAND --data-directory DIRECTORY`, and returns its standard output.
fn duties(command: &str, directory: &Path, more: &[&str]) -> String {
    let arguments = ["duties", command, "--data-directory"].map(OsStr::new);
    let more: Vec<&OsStr> = more.iter().map(OsStr::new).collect();
    ollin(&[&arguments, [directory.as_os_str()].as_slice(), &more].concat())
}

#[test]
fn duties_list_export_and_missed_read_data_directories_of_the_first_release() {
    let kept = UnpackedFixture::unpack();
    let exported = std::fs::read_to_string(kept.path("duties.json")).unwrap();
    for replica in REPLICAS {
        let directory = kept.data(replica);
        let list: DutyList = serde_json::from_str(&duties("list", &directory, &["--json"])).unwrap();
        assert_eq!((list.replica, list.total, list.phase.to_string().as_str()), (replica, 44, "open"));
        assert_eq!((list.floor, list.watermark, list.closed), (Some(Slot::new(1222)), Some(Slot::new(1162)), None));
        assert_eq!((list.audit.records, list.audit.hash.as_str()), (47, AUDIT_HEAD));
        assert_eq!(duties("export", &directory, &[]), exported, "every root, and the stop line");

        let missed: MissedDuties = serde_json::from_str(&duties("missed", &directory, &["--json"])).unwrap();
        let [floor] = missed.missed.as_slice() else { panic!("{missed:?}") };
        assert_eq!((missed.since, floor.slot, floor.reason), (Some(Slot::new(1222)), Slot::new(1222), MissReason::Floor));
        assert!(missed.until >= Some(Slot::new(1232)), "{missed:?}");
    }
}

#[test]
fn audit_logs_of_the_first_release_verify_against_the_expected_head_hash() {
    let kept = UnpackedFixture::unpack();
    let (audits, file) = (REPLICAS.map(|replica| kept.data(replica)), kept.path("duties.json"));
    let mut arguments = ["duties", "verify", "--json", "--head", AUDIT_HEAD].map(OsStr::new).to_vec();
    arguments.extend(audits.iter().map(|directory| directory.as_os_str()));
    arguments.push(file.as_os_str());
    let verified: Value = serde_json::from_str(&ollin(&arguments)).unwrap();
    let [reports @ .., of_file] = verified["reports"].as_array().unwrap().as_slice() else { panic!("{verified}") };
    assert!(reports.len() == 3 && reports.iter().all(|report| report["records"] == 47 && report["duties"] == 44), "{verified}");
    assert!(of_file["duties"] == 44 && of_file["stop_line"] == 1233, "{verified}");
}

#[test]
fn signing_logs_of_the_first_release_keep_duty_payloads_and_the_publisher_nonce() {
    let kept = UnpackedFixture::unpack();
    for replica in REPLICAS {
        let log = OfflineLog::read(&kept.data(replica).join("consensus")).unwrap();
        let guard = log.state().guard();
        for duty in kept.exported().duties().keys().filter(|duty| duty.slot >= PAYLOADS_FROM) {
            let bound = guard.bound(duty).unwrap();
            assert_eq!(DutyPayload::decode(bound.payload.unwrap()).unwrap().signing_root(), bound.root, "{duty}");
        }
        let spent = PublisherState { next_nonce: Some(11), ..PublisherState::default() };
        assert_eq!(log.state().attempts().publisher(PUBLISHER), spent);
    }
}

#[test]
fn a_snapshot_of_the_first_release_restores_the_same_state_as_the_full_log() {
    let kept = UnpackedFixture::unpack();
    let read = |directory: &Path| OfflineLog::read(directory).unwrap();
    let (whole, later) = (read(&kept.data(REPLICAS[1]).join("consensus")), read(&kept.path("snapshot-2")));
    let (whole, later) = (whole.state(), later.state());
    assert_eq!((later.guard(), later.attempts(), later.audit()), (whole.guard(), whole.attempts(), whole.audit()));
}

#[test]
fn a_replica_refuses_to_start_from_a_copied_data_directory() {
    let kept = UnpackedFixture::unpack();
    for replica in REPLICAS {
        let refused = cluster::try_open(&kept, replica);
        assert_matches!(refused, Err(OpenError::Start(StartRefusal::Copied { .. })));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_of_the_first_release_restart_repeat_signatures_and_refuse_equivocation() {
    let kept = UnpackedFixture::unpack();
    kept.adapt_to_this_host();
    let cluster = LoopbackCluster::open(&kept).await;
    for log in &cluster.logs {
        let mut applied = log.applied();
        let whole = applied.wait_for(|applied| *applied >= ENTRIES - 1);
        tokio::time::timeout(cluster::WAIT_TIMEOUT, whole).await.expect("its log is shorter").unwrap();
        assert_eq!(*log.recovery_status().borrow(), RecoveryStatus::Whole, "it proves that it goes on where it stopped");
    }
    cluster.allow_elections();

    let (exported, binding) = (kept.exported(), cluster.logs[0].view().binding.unwrap());
    let keystore = Keystore::load(&kept.path("keystore.json")).unwrap();
    let keystore = keystore.bind(REPLICAS[0], binding.chain_id, binding.rollup, None);
    let mut signed = BTreeMap::new();
    for (duty, root) in exported.duties().iter().filter(|(duty, _)| duty.slot >= PAYLOADS_FROM) {
        let payload = cluster.logs[0].bound(duty).unwrap().payload.unwrap();
        let (_, granted) = cluster.claim(*duty, &payload).await;
        let again = keystore.sign(granted.unwrap(), cluster::deadline()).await.unwrap();
        assert_eq!(again.root, *root);
        signed.insert(*duty, again);
    }
    let last = |kind| Duty { attester: ATTESTER, slot: Slot::new(*LANDED.end()), kind };
    let (attestation, bundle) = (&signed[&last(DutyKind::Attestation)], &signed[&last(DutyKind::AttestationsAndSigners)]);
    let (DutyPayload::Attestation(attested), DutyPayload::Bundle(published)) = (&*attestation.payload, &*bundle.payload) else {
        panic!("the payloads are of other kinds: {attestation:?}, {bundle:?}")
    };
    assert_eq!(published.attestations.signatures(), [RawSignature::from(attestation.signature)], "the one that went to L1");

    let new = |slot| {
        let header = CheckpointHeader { slot, ..attested.header };
        DutyPayload::Attestation(AttestationPayload { header, archive: Fr::from_u64(1), ..attested.clone() })
    };
    for slot in LANDED.map(Slot::new) {
        let duty = Duty { slot, ..last(DutyKind::Attestation) };
        let (_, refused) = cluster.claim(duty, &new(slot)).await;
        assert_matches!(refused, Err(Refusal::Conflict { bound, .. }) if bound == exported.duties()[&duty]);
    }
    let next = Slot::new(LANDED.end() + 1);
    let (_, granted) = cluster.claim(Duty { slot: next, ..last(DutyKind::Attestation) }, &new(next)).await;
    assert!(granted.is_ok(), "{granted:?}");
    cluster.shutdown().await;
}

/// Checks that an archiver database written by the first release is moved aside and replaced by an empty database. Nothing is
/// lost, because that release stored neither blocks nor state. Its checkpoints had no transactions, so they can be read from L1
/// again without blobs.
#[tokio::test]
async fn an_archive_of_the_first_release_is_moved_aside_intact_and_replaced_by_an_empty_one() {
    let kept = UnpackedFixture::unpack();
    let l1 = l1::connect(&kept, &Genesis::default()).await;
    let entries = |directory: &std::path::Path| std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let contents = |directory: &std::path::Path| {
        entries(directory).map(|file| std::fs::read(file).unwrap()).collect::<std::collections::BTreeSet<_>>()
    };
    for replica in REPLICAS {
        let directory = kept.data(replica).join("archiver");
        let before = contents(&directory);
        let archive = Archiver::open(&directory, l1.clone(), &Genesis::default()).unwrap().handle();
        assert_eq!(archive.view().borrow().tip.checkpoint, CheckpointNumber::new(0));
        let aside = entries(&kept.data(replica)).find(|path| path.to_string_lossy().contains("archiver.aside-")).unwrap();
        assert!(contents(&aside) == before, "replica {replica} has changed its old archive");
    }
}
