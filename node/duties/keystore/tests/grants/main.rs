//! Tests of signing, from a committed claim to the signed bytes. They use a real single-replica signing log, real grants and an
//! outlet record.

#![allow(clippy::disallowed_methods, reason = "tests read their own files")]
#![allow(clippy::unwrap_used, reason = "a test stops where it fails")]

mod client_certificate;
mod slow_signer;

use std::assert_matches;
use std::collections::BTreeSet;
use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};

use alloy::dyn_abi::TypedData;
use alloy_primitives::{Address, B256, address, hex};
use axum::routing::post;
use axum::{Json, Router};
use ollin_consensus::{
    AttemptContent, AttemptRequest, Binding, ClaimRequest, ConsensusConfig, Duty, DutyKind, Fees, Grant, HoldRequest, Holder,
    NonDutyMessage, SigningLog, certificates,
};
use ollin_keystore::{Keystore, NativeDuties, OutletRecord, Requester, SignError, SignedDuty, TransactionParts};
use ollin_protocol::attestations::CommitteeAttestations;
use ollin_protocol::blob::{BlobCommitment, encode_blob_input};
use ollin_protocol::field::Fr;
use ollin_protocol::header::CheckpointHeader;
use ollin_protocol::multicall::MULTICALL3;
use ollin_protocol::official::Family;
use ollin_protocol::payload::{AttestationPayload, BundlePayload, DutyPayload};
use ollin_protocol::propose::ProposeArgs;
use ollin_protocol::signature::{Signature, eip191, recover};
use ollin_protocol::units::{CheckpointNumber, ReplicaId, SigningRoot, Slot};
use ollin_protocol::vote::{GovernanceSignal, SlashingVote};
use secp256k1::ecdsa::RecoverableSignature;
use secp256k1::{Message, SecretKey};
use serde_json::{Value, json};
use tempfile::TempDir;

const KEY_0: &str = "0xac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80";
const KEY_1: &str = "0x59c6995e998f97a5a0044966f0945389dc9e86dae88c7a8412f4603b6b78690d";
const ATTESTER: Address = address!("f39Fd6e51aad88F6F4ce6aB8827279cffFb92266");
const PUBLISHER: Address = address!("70997970C51812dc3A010C7d01b50e0d17dc79C8");
const STRANGER: Address = Address::repeat_byte(0x77);
const ROLLUP: Address = Address::repeat_byte(0xcc);
const CHAIN: u64 = 31337;
const SLOT: Slot = Slot::new(10);

/// A test cluster of one replica, with a keystore and an outlet record.
struct KeystoreFixture {
    directory: TempDir,
    log: SigningLog,
    keystore: Keystore,
}

impl KeystoreFixture {
    async fn created() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let listen = ollin_ports::free_address().unwrap();
        let replica = ReplicaId::new(1);
        certificates::create(&path("certificates"), &[certificates::NewReplica::full(replica, listen.to_string())]).unwrap();
        let log =
            SigningLog::open(ConsensusConfig::new(path("store"), path("certificates/replica-1"), replica, listen)).await.unwrap();
        // `STRANGER` is an attester of the cluster whose key is missing from the keystore file.
        let attesters = BTreeSet::from([ATTESTER, STRANGER]);
        log.create_cluster(Binding::native(CHAIN, ROLLUP, attesters), Slot::new(5)).await.unwrap();
        log.set_slot_horizon(Slot::new(100));
        let mut role = log.role();
        let active = role.wait_for(|role| role.active_term().is_some());
        tokio::time::timeout(Duration::from_secs(30), active).await.unwrap().unwrap();

