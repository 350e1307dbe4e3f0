//! The test cluster on which `ollin doctor` is run, using the development L1's attester. It also records which diagnoses the
//! tests have caused so far.

use std::cell::RefCell;
use std::collections::BTreeSet;

use alloy_primitives::Address;
use ollin_dev_l1::DevL1;
use ollin_doctor::CheckCode;
use serde_json::{Value, json};

use crate::cluster::LoopbackCluster;
use crate::host::{FinishedCommand, OperatorShell, RECIPIENT, on_l1, until};

pub(super) struct DoctorFixture {
    pub(super) l1: DevL1,
    pub(super) cluster: LoopbackCluster,
    /// The shell environment of replica 1.
    pub(super) host: OperatorShell,
    pub(super) withdrawer: Address,
    pub(super) provoked: RefCell<BTreeSet<CheckCode>>,
}

impl DoctorFixture {
    pub(super) async fn new() -> Self {
        let (l1, host, withdrawer) = on_l1().await;
        let cluster = LoopbackCluster::new(&l1, &host, 2);
        let validator = json!({"attester": l1.info().validators[0].private_key, "feeRecipient": RECIPIENT});
        host.write("keys/keystore.json", json!({"schemaVersion": 1, "validators": [validator]}));
        let replicas = [1, 2, 3].map(|id| format!("--replica {id}={}", cluster.address(id))).join(" ");
        for folder in ["cluster", "foreign"] {
            host.run_json(&format!("cluster certificates --out {folder} {replicas}")).await;
        }
        Self { host: cluster.host(1), l1, cluster, withdrawer, provoked: RefCell::default() }
    }

    /// Returns the URL of an L1 endpoint that reports no checkpoints. The doctor then skips loading the trusted setup for blobs,
    /// which takes seconds.
    pub(super) async fn without_checkpoints(&self) -> String {
        crate::relay::answering(&self.l1, "eth_getLogs", json!([])).await
    }

    /// Runs the doctor on `host` repeatedly until it reports every diagnosis in `diagnoses`, and returns the last run's output.
    pub(super) async fn expect_diagnoses(&self, host: &OperatorShell, diagnoses: &[CheckCode]) -> FinishedCommand {
        let lines = |ran: &FinishedCommand| -> Vec<Value> { serde_json::from_value(ran.json()["checks"].take()).unwrap() };
        let has_all = |ran: &FinishedCommand| {
            diagnoses.iter().all(|diagnosis| lines(ran).iter().any(|line| line["code"] == json!(diagnosis)))
        };
        let ran = until(&format!("{diagnoses:?}"), async || host.run("doctor --json").await, has_all).await;
        let lines = lines(&ran);
        for line in &lines {
            assert_eq!(line["cure"].is_string(), line["verdict"] != "ok", "{line}");
            if diagnoses.iter().any(|diagnosis| line["code"] == json!(diagnosis)) {
                println!("{} {}", line["code"], line["message"]);
            }
        }
        let has = |verdict: &str| lines.iter().any(|line| line["verdict"] == verdict);
        ran.assert_omits(&hex::encode(self.l1.info().validators[0].private_key));
        self.provoked.borrow_mut().extend(diagnoses);
        ran.assert_exit(if has("fail") { 2 } else { has("warn").into() })
    }
}
