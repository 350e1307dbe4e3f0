//! Compares the forecast of committees with what the rollup later decides. Its lag for the randao is one epoch, as on mainnet.

use ollin_l1::{CommitteeForecast, EpochCommittee};

use super::*;

const EPOCH_SLOTS: u64 = 4;

alloy::sol! {
    function setupEpoch();
    function checkpointRandao();
    function getCommitteeAt(uint256 timestamp) returns (address[]);
}

impl Fixture {
    async fn forecast(&self, forecast: &mut CommitteeForecast) -> Vec<EpochCommittee> {
        forecast.update(self.l1.head().await.unwrap(), None).await.unwrap();
        forecast.committees()
    }

    fn next_epoch_start(&self) -> u64 {
        (self.slot / EPOCH_SLOTS + 1) * EPOCH_SLOTS
    }

    /// Moves to the next epoch, and checks that the rollup names the committee and the proposers of `expected` there.
    async fn assert_next_epoch_is(&mut self, expected: &EpochCommittee) {
        self.slot = self.next_epoch_start();
        self.dev.leap_to(self.slot_start()).await.unwrap();
        let rollup = self.dev.info().rollup;
        for slot in (self.slot..self.next_epoch_start()).map(Slot::new) {
            let timestamp = U256::from(self.l1.schedule().slot_start(slot));
            assert_eq!(self.read(rollup, getCommitteeAtCall { timestamp }).await, expected.committee);
            assert_eq!(Some(self.read(rollup, getProposerAtCall { timestamp }).await), expected.proposer(slot));
        }
    }
}

#[tokio::test]
#[ignore = "needs the development L1"]
async fn the_next_epoch_is_unknown_until_the_randao_is_stored_and_then_is_what_the_rollup_later_decides() {
    let mut chain = Fixture::start().await;
    let mut forecast = CommitteeForecast::new(chain.l1.clone());
    for store in [setupEpochCall {}.abi_encode(), checkpointRandaoCall {}.abi_encode(), setupEpochCall {}.abi_encode()] {
        let head = chain.l1.head().await.unwrap();
        let too_early = chain.l1.epoch_committee(head.hash, Slot::new(chain.next_epoch_start())).await.unwrap();
        assert_eq!(chain.forecast(&mut forecast).await.len(), 1);
        chain.send(Address::repeat_byte(1), chain.dev.info().rollup, store).await;
        let known = chain.forecast(&mut forecast).await;
        assert_ne!(known[1], too_early, "the seed has changed");
        assert_eq!(chain.forecast(&mut CommitteeForecast::new(chain.l1.clone())).await, known, "a restart loses nothing");
        let calls = chain.requests("eth_call");
        assert_eq!((chain.forecast(&mut forecast).await, chain.requests("eth_call")), (known.clone(), calls));
        chain.assert_next_epoch_is(&known[1]).await;
    }
}

#[tokio::test]
#[ignore = "needs the development L1"]
async fn the_next_epoch_is_unknown_again_after_a_reorg_has_removed_the_randao() {
    let mut chain = Fixture::start().await;
    let mut forecast = CommitteeForecast::new(chain.l1.clone());
    chain.send(Address::repeat_byte(1), chain.dev.info().rollup, checkpointRandaoCall {}.abi_encode()).await;
    assert_eq!(chain.forecast(&mut forecast).await.len(), 2);
    chain.dev.reorg(1).await.unwrap();
    assert_eq!(chain.forecast(&mut forecast).await.len(), 1);
}
