//! Tests of the search against mock L1 endpoints on loopback.

use std::assert_matches;

use alloy_primitives::{B256, Bloom, U256};
use ollin_l1::{L1, L1Error};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::mock_chain::MockEvent::{Invalidated, ProposedByKnownKey, ProposedByStranger};
use super::mock_chain::{BLOCKS_PER_SLOT, MockChain, MockEvent, RECORDED, SCHEDULE, endpoint, serve};
use super::*;
use crate::record::CheckpointSigners;

const IDLE_KEY: Address = Address::repeat_byte(1);

/// A search of one rollup through endpoints that each show a mock chain.
struct SearchFixture {
    chains: Vec<watch::Sender<MockChain>>,
    /// The L1 block that is the newest by the verified time.
    current_block: watch::Sender<u64>,
    rollup: RollupBasics,
    search: SignerSearch,
    _tasks: JoinSet<()>,
}

/// The verdict on one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KeyUse {
    Idle,
    AtWork,
    Uncertain(Uncertainty),
}

/// Returns a chain that ends at the present time, with each event the given number of slots ago.
fn chain(events: &[(u64, MockEvent)]) -> MockChain {
    let head = ollin_clock::now().as_secs() / SCHEDULE.slot_duration * BLOCKS_PER_SLOT;
    MockChain {
        head,
        events: events.iter().map(|(age, event)| (head - age * BLOCKS_PER_SLOT, *event)).collect(),
        ..MockChain::default()
    }
}

impl SearchFixture {
    async fn start(chains: impl IntoIterator<Item = MockChain>) -> Self {
        let chains: Vec<_> = chains.into_iter().map(watch::Sender::new).collect();
        let current_block = watch::Sender::new(chains[0].borrow().head);
        let (rollup, mut tasks, clock) =
            (serve(chains.iter().map(endpoint), B256::ZERO).await, JoinSet::new(), current_block.clone());
        let search = SignerSearch::new(move || Some(Duration::from_secs(*clock.borrow() * SCHEDULE.ethereum_slot_duration)));
        let following = search.clone().run();
        tasks.spawn(async move { match following.await {} });
        Self { chains, current_block, rollup, search, _tasks: tasks }
    }

    /// Lets one slot pass for each of `slots`, with these events in its last block.
    fn advance(&self, slots: &[&[MockEvent]]) {
        for events in slots {
            self.current_block.send_modify(|block| *block += BLOCKS_PER_SLOT);
            self.change(|chain| {
                chain.head += BLOCKS_PER_SLOT;
                chain.events.extend(events.iter().map(|event| (chain.head, *event)));
            });
        }
    }

    fn change(&self, change: impl Fn(&mut MockChain)) {
        self.chains.iter().for_each(|chain| chain.send_modify(&change));
    }

    /// Returns the verdicts on the key that has signed the recorded checkpoint, and on a key that has never signed.
    async fn verdicts(&self, slots: u64) -> [KeyUse; 2] {
        let keys = [RECORDED.committee[0], IDLE_KEY];
        let found = self.search.recent_use(&self.rollup, &keys.into(), slots).await.unwrap();
        keys.map(|key| match found.uncertain.get(&key) {
            _ if found.attestations.iter().any(|one| one.attester == key) => KeyUse::AtWork,
            Some(reason) => KeyUse::Uncertain(*reason),
            None => KeyUse::Idle,
        })
    }
}

#[tokio::test]
async fn no_node_is_expected_to_have_checkpoints_that_were_invalidated_or_lack_attestations() {
    let proposals = [7, 6, 5, 4].map(|age| (age, ProposedByStranger));
    let fixture = SearchFixture::start([chain(&proposals)]).await;
    let address = fixture.rollup.rollup().address;
    let newest = || fixture.search.expected_tip(address, fixture.search.now().unwrap()).map(|expected| expected.newest);
    for _ in 0..4 {
        fixture.advance(&[&[]]);
        fixture.verdicts(RECENT_SLOTS).await;
        assert_eq!(newest(), Some(4), "the rollup stands still");
    }

    // With a committee of two, checkpoint 3 lacks a signature, and checkpoint 4 builds on it.
    fixture.search.find(address).unwrap().state.send_modify(|state| {
        state.committee_size = 2;
        for RecordedCheckpoint { event, slot, signers, .. } in Vec::from_iter(state.record.checkpoints().cloned()) {
            let CheckpointSigners::Known(one_signature) = signers else { panic!("the attestations are in the calldata") };
            let signatures = if event.checkpoint.get() == 3 { 1 } else { 2 };
            state.record.add(event, slot, CheckpointSigners::Known(vec![one_signature; signatures].concat()));
        }
        assert_eq!(state.expected_tip(&SCHEDULE, fixture.search.now().unwrap()).unwrap().newest, 2);
    });

    fixture.advance(&[&[Invalidated; 3], &[ProposedByStranger]]);
    fixture.verdicts(RECENT_SLOTS).await;
    assert_eq!(newest(), Some(1), "the new checkpoint 2 is not due yet, and the old one is gone");
}

