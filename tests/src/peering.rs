//! Sets up a committee in which Ollin replicas and official validators share one p2p network.
//!
//! The replicas hold the first two of the committee's four keys, and the official validators hold the rest. A checkpoint needs
//! three attestations, so each checkpoint on L1 proves that Ollin has executed and attested blocks of an official validator, or
//! the reverse.

mod crowd;
mod listener;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use alloy::primitives::{Address, B256, Bytes};
use alloy::sol_types::SolCall;
use anyhow::{Context, Result};
pub use crowd::{Crowd, CrowdPeer, CrowdRole};
use futures::future::try_join_all;
pub use listener::HarnessPeer;
use ollin_dev_l1::DevL1Info;
use ollin_p2p::{NodeRecord, PeerKey};
use ollin_protocol::gossip::ProtocolVersion;
use ollin_schema::view::P2pSection;
use ollin_test_servers::TcpProxy;
use serde_json::{Value, json};

use crate::official::{LOOPBACK_P2P_SETTINGS, OfficialNodeProcess};
use crate::port;
use crate::rpc::Rpc;
use crate::test_chain::outlet_paths;
use crate::wait::until;
use crate::world::World;

/// The number of attester keys that the Ollin replicas hold, out of the test committee's four. Official validators hold the rest.
pub const OUR_KEYS: usize = 2;
/// The time allowed for a replica to connect to its configured peers. It covers the redial interval, with a margin for a busy
/// machine.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(40);
/// The timetable settings for both the replicas and the official validators. They divide a 12 s slot into three sub-slots.
pub const SUB_SLOTS: [(&str, &str); 2] = [("SEQ_BLOCK_DURATION_MS", "2000"), ("SEQ_L1_PUBLISHING_TIME_ALLOWANCE_IN_SLOT", "3")];

alloy::sol! {
    function getProposerAt(uint256 timestamp) external returns (address);
}

/// The holder of a validator key in a committee that Ollin and official validators share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyOwner {
    Ollin,
    Official,
}

/// The peer key and p2p port of an official node. They are chosen before the node starts, so that other nodes can list it as a
/// peer.
#[derive(Clone, Debug)]
pub struct P2pIdentity {
    key: PeerKey,
    port: u16,
}

/// The official validators that share a committee with the Ollin cluster, and the TCP proxies through which each replica connects
/// to them.
#[derive(Debug)]
pub struct MixedCommittee {
    pub validators: Vec<(OfficialNodeProcess, P2pIdentity)>,
    /// The TCP proxies of each replica, one for each official validator. They block connections until `connect` is called.
    links: BTreeMap<u64, Vec<TcpProxy>>,
}

impl P2pIdentity {
    /// Generates a peer key and picks a free port.
    ///
    /// # Errors
    /// When no port is free.
    pub fn new() -> Result<Self> {
        Ok(Self { key: PeerKey::generate(), port: port::free(1)?[0] })
    }

    /// Returns the node record (ENR) with which peers can reach the node.
    pub fn record(&self, facts: &DevL1Info) -> NodeRecord {
        self.record_at(facts, self.port)
    }

    /// Returns the environment variables that give an official node this peer key and port.
    pub fn settings(&self) -> BTreeMap<String, String> {
        [("PEER_ID_PRIVATE_KEY".to_owned(), self.key.expose().to_string()), ("P2P_PORT".to_owned(), self.port.to_string())].into()
    }

    fn record_at(&self, facts: &DevL1Info, port: u16) -> NodeRecord {
        self.key.record(&version(facts), SocketAddrV4::new(Ipv4Addr::LOCALHOST, port), 1)
    }
}

impl MixedCommittee {
    /// Starts the replicas of a `World` created by `World::unstarted`, and creates their cluster. Meanwhile starts official
    /// validators with the committee's remaining keys.
    ///
    /// `processes` is the number of official validators, 1 or 2. `settings` apply to both replicas and validators. The replicas
    /// also list the nodes in `later` as trusted peers. Replicas and validators stay disconnected until [`Self::connect`] is
    /// called.
    ///
    /// # Errors
    /// When a process fails to start.
    pub async fn start(world: &mut World, processes: usize, settings: &[(&str, &str)], later: &[P2pIdentity]) -> Result<Self> {
        let (facts, directory) = (world.l1_info().clone(), world.directory().to_owned());
        let identities = (0..processes).map(|_| P2pIdentity::new()).collect::<Result<Vec<_>>>()?;
        let (keystore, mut links) = (world.keystore_of(OUR_KEYS)?, BTreeMap::new());
        for id in world.replicas().iter().map(crate::replica::ReplicaProcess::id).collect::<Vec<_>>() {
            let start = |identity: &P2pIdentity| TcpProxy::start(0, ([127, 0, 0, 1], identity.port).into());
            let proxies = identities.iter().map(start).collect::<Result<Vec<_>>>()?;
            proxies.iter().for_each(TcpProxy::cut);
            let through_proxies =
                identities.iter().zip(&proxies).map(|(identity, proxy)| identity.record_at(&facts, proxy.address().port()));
            let listed =
                through_proxies.chain(later.iter().map(|identity| identity.record(&facts))).map(|record| record.to_string());
            let replica = world.replica_mut(id);
            replica.set_env("P2P_TRUSTED_PEERS", listed.collect::<Vec<_>>().join(","));
            replica.set_env("KEY_STORE_DIRECTORY", &keystore);
            LOOPBACK_P2P_SETTINGS.iter().chain(settings).for_each(|(name, value)| replica.set_env(name, *value));
            replica.start()?;
            links.insert(id, proxies);
        }
        let their_keys = &facts.validators[OUR_KEYS..];
        world.other_publishers = their_keys.iter().map(|account| account.address).collect();
        let validators = identities.iter().zip(their_keys.chunks(their_keys.len() / processes)).enumerate().map(
            |(number, (identity, keys))| {
                let keys: Vec<String> = keys.iter().map(|account| account.private_key.to_string()).collect();
                let mut all = identity.settings();
                // Disable discovery, so that replicas can reach a validator only through the proxies.
                let own = [("VALIDATOR_PRIVATE_KEYS", keys.join(",")), ("P2P_DISCOVERY_DISABLED", "true".to_owned())];
                all.extend(
                    own.into_iter()
                        .chain(settings.iter().map(|(name, value)| (*name, (*value).to_owned())))
                        .map(|(name, value)| (name.to_owned(), value)),
                );
                if number > 0 {
                    all.insert("P2P_PREFERRED_PEERS".to_owned(), identities[0].record(&facts).to_string());
                }
                let (facts, directory) = (&facts, directory.join(format!("official-{number}")));
                async move { OfficialNodeProcess::peer(facts, &directory, all).await }
            },
        );
        let (validators, ()) = tokio::try_join!(try_join_all(validators), world.create_cluster())?;
        Ok(Self { validators: validators.into_iter().zip(identities).collect(), links })
    }

