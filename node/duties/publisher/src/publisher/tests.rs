//! Tests what a single publisher step records for a claimed bundle. The tests use a real one-replica signing log and a mock L1
//! with one account.

use std::assert_matches;
use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;

use alloy::consensus::BlobTransactionSidecar;
use alloy::eips::eip4844::{Blob, Bytes48, DATA_GAS_PER_BLOB};
use alloy::primitives::{B256, address};
use ollin_archiver::Archiver;
use ollin_consensus::{AttemptContent, AttemptRequest, Binding, ConsensusConfig, Fees, ProposerCalls, certificates};
use ollin_keystore::UnboundKeystore;
use ollin_l1::{SendError, SimulationError};
use ollin_protocol::attestations::CommitteeAttestations;
use ollin_protocol::blob::{BlobCommitment, encode_blob_input};
use ollin_protocol::field::Fr;
use ollin_protocol::genesis::Genesis;
use ollin_protocol::header::CheckpointHeader;
use ollin_protocol::payload::BundlePayload;
use ollin_protocol::propose::ProposeArgs;
use ollin_protocol::signature::Signature;
use ollin_protocol::units::{CheckpointNumber, L1BlockNumber, ReplicaId};
use tempfile::TempDir;

use super::*;
use crate::mock_endpoint::{EMPTY, MockAccount, PUBLISHER, endpoint, endpoint_with_block, l1, refusing_endpoint};

const ATTESTER: Address = address!("0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266");
/// The well-known development keys of the attester, of an account without ether, and of a funded account.
const KEYS: [&str; 3] = [
    "0xac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80",
    "0x59c6995e998f97a5a0044966f0945389dc9e86dae88c7a8412f4603b6b78690d",
    "0x5de4111afa1a4b94908f83103eb1f1706367c2e68ca870fc3fb9a804cdab365a",
];
const NEXT: Address = address!("0x3C44CdDdB6a900fa2b585dd299e03d12FA4293BC");
const NONCE: u64 = 3;
const GAS: u64 = 1_000;
/// The maximum cost in wei of a first attempt with one blob, at 3 wei per gas and 2 wei per blob gas.
const COST: u64 = 3 * GAS + 2 * DATA_GAS_PER_BLOB;

/// A test fixture with a bundle that is bound in the log but not yet sent.
struct BoundBundleFixture {
    publisher: Publisher,
    job: PublishJob,
    _directory: TempDir,
}

impl BoundBundleFixture {
    /// Creates the fixture on a replica without keys, so that recorded attempts are never sent.
    async fn new() -> Self {
        Self::with(Keystore::without_keys()).await
    }

    async fn with(keystore: UnboundKeystore) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let l1 = l1(&[&endpoint(MockAccount::default()).await]).await;
        let slot = l1.schedule().slot_at(ollin_clock::now().as_secs()).unwrap();
        let log = log(&directory, slot).await;
        for slot in [slot.previous().unwrap(), slot] {
            let request = ClaimRequest { duties: vec![duty(slot)], payload: DutyPayload::Bundle(bundle(slot)) };
            log.claim(vec![request], deadline()).await.unwrap().remove(0).unwrap();
        }