#[tokio::test]
async fn the_search_needs_only_the_blocks_and_logs_of_the_recent_slots() {
    let mut pruned = chain(&[(500, ProposedByStranger), (128, ProposedByKnownKey), (3, ProposedByStranger)]);
    pruned.first_block = pruned.head - 131 * BLOCKS_PER_SLOT;
    let fixture = SearchFixture::start([pruned]).await;
    assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [KeyUse::AtWork, KeyUse::Idle]);
    fixture.advance(&[&[]]);
    assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [KeyUse::Idle; 2], "the attestation is 129 slots old");
}

#[tokio::test]
async fn a_search_of_more_slots_finds_an_older_attestation() {
    let fixture = SearchFixture::start([chain(&[(500, ProposedByKnownKey), (3, ProposedByStranger)])]).await;
    assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [KeyUse::Idle; 2]);
    assert_eq!(fixture.verdicts(500).await, [KeyUse::AtWork, KeyUse::Idle]);
    assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [KeyUse::Idle; 2]);
}

#[tokio::test]
async fn the_search_goes_on_after_too_many_requests_shows_its_progress_and_reads_each_checkpoint_once() {
    let events: Vec<_> = (1..=8).rev().map(|age| (age, if age == 8 { ProposedByKnownKey } else { ProposedByStranger })).collect();
    let fixture = SearchFixture::start([MockChain { limits_every: Some(14), ..chain(&events) }]).await;
    let mut state = fixture.search.started(&fixture.rollup).state.subscribe();
    state.wait_for(|state| state.progress.is_some()).await.unwrap();
    assert_matches!(fixture.search.progress()[..], [SearchProgress { read: 1..8, total: 8, .. }]);
    assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [KeyUse::AtWork, KeyUse::Idle]);
    assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [KeyUse::AtWork, KeyUse::Idle]);
    assert_eq!((state.borrow().record.additions(), fixture.search.progress()), (8, Vec::new()));
}

#[tokio::test]
async fn no_key_is_idle_while_the_newest_block_is_old_and_the_status_says_so() {
    let fixture = SearchFixture::start([chain(&[(3, ProposedByStranger)])]).await;
    assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [KeyUse::Idle; 2]);
    let (address, now) = (fixture.rollup.rollup().address, ollin_clock::now().as_secs());
    assert!(fixture.search.is_following(address, now) && fixture.search.warning(address, now).is_none());

    fixture.change(|chain| chain.head -= 150 * BLOCKS_PER_SLOT);
    let lagging = KeyUse::Uncertain(Uncertainty::Lagging { slots: 150 });
    assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [lagging; 2], "a key is idle by an old record");
    let later = now + 4 * SCHEDULE.slot_duration;
    assert!(fixture.search.warning(address, later).unwrap().message.contains("150 slots old"));
    assert!(!fixture.search.is_following(address, later));
}

#[tokio::test]
async fn no_key_is_idle_while_the_logs_lag_behind_the_blocks() {
    let cases: [&[&[MockEvent]]; 2] = [&[&[ProposedByKnownKey], &[ProposedByKnownKey]], &[&[Invalidated, ProposedByKnownKey]]];
    let check = async |slots| {
        let fixture = SearchFixture::start([chain(&[(20, ProposedByStranger), (19, ProposedByStranger)])]).await;
        assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [KeyUse::Idle; 2]);
        fixture.change(|chain| chain.log_lag_blocks = 10 * BLOCKS_PER_SLOT);
        fixture.advance(slots);
        let missing = KeyUse::Uncertain(Uncertainty::MissingLogs);
        assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [missing; 2], "a key is idle although logs are missing");
        fixture.change(|chain| chain.log_lag_blocks = 0);
        assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [KeyUse::AtWork, KeyUse::Idle]);
    };
    futures::future::join_all(cases.map(check)).await;
}

