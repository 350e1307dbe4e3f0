//! The pair of test nodes of version 5 or 6. The winner of a slot publishes a checkpoint, in a transaction that the cluster signs.
//!
//! The contract on the development L1 is that of 4.1.2, which cannot check the signatures of these versions. So the checkpoint
//! carries a signature that the test makes itself, and only once the node has got its own from the cluster. The node claims
//! that signature's root first, because the replicas would otherwise see another signer and stop the key's proposals.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use alloy::primitives::{B256, Bytes, U256, keccak256};
use anyhow::{Result, ensure};
use futures::StreamExt;
use futures::future::try_join_all;
use futures::stream::FuturesUnordered;
use ollin_dev_l1::DevAccount;
use ollin_protocol::blob::BlobCommitment;
use ollin_protocol::multicall::{BundledCall, MULTICALL3, encode_aggregate3};
use ollin_protocol::official::Family;
use ollin_protocol::propose::RawProposeCall;
use serde_json::{Value, json};

use super::{FIRST_KEYS, NODES, NodePair};
use crate::clock::sleep_until_ms;
use crate::drop_in::statement::Schema;
use crate::drop_in::{
    CompanionProcess, NodeSettings, NodeSpeed, SigningOutcome, SlotRoutine, TestDuty, TestDutyKind, TestNode, TransactionPool,
    new_lock_token,
};
use crate::rpc::{Rpc, quantity};
use crate::scenario::hostile_checkpoints::proposal::{CorruptedField, HostileProposal, ProposalRoute};
use crate::test_chain::TestChain;

const GAS_LIMIT: u64 = 3_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::scenario) enum TestVersion {
    /// The node builds its slot even if its publisher is empty.
    Five,
    /// The node skips its slot if its publisher is empty.
    Six,
}

pub(super) struct TestPair<'a> {
    site: &'a TestChain,
    l1: Rpc,
    version: TestVersion,
    nodes: Vec<TestNode<'static>>,
    stopped: Cell<Option<usize>>,
    attesters: RefCell<Vec<DevAccount>>,
    slots_with_transactions: RefCell<BTreeSet<u64>>,
}

impl<'a> TestPair<'a> {
    pub(super) async fn start(site: &'a TestChain, companions: &[CompanionProcess], version: TestVersion) -> Result<Self> {
        let attesters = site.l1_info().validators[..FIRST_KEYS].to_vec();
        let start = |(id, companion): (&'static str, &CompanionProcess)| {
            let (access, rollup, attesters) = (companion.access.clone(), site.first_rollup(), attesters.clone());
            TestNode::start(NodeSettings { id, access, rollup, schema: Schema::of(Family::V5), attesters })
        };
        Ok(Self {
            site,
            l1: Rpc::new(site.l1_info().rpc_url.as_str())?.with_long_timeout(),
            version,
            nodes: try_join_all(NODES.into_iter().zip(companions).map(start)).await?,
            stopped: Cell::new(None),
            attesters: RefCell::new(attesters),
            slots_with_transactions: RefCell::default(),
        })
    }

    /// Plays every slot on both nodes, until L1 fails.
    pub(super) async fn run(&self) -> Result<!> {
        let (mut slot, mut running) = (self.site.clock.slot_now() + 2, FuturesUnordered::new());
        loop {
            tokio::select! {
                () = sleep_until_ms(SlotRoutine::start_ms(&self.site.clock, slot)) => {
                    self.settle_next_proposers().await?;
                    running.extend([self.play(0, NodeSpeed::Faster, slot), self.play(1, NodeSpeed::Slower, slot)]);
                    slot += 1;
                }
                Some(played) = running.next() => played?,
            }
        }
    }

    /// Records the randomness that selects the next epoch's proposers. Otherwise an epoch's first checkpoint does that, and if it
    /// comes in the epoch's last slot, it changes the proposer of the slot that is being built.
    async fn settle_next_proposers(&self) -> Result<()> {
        let sender = self.site.l1_info().publisher_keys[NODES.len()].address;
        let call = Bytes::copy_from_slice(&keccak256("checkpointRandao()")[..4]);
        self.l1.call::<Value>("anvil_impersonateAccount", json!([sender])).await?;
        self.l1
            .call::<Value>("eth_sendTransaction", json!([{"from": sender, "to": self.site.rollup.address, "data": call}]))
            .await
            .map(drop)
    }