        let archiver = Archiver::open(&directory.path().join("archiver"), l1.clone(), &Genesis::default()).unwrap().handle();
        let keystore = Arc::new(keystore.bind(ReplicaId::new(1), 1, l1.contracts().rollup, None));
        let config =
            PublisherConfig { caps: FeeCaps::default(), stall: 3, max_attempts: 4, claim_timeout: Duration::from_secs(20) };
        let publisher = Publisher::new(log, keystore, l1, archiver, config, mpsc::channel(1).0);
        let signature = Signature::new([1; 32].into(), [2; 32].into(), 27).unwrap();
        let sidecar = BlobTransactionSidecar {
            blobs: vec![Blob::ZERO],
            commitments: vec![Bytes48::repeat_byte(0x81)],
            proofs: vec![Bytes48::ZERO],
        };
        let (duty, bundle) = (duty(slot), Arc::new(bundle(slot)));
        let mut job = PublishJob::new(PUBLISHER, SignedBundle { duty, bundle, signature }, sidecar.into());
        job.gas_limit = Some((B256::ZERO, GAS));
        Self { publisher, job, _directory: directory }
    }

    /// Runs one publisher step against a mock L1 that reports `view`.
    async fn step(&mut self, view: MockAccount) -> Result<PublishPollOutcome, PublishStepError> {
        self.publisher.l1 = l1(&[&endpoint(view).await]).await;
        self.publisher.step(&mut self.job, &head()).await
    }

    /// Creates the fixture with a signed bundle, and advances its job once against the endpoints at `urls`.
    async fn sent_to(urls: &[&String]) -> Self {
        let mut bound = Self::with(keystore()).await;
        bound.job.bundle = Some(bound.publisher.sign_bundle(duty(bound.job.slot)).await.unwrap());
        bound.job.publisher = NEXT;
        bound.publisher.l1 = l1(urls).await;
        bound.publisher.advance(&mut bound.job, &head()).await;
        bound
    }

    /// Returns the failure that counts against the leader now, and the one that does after the slot's end.
    fn failures(&self) -> [Option<LandingFailureKind>; 2] {
        let term = self.publisher.log.role().borrow().active_term().unwrap();
        let failure = || self.publisher.record.borrow().failure_in(term).map(|failure| failure.kind);
        let now = failure();
        self.publisher.note_missed(&self.job);
        [now, failure()]
    }

    fn last_refusal(&self) -> Option<String> {
        Some(self.publisher.record.borrow().accounts.get(&NEXT)?.last_refusal.clone()?.message)
    }

    /// Records an attempt for the previous slot's bundle with the given `max_fee_per_gas`, and returns that slot.
    async fn record_earlier(&self, max_fee_per_gas: u128) -> Slot {
        let slot = self.job.slot.previous().unwrap();
        let fees = Fees { max_priority_fee_per_gas: 1, max_fee_per_gas, max_fee_per_blob_gas: 1 };
        let content = AttemptContent::Bundle { duty: duty(slot) };
        let request = AttemptRequest { slot, publisher: PUBLISHER, nonce: NONCE, content, gas_limit: GAS, fees };
        self.publisher.log.record_attempt(request, deadline()).await.unwrap();
        slot
    }

    fn attempts(&self) -> Vec<RecordedAttempt> {
        self.publisher.log.publisher_state(PUBLISHER).open
    }

    /// Returns the slots of the recorded attempts.
    fn recorded(&self) -> Vec<Slot> {
        self.attempts().into_iter().map(|attempt| attempt.request.slot).collect()
    }
}

async fn log(directory: &TempDir, slot: Slot) -> SigningLog {
    let path = |name: &str| directory.path().join(name);
    let listen = ollin_ports::free_address().unwrap();
    let replica = ReplicaId::new(1);
    certificates::create(&path("certificates"), &[certificates::NewReplica::full(replica, listen.to_string())]).unwrap();
    let config = ConsensusConfig::new(path("store"), path("certificates/replica-1"), replica, listen);
    let log = SigningLog::open(config).await.unwrap();
    log.create_cluster(Binding::native(1, Address::ZERO, BTreeSet::from([ATTESTER])), Slot::new(1)).await.unwrap();
    log.set_slot_horizon(slot);
    let mut role = log.role();
    let active = role.wait_for(|role| role.active_term().is_some());
    tokio::time::timeout(Duration::from_secs(30), active).await.unwrap().unwrap();
    log
}

fn head() -> L1Head {
    let timestamp = ollin_clock::now().as_secs();
    L1Head { number: L1BlockNumber::new(5), hash: B256::ZERO, timestamp, base_fee_wei: 1, blob_base_fee_wei: 1 }
}

fn duty(slot: Slot) -> Duty {
    Duty { attester: ATTESTER, slot, kind: DutyKind::AttestationsAndSigners }
}

