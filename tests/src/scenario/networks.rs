//! The scenario that starts the command line of Aztec's guide, with `--network testnet`, on an L1 with Sepolia's chain id. The
//! network's file, its bootnode and its blob store are all on the loopback address.

use std::time::Duration;

use alloy::primitives::{Address, B256, U256, address, keccak256};
use anyhow::{Context, Result};
use axum::Router;
use axum::routing::get;
use ollin_protocol::field::Fr;
use ollin_protocol::tx::VK_TREE_ROOT;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::SETTLE_TIMEOUT;
use super::drop_in_migration::contract::{deploy, make_canonical};
use super::proofs::wrapper::{BbWrapper, with_accepted_proof, with_forged_proof};
use crate::chain::parse_quantity;
use crate::child::{self, ProcessSpec};
use crate::peering::P2pIdentity;
use crate::report::ScenarioOutcome;
use crate::traffic;
use crate::wait::until;
use crate::world::World;

pub(super) const SEPOLIA: u64 = 11_155_111;
const GUIDE_COMMAND: [&str; 6] = ["start", "--node", "--archiver", "--sequencer", "--network", "testnet"];
/// The variables that the harness sets on the development chain, and that the network must provide here.
const FROM_THE_NETWORK: [&str; 4] = ["REGISTRY_CONTRACT_ADDRESS", "L1_CHAIN_ID", "BLOB_FILE_STORE_URLS", "SEQ_MIN_TX_PER_BLOCK"];
/// The address of the real testnet's rollup of release 6.0.0.
const ROLLUP_OF_6: Address = address!("0x1f435a7F2dA358caF887A470FAeEE7d5D5f4eFBA");
const MIN_PRIORITY_FEE_GWEI: u64 = 70;

pub(super) async fn run_scenario(world: &mut World) -> Result<ScenarioOutcome> {
    let mut outcome = ScenarioOutcome::new("networks", &[]);
    let (server, url) = serve_file(world).await?;
    configure(world, &url)?;
    refuse_bad_servers(world, &url, &mut outcome).await?;
    refuse_another_release(world, &mut outcome).await?;
    run_sequencer(world, &mut outcome).await?;
    move_to_release_6(world, &mut outcome).await?;
    server.abort();
    restart_without_the_file(world, &mut outcome).await?;
    Ok(outcome)
}

/// Serves the network's file at `/good`, and two faulty answers at `/large` and `/hangs`. Returns the server's task and its URL.
async fn serve_file(world: &World) -> Result<(JoinHandle<std::io::Result<()>>, String)> {
    let facts = world.l1_info();
    let file = json!({"testnet": {
        "bootnodes": [P2pIdentity::new()?.record(facts).to_string()],
        "snapshots": [],
        "registryAddress": facts.registry,
        "l1ChainId": SEPOLIA,
        "blobFileStoreUrls": ["file:///nowhere", facts.blob_url.as_str()],
        "blockDurationMs": 2000,
    }})
    .to_string();
    let routes = Router::new()
        .route("/good", get(move || std::future::ready(file.clone())))
        .route("/large", get(async || " ".repeat(2 << 20)))
        .route("/hangs", get(std::future::pending::<()>));
    let listener = TcpListener::bind(crate::port::free_address()?).await?;
    let url = format!("http://{}", listener.local_addr()?);
    Ok((tokio::spawn(axum::serve(listener, routes).into_future()), url))
}

/// Gives the replicas the guide's command line and three of the committee's four keys, which are enough for a checkpoint.
fn configure(world: &mut World, url: &str) -> Result<()> {
    let (keystore, bb) = (world.keystore_of(3)?, BbWrapper::install(world.directory().join("bb"))?);
    for id in 1..=3 {
        let replica = world.replica_mut(id);
        replica.set_arguments(&GUIDE_COMMAND);
        FROM_THE_NETWORK.iter().for_each(|name| replica.unset_env(name));
        replica.set_env("NETWORK_CONFIG_LOCATION", format!("{url}/good"));
        replica.set_env("KEY_STORE_DIRECTORY", &keystore);
        replica.set_env("BB_BINARY_PATH", bb.path());
        replica.set_env("P2P_LISTEN_ADDR", "127.0.0.1");
        // The profile's 36 s do not fit into this rollup's slots of 12 s.
        replica.set_env("SEQ_L1_PUBLISHING_TIME_ALLOWANCE_IN_SLOT", "3");
        replica.set_env("L1_MINIMUM_PRIORITY_FEE_PER_GAS_GWEI", MIN_PRIORITY_FEE_GWEI.to_string());
    }
    Ok(())
}

