//! Sets up a committee in which Ollin replicas and an official validator share one p2p network.
//!
//! The replicas hold the first two of the committee's four keys, and the official validator holds the rest. A checkpoint needs
//! three attestations, so each checkpoint on L1 proves that Ollin has executed and attested blocks of an official validator, or
//! the reverse.

mod crowd;
mod listener;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use alloy::primitives::B256;
use anyhow::{Context, Result};
pub use crowd::{Crowd, CrowdPeer, CrowdRole};
pub use listener::HarnessPeer;
use ollin_dev_l1::DevL1Info;
use ollin_p2p::{NodeRecord, PeerKey};
use ollin_protocol::gossip::ProtocolVersion;
use ollin_schema::view::P2pSection;
use ollin_test_servers::TcpProxy;
use serde_json::Value;

use crate::official::{LOOPBACK_P2P_SETTINGS, OfficialNodeProcess};
use crate::port;
use crate::test_chain::outlet_paths;
use crate::wait::until;
use crate::world::World;

/// The number of attester keys that the Ollin replicas hold, out of the test committee's four. An official validator has the rest.
pub const OUR_KEYS: usize = 2;
/// The time allowed for a replica to connect to its configured peers. It covers the redial interval, with a margin for a busy
/// machine.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(40);
/// The timetable settings for both the replicas and the official validator. They divide a 12 s slot into three sub-slots.
pub const SUB_SLOTS: [(&str, &str); 2] = [("SEQ_BLOCK_DURATION_MS", "2000"), ("SEQ_L1_PUBLISHING_TIME_ALLOWANCE_IN_SLOT", "3")];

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

/// The official validator that shares a committee with the Ollin cluster, and the TCP proxies through which the replicas connect
/// to it.
#[derive(Debug)]
pub struct MixedCommittee {
    official: OfficialNodeProcess,
    pub identity: P2pIdentity,
    /// The TCP proxy of each replica. It blocks connections until `connect` is called.
    links: BTreeMap<u64, TcpProxy>,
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
    /// Starts the replicas of a `World` created by `World::unstarted`, and creates their cluster. Meanwhile starts an official
    /// validator with the committee's remaining keys.
    ///
    /// `settings` apply to both the replicas and the validator. The replicas also list the nodes in `later` as trusted peers.
    /// They stay disconnected from the validator until [`Self::connect`] is called.
    ///
    /// # Errors
    /// When a process fails to start.
    pub async fn start(world: &mut World, settings: &[(&str, &str)], later: &[P2pIdentity]) -> Result<Self> {
        let (facts, directory, identity) = (world.l1_info().clone(), world.directory().join("official"), P2pIdentity::new()?);
        let (keystore, mut links) = (world.keystore_of(OUR_KEYS)?, BTreeMap::new());
        for replica in &mut world.cluster.replicas {
            let proxy = TcpProxy::start(0, ([127, 0, 0, 1], identity.port).into())?;
            proxy.cut();
            let mut listed = vec![identity.record_at(&facts, proxy.address().port()).to_string()];
            listed.extend(later.iter().map(|identity| identity.record(&facts).to_string()));
            replica.set_env("P2P_TRUSTED_PEERS", listed.join(","));
            replica.set_env("KEY_STORE_DIRECTORY", &keystore);
            LOOPBACK_P2P_SETTINGS.iter().chain(settings).for_each(|(name, value)| replica.set_env(name, *value));
            replica.start()?;
            links.insert(replica.id(), proxy);
        }
        let theirs = &facts.validators[OUR_KEYS..];
        world.other_publishers = theirs.iter().map(|account| account.address).collect();
        let keys = theirs.iter().map(|account| account.private_key.to_string()).collect::<Vec<_>>().join(",");
        // Disable discovery, so that replicas can reach the validator only through the proxies.
        let own = [("VALIDATOR_PRIVATE_KEYS", keys.as_str()), ("P2P_DISCOVERY_DISABLED", "true")];
        let mut all = identity.settings();
        all.extend(own.iter().chain(settings).map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        let (official, ()) = tokio::try_join!(OfficialNodeProcess::peer(&facts, &directory, all), world.create_cluster())?;
        Ok(Self { official, identity, links })
    }

    pub const fn official(&self) -> &OfficialNodeProcess {
        &self.official
    }

    /// Opens the proxies between the replicas and the official validator, and waits until every replica has it as a peer.
    ///
    /// This does not wait for the gossipsub mesh. An official node keeps a replica out of its mesh for many minutes after the
    /// replica has failed to serve transactions that the node requested.
    ///
    /// # Errors
    /// When a replica does not connect in time.
    pub async fn connect(&self, world: &World) -> Result<()> {
        self.links.values().for_each(TcpProxy::restore);
        wait_for_p2p_status(world, "the validator as a peer", |p2p| p2p.peers >= Some(1)).await
    }

    /// Connects like [`Self::connect`], then waits until every replica has the official validator in its gossipsub mesh for
    /// every topic.
    ///
    /// # Errors
    /// When a replica does not get there in time.
    pub async fn join_mesh(&self, world: &World) -> Result<()> {
        self.connect(world).await?;
        let is_meshed = |p2p: &P2pSection| !p2p.mesh.is_empty() && p2p.mesh.values().all(|peers| *peers >= 1);
        wait_for_p2p_status(world, "the validator in its mesh", is_meshed).await
    }

    /// Returns the number of connections that each replica has made to the validator so far.
    pub fn connections_made(&self) -> BTreeMap<u64, usize> {
        self.links.iter().map(|(replica, proxy)| (*replica, proxy.accepted())).collect()
    }

    /// Cuts one replica off from the validator, until the next [`Self::connect`].
    pub fn cut(&self, replica: u64) {
        self.links[&replica].cut();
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
    let key = world.site.proposer(slot).await?;
    let is_ours = world.l1_info().validators[..OUR_KEYS].iter().any(|ours| ours.address == key.address);
    Ok((if is_ours { KeyOwner::Ollin } else { KeyOwner::Official }, key.private_key))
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