fn bundle(slot: Slot) -> BundlePayload {
    let header = CheckpointHeader { slot, ..CheckpointHeader::default() };
    BundlePayload {
        attestations: CommitteeAttestations { signature_indices: vec![0], signatures_or_addresses: ATTESTER.to_vec() },
        signers: Vec::new(),
        propose: ProposeArgs { archive: Fr::from_u64(3), fee_asset_price_modifier: 0, header },
        blob_input: encode_blob_input(&[BlobCommitment::new([0x81; 48])]).unwrap(),
        checkpoint: CheckpointNumber::new(1),
        invalidation: None,
    }
}

fn deadline() -> Instant {
    Instant::now() + Duration::from_secs(20)
}

/// Checks that an attempt is not recorded if the publisher account cannot pay for it. Every recorded attempt doubles the next
/// attempt's fees, even if it is never sent.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_attempt_that_the_publisher_cannot_afford_is_not_recorded() {
    let mut bound = BoundBundleFixture::new().await;
    let refused = bound.step(MockAccount { balance: COST / 2, ..MockAccount::default() }).await;
    assert_matches!(refused, Err(PublishStepError::Send(SendError::InsufficientFunds(_))));
    assert_eq!(bound.recorded(), [], "no pool would take it");

    let unsigned = bound.step(MockAccount { balance: COST, ..MockAccount::default() }).await;
    assert_matches!(unsigned, Err(PublishStepError::Sign(_)));
    assert_eq!(bound.recorded(), [bound.job.slot], "it was refilled");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_nonce_gap_is_filled_before_another_attempt_is_recorded_at_a_later_nonce() {
    let mut bound = BoundBundleFixture::new().await;
    let earlier = bound.record_earlier(1).await;

    let rich = MockAccount { count: NONCE, balance: 10 * COST, ..MockAccount::default() };
    let behind = MockAccount { count: NONCE - 1, ..rich };
    assert_eq!(bound.step(behind).await.unwrap(), PublishPollOutcome::PollAgain);
    assert_eq!(bound.recorded(), [earlier], "L1 mines nothing behind a gap");
    assert_eq!(
        bound.publisher.log.publisher_state(PUBLISHER).next_nonce,
        Some(NONCE - 1),
        "all endpoints say that it is unspent"
    );

    let unsigned = bound.step(behind).await;
    assert_matches!(unsigned, Err(PublishStepError::Sign(_)));
    assert_eq!(bound.recorded(), [bound.job.slot, earlier], "the gap is closed first");

    let resumed = bound.step(behind).await;
    assert_matches!(resumed, Err(PublishStepError::Sign(_)));
    assert_eq!(bound.recorded(), [bound.job.slot, earlier], "what is open behind it is no reason to pay more");
}

