//! Tests of the watch of slashing votes.

use std::assert_matches;

use super::*;

fn returned(value: impl SolValue) -> Value {
    json!({"result": Bytes::from(value.abi_encode())})
}

#[tokio::test]
#[ignore = "needs the development L1"]
async fn votes_are_read_once_and_counted_for_each_seat_as_the_contract_does_until_their_execution() {
    let mut chain = Fixture::start().await;
    assert_eq!(chain.poll().await, [""; 0]);
    chain.vote(&[[Large, Small]]).await;
    assert_eq!(chain.poll().await, ["1 for 50", "1 for 10"]);
    chain.vote(&[[Medium, Small], [Medium, Small], [Medium, Small]]).await;
    assert_eq!(chain.poll().await, ["4 for 20", "4 for 10"], "the votes against two seats are not added up");
    chain.vote(&[[Small, NONE]]).await;
    assert_eq!(chain.poll().await, ["5 for 10", "4 for 10"], "only the small amount has the quorum");
    let seats = chain.watch.named(&chain.attesters);
    let over_at = |now| [seats[0].is_over(now), seats[1].is_over(now)];
    let times = [seats[0].closes_at - 1, seats[0].closes_at, seats[0].expires_at];
    assert_eq!(times.map(over_at), [[false, false], [false, true], [true, true]]);
    chain.vote(&[[Large, NONE]]).await;
    assert_eq!(chain.poll().await, ["6 for 20", "4 for 10"]);
    let calls = chain.requests("eth_call");
    chain.poll().await;
    assert_eq!((chain.votes_read(), chain.requests("eth_call") - calls), (6, 1));

    let (round, executable_from) = (chain.round(), chain.watch.named(&chain.attesters)[0].executable_from);
    chain.skip_rounds(1).await;
    assert_eq!(executable_from, chain.slot_start());
    chain.respond::<vetoedPayloadsCall>(json!({"error": {"code": -32000, "message": "header not found"}}));
    assert!(chain.try_poll().await.is_err());
    assert_eq!(chain.watch.named(&chain.attesters).len(), 1, "an agreed round is shown although its veto cannot be read");
    chain.proxy.lock().responses.clear();
    chain.respond::<EXECUTION_DELAY_IN_ROUNDSCall>(returned(U256::from(2)));
    chain.restart();
    assert_eq!(chain.poll().await, ["agreed 20"]);
    let (seat, delay_s) = (chain.watch.named(&chain.attesters)[0], 2 * ROUND_SLOTS * chain.l1.schedule().slot_duration);
    assert_eq!((seat.closes_at, seat.executable_from), (executable_from, executable_from + delay_s));
    chain.proxy.lock().responses.clear();
    chain.restart();
    assert_eq!((chain.poll().await, chain.votes_read()), (vec!["agreed 20".to_owned()], 6));
    let committees = chain.read(chain.contract, getSlashTargetCommitteesCall { round }).await;
    chain.send(Address::repeat_byte(1), chain.contract, executeRoundCall { round, committees }.abi_encode()).await;
    assert_eq!(chain.poll().await, [""; 0]);
    assert_matches!(chain.watch.executed(&chain.attesters)[..], [slash] if slash.amount == U256::from(20) * Unit::ETHER.wei());
    chain.dev.reorg(1).await.unwrap();
    assert_eq!(chain.poll().await, ["agreed 20"], "a reorg has removed the execution");
}

