//! The setup that the benchmarks of drop-in mode share.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Result, ensure};
use ollin_dev_l1::DevAccount;
use ollin_protocol::official::Family;
use ollin_test_servers::TcpProxy;
use ollin_tests::cluster::TestCluster;
use ollin_tests::drop_in::{NodeAccess, SignerClient, TestDuty, TestDutyKind, new_lock_token};
use ollin_tests::port;
use ollin_tests::test_chain::TestChain;
use serde_json::{Value, json};

/// The pause between two duties of one caller. It imitates a real node, whose duties are at least this far apart. A database
/// connection with an idle timeout of 1 ms is therefore closed after each duty.
pub(crate) const PAUSE: Duration = Duration::from_millis(20);

/// Runs a measurement that uses the scenario tests' clusters and clients.
pub(crate) fn block_on<T>(measurement: impl Future<Output = Result<T>>) -> Result<T> {
    // An earlier benchmark may have installed the TLS crypto provider already, so the error is ignored.
    drop(ollin_http::crypto_provider().install_default());
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(measurement)
}

/// Writes the files of a cluster that holds `keys`, without the settings that only tests use.
pub(crate) async fn prepare(site: &TestChain, name: &str, keys: &[DevAccount]) -> Result<TestCluster> {
    let mut cluster = TestCluster::prepare(site, name, keys).await?;
    remove_test_settings(&mut cluster);
    // A proxy would take processor time from the measured clients.
    cluster.set_env("ETHEREUM_HOSTS", site.l1_info().rpc_url.as_str());
    Ok(cluster)
}

/// Switches the outlet record off, as it is by default.
pub(crate) fn remove_test_settings(cluster: &mut TestCluster) {
    cluster.replicas.iter_mut().for_each(|replica| replica.unset_env("OLLIN_OUTLET_RECORD"));
}

/// Lets a proxy take each replica's registered address, with the replica listening behind it. Returns the proxies, which delay
/// nothing yet.
pub(crate) fn put_behind_proxies(cluster: &mut TestCluster) -> Result<Vec<TcpProxy>> {
    let mut proxies = Vec::new();
    for (replica, port) in cluster.replicas.iter_mut().zip(port::free(3)?) {
        let listen = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        proxies.push(TcpProxy::start(replica.ports().cluster, listen)?);
        replica.set_env("OLLIN_CLUSTER_LISTEN", listen.to_string());
    }
    Ok(proxies)
}

/// Returns a test client that has started as a node of 4.x, and uses only the ports of `replica`. It keeps no record of its
/// signatures.
pub(crate) async fn connect(site: &TestChain, cluster: &TestCluster, replica: u64) -> Result<SignerClient> {
    let access = NodeAccess { signatures_file: None, ..cluster.access("node-1", &[replica]) };
    let mut client = SignerClient::new(access, Family::V4, site.rollup)?;
    client.start().await?;
    Ok(client)
}

/// Returns a different block proposal of `slot` for each `number`. Block indexes start at 1, because a node that builds block 0
/// and never finishes its slot is put on standby.
pub(crate) fn block(keys: &[DevAccount], slot: u64, number: usize) -> Result<TestDuty> {
    let index = u16::try_from(1 + number / keys.len())?;
    Ok(TestDuty::new(&keys[number % keys.len()], slot, TestDutyKind::Block(index)))
}

/// Claims a duty with a node's `INSERT`, and fails unless the claim is granted.
pub(crate) async fn claim(client: &mut SignerClient, duty: &TestDuty) -> Result<()> {
    let row = client.insert_with_retries(duty, &new_lock_token()).await?;
    ensure!(row["is_new"] == "t", "{} was not granted: {}", duty.key(), row["node_id"]);
    Ok(())
}

/// Returns what the official signer's script must know to make duties that `cluster` grants.
pub(crate) fn describe_chain(site: &TestChain, cluster: &TestCluster, keys: &[DevAccount]) -> Value {
    json!({
        "rollup": site.rollup.address,
        "genesis": site.clock.genesis_time,
        "seconds": site.clock.slot_duration,
        "keys": keys.iter().map(|account| account.private_key).collect::<Vec<_>>(),
        "authority": cluster.access("node-1", &[]).authority,
    })
}
