//! Installs and controls the program `test-node` on a machine.

use std::fs::{self, File};
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use ollin_dev_l1::DevAccount;
use serde_json::{Value, json};

use super::machine::Machine;
use super::node_keystore::{KeystoreFiles, LoadedKeystore};
use crate::child::tail;
use crate::clock::SlotClock;
use crate::drop_in::TestDutyKind::{Attestation, GovernanceVote, SlashingVote};
use crate::drop_in::{NodeAccess, SIGNATURES_FILE, SigningOutcome, TestDuty, TestRollup};
use crate::test_chain::{STEP_TIMEOUT, TestChain};
use crate::wait::until;

/// The port at which a test node takes the harness's requests.
pub const CONTROL_PORT: u16 = 7999;
/// The folder with the keystores that a node has before the move. A container from Aztec's guide has the same path.
pub(super) const OWN_KEYS: &str = "/var/lib/keystore";
pub(super) const RETRY_BACKOFF: Duration = Duration::from_millis(250);
const VARIABLES: &str = "/srv/aztec/.env";
const SIGNATURES: &str = "/srv/aztec/signatures.jsonl";

/// A test node that runs as the service `aztec`, with a user of its own. A change of its files takes effect at its next start.
#[derive(Debug)]
pub struct HostedNode {
    pub machine: Rc<Machine>,
    clock: SlotClock,
    http: reqwest::Client,
}

impl HostedNode {
    /// Installs a node without a database and without keys, and does not start it.
    pub async fn install(machine: Rc<Machine>, chain: &TestChain) -> Result<Self> {
        machine.write("/etc/systemd/system/aztec.service", include_str!("aztec.service"))?;
        machine.write(VARIABLES, format!("TEST_SIGNATURES_FILE={SIGNATURES}\n"))?;
        // All nodes append to the one file that the oracles read.
        let signatures = chain.directory.join(SIGNATURES_FILE);
        File::options().create(true).append(true).open(&signatures)?;
        fs::hard_link(signatures, machine.path(SIGNATURES))?;
        machine.run(&format!("chown aztec {SIGNATURES}; systemctl enable aztec")).await?;
        let http = reqwest::Client::builder().no_proxy().pool_max_idle_per_host(0).timeout(STEP_TIMEOUT).build()?;
        let mut node = Self { machine, clock: chain.clock, http };
        node.use_rollup(chain.first_rollup())?;
        Ok(node)
    }

    /// Sets a variable in the node's own file, which Ollin's file overrides.
    pub fn set_variable(&self, name: &str, value: &str) -> Result<()> {
        self.machine.write(VARIABLES, format!("{}{name}={value}\n", self.machine.read(VARIABLES)?))
    }

    /// Lets the node sign the duties of this rollup.
    pub fn use_rollup(&mut self, rollup: TestRollup) -> Result<()> {
        self.clock = rollup.clock;
        self.set_variable("TEST_ROLLUP", &format!("'{}'", json!(rollup.contracts)))
    }

    /// Lets the node sign through PostgreSQL under this id.
    pub fn use_database(&self, id: &str, database: &NodeAccess) -> Result<()> {
        self.set_variable("VALIDATOR_HA_SIGNING_ENABLED", "true")?;
        self.set_variable("VALIDATOR_HA_NODE_ID", id)?;
        self.set_variable("VALIDATOR_HA_DATABASE_URL", &database.url())
    }

    /// Gives the node a folder of keystores, with this one as `key1.json`.
    pub fn use_own_keys(&self, keystore: &Value) -> Result<()> {
        self.set_variable("KEY_STORE_DIRECTORY", OWN_KEYS)?;
        self.write_keystore("key1.json", keystore)
    }

    /// Checks whether a file that Ollin has delivered for the node has the private key of `account`.
    pub async fn has_received(&self, account: &DevAccount) -> Result<bool> {
        Ok(self.machine.try_run(&format!("grep -R -q -i {:x} /etc/ollin-node", account.private_key)).await?.code == Some(0))
    }

    /// Writes a file into the folder of keystores that the node has before the move.
    pub fn write_keystore(&self, name: &str, keystore: &Value) -> Result<()> {
        self.machine.write(&format!("{OWN_KEYS}/{name}"), keystore)
    }

    /// Fails if the node would find a keystore without Ollin's settings.
    pub fn ensure_has_no_own_keystore(&self) -> Result<()> {
        let is_empty = KeystoreFiles::read(&self.machine.path(OWN_KEYS))?.is_empty();
        ensure!(is_empty, "the node on {} still has its old keystore", self.machine.name);
        Ok(())
    }

    /// Starts or restarts the node, and returns what it has loaded.
    pub async fn restart(&self) -> Result<LoadedKeystore> {
        self.machine.run("systemctl restart aztec").await?;
        self.wait_for_start().await
    }

    /// Waits until the node runs, and returns what it has loaded.
    pub async fn wait_for_start(&self) -> Result<LoadedKeystore> {
        let started = until(format!("the start of the node on {}", self.machine.name), STEP_TIMEOUT, || async {
            self.keystore().await.ok()
        });
        started.await.with_context(|| tail(&self.machine.path("/var/log/aztec.log"), 5))
    }

    /// Returns what the node has loaded at its start.
    pub async fn keystore(&self) -> Result<LoadedKeystore> {
        Ok(self.http.get(self.url("keystore")).send().await?.json().await?)
    }

    /// Lets the node try a duty once.
    pub async fn sign(&self, duty: &TestDuty) -> Result<SigningOutcome> {
        let answer: Result<SigningOutcome, String> = self.http.post(self.url("sign")).json(duty).send().await?.json().await?;
        answer.map_err(|error| anyhow!("the node on {}: {error}", self.machine.name))
    }

    /// Lets the node try a duty that conflicts with a signed one, and fails if it obtains a signature.
    pub async fn ensure_cannot_sign(&self, duty: &TestDuty) -> Result<()> {
        let is_signed = matches!(self.sign(duty).await, Ok(SigningOutcome::Signed));
        ensure!(!is_signed, "the node on {} has signed {} a second time", self.machine.name, duty.key());
        Ok(())
    }

    /// Waits until this node obtains a new signature of `attester`, and returns its duty. Each duty is signed once, so the node
    /// tries several kinds before it has to wait for the next slot.
    pub async fn wait_for_signature(&self, attester: &DevAccount) -> Result<TestDuty> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            for kind in [Attestation, GovernanceVote, SlashingVote] {
                let duty = TestDuty::new(attester, self.clock.slot_now() + 1, kind);
                match self.sign(&duty).await {
                    Ok(SigningOutcome::Signed) => return Ok(duty),
                    other => ensure!(Instant::now() < deadline, "the node on {} signs nothing: {other:?}", self.machine.name),
                }
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }

    fn url(&self, path: &str) -> String {
        format!("http://{}:{CONTROL_PORT}/{path}", self.machine.address)
    }
}