#[tokio::test]
#[ignore = "needs the development L1"]
async fn votes_end_with_a_reorg_a_missed_quorum_a_veto_an_expiry_or_an_open_escape_hatch() {
    let mut chain = Fixture::start().await;
    chain.vote(&[[Small, NONE]]).await;
    chain.poll().await;
    chain.vote(&[[Small, NONE]; 2]).await;
    assert_eq!(chain.poll().await, ["3 for 10"]);
    chain.dev.reorg(2).await.unwrap();
    chain.vote(&[[NONE, Large]; 4]).await;
    assert_eq!(chain.poll().await, ["1 for 10", "4 for 50"]);
    assert_eq!(chain.votes_read(), 7, "the vote before the reorg is not read again");
    chain.skip_rounds(1).await;
    assert_eq!(chain.poll().await, [""; 0]);

    chain.vote(&[[Large, Small]; 5]).await;
    chain.skip_rounds(1).await;
    assert_eq!(chain.poll().await, ["agreed 50", "agreed 10"]);
    let seat = chain.watch.named(&chain.attesters)[0];
    let RoundStage::Closed { payload: Some(payload), .. } = seat.stage else { panic!("the round is closed") };
    let vetoer = chain.read(chain.slasher, VETOERCall {}).await;
    chain.send(vetoer, chain.slasher, vetoPayloadCall { payload }.abi_encode()).await;
    chain.skip_rounds(4).await;
    assert_eq!(chain.poll().await, ["vetoed 50", "vetoed 10"]);
    chain.skip_rounds(1).await;
    assert_eq!((chain.poll().await.len(), seat.expires_at), (0, chain.slot_start()));

    // The hatch's code answers every call with the words 1 and 0. The hatch applies from the round's second epoch on.
    let (rollup, hatch) = (chain.dev.info().rollup, Address::repeat_byte(0xe5));
    chain.rpc("anvil_setCode", json!([hatch, "0x60015f5260405ff3"])).await;
    let owner = chain.read(rollup, ownerCall {}).await;
    chain.send(owner, rollup, updateEscapeHatchCall { hatch }.abi_encode()).await;
    chain.skip_rounds(1).await;
    chain.vote(&[[Small, Large]; 5]).await;
    assert_eq!(chain.poll().await, ["5 for 10"]);
    chain.skip_rounds(1).await;
    assert_eq!(chain.poll().await, ["agreed 10"]);
}

#[tokio::test]
#[ignore = "needs the development L1"]
async fn the_contracts_of_other_releases_are_read_or_reported_and_a_failed_poll_loses_nothing() {
    let mut chain = Fixture::start().await;
    chain.vote(&[[Small, NONE]]).await;
    chain.watch.poll(chain.l1.head().await.unwrap(), &[Address::repeat_byte(9)].into()).await.unwrap();
    assert_eq!(chain.votes_read(), 0, "the watched attester has no seat");
    assert_eq!(chain.poll().await, ["1 for 10"]);
    chain.vote(&[[Small, NONE]]).await;
    let lagging = json!({"error": {"code": -32000, "message": "header not found"}});
    for response in [lagging, returned(Bytes::from(vec![0xff; 3]))] {
        chain.respond::<getVotesCall>(response);
        assert!(chain.try_poll().await.is_err());
        assert_eq!(chain.watch.named(&chain.attesters).len(), 1);
    }
    chain.respond::<getRoundCall>(returned((false, U256::MAX)));
    assert!(chain.try_poll().await.unwrap_err().to_string().contains("a round of 8 slots cannot have"));
    chain.proxy.lock().responses.clear();
    assert_eq!(chain.poll().await, ["2 for 10"]);

    let kind = async |chain: &mut Fixture| {
        chain.restart();
        chain.try_poll().await
    };
    chain.respond::<LIFETIME_IN_ROUNDSCall>(returned(U256::from(u64::MAX)));
    assert!(kind(&mut chain).await.unwrap_err().to_string().contains("are impossible"));
    chain.proxy.lock().responses.clear();
    chain.respond::<SLASHING_PROPOSER_TYPECall>(returned(U256::from(2)));
    assert_eq!(kind(&mut chain).await.unwrap(), SlashingKind::Other);
    // Versions 5 and 6 lack the getter of the kind, and let a replaced slasher go on for some time.
    chain.respond::<SLASHING_PROPOSER_TYPECall>(json!({"error": {"code": -32000, "message": "execution reverted"}}));
    chain.respond::<getSlasherCall>(returned(Address::ZERO));
    chain.respond::<getLegacySlasherCall>(returned((chain.slasher, U256::from(chain.slot_start()))));
    chain.restart();
    assert_eq!(chain.poll().await, ["2 for 10"]);
    chain.skip_rounds(1).await;
    assert_eq!(chain.try_poll().await.unwrap(), SlashingKind::Absent);
}

#[tokio::test]
#[ignore = "needs the development L1"]
async fn a_round_that_a_lagging_endpoint_has_shown_without_its_quorum_is_tallied_again() {
    let mut chain = Fixture::start().await;
    chain.vote(&[[Small, NONE]; 5]).await;
    chain.skip_rounds(1).await;
    chain.respond::<getRoundCall>(returned((false, U256::from(4))));
    assert_eq!(chain.poll().await, [""; 0]);
    chain.proxy.lock().responses.clear();
    chain.slot += 1;
    chain.dev.leap_to(chain.slot_start()).await.unwrap();
    assert_eq!(chain.poll().await, ["agreed 10"]);
}