        let record = OutletRecord::open(&path("outlets.jsonl")).unwrap();
        let keystore =
            Keystore::load(&keystore_file(&directory, &json!([KEY_0]))).unwrap().bind(replica, CHAIN, ROLLUP, Some(record));
        Self { directory, log, keystore }
    }

    async fn claim(&self, attester: Address, payload: &DutyPayload, kind: DutyKind) -> Grant {
        let duties = vec![Duty { attester, slot: SLOT, kind }];
        let request = ClaimRequest { duties, payload: payload.clone() };
        let answers = self.log.claim(vec![request], Instant::now() + Duration::from_secs(10)).await.unwrap();
        answers.into_iter().next().unwrap().unwrap()
    }

    async fn sign(&self, grant: Grant) -> Result<SignedDuty, SignError> {
        self.keystore.sign(grant, deadline()).await
    }

    /// Returns a second keystore, as another process would have, in which the remote signer at `url` holds the attester's key.
    fn with_signer(&self, url: &str) -> Keystore {
        let account = json!({"address": ATTESTER.to_string(), "remoteSignerUrl": url});
        let record = OutletRecord::open(&self.directory.path().join("outlets.jsonl")).unwrap();
        let unbound = Keystore::load(&keystore_file(&self.directory, &account)).unwrap();
        unbound.bind(ReplicaId::new(1), CHAIN, ROLLUP, Some(record))
    }

    fn outlets(&self) -> Vec<Value> {
        let text = fs::read_to_string(self.directory.path().join("outlets.jsonl")).unwrap();
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

fn deadline() -> Instant {
    Instant::now() + Duration::from_secs(10)
}

/// A mock Web3Signer on the loopback interface. It returns a different signature each time for the same root, as a KMS may do.
struct VaryingSigner {
    url: String,
    asked: Arc<AtomicU8>,
}

impl VaryingSigner {
    async fn start(secret: &str) -> Self {
        Self::start_slow(secret, Duration::ZERO).await
    }

    /// Starts a signer that makes one signature at a time, and takes `delay` for each.
    async fn start_slow(secret: &str, delay: Duration) -> Self {
        let device = Arc::new(tokio::sync::Semaphore::new(1));
        let (secret, asked): (SecretKey, _) = (secret[2..].parse().unwrap(), Arc::new(AtomicU8::new(0)));
        let count = Arc::clone(&asked);
        let answer = move |Json(call): Json<Value>| async move {
            // The keystore forwards an official node's typed data without parsing it, so those tests pass the digest itself.
            let message = call["params"][1].as_str().unwrap();
            let digest_of_typed_data = || serde_json::from_str::<TypedData>(message).unwrap().eip712_signing_hash().unwrap();
            let hash = message.parse().unwrap_or_else(|_| digest_of_typed_data());
            let root = match call["method"].as_str().unwrap() {
                "eth_sign" => eip191(hash),
                "eth_signTypedData" => SigningRoot::new(hash),
                other => panic!("asked for {other}"),
            };
            let nonce = [count.fetch_add(1, Ordering::SeqCst) + 1; 32];
            let _turn = device.acquire().await.unwrap();
            tokio::time::sleep(delay).await;
            let digest = Message::from_digest(root.get().0);
            let (id, bytes) =
                RecoverableSignature::sign_ecdsa_recoverable_with_noncedata(digest, &secret, &nonce).serialize_compact();
            let signature = [&bytes[..], &[27 + id.to_u8()]].concat();
            Json(json!({"jsonrpc": "2.0", "id": call["id"], "result": hex::encode_prefixed(signature)}))
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, Router::new().route("/", post(answer))).into_future());
        Self { url, asked }
    }
}

fn keystore_file(directory: &TempDir, attester: &Value) -> PathBuf {
    let recipient = format!("0x{:064x}", 7);
    let validators = json!([{"attester": attester, "publisher": [KEY_1], "feeRecipient": recipient}]);
    let path = directory.path().join("keystore.json");
    fs::write(&path, json!({"schemaVersion": 1, "validators": validators}).to_string()).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
    path
}

fn header() -> CheckpointHeader {
    CheckpointHeader { slot: SLOT, ..CheckpointHeader::default() }
}

fn attestation() -> DutyPayload {
    let proposer_signature = Signature::new([1; 32].into(), [2; 32].into(), 27).unwrap();
    DutyPayload::Attestation(AttestationPayload {
        header: header(),
        archive: Fr::from_u64(3),
        fee_asset_price_modifier: 0,
        proposer_signature,
    })
}

