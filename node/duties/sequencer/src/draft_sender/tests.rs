//! Tests that the leader waits for another replica to execute a draft before claiming it (safety rule R17).

use alloy_primitives::B256;
use futures::future::join_all;
use ollin_builder::sample::several;
use ollin_consensus::certificates::{self, NewReplica};
use ollin_consensus::{Binding, ConsensusConfig, RaftTimers, RecoveryStatus};
use ollin_link::{Message, ServiceRequest};
use ollin_protocol::header::{BlockHeader, CheckpointHeader};
use ollin_protocol::payload::BlockPayload;
use ollin_protocol::units::{BlockIndex, CheckpointNumber};
use tempfile::TempDir;
use tokio::task::JoinHandle;

use super::*;

/// A timeout far longer than any response in these tests takes.
const WAIT: Duration = Duration::from_secs(60);
const PROPOSER: Address = Address::repeat_byte(1);

/// A cluster of three replicas on the loopback interface, led by the first.
struct Cluster {
    logs: Vec<SigningLog>,
    _directory: TempDir,
}

impl Cluster {
    async fn created() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let replicas = [1, 2, 3].map(|id| NewReplica::full(ReplicaId::new(id), ollin_ports::free_address().unwrap().to_string()));
        certificates::create(directory.path(), &replicas).unwrap();
        let mut logs = Vec::new();
        for NewReplica { replica, address, .. } in replicas {
            let files = directory.path().join(format!("replica-{replica}"));
            let mut config = ConsensusConfig::new(files.join("store"), files, replica, address.parse().unwrap());
            config.set_timers(RaftTimers::MULTI_REGION);
            config.campaigns = logs.is_empty();
            logs.push(SigningLog::open(config).await.unwrap());
        }
        // Wait until every replica has finished its roll call. Otherwise the log would have to close slots, which needs a clock
        // that these tests do not run.
        for log in &logs {
            tokio::time::timeout(WAIT, log.recovery_status().wait_for(|memory| *memory == RecoveryStatus::Whole))
                .await
                .unwrap()
                .unwrap();
        }
        logs[0].create_cluster(Binding::native(31_337, Address::ZERO, [PROPOSER]), Slot::new(1)).await.unwrap();
        logs[0].set_slot_horizon(Slot::new(100));
        for log in &logs {
            let mut applied = log.applied();
            tokio::time::timeout(WAIT, applied.wait_for(|index| *index > 0)).await.unwrap().unwrap();
        }
        Self { logs, _directory: directory }
    }

    /// Returns the leader's draft sender, and the queues in which its two followers receive drafts.
    fn leader_and_drafts(&self) -> (DraftSender, [DraftInbox; 2]) {
        let open = |index: usize| DraftSender::open(self.logs[index].clone());
        (open(0).0, [open(1).1, open(2).1])
    }

    async fn shutdown(self) {
        join_all(self.logs.iter().map(SigningLog::shutdown)).await;
    }
}

/// Spawns a task that sends the leader's draft for `slot`. The task ends at the point where the draft would be claimed.
fn begin(leader: &DraftSender, slot: u64) -> JoinHandle<()> {
    let (leader, (draft, own)) = (leader.clone(), drafted(slot));
    tokio::spawn(async move {
        leader.send_and_wait(&draft, &own, WAIT).await;
    })
}

fn answer(question: ServiceRequest<SentDraft, DraftResponse>, answer: &DraftResponse) {
    question.reply.send(answer);
}

/// Returns a draft for `slot` and the expected result of executing it.
fn drafted(slot: u64) -> (Draft, DraftResult) {
    let (slot, archive, checkpoint) = (Slot::new(slot), Fr::from_u64(2), CheckpointNumber::new(3));
    let mut header = BlockHeader::default();
    header.global_variables.slot = slot;
    let last_block = BlockPayload {
        header,
        index: BlockIndex::new(1),
        in_hash: Fr::from_u64(1),
        archive,
        tx_hashes: Vec::new(),
        is_last: true,
        checkpoint,
        start: None,
    };
    let header = CheckpointHeader { slot, ..CheckpointHeader::default() };
    let checkpoint = CheckpointPayload { header, archive, fee_asset_price_modifier: 0, block_count: 2, last_block, checkpoint };
    (
        Draft { proposer: PROPOSER, claims: SlotClaims::single(checkpoint) },
        DraftResult { slot, archive, blob_hashes: vec![B256::repeat_byte(1)] },
    )
}

