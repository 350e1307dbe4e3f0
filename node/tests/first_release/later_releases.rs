//! Tests that the stores of clusters under rules versions 2, 4, 6 and 8, with transactions and a drop-in attester, open with all
//! their contents.
//!
//! An unreadable archive or pool is silently replaced by an empty one. The tests therefore compare both with the responses that
//! the leader gave before it stopped. Neither could be refilled during a test, because the archiver never runs and the pool has
//! no other replica to fetch from.

use std::assert_matches;
use std::ffi::OsStr;
use std::fs;
use std::time::Duration;

use alloy_primitives::{Address, address, keccak256};
use ollin_archiver::{Archiver, ArchiverHandle, LogTopic, StoredBlock, TxPosition};
use ollin_consensus::{Duty, DutyKind, OfflineLog, RecoveryStatus, Refusal, RulesVersion};
use ollin_guard::interchange::Interchange;
use ollin_l1::L1;
use ollin_mempool::{Pool, PoolConfig};
use ollin_protocol::attestations::attestations_and_signers_message;
use ollin_protocol::blob::TxEffect;
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::{Genesis, GenesisSettings};
use ollin_protocol::payload::{AttestationPayload, DutyPayload};
use ollin_protocol::signature::eip191;
use ollin_protocol::tx::{Tx, TxHash};
use ollin_protocol::units::{BlockNumber, CheckpointNumber, ReplicaId, Slot};
use ollin_schema::view::{DutyList, MissReason, MissedDuties};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::cluster::{LoopbackCluster, WAIT_TIMEOUT};
use crate::fixture::{REPLICAS, UnpackedFixture};
use crate::{ATTESTER, PUBLISHER, duties, l1, ollin};

const DROP_IN_ATTESTER: Address = address!("00000000000000000000000000000000000000a1");

/// A fixture, with the facts in which it differs from the other fixtures.
struct StoredCluster {
    file: &'static str,
    rules: RulesVersion,
    floor: Slot,
    watermark: Slot,
    /// The number of checkpoints on L1. They fill the slots that follow the floor.
    checkpoints: u64,
    /// The number of further checkpoints, of one empty block each, that were archived after the leader's last responses.
    later_checkpoints: u64,
    duties: usize,
    /// The highest slot with a bound duty.
    last_claimed: Slot,
    /// The index of the last entry in the log that every replica knew to be committed.
    last_index: u64,
    audit_records: u64,
    audit_head: &'static str,
    /// The first and the last slot that each replica had judged for missed duties, if any.
    judged: [Option<[u64; 2]>; 3],
    /// True if the replicas had stored recent limits beside their anchors.
    has_limits: bool,
    /// The number of mined transactions whose bodies are in each replica's pool, starting with replica 1. That replica had stored
    /// only a part of the 18.
    mined_bodies: [usize; 3],
    later_claims: Option<LaterClaims>,
}

/// The duties that replica 3 claimed as the new leader after replica 1 had stopped. Replica 2 has them in its log, but not yet in its
/// audit file. Each has one audit record.
#[derive(Clone, Copy)]
struct LaterClaims {
    count: usize,
    audit_head: &'static str,
}

