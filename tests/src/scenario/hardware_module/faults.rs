//! Drop-in replicas with one attester's key in the keystore and all other keys in SoftHSM. The module refuses the PIN,
//! lacks a key, hangs and loses its token.

use std::fs::{self, File};

use alloy::consensus::TxEnvelope;
use alloy::consensus::transaction::SignerRecoverable;
use alloy::eips::Decodable2718;
use alloy::primitives::Bytes;
use anyhow::Result;
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;
use ollin_test_servers::soft_token::PIN;
use serde_json::json;

use crate::cluster::TestCluster;
use crate::drop_in::{SignerClient, SigningOutcome, TestDuty, TestDutyKind, attester};
use crate::report::ScenarioOutcome;
use crate::test_chain::TestChain;
use crate::wait::until_ok;

const WARNING: &str = "hardware_module";

struct ModuleFixture<'a> {
    site: &'a TestChain,
    cluster: TestCluster,
    local: DevAccount,
    /// The number of duties so far, which makes each one new.
    duties: u16,
    outcome: ScenarioOutcome,
}

pub(in crate::scenario) async fn run_scenario(site: &TestChain) -> Result<ScenarioOutcome> {
    let ([local, held, late], publisher) = ([0, 1, 2].map(attester), site.l1_info().publisher_keys[0].clone());
    let mut cluster = TestCluster::prepare(site, "cluster", std::slice::from_ref(&local)).await?;
    let token = cluster.use_hardware_module(&[held.clone(), publisher.clone()])?;
    let attesters = json!([local.private_key, held.address, late.address]);
    let validator = json!({"attester": attesters, "publisher": publisher.address, "feeRecipient": format!("{:#066x}", 0)});
    cluster.write_keystore(&json!({"schemaVersion": 1, "validators": [validator]}))?;
    fs::write(token.pin_file(), "wrong-pin")?;
    cluster.start().await?;
    site.wait_for_slot(cluster.create(Family::V4, &[local.clone(), held.clone(), late.clone()]).await? + 1).await?;
    let mut fixture = ModuleFixture { site, cluster, local, duties: 0, outcome: ScenarioOutcome::new("module-faults", &[]) };
    fixture.expect_fault("refused the PIN", &held).await?;

    // The file gets the right PIN and keeps its time. A replica that tried it again would now succeed.
    let refused_at = fs::metadata(token.pin_file())?.modified()?;
    let unnoticed = token.pin_file().with_extension("new");
    fs::write(&unnoticed, PIN)?;
    File::open(&unnoticed)?.set_modified(refused_at)?;
    fs::rename(unnoticed, token.pin_file())?;
    fixture.cluster.restart_gracefully(1).await?;
    fixture.expect_fault("refused the PIN", &held).await?;

    fs::write(token.pin_file(), PIN)?;
    fixture.expect_fault(&format!("such as {}: the token lacks the key", late.address), &late).await?;
    token.import(&late.private_key.to_string(), 9)?;
    fixture.expect_recovery(&late).await?;

    let hanging = token.hang()?;
    fixture.expect_fault("does not answer", &held).await?;
    drop(hanging);
    fixture.expect_recovery(&held).await?;

    let away = token.tokens().with_extension("away");
    fs::rename(token.tokens(), &away)?;
    fs::create_dir(token.tokens())?;
    fixture.expect_fault("has 0 tokens", &held).await?;
    fs::rename(away, token.tokens())?;
    fixture.expect_recovery(&held).await?;

    fixture.check_transaction(&publisher).await?;
    fixture.cluster.restart_gracefully(2).await?;
    Ok(fixture.outcome)
}

impl ModuleFixture<'_> {
    /// Waits until every replica names a fault. Then checks that `stopped` does not sign, and that the local key does.
    async fn expect_fault(&mut self, words: &str, stopped: &DevAccount) -> Result<()> {
        for id in self.cluster.ids() {
            let is_named =
                |warning: &serde_json::Value| warning["code"] == WARNING && warning["message"].to_string().contains(words);
            self.cluster
                .wait_for_status(id, words, |status| status["warnings"].as_array().is_some_and(|all| all.iter().any(is_named)))
                .await?;
        }
        let duty = self.next_duty(stopped);
        let refused = self.node(1)?.sign(&duty).await;
        self.outcome.check(format!("\"{words}\" stops a key in the module"), !matches!(refused, Ok(SigningOutcome::Signed)));
        let status = self.cluster.status(1).await["warnings"].to_string();
        self.outcome.check("the replica does not count as unable to sign", !status.contains(r#""code":"signer""#));
        self.sign(&self.local.clone()).await.map(drop)
    }

    /// Waits until no replica names a fault. Then checks that `key` signs, and that all replicas return that one signature.
    async fn expect_recovery(&mut self, key: &DevAccount) -> Result<()> {
        self.cluster.wait_for_end_of_warning(WARNING).await?;
        let duty = self.sign(key).await?;
        let signatures = [self.node(2)?.signature(&duty).await?, self.node(3)?.signature(&duty).await?];
        let is_recorded = signatures[0] == signatures[1] && signatures[0] != self.node(1)?.own_signature(&duty)?;
        self.outcome.check("the module signs again, and the other replicas return its recorded signature", is_recorded);
        Ok(())
    }

    async fn check_transaction(&mut self, publisher: &DevAccount) -> Result<()> {
        let request = json!([{
            "from": publisher.address, "to": publisher.address, "nonce": "0x0", "gas": "0x5208", "maxFeePerGas": "0x3b9aca00",
            "maxPriorityFeePerGas": "0x1",
        }]);
        let node = self.node(1)?;
        let signed = until_ok("a transaction", async || node.call("eth_signTransaction", request.clone()).await).await?;
        self.outcome
            .check("a repeated transaction has the same bytes", node.call("eth_signTransaction", request).await? == signed);
        let sender = TxEnvelope::decode_2718_exact(&serde_json::from_value::<Bytes>(signed)?)?.recover_signer()?;
        self.outcome.check("the module signs a node's transaction", sender == publisher.address);
        Ok(())
    }

    /// Signs a new duty at replica 1, and fails if that is not possible.
    async fn sign(&mut self, key: &DevAccount) -> Result<TestDuty> {
        let duty = self.next_duty(key);
        let signed = self.node(1)?.sign(&duty).await?;
        anyhow::ensure!(signed == SigningOutcome::Signed, "{} ended as {signed:?}", duty.key());
        Ok(duty)
    }

    fn next_duty(&mut self, key: &DevAccount) -> TestDuty {
        self.duties += 1;
        TestDuty::new(key, self.site.clock.slot_now(), TestDutyKind::Block(self.duties))
    }

    fn node(&self, replica: u64) -> Result<SignerClient> {
        SignerClient::new(self.cluster.access("node-1", &[replica]), Family::V4, self.site.rollup)
    }
}
