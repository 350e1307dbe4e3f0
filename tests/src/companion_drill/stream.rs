//! A pair of official signers that race for a steady stream of duties.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures::future::join;
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::drop_in::{OfficialSignerScript, SigningSetup, TestDuty, TestDutyKind, signer_of};
use crate::test_chain::TestChain;

/// The pause between two duties that the test signers request. It only limits the rate of the load.
const STEP_INTERVAL: Duration = Duration::from_millis(30);
/// The number of attesters among which a pair divides its blocks, because one attester may sign only 72 blocks in a slot.
pub(super) const ATTESTERS_PER_PAIR: u16 = 8;
/// The number of distinct error messages after which a `DutyTally` stops collecting them.
const MAX_ERRORS_KEPT: usize = 5;

/// Two official signer nodes that share their attesters.
pub(super) struct SignerPair<'a> {
    site: &'a TestChain,
    attesters: Vec<DevAccount>,
    nodes: Vec<SignerNode>,
}

struct SignerNode {
    classes: OfficialSignerScript,
    setup: SigningSetup,
    directory: PathBuf,
}

/// The results of all duties that a pair of nodes has attempted.
#[derive(Debug, Default)]
pub(super) struct DutyTally {
    duties: Vec<DutyAttempt>,
    /// The number of times that a node's process exited and had to be restarted.
    pub(super) node_exits: usize,
    /// The first few error messages from duties that neither node could sign.
    pub(super) errors: BTreeSet<String>,
}

#[derive(Debug)]
struct DutyAttempt {
    began: Instant,
    took: Duration,
    is_signed: bool,
}

impl<'a> SignerPair<'a> {
    pub(super) async fn start(
        site: &'a TestChain,
        name: &str,
        attesters: &[DevAccount],
        setups: [SigningSetup; 2],
    ) -> Result<Self> {
        let mut nodes = Vec::new();
        for (number, setup) in (1..).zip(setups) {
            nodes.push(SignerNode::start(site, setup, site.directory.join(format!("{name}-{number}"))).await?);
        }
        Ok(Self { site, attesters: attesters.to_vec(), nodes })
    }

    /// Signs duties until `is_over` is set, and counts each duty in `steps`.
    ///
    /// In each step both nodes request the same duty, and they alternate in sending first. The first duty of a slot is an
    /// attestation, for which both nodes have the same payload. All other duties are blocks for which the nodes have different
    /// payloads, so a block is lost if the node that won the claim then fails.
    pub(super) async fn run(mut self, is_over: &Cell<bool>, steps: &Cell<u64>) -> Result<DutyTally> {
        let (mut tally, mut slot, mut blocks) = (DutyTally::default(), 0, 0);
        while !is_over.get() {
            let now = self.site.clock.slot_now();
            let (attester, index) = (&self.attesters[usize::from(blocks % ATTESTERS_PER_PAIR)], blocks / ATTESTERS_PER_PAIR);
            let kind = if now == slot { TestDutyKind::Block(index) } else { TestDutyKind::Attestation };
            (slot, blocks) = (now, if now == slot { blocks + 1 } else { 0 });
            let duty = TestDuty::new(attester, slot, kind);
            let rival = if kind == TestDutyKind::Attestation { duty.clone() } else { duty.conflicting() };
            self.nodes.swap(0, 1);
            self.race([duty, rival], &mut tally).await?;
            steps.set(steps.get() + 1);
            sleep(STEP_INTERVAL).await;
        }
        Ok(tally)
    }

    async fn race(&mut self, duties: [TestDuty; 2], tally: &mut DutyTally) -> Result<()> {
        let (began, rollup) = (Instant::now(), self.site.rollup);
        let sign = |node: usize| {
            let (duty, for_one_attester) = (OfficialSignerScript::duty_json(&duties[node], &rollup), true);
            self.nodes[node].classes.call::<Value>("sign", json!([duty, for_one_attester]))
        };
        let results: [Result<Value>; 2] = join(sign(0), sign(1)).await.into();
        let (took, mut roots, mut errors) = (began.elapsed(), BTreeSet::new(), Vec::new());
        for ((result, duty), node) in results.into_iter().zip(&duties).zip(&mut self.nodes) {
            let Ok(result) = result else {
                tally.node_exits += 1;
                node.restart(self.site).await?;
                continue;
            };
            errors.extend(result["message"].as_str().map(str::to_owned));
            if let Some(signature) = result["signature"].as_str() {
                let root = duty.root(Family::V4, &rollup);
                ensure!(signer_of(signature, root) == Some(duty.attester.address), "{signature} is not the attester's signature");
                roots.insert(root);
            }
        }
        if roots.is_empty() && tally.errors.len() < MAX_ERRORS_KEPT {
            tally.errors.extend(errors);
        }
        tally.duties.push(DutyAttempt { began, took, is_signed: !roots.is_empty() });
        Ok(())
    }
}

impl SignerNode {
    async fn start(site: &TestChain, setup: SigningSetup, directory: PathBuf) -> Result<Self> {
        let classes = OfficialSignerScript::start(setup.clone(), &directory).await?;
        classes.start_node(&setup, &site.rollup).await?;
        Ok(Self { classes, setup, directory })
    }

    async fn restart(&mut self, site: &TestChain) -> Result<()> {
        *self = Self::start(site, self.setup.clone(), self.directory.clone()).await?;
        Ok(())
    }
}

impl DutyTally {
    pub(super) fn duties(&self) -> usize {
        self.duties.len()
    }

    pub(super) fn lost(&self) -> usize {
        self.duties.iter().filter(|duty| !duty.is_signed).count()
    }

    pub(super) fn lost_between(&self, from: Instant, until: Instant) -> usize {
        self.overlapping(from, until).filter(|duty| !duty.is_signed).count()
    }

    pub(super) fn slowest_between(&self, from: Instant, until: Instant) -> Duration {
        self.overlapping(from, until).map(|duty| duty.took).max().unwrap_or_default()
    }

    fn overlapping(&self, from: Instant, until: Instant) -> impl Iterator<Item = &DutyAttempt> {
        self.duties.iter().filter(move |duty| duty.began < until && duty.began + duty.took > from)
    }
}

impl fmt::Display for DutyTally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} duties are lost, and a node has ended {} times", self.lost(), self.duties(), self.node_exits)
    }
}