const FIXTURES: [StoredCluster; 9] = [
    StoredCluster {
        file: "rules-2.tar.gz",
        rules: RulesVersion::DROP_IN,
        floor: Slot::new(441),
        watermark: Slot::new(381),
        checkpoints: 4,
        later_checkpoints: 0,
        duties: 20,
        last_claimed: Slot::new(446),
        last_index: 62,
        audit_records: 25,
        audit_head: "057b9b124cf82d7dda2a73b5f1e0d3fffe1aa7d80d1f92cfb8bd255d3fd1bad2",
        judged: [None, Some([441, 444]), Some([441, 444])],
        has_limits: false,
        mined_bodies: [15, 18, 18],
        later_claims: None,
    },
    StoredCluster {
        file: "rules-4.tar.gz",
        rules: RulesVersion::VOTES,
        floor: Slot::new(1633),
        watermark: Slot::new(1573),
        checkpoints: 4,
        later_checkpoints: 0,
        duties: 20,
        last_claimed: Slot::new(1638),
        last_index: 64,
        audit_records: 25,
        audit_head: "72ba2a67a5e46c408d36687225be7cdfcb4ddf0c5119b3803fe61785f606e341",
        judged: [None, Some([1634, 1636]), Some([1634, 1637])],
        has_limits: false,
        mined_bodies: [16, 18, 18],
        later_claims: None,
    },
    StoredCluster {
        file: "rules-6.tar.gz",
        rules: RulesVersion::ROLLUPS,
        floor: Slot::new(521),
        watermark: Slot::new(462),
        checkpoints: 6,
        later_checkpoints: 0,
        duties: 31,
        last_claimed: Slot::new(527),
        last_index: 83,
        audit_records: 36,
        audit_head: "1cb83950c4e1da2dc27d3cf3ab9320d9fabcb934a93ece26b416ceabeb8b9d60",
        judged: [None, Some([522, 526]), Some([522, 526])],
        has_limits: false,
        mined_bodies: [12, 18, 18],
        later_claims: None,
    },
    StoredCluster {
        file: "release-0.4.0.tar.gz",
        rules: RulesVersion::ROLLUPS,
        floor: Slot::new(387),
        watermark: Slot::new(334),
        checkpoints: 13,
        later_checkpoints: 1,
        duties: 67,
        last_claimed: Slot::new(401),
        last_index: 157,
        audit_records: 73,
        audit_head: "6b49a8f5c1638d6d98d554d343bbed9c3db3e9463ad1543208d96799d40fe270",
        judged: [Some([388, 400]); 3],
        has_limits: true,
        mined_bodies: [12, 18, 18],
        later_claims: None,
    },
    StoredCluster {
        file: "release-0.5.0.tar.gz",
        rules: RulesVersion::ROLLUPS,
        floor: Slot::new(679),
        watermark: Slot::new(622),
        checkpoints: 6,
        later_checkpoints: 0,
        duties: 30,
        last_claimed: Slot::new(686),
        last_index: 82,
        audit_records: 36,
        audit_head: "9ca2ccca971cd67490e766185b8afe0530c806d02f9bedd3e71d9d7895effcfa",
        judged: [Some([685, 685]), Some([680, 685]), Some([680, 685])],
        has_limits: true,
        mined_bodies: [15, 18, 18],
        later_claims: None,
    },
    StoredCluster {
        file: "release-0.6.0.tar.gz",
        rules: RulesVersion::ROLLUPS,
        floor: Slot::new(836),
        watermark: Slot::new(778),
        checkpoints: 5,
        later_checkpoints: 0,
        duties: 27,
        last_claimed: Slot::new(842),
        last_index: 73,
        audit_records: 32,
        audit_head: "1c42c6ad39e2abbe76093fcdf739701a79e9deaf8858ada571ec05c38b74f3e1",
        judged: [None, Some([837, 841]), Some([837, 841])],
        has_limits: true,
        mined_bodies: [14, 18, 18],
        later_claims: Some(LaterClaims {
            count: 3,
            audit_head: "23894e4e3c8dad76a1d0aec430741e942deff76593edfb561607aeaf88731c11",
        }),
    },
    StoredCluster {
        file: "release-0.7.0.tar.gz",
        rules: RulesVersion::ROLLUPS,
        floor: Slot::new(709),
        watermark: Slot::new(651),
        checkpoints: 6,
        later_checkpoints: 0,
        duties: 32,
        last_claimed: Slot::new(716),
        last_index: 81,
        audit_records: 37,
        audit_head: "6ac50a1965360c6b92bee7cda7d8ff4de5268cb3cc62b92e2cf0b7a1495681ba",
        judged: [Some([715, 715]), Some([710, 715]), Some([710, 715])],
        has_limits: true,
        mined_bodies: [12, 18, 18],
        later_claims: None,
    },
    StoredCluster {
        file: "release-0.8.0.tar.gz",
        rules: RulesVersion::ROLLUPS,
        floor: Slot::new(715),
        watermark: Slot::new(658),
        checkpoints: 6,
        later_checkpoints: 0,
        duties: 34,
        last_claimed: Slot::new(722),
        last_index: 81,
        audit_records: 39,
        audit_head: "7da4a7672babd562793592bd1ecf6d7cb499a21984a287e5b2122b5680f48018",
        judged: [Some([716, 721]); 3],
        has_limits: true,
        mined_bodies: [14, 18, 18],
        later_claims: Some(LaterClaims {
            count: 3,
            audit_head: "99481cc1a57c8f446dd2757eac6f0adb28557c765acbef4eee47dff6e474cfe2",
        }),
    },
    StoredCluster {
        file: "release-0.9.0.tar.gz",
        rules: RulesVersion::PLAIN_CANCELLATION,
        floor: Slot::new(712),
        watermark: Slot::new(658),
        checkpoints: 10,
        later_checkpoints: 1,
        duties: 52,
        last_claimed: Slot::new(723),
        last_index: 127,
        audit_records: 57,
        audit_head: "277770cefc9a561c21cb8486387898d8edb19b6afe77761e3ca5c9808a3f75f9",
        judged: [Some([720, 722]), Some([713, 722]), Some([713, 722])],
        has_limits: true,
        mined_bodies: [12, 18, 18],
        later_claims: None,
    },
];

