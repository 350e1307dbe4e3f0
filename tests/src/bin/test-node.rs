//! The stand-in for an official node of version 5 on a test machine. Like a real node, it reads its variables and its keystores only
//! at its start, and exits unless its database and its signer answer. It then signs the duties that the harness posts to it.
//! With high-availability signing off, it signs whatever it is given.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use alloy::primitives::{Address, B256};
use anyhow::{Context, Result, bail, ensure};
use axum::extract::State;
use axum::routing::{get, post};
use axum::{Json, Router};
use clap::Parser;
use ollin_protocol::official::Family;
use ollin_tests::drop_in::{NodeAccess, SignerClient, SigningOutcome, TestDuty, TypedDataContracts, statement};
use ollin_tests::machines::{CONTROL_PORT, KeySource, KeystoreFiles, LoadedKeystore};
use reqwest::Url;
use serde_json::json;
use tokio::net::TcpListener;

/// The time between two deletions of stuck duties, by which the replicas know that an idle node is alive.
const CLEAN_UP_INTERVAL: Duration = Duration::from_secs(2);
const DEFAULT_DATABASE_PORT: u16 = 5432;
const STUCK_AGE_MS: &str = "144000";
/// The pause between two readings of a watched folder. It is shorter than the start of any program that changes a file.
const WATCH_INTERVAL: Duration = Duration::from_micros(200);

#[derive(Parser)]
struct Arguments {
    /// Runs no node, but prints a line of JSON for each state of this folder: what a node that started then would load, or its error
    #[arg(long, value_name = "FOLDER")]
    watch: Option<PathBuf>,
}

struct RunningNode {
    id: String,
    /// The URL of the shared database, or `None` if the node signs alone.
    database: Option<Url>,
    rollup: TypedDataContracts,
    keystore: LoadedKeystore,
}

impl RunningNode {
    async fn start() -> Result<Self> {
        let has_database = variable("VALIDATOR_HA_SIGNING_ENABLED").is_ok_and(|value| value == "true");
        let node = Self {
            id: if has_database { variable("VALIDATOR_HA_NODE_ID")? } else { "alone".to_owned() },
            database: if has_database { Some(variable("VALIDATOR_HA_DATABASE_URL")?.parse()?) } else { None },
            rollup: serde_json::from_str(&variable("TEST_ROLLUP")?)?,
            keystore: KeystoreFiles::read(variable("KEY_STORE_DIRECTORY")?.as_ref())?.load()?,
        };
        for (address, attester) in &node.keystore.attesters {
            if let KeySource::RemoteSigner { url } = &attester.key {
                let listed: BTreeSet<Address> =
                    serde_json::from_value(node.client(Some(url))?.call("eth_accounts", json!([])).await?)?;
                ensure!(listed.contains(address), "the signer lacks the attester {address}");
            }
        }
        if has_database {
            node.client(None)?.start().await?;
        }
        Ok(node)
    }

    /// Signs with what the keystore has for the duty's attester. The private key in the request is never used.
    async fn sign(&self, mut duty: TestDuty) -> Result<SigningOutcome> {
        let attester = self.keystore.attesters.get(&duty.attester.address).context("the keystore lacks the attester")?;
        let (key, signer) = match &attester.key {
            KeySource::Plain(key) => (*key, None),
            KeySource::RemoteSigner { url } => (B256::ZERO, Some(url.as_str())),
            KeySource::Encrypted => bail!("the test node decrypts no key file"),
        };
        duty.attester.private_key = key;
        let mut client = self.client(signer)?;
        if self.database.is_some() { client.sign(&duty).await } else { client.sign_alone(&duty).await }
    }

    /// Deletes the stuck duties again and again. No connection stays open, because a companion that stops would wait for it.
    async fn keep_cleaning_up(&self) -> Result<()> {
        let parameters = [self.id.clone(), STUCK_AGE_MS.to_owned()];
        loop {
            if let Err(error) = self.client(None)?.query(statement::DELETE_STUCK, &parameters).await {
                eprintln!("the clean-up has failed: {error:#}");
            }
            tokio::time::sleep(CLEAN_UP_INTERVAL).await;
        }
    }

    fn client(&self, signer_url: Option<&str>) -> Result<SignerClient> {
        let signer = signer_url.map(Url::parse).transpose()?;
        let access = access_to(self.database.as_ref(), signer.as_ref())?;
        let mut client = SignerClient::new(access, Family::V5, self.rollup)?;
        client.node_id.clone_from(&self.id);
        if let Some(url) = signer {
            client.signer_path = url.path().trim_start_matches('/').to_owned();
        }
        Ok(client)
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    if let Some(folder) = Arguments::parse().watch {
        watch(&folder);
    }
    ollin_http::crypto_provider().install_default().ok().context("a TLS provider is already installed")?;
    let node = Arc::new(RunningNode::start().await?);
    let routes = Router::new().route("/keystore", get(Json(node.keystore.clone()))).route("/sign", post(sign));
    let server = axum::serve(TcpListener::bind((Ipv4Addr::UNSPECIFIED, CONTROL_PORT)).await?, routes.with_state(node.clone()));
    tokio::select! {
        ended = server => Ok(ended?),
        ended = node.keep_cleaning_up(), if node.database.is_some() => ended,
    }
}

async fn sign(State(node): State<Arc<RunningNode>>, Json(duty): Json<TestDuty>) -> Json<Result<SigningOutcome, String>> {
    Json(node.sign(duty).await.map_err(|error| format!("{error:#}")))
}

fn watch(folder: &Path) -> ! {
    let read = || KeystoreFiles::read(folder).map_err(|error| format!("{error:#}"));
    let mut printed = None;
    loop {
        let files = read();
        // A reading that overlaps a change may mix two states, so it counts only if a second one agrees.
        if printed.as_ref() != Some(&files) && files == read() {
            let loaded =
                files.as_ref().map_err(String::clone).and_then(|files| files.load().map_err(|error| format!("{error:#}")));
            println!("{}", json!(loaded));
            printed = Some(files);
        }
        std::thread::sleep(WATCH_INTERVAL);
    }
}

fn variable(name: &str) -> Result<String> {
    std::env::var(name).with_context(|| format!("reading {name}"))
}

fn access_to(database: Option<&Url>, signer: Option<&Url>) -> Result<NodeAccess> {
    let mut hosts = database.into_iter().chain(signer).map(hosts_of).collect::<Result<BTreeSet<_>>>()?;
    ensure!(hosts.len() <= 1, "the test node needs its signer on the host of its database");
    Ok(NodeAccess {
        hosts: hosts.pop_first().unwrap_or_default(),
        database_port: database.and_then(Url::port).unwrap_or(DEFAULT_DATABASE_PORT),
        signer_port: signer.and_then(Url::port),
        user: database.map_or("", Url::username).to_owned(),
        secret: database.and_then(Url::password).unwrap_or_default().to_owned(),
        database: database.map_or("", Url::path).trim_start_matches('/').to_owned(),
        authority: None,
        client_name: "",
        signatures_file: Some(variable("TEST_SIGNATURES_FILE")?.into()),
    })
}

fn hosts_of(url: &Url) -> Result<Vec<Ipv4Addr>> {
    let addresses = url.socket_addrs(|| None)?.into_iter();
    Ok(addresses.filter_map(|address| if let IpAddr::V4(host) = address.ip() { Some(host) } else { None }).collect())
}