/// Checks that the publisher cancels a nonce once doubling its fees again would exceed the fee cap. Fees at a nonce only rise, so
/// the publisher account would otherwise be stuck forever.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_nonce_is_cancelled_if_its_replacement_fees_would_exceed_the_cap() {
    let mut bound = BoundBundleFixture::new().await;
    let cap = FeeCaps::default().max_fee_wei;
    bound.record_earlier(cap / 2 + 1).await;
    let cost = 21_000 * (cap + 2) + 2 * u128::from(DATA_GAS_PER_BLOB);
    let view = |balance| MockAccount { count: NONCE, balance: u64::try_from(balance).unwrap(), ..MockAccount::default() };
    let refused = bound.step(view(cost - 1)).await;
    assert_matches!(refused, Err(PublishStepError::Fees(_)));
    assert_eq!(bound.attempts().len(), 1, "the account cannot pay for that either");

    let unsigned = bound.step(view(cost)).await;
    assert_matches!(unsigned, Err(PublishStepError::Sign(_)));
    let newest = bound.attempts().remove(1);
    assert_eq!((newest.request.content, newest.request.slot), (AttemptContent::Cancellation, bound.job.slot));
    assert!(newest.request.fees.max_fee_per_gas > cap, "twice what was open");

    let again = bound.step(view(cost)).await;
    assert_matches!(again, Err(PublishStepError::Sign(_)));
    assert_eq!(bound.attempts().len(), 2, "the same one is sent until it is mined");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_attempt_of_the_current_slot_is_retried_rather_than_cancelled_when_funds_are_low() {
    let mut bound = BoundBundleFixture::new().await;
    let poor = MockAccount { count: NONCE, balance: COST, ..MockAccount::default() };
    let unsigned = bound.step(poor).await;
    assert_matches!(unsigned, Err(PublishStepError::Sign(_)));
    let newest = bound.attempts().remove(0);
    bound.job.sent(newest.request.nonce, newest.number, 0);
    assert_eq!(bound.job.gas_limit.replace((B256::ZERO, GAS)), None, "the next one is simulated again");
    // The step fails at signing, because this replica has no key.
    let refused = bound.step(poor).await;
    assert_matches!(refused, Err(PublishStepError::Sign(_)), "the same one is to be sent again");
    assert_eq!(bound.attempts().len(), 1, "it may still be mined");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn votes_are_dropped_from_a_bundle_if_the_publisher_cannot_afford_them() {
    let mut bound = BoundBundleFixture::new().await;
    let calls =
        ProposerCalls { attester: ATTESTER, has_bundle: true, has_signal: true, has_slashing_vote: false, execution: None };
    bound.job.with_votes = Some((calls, 2 * GAS));
    // With enough funds the votes are added, which this log refuses, because its rules are too old.
    let with_votes = bound.step(MockAccount { balance: COST + 3 * GAS, ..MockAccount::default() }).await;
    assert_matches!(with_votes, Err(PublishStepError::Attempt(_)));

    let unsigned = bound.step(MockAccount { balance: COST, ..MockAccount::default() }).await;
    assert_matches!(unsigned, Err(PublishStepError::Sign(_)));
    let recorded = bound.attempts().remove(0).request;
    assert_eq!((recorded.content, recorded.gas_limit), (AttemptContent::Bundle { duty: duty(bound.job.slot) }, GAS));
}

#[test]
fn vote_fee_caps_leave_room_for_a_bundle_to_replace_even_their_cancellation() {
    let caps = FeeCaps::default();
    let FeeCaps { max_fee_wei, max_blob_fee_wei, .. } = caps.for_votes().for_cancellation();
    let dearest = Fees { max_priority_fee_per_gas: 1, max_fee_per_gas: max_fee_wei, max_fee_per_blob_gas: max_blob_fee_wei };
    let market = crate::fees::L1GasPrices { base_fee_wei: 1, blob_base_fee_wei: 1, priority_fee_wei: 1 };
    assert!(crate::fees::next_fees(&market, &[dearest], &caps).is_ok());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bundle_that_cannot_outbid_the_votes_of_its_slot_cancels_them() {
    let mut bound = BoundBundleFixture::new().await;
    while !bound.publisher.log.upgrade().await.unwrap().already {}
    let calls =
        ProposerCalls { attester: ATTESTER, has_bundle: false, has_signal: false, has_slashing_vote: false, execution: None };
    let fees =
        Fees { max_priority_fee_per_gas: 1, max_fee_per_gas: FeeCaps::default().max_fee_wei / 2 + 1, max_fee_per_blob_gas: 1 };
    let (slot, content) = (bound.job.slot, AttemptContent::Calls(calls));
    let request = AttemptRequest { slot, publisher: PUBLISHER, nonce: NONCE, content, gas_limit: GAS, fees };
    bound.publisher.log.record_attempt(request, deadline()).await.unwrap();
    assert!(!bound.publisher.has_begun(PUBLISHER, slot), "another account may still send the bundle");

    let unsigned = bound.step(MockAccount { count: NONCE, balance: u64::MAX, ..MockAccount::default() }).await;
    assert_matches!(unsigned, Err(PublishStepError::Sign(_)));
    assert_eq!(bound.attempts().remove(1).request.content, AttemptContent::Cancellation);
}

/// Returns a keystore with one attester and two publisher accounts, the first of which has no ether.
fn keystore() -> UnboundKeystore {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("keystore.json");
    let recipient = format!("0x{:064x}", 7);
    let validator = serde_json::json!({"attester": KEYS[0], "publisher": [KEYS[1], KEYS[2]], "feeRecipient": recipient});
    std::fs::write(&path, serde_json::json!({"schemaVersion": 1, "validators": [validator]}).to_string()).unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
    Keystore::load(&path).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unfunded_publisher_falls_back_to_the_next_account_which_then_keeps_the_slot() {
    let mut bound = BoundBundleFixture::with(keystore()).await;
    let duty = duty(bound.job.slot);
    let (poor, rich) = (MockAccount::default(), MockAccount { balance: COST, ..MockAccount::default() });
    bound.job.bundle = Some(bound.publisher.sign_bundle(duty).await.unwrap());
    bound.job.publisher = bound.publisher.publisher_for(ATTESTER, duty.slot).unwrap();
    assert_eq!((bound.job.publisher, bound.step(poor).await.unwrap()), (EMPTY, PublishPollOutcome::PollAgain));
    let refused = bound.step(poor).await;
    assert_matches!(refused, Err(PublishStepError::Send(SendError::InsufficientFunds(_))));
    assert_eq!(
        (bound.job.publisher, bound.step(rich).await.unwrap()),
        (EMPTY, PublishPollOutcome::PollAgain),
        "each may have been refilled"
    );
    assert_eq!((bound.job.publisher, bound.step(rich).await.unwrap()), (NEXT, PublishPollOutcome::WaitForL1));
    let recorded = |account| bound.publisher.log.publisher_state(account).open.len();
    assert_eq!((recorded(EMPTY), recorded(NEXT)), (0, 1));
    assert_eq!(bound.publisher.publisher_for(ATTESTER, duty.slot), Some(NEXT), "a successor would let another account pay, too");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_publisher_account_does_not_change_once_it_has_an_attempt_for_the_slot() {
    let mut bound = BoundBundleFixture::with(keystore()).await;
    let (slot, duty) = (bound.job.slot, duty(bound.job.slot));
    let fees = Fees { max_priority_fee_per_gas: 1, max_fee_per_gas: 1, max_fee_per_blob_gas: 1 };
    let content = AttemptContent::Bundle { duty };
    let request = AttemptRequest { slot, publisher: EMPTY, nonce: 0, content, gas_limit: GAS, fees };
    bound.publisher.log.record_attempt(request, deadline()).await.unwrap();
    bound.job.publisher = EMPTY;
    bound.job.sent(0, 0, 0);
    let refused = bound.step(MockAccount { balance: COST, ..MockAccount::default() }).await;
    assert_matches!(refused, Err(PublishStepError::Sign(_)), "what it has begun with is to be sent again");
    assert_eq!(bound.job.publisher, EMPTY, "both may be mined");
}

const FUNDED: MockAccount = MockAccount { count: 0, has_receipt: false, balance: COST };

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_attempt_that_all_endpoints_refuse_counts_against_the_leader_at_once() {
    let url = refusing_endpoint(FUNDED, "no blobs\nfor /v3/0123secret").await + "/v3/0123secret";
    let bound = BoundBundleFixture::sent_to(&[&url]).await;
    assert_eq!(bound.failures(), [Some(LandingFailureKind::Refused); 2]);
    assert_eq!(bound.last_refusal().unwrap(), "refused: no blobs for /v3/...");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plain_transaction_in_the_pool_is_cancelled_once_all_members_know_how() {
    let rich = MockAccount { balance: u64::MAX, ..FUNDED };
    let mut bound = BoundBundleFixture::sent_to(&[&refusing_endpoint(rich, "address already reserved").await]).await;
    assert_eq!(bound.failures()[0], None, "a cancellation may cure it");
    let log = bound.publisher.log.clone();
    let kinds = || log.publisher_state(NEXT).open.iter().map(|one| (one.request.content, one.holds_blobs)).collect::<Vec<_>>();
    let bundle = (AttemptContent::Bundle { duty: duty(bound.job.slot) }, true);

    let applied = *log.applied().borrow();
    bound.step(rich).await.unwrap();
    assert_eq!((kinds(), *log.applied().borrow()), (vec![bundle], applied), "older rules do not know the entry");
    assert_eq!(bound.failures()[0], Some(LandingFailureKind::Refused), "another replica's pool may be free");

    while !log.upgrade().await.unwrap().already {}
    assert_eq!(bound.step(rich).await.unwrap(), PublishPollOutcome::WaitForL1);
    assert_eq!(kinds(), [bundle, (AttemptContent::PlainCancellation, false)]);
    assert_eq!(bound.publisher.record.borrow().accounts[&NEXT].last_sent.unwrap().number, 1);
    assert_eq!(bound.failures()[0], None, "the pool has taken the cancellation");
}

/// Lets two endpoints each show a transaction that has spent the nonce of a sent attempt, and no receipt. Returns the next nonce
/// after one step.
async fn next_nonce_after([first, second]: [serde_json::Value; 2]) -> Option<u64> {
    let mut bound = BoundBundleFixture::sent_to(&[&endpoint(FUNDED).await]).await;
    let spent = MockAccount { count: 1, ..FUNDED };
    bound.publisher.l1 = l1(&[&endpoint_with_block(spent, first).await, &endpoint_with_block(spent, second).await]).await;
    let state = bound.publisher.log.publisher_state(NEXT);
    drop(bound.publisher.resolve(NEXT, &state).await);
    bound.publisher.log.publisher_state(NEXT).next_nonce
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_nonce_that_a_strange_transaction_has_spent_is_passed_at_once_if_all_endpoints_agree() {
    let mined = |to: Address| {
        serde_json::json!({
            "hash": B256::ZERO, "from": NEXT, "nonce": "0x0", "to": to, "gas": format!("{GAS:#x}"),
            "maxPriorityFeePerGas": "0x1", "maxFeePerGas": "0x3", "maxFeePerBlobGas": "0x2",
        })
    };
    let (strange, ours) = (ATTESTER, ollin_protocol::multicall::MULTICALL3);
    assert_eq!(next_nonce_after([strange, strange].map(mined)).await, Some(1));
    assert_eq!(next_nonce_after([strange, ours].map(mined)).await, Some(0), "one endpoint was believed");
    assert_eq!(next_nonce_after([ours, ours].map(mined)).await, Some(0), "its receipt may be late");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_attempt_that_one_endpoint_takes_counts_against_the_leader_only_if_it_stays_unmined() {
    let refusing = refusing_endpoint(FUNDED, "no blobs").await;
    for taking in [endpoint(FUNDED).await, refusing_endpoint(FUNDED, "already known").await] {
        let bound = BoundBundleFixture::sent_to(&[&refusing, &taking]).await;
        assert_eq!((bound.failures(), bound.last_refusal()), ([None, Some(LandingFailureKind::Missed)], None));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missed_slot_without_a_pending_attempt_counts_unless_no_replica_could_have_landed_it() {
    let poor = BoundBundleFixture::sent_to(&[&endpoint(MockAccount::default()).await]).await;
    assert_eq!(poor.failures(), [None, Some(LandingFailureKind::Missed)], "the endpoint may be wrong about the balance");

    let mut late = BoundBundleFixture::new().await;
    late.job.note_problem(PublishMissCause::Late, String::new());
    assert_eq!(late.failures(), [None, None]);

    let mut reverted = late;
    reverted.record_earlier(1).await;
    let mut attempt = reverted.attempts().remove(0);
    attempt.request.slot = reverted.job.slot;
    let receipt = L1Receipt {
        transaction: B256::ZERO,
        block: L1BlockNumber::new(5),
        block_hash: B256::ZERO,
        succeeded: true,
        checkpoint_proposed: false,
        proposed: Vec::new(),
        gas_used: 1,
        effective_gas_price_wei: 1,
    };
    reverted.publisher.handle_mined(&mut reverted.job, Some((attempt, receipt)));
    assert_eq!(reverted.failures(), [None, None], "the endpoints have delivered the transaction");
}

#[test]
fn an_invalid_slot_number_revert_in_simulation_means_the_slot_is_over() {
    let refused = |name: &str| {
        let revert = ollin_l1::RevertReason { name: name.to_owned(), arguments: Vec::new() };
        PublishStepError::from(SimulationError::Refused { revert })
    };
    assert_matches!(refused("HeaderLib__InvalidSlotNumber"), PublishStepError::SlotOver);
    assert_matches!(refused("Rollup__InvalidManaMinFee"), PublishStepError::Simulation(_));
}
