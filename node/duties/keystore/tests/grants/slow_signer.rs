//! Tests of the queue in front of a remote signer that makes one signature at a time.

use futures::future::join_all;
use ollin_keystore::RequesterKind;

use super::*;

async fn claim_in_slot(world: &KeystoreFixture, slot: u64) -> Grant {
    let DutyPayload::Attestation(mut payload) = attestation() else { unreachable!("an attestation") };
    payload.header.slot = Slot::new(slot);
    let duties = vec![Duty { attester: ATTESTER, slot: payload.header.slot, kind: DutyKind::Attestation }];
    world
        .log
        .claim(vec![ClaimRequest { duties, payload: DutyPayload::Attestation(payload) }], deadline())
        .await
        .unwrap()
        .remove(0)
        .unwrap()
}

/// Asks for a signature as a companion does, which repeats the request whenever it has waited for `timeout`.
async fn sign_with_retries(world: &KeystoreFixture, keystore: &Keystore, slot: u64, timeout: Duration) -> SignedDuty {
    let requester = Requester { name: "node".to_owned(), kind: RequesterKind::Companion };
    for _ in 0..60 {
        match keystore.sign_with_typed_data(claim_in_slot(world, slot).await, None, &requester, Instant::now() + timeout).await {
            Ok(signed) => return signed,
            Err(error) => assert!(error.is_transient(), "{error}"),
        }
    }
    panic!("slot {slot} is not signed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn equal_requests_and_their_retries_share_one_call_that_outlasts_their_deadlines() {
    let world = KeystoreFixture::created().await;
    let signer = VaryingSigner::start_slow(KEY_0, Duration::from_secs(1)).await;
    let keystore = world.with_signer(&signer.url);
    let signed = join_all([10, 10].map(|slot| sign_with_retries(&world, &keystore, slot, Duration::from_millis(200)))).await;
    assert_eq!((&signed[0], signer.asked.load(Ordering::SeqCst)), (&signed[1], 1));
    world.log.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_replicas_with_copies_of_all_requests_divide_the_work_of_a_shared_signer() {
    let world = KeystoreFixture::created().await;
    let signer = VaryingSigner::start_slow(KEY_0, Duration::from_millis(100)).await;
    let keystores = [(); 3].map(|()| world.with_signer(&signer.url));
    let copies = (10..34).flat_map(|slot| keystores.iter().map(move |keystore| (keystore, slot)));
    join_all(copies.map(|(keystore, slot)| sign_with_retries(&world, keystore, slot, Duration::from_secs(3)))).await;
    let asked = signer.asked.load(Ordering::SeqCst);
    assert!(asked < 60, "72 copies of 24 requests caused {asked} calls");
    world.log.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replicas_own_batch_waits_beyond_its_deadline_while_the_signer_keeps_signing() {
    let world = KeystoreFixture::created().await;
    let keystore = world.with_signer(&VaryingSigner::start_slow(KEY_0, Duration::from_millis(300)).await.url);
    let grants = join_all((10..21).map(|slot| claim_in_slot(&world, slot))).await;
    let signed = keystore.sign_all(grants, Instant::now() + Duration::from_secs(3)).await;
    assert!(signed.iter().all(Result::is_ok), "{signed:?}");
    world.log.shutdown().await;
}