/// Returns a draft with two blocks of slot 9 and no checkpoint.
fn open_draft() -> Draft {
    Draft { proposer: PROPOSER, claims: SlotClaims { checkpoint: None, ..several(1, 2) } }
}

/// Receives the next draft at a follower. Panics if `begun`, the leader's task that waits for a confirmation, ends first, because
/// the leader would then claim an unconfirmed draft.
async fn asked(drafts: &mut DraftInbox, begun: &mut JoinHandle<()>) -> ServiceRequest<SentDraft, DraftResponse> {
    tokio::select! {
        biased;
        asked = drafts.0.next() => asked,
        _ = begun => panic!("the checkpoint would be claimed before anybody was ready"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_leader_waits_until_one_follower_has_executed_its_draft() {
    let cluster = Cluster::created().await;
    let (leader, [mut first, mut second]) = cluster.leader_and_drafts();
    let (draft, own) = drafted(10);
    let mut begun = begin(&leader, 10);
    let (one, other) = (asked(&mut first, &mut begun).await, asked(&mut second, &mut begun).await);
    assert_eq!([&one.message, &other.message], [&SentDraft::V2(draft); 2]);
    answer(one, &Err(NotReady::Unable { reason: "L1 is not read".to_owned() }));
    assert_eq!(leader.protection(own.slot), None, "it waits for the other one");
    answer(other, &Ok(own.clone()));
    begun.await.unwrap();
    assert_eq!(leader.protection(own.slot), Some(Protection::Ready));
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_slot_proceeds_as_unprotected_if_no_follower_can_reproduce_the_draft() {
    let cluster = Cluster::created().await;
    let (leader, [mut first, mut second]) = cluster.leader_and_drafts();
    let (_, own) = drafted(10);
    let started = Instant::now();
    let mut begun = begin(&leader, 10);
    let (one, other) = (asked(&mut first, &mut begun).await, asked(&mut second, &mut begun).await);
    answer(one, &Ok(DraftResult { blob_hashes: Vec::new(), ..own.clone() }));
    answer(other, &Err(NotReady::GivesUp { reason: "the parent changed".to_owned() }));
    begun.await.unwrap();
    assert_eq!(leader.protection(own.slot), Some(Protection::Unprotected), "another outcome protects nothing");

    drop((first, second));
    begin(&leader, 11).await.unwrap();
    assert_eq!(leader.protection(Slot::new(11)), Some(Protection::Unprotected));
    assert!(started.elapsed() < WAIT, "who has refused is not waited for");
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_slot_stays_unprotected_once_followers_fail_to_execute_one_of_its_block_drafts() {
    let cluster = Cluster::created().await;
    let (leader, [mut first, second]) = cluster.leader_and_drafts();
    drop(second);
    let (own, refusal) = (drafted(9).1, NotReady::Unable { reason: "L1 is not read".to_owned() });
    let rounds = [
        (Ok(own.clone()), Protection::Ready),
        (Err(refusal), Protection::Unprotected),
        (Ok(own.clone()), Protection::Unprotected),
    ];
    for (said, protection) in rounds {
        let (asking, own) = (leader.clone(), own.clone());
        let mut begun = tokio::spawn(async move { _ = asking.send_and_wait(&open_draft(), &own, WAIT).await });
        let question = asked(&mut first, &mut begun).await;
        assert_eq!(question.message, SentDraft::V2(open_draft()));
        answer(question, &said);
        begun.await.unwrap();
        assert_eq!(leader.protection(Slot::new(9)), Some(protection));
    }
    cluster.shutdown().await;
}

#[test]
fn a_single_block_draft_is_also_read_as_release_0_9_0_sends_it() {
    let (draft, _) = drafted(9);
    assert_eq!(Draft::checked(SentDraft::V1((PROPOSER, draft.claims.checkpoint.clone().unwrap()))), Some(draft));
}

mod fuzz {
    use super::*;

    #[test]
    fn a_fuzzed_draft_is_rejected_or_survives_encoding_and_decoding() {
        let (draft, ready) = drafted(9);
        let encode = |draft: &Draft| SentDraft::V2(draft.clone()).to_message();
        let decode = |bytes: &[u8]| SentDraft::from_message(bytes).and_then(Draft::checked);
        let seeds = [encode(&draft), encode(&open_draft()), DraftResponse::Ok(ready).to_message()];
        ollin_fuzz::Fuzz::new("draft").seeds(seeds.map(Vec::from)).run(|bytes| {
            drop(DraftResponse::from_message(bytes));
            let Some(draft) = decode(bytes) else { return };
            assert_eq!(decode(&encode(&draft)), Some(draft));
        });
    }
}