/// Runs `ollin` with the settings of replica 1 and these `changes`, and returns its exit code and output. The output also goes to
/// the file `name`.log.
async fn ollin(world: &World, name: &str, arguments: &[&str], changes: &[(&str, String)]) -> Result<(Option<i32>, String)> {
    let arguments = arguments.iter().map(Into::into).collect();
    let mut recipe = ProcessSpec { arguments, ..world.replica(1).process_spec(&format!("{name}.log")) };
    recipe.environment.extend(changes.iter().map(|(name, value)| ((*name).to_owned(), value.clone())));
    let (status, output) = child::run(recipe, SETTLE_TIMEOUT).await?;
    Ok((status.code(), output))
}

async fn refuse_bad_servers(world: &World, url: &str, outcome: &mut ScenarioOutcome) -> Result<()> {
    for (path, words) in [("missing", "HTTP 404"), ("large", "more than 1048576 bytes"), ("hangs", "within 5 s")] {
        let location = ("NETWORK_CONFIG_LOCATION", format!("{url}/{path}?key=SECRET"));
        let (code, said) = ollin(world, path, &GUIDE_COMMAND, &[location]).await?;
        let is_clear = said.contains(words) && said.contains("set NETWORK_CONFIG_LOCATION") && !said.contains("SECRET");
        outcome.check(format!("a first start is refused: {}", last_line(&said)), code == Some(1) && is_clear);
    }
    Ok(())
}

/// Overwrites the rollup's verification key tree root, and checks what `start` and `doctor` say about that rollup.
async fn refuse_another_release(world: &World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let (l1, rollup) = (world.site.rpc()?, world.l1_info().rollup);
    let position = U256::from_be_bytes(keccak256("aztec.stf.storage").0) + U256::from(3);
    l1.call::<bool>("anvil_setStorageAt", json!([rollup, position, B256::repeat_byte(7)])).await?;
    let without_bb = [("BB_BINARY_PATH", "/nowhere/bb".to_owned())];
    let (code, said) = ollin(world, "other-release", &GUIDE_COMMAND, &without_bb).await?;
    let sentence = last_line(&said).trim_start_matches("ollin: ");
    let is_clear =
        [&rollup.to_string(), "an unknown release", "sign for official nodes"].iter().all(|words| sentence.contains(words));
    outcome
        .check(format!("another release gets one sentence: {sentence}"), code == Some(1) && is_clear && !sentence.contains(". "));
    let data = world.replica(1).data_directory();
    let is_clean = ["consensus", "archiver", "network-testnet.json"].iter().all(|name| !data.join(name).exists());
    outcome.check("that start leaves no store and no copy of the file", is_clean);
    let (code, report) = ollin(world, "doctor-other-release", &["doctor", "--json", "--network", "testnet"], &[]).await?;
    outcome.check("the doctor says the same sentence", code == Some(2) && report.contains(sentence));
    l1.call::<bool>("anvil_setStorageAt", json!([rollup, position, VK_TREE_ROOT])).await.map(drop)
}