#[tokio::test]
async fn lagging_logs_are_noticed_on_a_quiet_rollup_with_and_without_old_state() {
    let check = async |has_old_state| {
        let events = [(500, ProposedByStranger), (2, ProposedByKnownKey)];
        let fixture = SearchFixture::start([MockChain { log_lag_blocks: 60, has_old_state, ..chain(&events) }]).await;
        assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [KeyUse::Uncertain(Uncertainty::MissingLogs); 2]);
        let fixture = SearchFixture::start([MockChain { has_old_state, ..chain(&events[..1]) }]).await;
        assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [KeyUse::Idle; 2]);
    };
    futures::future::join_all([false, true].map(check)).await;
}

#[tokio::test]
async fn headers_without_a_bloom_filter_are_read_and_hide_no_missing_logs() {
    let check = async |bloom| {
        let forked = MockChain { bloom: Some(bloom), ..chain(&[(500, ProposedByStranger), (4, ProposedByKnownKey)]) };
        assert_eq!(SearchFixture::start([forked.clone()]).await.verdicts(RECENT_SLOTS).await, [KeyUse::AtWork, KeyUse::Idle]);
        let lagging = SearchFixture::start([MockChain { log_lag_blocks: 60, ..forked }]).await;
        assert_eq!(lagging.verdicts(RECENT_SLOTS).await, [KeyUse::Uncertain(Uncertainty::MissingLogs); 2]);
    };
    futures::future::join_all([json!("0x"), Value::Null, json!(B256::ZERO), json!(Bloom::ZERO), json!({})].map(check)).await;
}

#[tokio::test]
async fn no_key_is_idle_on_a_release_with_another_event_even_without_old_state_or_a_recent_checkpoint() {
    let events = [(500, ProposedByStranger), (3, ProposedByKnownKey)];
    let fixture = SearchFixture::start([MockChain { has_changed_event: true, ..chain(&events) }]).await;
    assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [KeyUse::Uncertain(Uncertainty::MissingLogs); 2]);
}

#[tokio::test]
async fn the_first_checkpoint_after_a_long_pause_is_not_lost_if_its_log_arrives_a_block_late() {
    let check = async |is_followed: bool| {
        let fixture = SearchFixture::start([MockChain { log_lag_blocks: 1, ..chain(&[(500, ProposedByStranger)]) }]).await;
        if is_followed {
            assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [KeyUse::Idle; 2]);
        }
        fixture.advance(&[&[ProposedByKnownKey]]);
        assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [KeyUse::Uncertain(Uncertainty::MissingLogs); 2]);
        fixture.advance(&[&[]]);
        assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [KeyUse::AtWork, KeyUse::Idle]);
    };
    futures::future::join_all([false, true].map(check)).await;
}

#[tokio::test]
async fn a_search_that_takes_several_slots_catches_up_before_it_answers() {
    let fixture = SearchFixture::start([chain(&[9, 8, 7, 6, 5].map(|age| (age, ProposedByStranger)))]).await;
    let time_passes = async {
        fixture.search.started(&fixture.rollup).state.subscribe().wait_for(|state| state.progress.is_some()).await.unwrap();
        fixture.advance(&[&[], &[ProposedByKnownKey], &[], &[]]);
    };
    assert_eq!(tokio::join!(fixture.verdicts(RECENT_SLOTS), time_passes).0, [KeyUse::AtWork, KeyUse::Idle]);
}

#[tokio::test]
async fn logs_that_one_endpoint_lacks_are_read_from_the_next() {
    let sound = chain(&[(20, ProposedByStranger), (2, ProposedByKnownKey)]);
    let fixture = SearchFixture::start([MockChain { log_lag_blocks: 60, ..sound.clone() }, sound]).await;
    assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [KeyUse::AtWork, KeyUse::Idle]);
}