impl StoredCluster {
    /// Returns the number of duties, the number of audit records and the audit's head, with or without the later claims.
    fn totals(&self, has_later_claims: bool) -> (usize, u64, &'static str) {
        match self.later_claims {
            Some(later) if has_later_claims => {
                (self.duties + later.count, self.audit_records + later.count as u64, later.audit_head)
            }
            _ => (self.duties, self.audit_records, self.audit_head),
        }
    }

    /// Returns the slot of the last checkpoint that the cluster published to L1.
    fn last_landed(&self) -> Slot {
        self.floor.saturating_add(self.checkpoints)
    }
}

/// Unpacks one fixture after the other, and prints its name so that a failure shows which fixture it concerns.
fn fixtures() -> impl Iterator<Item = (StoredCluster, UnpackedFixture)> {
    FIXTURES.into_iter().map(|stored| {
        println!("{}", stored.file);
        let kept = UnpackedFixture::unpack_from(stored.file);
        (stored, kept)
    })
}

#[test]
fn signing_logs_of_past_releases_keep_their_rules_attesters_and_duties() {
    for (stored, kept) in fixtures() {
        // A running replica exported this file. An export from a stopped replica raises every stop line to the highest slot in its
        // log, so do the same here.
        let mut exported = kept.exported();
        exported.raise_stop_lines(stored.last_claimed);
        for replica in REPLICAS {
            let directory = kept.data(replica);
            let list: DutyList = serde_json::from_str(&duties("list", &directory, &["--json"])).unwrap();
            assert_eq!((list.replica, list.phase.to_string().as_str()), (replica, "open"));
            assert_eq!((list.floor, list.watermark, list.closed), (Some(stored.floor), Some(stored.watermark), None));
            assert_eq!((list.total, list.audit.records, list.audit.hash.as_str()), stored.totals(replica != REPLICAS[0]));
            let attesters: Vec<_> = list.attesters.iter().map(|attester| (attester.address, attester.drop_in)).collect();
            assert_eq!(attesters, [(DROP_IN_ATTESTER, true), (ATTESTER, false)]);
            let export = Interchange::parse(duties("export", &directory, &[]).as_bytes()).unwrap();
            if list.total == stored.duties {
                assert_eq!(export, exported);
            } else {
                assert_eq!(export.duties().len(), list.total);
                assert!(exported.duties().iter().all(|(duty, root)| export.duties().get(duty) == Some(root)));
            }

            let log = OfflineLog::read(&directory.join("consensus")).unwrap();
            assert_eq!(log.state().rules(), stored.rules);
            assert_eq!(
                log.state().attempts().publisher(PUBLISHER).next_nonce,
                Some(stored.checkpoints + stored.later_checkpoints),
                "each checkpoint spent one nonce"
            );
        }
    }
}

#[test]
fn audit_logs_of_past_releases_verify_against_the_expected_head_hash() {
    for (stored, kept) in fixtures() {
        let directories = REPLICAS.map(|replica| kept.data(replica));
        let mut arguments = ["duties", "verify", "--json", "--head", stored.audit_head].map(OsStr::new).to_vec();
        arguments.extend(directories.iter().map(|directory| directory.as_os_str()));
        let verified: Value = serde_json::from_str(&ollin(&arguments)).unwrap();
        for (index, replica) in REPLICAS.into_iter().enumerate() {
            let report = &verified["reports"][index];
            let found = json!([report["duties"], report["records"], report["head"]]);
            assert_eq!(found, json!(stored.totals(replica == REPLICAS[2])), "{verified}");
        }
    }
}