async fn run_sequencer(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    world.create_cluster().await?;
    world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let first = world.wait_for_first_checkpoint().await?;
    let transaction = world.chain().transaction(first.fact.transaction).await?.context("the checkpoint's transaction")?;
    outcome.check("a checkpoint lands under Sepolia's chain id", parse_quantity(&transaction["chainId"])? == SEPOLIA);
    let tip_gwei = parse_quantity(&transaction["maxPriorityFeePerGas"])? / 1_000_000_000;
    outcome.check(format!("its priority fee of {tip_gwei} gwei respects the minimum"), tip_gwei >= MIN_PRIORITY_FEE_GWEI);

    let replica = world.replica(1);
    let has_p2p = replica.status().await.is_some_and(|status| status.p2p.peer_id.is_some());
    let node: Value = replica.public().with_long_timeout().call("node_getNodeInfo", json!([])).await?;
    outcome.check("the profile turns on p2p and proofs", has_p2p && node["realProofs"] == true);
    for (name, arguments) in [("print-config", &["start", "--print-config"][..]), ("doctor", &["doctor", "--json"])] {
        let (_, said) = ollin(world, name, arguments, &[("NETWORK", "testnet".to_owned())]).await?;
        let names_origins = said.contains("the network's file at http://127.0.0.1") && said.contains("the profile of testnet");
        outcome.check(format!("{name} shows which values come from the file and from the profile"), names_origins);
    }

    let transaction = traffic::build_tx(world, |tx| tx.data.constants.chain_id = Fr::from_u64(SEPOLIA));
    let forged = traffic::send(replica.public(), &with_forged_proof(&transaction)?).await;
    outcome.check("a forged proof is refused", forged.is_err_and(|error| format!("{error:#}").contains("Invalid proof")));
    let hash = traffic::send(replica.public(), &with_accepted_proof(&transaction)?)
        .await
        .context("a transaction whose proof is accepted")?;
    traffic::check_exactly_once(world, &[hash], outcome).await
}

/// Makes a stub at the address of the testnet's rollup of 6.0.0 canonical. The cluster must warn, and a new replica must name
/// that release.
async fn move_to_release_6(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    let (l1, facts) = (world.site.rpc()?, world.l1_info());
    let getters =
        [("getVersion()", 6), ("getGenesisTime()", facts.genesis_time), ("getSlotDuration()", 72), ("getEpochDuration()", 32)];
    deploy(&l1, ROLLUP_OF_6, &getters.map(|(signature, number)| (signature, U256::from(number)))).await?;
    outcome.check("the canonical rollup causes no warning", world.replica(1).warning("not_canonical").await.is_none());
    make_canonical(&l1, facts.registry, ROLLUP_OF_6).await?;
    let message = until("the warning not_canonical", SETTLE_TIMEOUT, || world.replica(1).warning("not_canonical")).await?;
    outcome.check(format!("the cluster warns: {message}"), message.contains(&ROLLUP_OF_6.to_string()));

    world.kill(1)?;
    let empty = [("DATA_DIRECTORY", world.directory().join("new-replica").display().to_string())];
    let (code, said) = ollin(world, "release-6", &GUIDE_COMMAND, &empty).await?;
    outcome.check(
        format!("a new replica says: {}", last_line(&said)),
        code == Some(1) && last_line(&said).contains("runs Aztec 6.0.0"),
    );
    Ok(())
}

/// Restarts all replicas while the network's file is unreachable. Replica 3 restarts without p2p.
async fn restart_without_the_file(world: &mut World, outcome: &mut ScenarioOutcome) -> Result<()> {
    (1..=3).try_for_each(|id| world.kill(id).map(drop))?;
    world.replica_mut(3).set_env("P2P_ENABLED", "false");
    (1..=3).try_for_each(|id| world.replica_mut(id).start())?;
    world.wait_until_settled(SETTLE_TIMEOUT).await?;
    let restarted = world.clock().slot_now();
    let look = || async { world.chain().landed().await.ok()?.into_keys().find(|slot| *slot > restarted) };
    let max_wait = world.clock().slots(8) + Duration::from_secs(20);
    let slot = world.until_in_own_slots("a checkpoint after the restart", max_wait, look).await?;
    let says_so = std::fs::read_to_string(world.replica(2).log_path())?.contains("using the copy of the network's file");
    outcome.check(format!("without the file, the replicas start from their copies and land slot {slot}"), says_so);
    let message = until("the warning p2p_off", SETTLE_TIMEOUT, || world.replica(3).warning("p2p_off")).await?;
    outcome.check(format!("only the replica without p2p warns: {message}"), world.replica(2).warning("p2p_off").await.is_none());
    Ok(())
}

fn last_line(output: &str) -> &str {
    output.lines().next_back().unwrap_or_default().trim()
}
