//! The pair of complete official nodes of 4.1.2, which are each other's only peers.

use std::cell::RefCell;

use anyhow::{Context, Result};
use ollin_dev_l1::{DevAccount, test_transaction};
use ollin_protocol::tx::TxHash;
use serde_json::{Value, json};

use super::{FIRST_KEYS, NODES, NodePair};
use crate::drop_in::{CompanionProcess, SigningSetup};
use crate::official::{OfficialNodeProcess, PeerDiscovery};
use crate::report::ScenarioOutcome;
use crate::rpc::Rpc;
use crate::test_chain::TestChain;
use crate::traffic;
use crate::wait::until_ok;

pub(super) struct OfficialPair<'a> {
    site: &'a TestChain,
    companions: &'a [CompanionProcess],
    /// The nodes that still run.
    nodes: RefCell<Vec<OfficialNodeProcess>>,
    sent: RefCell<Vec<TxHash>>,
}

impl<'a> OfficialPair<'a> {
    pub(super) async fn start(site: &'a TestChain, companions: &'a [CompanionProcess]) -> Result<Self> {
        let pair = Self { site, companions, nodes: RefCell::default(), sent: RefCell::default() };
        let attesters = &site.l1_info().validators[..FIRST_KEYS];
        let first = pair.setup(0, attesters)?.start(site, NODES[0], PeerDiscovery::Listen).await?;
        let record: String = first.rpc().call("node_getEncodedEnr", json!([])).await?;
        let second = pair.setup(1, attesters)?.start(site, NODES[1], PeerDiscovery::Bootstrap(&record)).await?;
        let peers = until_ok("a connection between the nodes", async || {
            let peers: Vec<Value> = second.rpc().call("p2p_getPeers", json!([false])).await?;
            peers.into_iter().next().context("the second node has no peer")
        });
        peers.await?;
        pair.nodes.replace(vec![first, second]);
        Ok(pair)
    }

    pub(super) async fn check_transactions_and_offences(self, outcome: &mut ScenarioOutcome) -> Result<()> {
        let node = self.nodes.into_inner().pop().context("no node runs")?;
        for hash in self.sent.into_inner() {
            let is_checkpointed = async || {
                let receipt: Value = node.rpc().call("node_getTxReceipt", json!([hash])).await?;
                (receipt["status"] == "checkpointed").then_some(()).context("it is in no checkpoint")
            };
            outcome.check(format!("transaction {hash} is on L1"), until_ok("a receipt", is_checkpointed).await.is_ok());
        }
        let offences = node.offences().await?;
        outcome.check(format!("the remaining node lists the offences {offences:?}"), offences.is_empty());
        Ok(())
    }

    fn setup(&self, index: usize, attesters: &[DevAccount]) -> Result<SigningSetup> {
        SigningSetup::without_keys(&self.companions[index].access, attesters, &self.site.l1_info().publisher_keys[index])
    }
}

impl NodePair for OfficialPair<'_> {
    async fn send_transaction(&self, _slot: u64) -> Result<()> {
        let node = self.nodes.borrow()[0].rpc();
        let hash = traffic::send(&node, &test_transaction(self.site.l1_info().rollup_version, rand::random())).await?;
        self.sent.borrow_mut().push(hash);
        Ok(())
    }

    async fn use_attesters(&self, attesters: &[DevAccount]) -> Result<()> {
        let admins: Vec<Rpc> = self.nodes.borrow().iter().map(OfficialNodeProcess::admin).collect();
        for (index, admin) in admins.iter().enumerate() {
            self.setup(index, attesters)?.install(&self.site.directory.join(NODES[index]))?;
            // The node refuses the keystore until the replicas have read theirs, and list the new key.
            until_ok("a reload of the node's keystore", async || {
                admin.call::<Value>("nodeAdmin_reloadKeystore", json!([])).await
            })
            .await?;
        }
        Ok(())
    }

    fn stop(&self, index: usize) {
        self.nodes.borrow_mut().remove(index);
    }

    fn alert_for_empty_publisher(&self) -> &'static str {
        "OllinDutiesMissedInARow"
    }
}