fn commitment() -> BlobCommitment {
    BlobCommitment::new([0x81; 48])
}

fn bundle() -> DutyPayload {
    DutyPayload::Bundle(BundlePayload {
        attestations: CommitteeAttestations { signature_indices: vec![0], signatures_or_addresses: ATTESTER.to_vec() },
        signers: vec![],
        propose: ProposeArgs { archive: Fr::from_u64(3), fee_asset_price_modifier: 0, header: header() },
        blob_input: encode_blob_input(&[commitment()]).unwrap(),
        checkpoint: CheckpointNumber::new(1),
        invalidation: None,
    })
}

fn parts(signature: Signature) -> TransactionParts {
    TransactionParts { chain_id: CHAIN, multicall: MULTICALL3, rollup: ROLLUP, attestations_and_signers_signature: signature }
}

fn attempt(content: AttemptContent, wei: u128) -> AttemptRequest {
    let fees = Fees { max_priority_fee_per_gas: wei, max_fee_per_gas: wei, max_fee_per_blob_gas: wei };
    AttemptRequest { slot: SLOT, publisher: PUBLISHER, nonce: 4, content, gas_limit: 1_000_000, fees }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repeated_grant_gives_the_same_signature_and_an_outlet_record_line_each_time() {
    let world = KeystoreFixture::created().await;
    let payload = attestation();
    let first = world.sign(world.claim(ATTESTER, &payload, DutyKind::Attestation).await).await.unwrap();
    let again = world.sign(world.claim(ATTESTER, &payload, DutyKind::Attestation).await).await.unwrap();
    assert_eq!(first, again);
    assert_eq!(first.root, payload.signing_root());
    assert_eq!(recover(&first.root, &first.signature).unwrap(), ATTESTER);

    let lines = world.outlets();
    assert_eq!(lines.len(), 2);
    for line in &lines {
        let mut line = line.clone();
        assert!(line["time_ms"].as_u64().unwrap() > 1_600_000_000_000);
        line.as_object_mut().unwrap().remove("time_ms");
        let expected = json!({
            "replica": 1, "outlet": "keystore", "chain_id": CHAIN, "rollup": format!("{ROLLUP:#x}"),
            "attester": format!("{ATTESTER:#x}"), "kind": "attestation", "index": null, "slot": 10,
            "root": payload.signing_root().to_string(), "signature": first.signature.to_string(),
        });
        assert_eq!(line, expected);
    }
    world.log.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batch_signing_matches_individual_signing_and_keeps_the_order() {
    let world = KeystoreFixture::created().await;
    let duty = |slot, attester| Duty { attester, slot: Slot::new(slot), kind: DutyKind::Attestation };
    // Use enough duties to need several signing threads. Every seventh slot has an attester whose key is missing.
    let duties: Vec<Duty> = (10..60).map(|slot| duty(slot, if slot % 7 == 0 { STRANGER } else { ATTESTER })).collect();
    let claim = async |duty: &Duty| {
        let DutyPayload::Attestation(mut payload) = attestation() else { unreachable!("an attestation") };
        payload.header.slot = duty.slot;
        let request = ClaimRequest { duties: vec![*duty], payload: DutyPayload::Attestation(payload) };
        let answers = world.log.claim(vec![request], Instant::now() + Duration::from_secs(10)).await.unwrap();
        answers.into_iter().next().unwrap().unwrap()
    };
    let (mut batch, mut alone) = (Vec::new(), Vec::new());
    for duty in &duties {
        batch.push(claim(duty).await);
        alone.push(claim(duty).await);
    }
    let answers = world.keystore.sign_all(batch, deadline()).await;
    assert_eq!(answers.len(), duties.len());
    for ((answer, grant), duty) in answers.into_iter().zip(alone).zip(duties) {
        match answer {
            Ok(signed) => assert_eq!((signed.duty, signed), (duty, world.sign(grant).await.unwrap())),
            Err(error) => assert!(duty.attester == STRANGER && matches!(error, SignError::NoKey { .. }), "{duty}: {error}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reissued_attempt_is_signed_to_the_same_transaction() {
    let world = KeystoreFixture::created().await;
    let signed = world.sign(world.claim(ATTESTER, &bundle(), DutyKind::AttestationsAndSigners).await).await.unwrap();
    let content = AttemptContent::Bundle { duty: signed.duty };
    let deadline = Instant::now() + Duration::from_secs(20);
    let grant = world.log.record_attempt(attempt(content, 100), deadline).await.unwrap();
    let first = world.keystore.sign_attempt(grant, parts(signed.signature), deadline).await.unwrap();
    let grant = world.log.reissue_attempt(PUBLISHER, 4, 0).await.unwrap();
    assert_eq!(world.keystore.sign_attempt(grant, parts(signed.signature), deadline).await.unwrap(), first);

    let grant = world.log.record_attempt(attempt(AttemptContent::Cancellation, 200), deadline).await.unwrap();
    let cancelled = world.keystore.sign_cancellation(grant, deadline).await.unwrap();
    assert!(cancelled.holds_blobs(), "a nonce that held blobs holds blobs");

    let lines = world.outlets();
    let kinds: Vec<_> = lines.iter().map(|line| (line["outlet"].as_str().unwrap(), line["attempt"].as_u64())).collect();
    assert_eq!(kinds, [("keystore", None), ("l1", Some(0)), ("l1", Some(0)), ("l1", Some(1))]);
    assert_eq!(lines[1]["transaction"], first.hash.to_string());
    assert_eq!(lines[1]["root"], signed.root.to_string());
    assert_eq!((&lines[3]["root"], &lines[3]["nonce"]), (&Value::Null, &Value::from(4)));
    assert_eq!(lines[1]["publisher"], format!("{PUBLISHER:#x}"));
    world.log.shutdown().await;
}

fn signal(chain_id: u64, instance: Address) -> DutyPayload {
    let (verifying_contract, payload) = (Address::repeat_byte(2), Address::repeat_byte(3));
    DutyPayload::GovernanceVote(GovernanceSignal { chain_id, verifying_contract, payload, slot: SLOT, instance })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn governance_and_slashing_votes_are_signed_over_their_eip712_digest() {
    let world = KeystoreFixture::created().await;
    let vote = SlashingVote { chain_id: CHAIN, verifying_contract: Address::repeat_byte(2), votes: vec![1], slot: SLOT };
    let votes = [(signal(CHAIN, ROLLUP), DutyKind::GovernanceVote), (DutyPayload::SlashingVote(vote), DutyKind::SlashingVote)];
    for (payload, kind) in votes {
        let signed = world.sign(world.claim(ATTESTER, &payload, kind).await).await.unwrap();
        assert_eq!((signed.duty.kind, signed.root), (kind, payload.signing_root()));
        assert_eq!(*signed.root.get(), payload.message_hash(), "no EIP-191 prefix");
        assert_eq!(recover(&signed.root, &signed.signature).unwrap(), ATTESTER);
    }
    let kinds: Vec<_> = world.outlets().iter().map(|line| line["kind"].clone()).collect();
    assert_eq!(kinds, ["governance_vote", "slashing_vote"]);
    world.log.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_vote_of_another_chain_or_rollup_is_not_signed() {
    for payload in [signal(CHAIN + 1, ROLLUP), signal(CHAIN, STRANGER)] {
        let world = KeystoreFixture::created().await;
        let refused = world.sign(world.claim(ATTESTER, &payload, DutyKind::GovernanceVote).await).await;
        assert_matches!(refused, Err(SignError::OtherChain { .. }));
        assert_eq!(world.outlets().len(), 0);
        world.log.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn signing_fails_if_the_key_is_missing_or_the_outlet_record_cannot_be_written() {
    let world = KeystoreFixture::created().await;
    let refused = world.sign(world.claim(STRANGER, &attestation(), DutyKind::Attestation).await).await;
    assert_matches!(refused, Err(SignError::NoKey { address: STRANGER }));
    assert_eq!(world.outlets().len(), 0);

    // Every write to `/dev/full` fails, as on a full disk.
    let full = OutletRecord::open(std::path::Path::new("/dev/full")).unwrap();
    let keystore = Keystore::load(&keystore_file(&world.directory, &json!([KEY_0]))).unwrap().bind(
        ReplicaId::new(1),
        CHAIN,
        ROLLUP,
        Some(full),
    );
    let grant = world.claim(ATTESTER, &attestation(), DutyKind::Attestation).await;
    let refused = keystore.sign(grant, deadline()).await;
    assert_matches!(refused, Err(SignError::Outlet(_)));
    world.log.shutdown().await;
}

/// Checks safety rule R18. Two keystores return the same signature for a duty, although their remote signer signs differently
/// each time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_keystores_return_the_first_recorded_signature_of_a_nondeterministic_remote_signer() {
    let world = KeystoreFixture::created().await;
    let signer = VaryingSigner::start(KEY_0).await;
    let (one, other) = (world.with_signer(&signer.url), world.with_signer(&signer.url));
    let payload = attestation();
    let grant = async || world.claim(ATTESTER, &payload, DutyKind::Attestation).await;
    let first = one.sign(grant().await, deadline()).await.unwrap();
    let again = other.sign_all(vec![grant().await], deadline()).await.remove(0).unwrap();
    assert_eq!((&first, signer.asked.load(Ordering::SeqCst)), (&again, 1), "it is in the log and not asked for again");
    assert_eq!(recover(&payload.signing_root(), &first.signature).unwrap(), ATTESTER);
    assert_eq!(world.outlets().len(), 2);
    let here = world.sign(grant().await).await.unwrap();
    assert_eq!(here.signature, first.signature, "a replica that holds the key itself releases the recorded one too");

    // Sign concurrently, so that both keystores may call the remote signer before either signature is recorded.
    let grant = async || world.claim(ATTESTER, &bundle(), DutyKind::AttestationsAndSigners).await;
    let grants = (grant().await, grant().await);
    let signed = tokio::join!(one.sign(grants.0, deadline()), other.sign(grants.1, deadline()));
    assert_eq!(signed.0.unwrap(), signed.1.unwrap(), "the first one wins");
    world.log.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_remote_signature_by_the_wrong_key_is_neither_returned_nor_recorded() {
    let world = KeystoreFixture::created().await;
    let payload = attestation();
    let grant = async || world.claim(ATTESTER, &payload, DutyKind::Attestation).await;
    let stranger = VaryingSigner::start(KEY_1).await;
    let refused = world.with_signer(&stranger.url).sign(grant().await, deadline()).await;
    assert_matches!(refused, Err(SignError::Signer { address: ATTESTER, .. }));
    let grant = grant().await;
    assert_eq!((grant.recorded(), world.outlets().len()), (None, 0));
    let signer = VaryingSigner::start(KEY_0).await;
    world.with_signer(&signer.url).sign(grant, deadline()).await.unwrap();
    world.log.shutdown().await;
}

/// The remote signer computes each digest itself from the typed data, with alloy's general EIP-712 encoder.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_remote_signer_signs_votes_from_their_typed_data() {
    let world = KeystoreFixture::created().await;
    let keystore = world.with_signer(&VaryingSigner::start(KEY_0).await.url);
    let vote = SlashingVote { chain_id: CHAIN, verifying_contract: Address::repeat_byte(2), votes: vec![1, 0xc0], slot: SLOT };
    for payload in [signal(CHAIN, ROLLUP), DutyPayload::SlashingVote(vote)] {
        let signed = keystore.sign(world.claim(ATTESTER, &payload, payload.kind()).await, deadline()).await.unwrap();
        assert_eq!(recover(&payload.signing_root(), &signed.signature).unwrap(), ATTESTER);
    }
    world.log.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_to_an_unresponsive_remote_signer_times_out_with_a_transient_error() {
    let world = KeystoreFixture::created().await;
    // The kernel accepts connections to this listener, but no response is ever sent.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let keystore = world.with_signer(&format!("http://{}", silent.local_addr().unwrap()));
    let grant = world.claim(ATTESTER, &attestation(), DutyKind::Attestation).await;
    let signed = keystore.sign(grant, Instant::now() + Duration::from_millis(300));
    let signed = tokio::time::timeout(Duration::from_secs(5), signed).await;
    let passing = matches!(&signed, Ok(Err(error @ SignError::NoAnswer { .. })) if error.is_transient());
    assert!(passing, "it is waited for beyond the deadline: {signed:?}");
    world.log.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_remote_signature_of_typed_data_is_accepted_only_for_the_granted_root() {
    let (world, signer, attester) = (KeystoreFixture::created().await, VaryingSigner::start(KEY_1).await, PUBLISHER);
    let log = world.log.drop_in();
    while world.log.upgrade().await.unwrap().version < ollin_consensus::RulesVersion::ROLLUPS {}
    log.declare_family(Family::V5).await.unwrap();
    world.log.add_attesters(&[attester].into(), ollin_consensus::Usage::DropIn, Slot::new(5), deadline()).await.unwrap();
    let validators = json!([{"attester": {"address": attester, "remoteSignerUrl": signer.url}, "publisher": [KEY_0]}]);
    let path = world.directory.path().join("keystore.json");
    fs::write(&path, json!({"schemaVersion": 2, "feeRecipient": B256::ZERO, "validators": validators}).to_string()).unwrap();
    let keystore = Keystore::load(&path).unwrap().bind(ReplicaId::new(1), CHAIN, ROLLUP, None);

    let (hash, other) = (B256::repeat_byte(1), B256::repeat_byte(2));
    let holder = Holder {
        node: "node".to_owned().try_into().unwrap(),
        token: "a".to_owned().try_into().unwrap(),
        since_ms: 0,
        login: None,
    };
    let hold = HoldRequest {
        duty: Duty { attester, slot: SLOT, kind: DutyKind::Attestation },
        hash,
        holder: Some(holder),
        replaces: None,
    };
    let sign = async |typed: B256| {
        keystore
            .sign_with_typed_data(
                log.hold(hold.clone(), deadline()).await.unwrap(),
                Some(&typed.to_string()),
                &Requester::default(),
                deadline(),
            )
            .await
    };
    assert_matches!(sign(other).await, Err(SignError::Signer { .. }));
    assert_eq!(sign(hash).await.unwrap(), sign(hash).await.unwrap(), "the same request gets the same bytes");

    let waived = async |message| {
        keystore
            .sign_non_duty(
                log.grant_non_duty(attester, message).unwrap(),
                Some(&other.to_string()),
                &Requester::default(),
                deadline(),
            )
            .await
    };
    assert_eq!(recover(&eip191(hash), &waived(NonDutyMessage::Authentication(hash)).await.unwrap()), Ok(attester));
    assert_matches!(waived(NonDutyMessage::Transactions(hash)).await, Err(SignError::Signer { .. }), "it may be a duty's digest");
    world.log.shutdown().await;
}

#[tokio::test]
async fn the_attesters_faults_are_computed_again_only_when_the_log_or_a_signer_changes() {
    let fixture = KeystoreFixture::created().await;
    // Nothing listens on port 1.
    let keystore = fixture.with_signer("http://127.0.0.1:1");
    let faults = || keystore.attester_faults(&fixture.log, NativeDuties::Served);
    // The log applies a few entries of its own after its creation.
    let first = (0..100).map(|_| [faults(), faults()]).find(|[one, other]| Arc::ptr_eq(one, other));
    let [first, _] = first.expect("every call computes the faults again");
    assert_eq!((first.native, first.native_faulty, first.reasons[0].0), (2, 1, STRANGER));

    keystore.poll_signers().await;
    keystore.poll_signers().await;
    let with_silent_signer = faults();
    assert_eq!(with_silent_signer.native_faulty, 2);

    let mut applied = fixture.log.applied();
    applied.mark_unchanged();
    fixture.claim(ATTESTER, &attestation(), DutyKind::Attestation).await;
    applied.changed().await.unwrap();
    assert!(!Arc::ptr_eq(&with_silent_signer, &faults()));
}