    async fn play(&self, index: usize, pace: NodeSpeed, slot: u64) -> Result<()> {
        let (node, committee) = (&self.nodes[index], self.attesters.borrow().clone());
        let (proposer, publisher) = (self.site.proposer(slot).await?, self.site.l1_info().publisher_keys[index].address);
        if self.stopped.get() == Some(index) {
            return Ok(());
        }
        node.clean_up(slot).await?;
        let balance: U256 = self.l1.call("eth_getBalance", json!([publisher, "latest"])).await?;
        if committee.iter().all(|key| key.address != proposer.address) || (self.version == TestVersion::Six && balance.is_zero())
        {
            return Ok(());
        }
        let has_transactions = self.slots_with_transactions.borrow().contains(&slot);
        let pool = if has_transactions { TransactionPool::Filled } else { TransactionPool::Empty };
        let has_bundle = Cell::new(false);
        let sign = async |duty: TestDuty| {
            let is_signed = matches!(node.sign(&duty).await, Ok(SigningOutcome::Signed));
            has_bundle.set(has_bundle.get() || (is_signed && duty.kind == TestDutyKind::Bundle));
            is_signed
        };
        SlotRoutine { clock: self.site.clock, slot, proposer: Some(proposer.clone()), committee, pool }.play(pace, sign).await;
        if has_bundle.get()
            && let Err(fault) = self.publish(index, slot, proposer).await
        {
            println!("{} cannot publish slot {slot}: {fault:#}", NODES[index]);
        }
        Ok(())
    }

    async fn publish(&self, index: usize, slot: u64, proposer: &DevAccount) -> Result<()> {
        self.site.wait_for_slot(slot).await?;
        let proposal =
            HostileProposal { word: CorruptedField::FeeRecipient(B256::ZERO), route: ProposalRoute::Direct, further_key: None };
        let calldata = proposal.calldata(&self.site.l1, slot, proposer.private_key, BlobCommitment::ZERO_BLOB).await?;
        self.claim_root(index, slot, proposer, *RawProposeCall::decode(&calldata)?.attestation_root().get()).await?;
        let call = BundledCall { target: self.site.rollup.address, allow_failure: true, calldata };
        let publisher = self.site.l1_info().publisher_keys[index].address;
        let nonce: U256 = self.l1.call("eth_getTransactionCount", json!([publisher, "pending"])).await?;
        // These are the prices of a node's first offer.
        let head: Value = self.l1.call("eth_getBlockByNumber", json!(["latest", false])).await?;
        let base_fee: U256 = serde_json::from_value(head["baseFeePerGas"].clone())?;
        let tip = self.l1.call::<U256>("eth_maxPriorityFeePerGas", json!([])).await? * U256::from(6) / U256::from(5);
        let request = json!([{
            "from": publisher, "to": MULTICALL3, "data": Bytes::from(encode_aggregate3(&[call])), "nonce": nonce,
            "gas": quantity(GAS_LIMIT), "maxFeePerGas": base_fee + base_fee.div_ceil(U256::from(8)) + tip, "maxPriorityFeePerGas": tip,
        }]);
        let signed = self.nodes[index].settings.client()?.call("eth_signTransaction", request).await?;
        self.l1.call::<Value>("eth_sendRawTransaction", json!([signed])).await.map(drop)
    }

    /// Claims `root` as the slot's slashing vote, which is the one duty that the routine leaves free. The replicas take a
    /// root for their own under whichever duty it is claimed. They list the vote as not signed.
    async fn claim_root(&self, index: usize, slot: u64, proposer: &DevAccount, root: B256) -> Result<()> {
        let mut client = self.nodes[index].settings.client()?;
        let columns = client.columns(&TestDuty::new(proposer, slot, TestDutyKind::SlashingVote), &new_lock_token());
        let with_root = |(name, value)| if name == "message_hash" { root.to_string() } else { value };
        let rows = client.query(&client.schema.insert(), &Vec::from_iter(columns.into_iter().map(with_root))).await?.rows;
        ensure!(rows.iter().any(|row| row["is_new"] == "t"), "the claim of the checkpoint's root is refused: {rows:?}");
        Ok(())
    }
}

impl NodePair for TestPair<'_> {
    async fn send_transaction(&self, slot: u64) -> Result<()> {
        self.slots_with_transactions.borrow_mut().insert(slot);
        Ok(())
    }

    async fn use_attesters(&self, attesters: &[DevAccount]) -> Result<()> {
        self.attesters.replace(attesters.to_vec());
        Ok(())
    }

    fn stop(&self, index: usize) {
        self.stopped.set(Some(index));
    }

    fn alert_for_empty_publisher(&self) -> &'static str {
        match self.version {
            TestVersion::Five => "OllinDutiesMissedInARow",
            TestVersion::Six => "OllinProposalSkipped",
        }
    }
}