#[test]
fn missed_duty_records_of_past_releases_are_still_readable() {
    for (stored, kept) in fixtures() {
        let read = |replica| serde_json::from_str::<MissedDuties>(&duties("missed", &kept.data(replica), &["--json"])).unwrap();
        for (record, judged) in REPLICAS.map(read).into_iter().zip(stored.judged) {
            assert_eq!([record.since, record.until], [0, 1].map(|end| judged.map(|slots| Slot::new(slots[end]))));
            let missed: Vec<_> = record.missed.iter().map(|missed| (missed.slot, missed.reason)).collect();
            let at_floor = (record.since == Some(stored.floor)).then_some((stored.floor, MissReason::Floor));
            assert_eq!(missed, at_floor.as_slice());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_of_past_releases_restart_and_refuse_equivocation_after_a_rules_upgrade() {
    for (stored, kept) in fixtures() {
        kept.adapt_to_this_host();
        let cluster = LoopbackCluster::open(&kept).await;
        for log in &cluster.logs {
            let mut applied = log.applied();
            let whole = applied.wait_for(|applied| *applied >= stored.last_index);
            tokio::time::timeout(WAIT_TIMEOUT, whole).await.expect("the log is shorter than the one that was stored").unwrap();
            assert_eq!(*log.recovery_status().borrow(), RecoveryStatus::Whole);
            assert!(log.is_drop_in(&DROP_IN_ATTESTER) && log.view().family.is_some());
        }
        assert_eq!(cluster.logs.iter().any(|log| !log.recent_limits(Duration::MAX).is_empty()), stored.has_limits);
        cluster.allow_elections();
        cluster.raise_to_newest_rules().await;

        let duty = Duty { attester: ATTESTER, slot: stored.last_landed(), kind: DutyKind::Attestation };
        let (root, payload) = (kept.exported().duties()[&duty], cluster.logs[0].bound(&duty).unwrap().payload.unwrap());
        assert_eq!(payload.signing_root(), root);
        let (_, granted) = cluster.claim(duty, &payload).await;
        assert!(granted.is_ok(), "{granted:?}");

        let DutyPayload::Attestation(attested) = payload else { panic!("the payload is of another kind: {payload:?}") };
        let other = DutyPayload::Attestation(AttestationPayload { archive: Fr::from_u64(1), ..attested });
        let (_, refused) = cluster.claim(duty, &other).await;
        assert_matches!(refused, Err(Refusal::Conflict { bound, .. }) if bound == root);
        cluster.shutdown().await;
    }
}

#[tokio::test]
async fn archives_of_past_releases_keep_every_checkpoint_block_and_transaction() {
    for (stored, kept) in fixtures() {
        let answers: Vec<Value> = read_json(&kept, "blocks.json");
        let later = stored.later_checkpoints;
        for replica in REPLICAS {
            let (_, archive) = open_archive(&kept, replica).await;
            let tip = archive.view().borrow().tip.clone();
            assert_eq!(
                (tip.checkpoint, tip.slot),
                (CheckpointNumber::new(stored.checkpoints + later), Some(stored.last_landed().saturating_add(later))),
                "the archive was begun anew"
            );

            let log = OfflineLog::read(&kept.data(replica).join("consensus")).unwrap();
            for number in 1..=tip.checkpoint.get() {
                let landed = archive.checkpoint(CheckpointNumber::new(number)).unwrap().unwrap();
                let duty = Duty { attester: ATTESTER, slot: landed.slot(), kind: DutyKind::AttestationsAndSigners };
                let root = eip191(keccak256(attestations_and_signers_message(&landed.attestations, &landed.signers)));
                assert_eq!(log.state().guard().bound(&duty).map(|bound| bound.root), Some(root), "what landed is what was bound");
            }

            let blocks = blocks(&archive);
            assert_eq!(blocks.len() as u64, answers.len() as u64 + later);
            for ((block, effects), answer) in blocks.iter().zip(&answers) {
                assert_eq!(json!(block.archive.root), answer["archive"]["root"]);
                assert_eq!(json!(block.checkpoint), answer["checkpointNumber"]);
                assert_eq!(block.header.hash(), block.hash);
                assert_eq!(archive.block_by_archive(block.archive.root).unwrap().as_ref(), Some(block));
                let answered = answer["body"]["txEffects"].as_array().unwrap();
                assert_eq!(effects.len(), answered.len());
                for (index, (effect, answer)) in (0..).zip(effects.iter().zip(answered)) {
                    assert_effect(effect, answer);
                    assert_indexed(&archive, effect, TxPosition { block: block.number(), index });
                }
            }
        }
    }
}

/// Re-applies each block to the stored state of its parent. The resulting roots match the block's header only if the stored trees
/// are intact.
#[tokio::test]
async fn world_states_of_past_releases_keep_the_trees_of_every_block() {
    for (fixture, kept) in fixtures() {
        let last_block = BlockNumber::new(read_json::<Vec<Value>>(&kept, "blocks.json").len().try_into().unwrap());
        let last_block = last_block.saturating_add(fixture.later_checkpoints);
        for replica in REPLICAS {
            let (_, archive) = open_archive(&kept, replica).await;
            assert_eq!(archive.state().tip().unwrap().block(), last_block, "the world state was begun anew");
            for (parent, (block, effects)) in (0..).map(BlockNumber::new).zip(blocks(&archive)) {
                let mut fork = archive.state_at(parent).unwrap().fork();
                if block.index.get() == 0 {
                    fork.begin_checkpoint(&archive.message_tree(block.checkpoint).unwrap().leaves).unwrap();
                }
                let stored = archive.state_at(block.number()).unwrap();
                for effect in &effects {
                    fork.apply(effect).unwrap();
                    assert!(effect.nullifiers.iter().all(|nullifier| stored.fork().has_nullifier(*nullifier).unwrap()));
                }
                for write in effects.last().iter().flat_map(|effect| &effect.public_data_writes) {
                    assert_eq!(stored.public_data(write.leaf_slot).unwrap(), write.value);
                }
                let applied = fork.seal().unwrap().close(block.hash).unwrap();
                assert_eq!((applied.state().state, applied.state().archive), (block.header.state, block.archive));
                assert_eq!(stored.state(), applied.state());
            }
        }
    }
}

#[tokio::test]
async fn mempools_of_past_releases_keep_their_pending_and_mined_transactions() {
    for (stored, kept) in fixtures() {
        let pending: Vec<Tx> = read_json(&kept, "pending.json");
        for (replica, mined_bodies) in REPLICAS.into_iter().zip(stored.mined_bodies) {
            let (l1, archive) = open_archive(&kept, replica).await;
            let pool = Pool::open(&kept.data(replica).join("pool"), l1, archive.clone(), PoolConfig::default(), None).unwrap();
            assert_eq!((pool.summary().pending, pool.summary().bytes), (3, 301_545), "the pool was begun anew");
            let bodies: Vec<Tx> = pool.pending().into_iter().filter_map(|hash| pool.body(hash)).collect();
            assert!(bodies == pending, "replica {replica} has other pending transactions, or has them in another order");

            let mined = blocks(&archive).into_iter().flat_map(|(block, _)| block.transactions);
            let intact = mined.filter(|hash| pool.body(*hash).is_some_and(|tx| tx.data.tx_hash() == *hash));
            assert_eq!(intact.count(), mined_bodies, "a body is kept until its block is final");
        }
    }
}

fn read_json<T: DeserializeOwned>(kept: &UnpackedFixture, name: &str) -> T {
    serde_json::from_slice(&fs::read(kept.path(name)).unwrap()).unwrap()
}

async fn open_archive(kept: &UnpackedFixture, replica: ReplicaId) -> (L1, ArchiverHandle) {
    let genesis = Genesis::new(&GenesisSettings::TEST_ACCOUNTS).unwrap();
    let l1 = l1::connect(kept, &genesis).await;
    let archiver = Archiver::open(&kept.data(replica).join("archiver"), l1.clone(), &genesis).unwrap();
    (l1, archiver.handle())
}

/// Reads all blocks in order, each with the effects of its transactions.
fn blocks(archive: &ArchiverHandle) -> Vec<(StoredBlock, Vec<TxEffect>)> {
    let blocks = (1..).map_while(|number| archive.block(BlockNumber::new(number)).unwrap());
    blocks.map(|block| (block.clone(), archive.effects(&block).unwrap().unwrap())).collect()
}

/// Asserts that a transaction's stored effects equal `answer`, the JSON-RPC response that the fixture's leader gave for that
/// transaction before it stopped.
fn assert_effect(effect: &TxEffect, answer: &Value) {
    assert_eq!(json!(effect.tx_hash), answer["txHash"]);
    assert_eq!(json!(effect.transaction_fee), answer["transactionFee"]);
    assert_eq!(json!(effect.note_hashes), answer["noteHashes"]);
    assert_eq!(json!(effect.nullifiers), answer["nullifiers"]);
    let logs: Vec<&Value> = answer["privateLogs"].as_array().unwrap().iter().map(|log| &log["fields"]).collect();
    assert_eq!(json!(effect.private_logs), json!(logs));
}

/// Checks that the archive finds a transaction by its hash, and by the tag of each private log.
fn assert_indexed(archive: &ArchiverHandle, effect: &TxEffect, place: TxPosition) {
    assert_eq!(archive.block_of(TxHash::new(effect.tx_hash)).unwrap(), Some(place.block));
    for log in &effect.private_logs {
        let found = archive.positions_of(LogTopic::Private { tag: log[0] }, place).next().unwrap().unwrap();
        assert_eq!(found.0, place);
    }
}