    pub fn official(&self) -> &OfficialNodeProcess {
        &self.validators[0].0
    }

    /// Opens the proxies between the replicas and the official validators, and waits until every replica has the validators as
    /// peers.
    ///
    /// This does not wait for the gossipsub mesh. An official node keeps a replica out of its mesh for many minutes after the
    /// replica has failed to serve transactions that the node requested.
    ///
    /// # Errors
    /// When a replica does not connect in time.
    pub async fn connect(&self, world: &World) -> Result<()> {
        self.links.values().flatten().for_each(TcpProxy::restore);
        wait_for_p2p_status(world, "the validators as peers", |p2p| p2p.peers >= Some(self.validators.len())).await
    }

    /// Connects like [`Self::connect`], then waits until every replica has the official validators in its gossipsub mesh for
    /// every topic.
    ///
    /// # Errors
    /// When a replica does not get there in time.
    pub async fn join_mesh(&self, world: &World) -> Result<()> {
        self.connect(world).await?;
        let is_meshed = |p2p: &P2pSection| !p2p.mesh.is_empty() && p2p.mesh.values().all(|peers| *peers >= self.validators.len());
        wait_for_p2p_status(world, "the validators in its mesh", is_meshed).await
    }

    /// Returns the number of connections that each replica has made to the validators so far.
    pub fn connections_made(&self) -> BTreeMap<u64, usize> {
        self.links.iter().map(|(replica, proxies)| (*replica, proxies.iter().map(TcpProxy::accepted).sum())).collect()
    }

    /// Cuts one replica off from the validators, until the next [`Self::connect`].
    pub fn cut(&self, replica: u64) {
        self.links.get(&replica).into_iter().flatten().for_each(TcpProxy::cut);
    }
}

/// Waits until the p2p section of every replica's status satisfies `is_met`.
async fn wait_for_p2p_status(world: &World, what: &str, is_met: impl Fn(&P2pSection) -> bool) -> Result<()> {
    for replica in world.replicas() {
        let look = || async { is_met(&replica.status().await?.p2p).then_some(()) };
        until(format!("replica {} with {what}", replica.id()), CONNECT_TIMEOUT, look)
            .await
            .with_context(|| world.log_tails(6))?;
    }
    Ok(())
}

/// Returns the p2p protocol version of the development rollup, which its peers must share.
pub fn version(facts: &DevL1Info) -> ProtocolVersion {
    ProtocolVersion::new(facts.chain_id, facts.rollup, facts.rollup_version)
}

/// Returns whether Ollin or an official validator proposes in `slot`, and that proposer's private key. L1 knows the proposer up
/// to an epoch ahead.
///
/// # Errors
/// When the L1 call fails, or the proposer is not one of the test validators.
pub async fn proposer(world: &World, slot: u64) -> Result<(KeyOwner, B256)> {
    let call = getProposerAtCall { timestamp: world.clock().slot_start(slot).try_into()? };
    let call = json!([{ "to": world.l1_info().rollup, "data": Bytes::from(call.abi_encode()) }, "latest"]);
    let answer: B256 = Rpc::new(world.l1_info().rpc_url.as_str())?.with_long_timeout().call("eth_call", call).await?;
    let validators = &world.l1_info().validators;
    let place = validators.iter().position(|account| account.address == Address::from_word(answer));
    let place = place.with_context(|| format!("the proposer of slot {slot} is none of the validators"))?;
    Ok((if place < OUR_KEYS { KeyOwner::Ollin } else { KeyOwner::Official }, validators[place].private_key))
}

/// Returns the time at which a slot's bundle was first signed, in milliseconds since the Unix epoch. The bundle was claimed
/// before that time.
///
/// # Errors
/// When no replica has signed the bundle.
pub fn bundle_signed_ms(world: &World, slot: u64) -> Result<u64> {
    let mut times = Vec::new();
    for record in outlet_paths(world.directory())?.into_iter().filter_map(|path| std::fs::read_to_string(path).ok()) {
        let lines = record.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let bundles = lines.filter(|line| line["slot"] == slot && line["kind"] == "attestations_and_signers");
        times.extend(bundles.filter_map(|line| line["time_ms"].as_u64()));
    }
    times.into_iter().min().with_context(|| format!("no bundle of slot {slot} was signed"))
}