#[tokio::test]
async fn the_signers_of_a_checkpoint_count_after_an_invalidation_or_a_reorg_has_removed_it() {
    let invalidated = SearchFixture::start([chain(&[(9, ProposedByKnownKey), (8, Invalidated), (8, ProposedByStranger)])]).await;
    assert_eq!(invalidated.verdicts(RECENT_SLOTS).await, [KeyUse::AtWork, KeyUse::Idle]);

    let reorged = SearchFixture::start([chain(&[(20, ProposedByStranger), (9, ProposedByKnownKey)])]).await;
    assert_eq!(reorged.verdicts(RECENT_SLOTS).await, [KeyUse::AtWork, KeyUse::Idle]);
    reorged.change(|chain| chain.events.truncate(1));
    reorged.advance(&[&[ProposedByStranger]]);
    assert_eq!(reorged.verdicts(RECENT_SLOTS).await, [KeyUse::AtWork, KeyUse::Idle]);
}

#[tokio::test]
async fn a_checkpoint_that_a_deep_reorg_has_inserted_is_found() {
    let fixture = SearchFixture::start([chain(&[(20, ProposedByStranger), (9, ProposedByStranger)])]).await;
    assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [KeyUse::Idle; 2]);
    fixture.change(|chain| chain.events[1] = (chain.events[1].0 + 1, ProposedByKnownKey));
    fixture.advance(&[&[]]);
    assert_eq!(fixture.verdicts(RECENT_SLOTS).await, [KeyUse::AtWork, KeyUse::Idle]);
}

#[tokio::test]
async fn the_record_tells_whether_a_slot_had_a_checkpoint_unless_that_was_removed_or_is_not_covered() {
    let events = [(9, ProposedByStranger), (9, Invalidated), (7, ProposedByStranger), (1, ProposedByStranger)];
    let fixture = SearchFixture::start([chain(&events)]).await;
    let current = *fixture.current_block.borrow() / BLOCKS_PER_SLOT;
    let had = |age: u64| fixture.search.has_checkpoint_in(fixture.rollup.rollup().address, Slot::new(current - age));
    fixture.verdicts(RECENT_SLOTS).await;
    assert_eq!(futures::future::join_all([500, 9, 8, 7, 1].map(had)).await, [None, None, Some(false), Some(true), Some(true)]);
    fixture.change(|chain| chain.events.truncate(3));
    fixture.advance(&[&[]]);
    fixture.verdicts(RECENT_SLOTS).await;
    assert_eq!(had(1).await, None, "a reorg has removed the checkpoint");
}

fn reverted() -> Value {
    json!({"error": {"code": 3, "message": "execution reverted", "data": "0x"}})
}

fn answered() -> Value {
    json!({"result": B256::with_last_byte(1)})
}

/// Connects to a rollup of a later release. Each of `endpoints` is one endpoint's response to every contract call.
async fn connect(circuits: B256, endpoints: &[Value]) -> Result<Option<L1>, L1Error> {
    let head = json!({"result": {"number": "0x1", "timestamp": U256::from(ollin_clock::now().as_secs())}});
    let endpoints = endpoints.iter().cloned().map(|to_calls| {
        let head = head.clone();
        move |request: &Value| if request["method"] == "eth_call" { to_calls.clone() } else { head.clone() }
    });
    let rollup = serve(endpoints, circuits).await;
    super::connect::connect(&rollup).await
}

#[tokio::test]
async fn a_malformed_answer_fails_the_search_instead_of_skipping_it() {
    for result in [json!("0x"), json!("0x01"), json!("busy"), json!(7), json!(B256::from(U256::from(u128::MAX)))] {
        let found = connect(B256::ZERO, &[json!({"result": result})]).await;
        assert_matches!(found, Err(L1Error::Malformed { .. }), "{result}");
    }
}

#[tokio::test]
async fn a_revert_that_another_endpoint_contradicts_fails_the_search() {
    assert!(connect(B256::ZERO, &[reverted(), answered()]).await.unwrap_err().is_revert_or_missing_contract());
}

#[tokio::test]
async fn a_revert_skips_the_search_only_if_most_endpoints_confirm_it() {
    let faulty = || json!({"result": "busy"});
    assert!(connect(B256::ZERO, &[reverted(), faulty()]).await.is_err());
    assert!(connect(B256::ZERO, &[reverted(), reverted(), faulty()]).await.unwrap().is_none());
}

#[tokio::test]
async fn a_release_that_lacks_the_functions_or_has_another_storage_layout_is_skipped() {
    assert!(connect(B256::ZERO, &[reverted(), reverted()]).await.unwrap().is_none());
    assert!(connect(B256::repeat_byte(0xff), &[answered()]).await.unwrap().is_none());
}
