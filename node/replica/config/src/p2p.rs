//! Reads the settings of the p2p network, which have the same names as on the official node.
//!
//! Source: npm @aztec/p2p 4.1.2, `src/config.ts`.

use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};
use std::path::{Path, PathBuf};

use ollin_p2p::{DiscoveryConfig, MeshConfig, NetworkConfig, NodeRecord, PeerKey};

use crate::fault::ExpectedValue;
use crate::parse;
use crate::reader::SettingsReader;

/// The name of the file in the data directory that holds the private key of this replica's p2p identity.
const KEY_FILE: &str = "p2p-private-key";
/// The upper limit for a replica's peer count, and for the number of node records in one setting.
const MAX_PEERS: u64 = 1_000;

/// The settings for this replica's part in Aztec's p2p network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct P2pConfig {
    /// The addresses, peers, discovery settings and gossip mesh settings.
    pub network: NetworkConfig,
    /// The private key of this replica's p2p identity, if `PEER_ID_PRIVATE_KEY` sets it.
    pub key: Option<PeerKey>,
    /// The file that stores the private key of this replica's p2p identity. It is used unless `PEER_ID_PRIVATE_KEY` sets the key.
    pub key_path: PathBuf,
}

impl P2pConfig {
    /// Reads the p2p settings. `builds` is true if the replica runs the sequencer and is not a witness, and only such a replica
    /// uses p2p. Returns `None` if p2p is not used or a required value is invalid.
    pub(crate) fn read(
        reader: &mut SettingsReader<'_>,
        notes: &mut Vec<String>,
        data_directory: Option<&Path>,
        builds: bool,
    ) -> Option<Self> {
        // Check this first, so that a replica without p2p starts even if the remaining p2p settings are invalid.
        let is_enabled = reader.required("p2p.enabled", parse::switch)?;
        if !is_enabled || !builds {
            notes.extend(unused_note(reader, is_enabled));
            return None;
        }
        refuse_validators_only(reader);
        let port = reader.required("p2p.port", parse::port);
        let ip = reader.optional("p2p.ip", parse::external_ip);
        let external_ip = ip.and_then(|ip| ipv4(ip).inspect_err(|expected| reader.refuse("p2p.ip", expected.clone())).ok());
        let listen_ip = reader.required("p2p.listen_address", |text| ipv4(parse::ip(text)?));
        let external_port = reader.optional("p2p.broadcast_port", parse::port).or(port);
        let learns_ip = reader.required("p2p.query_for_ip", parse::switch);
        let max_peers = reader.required("p2p.max_peers", small_number(1, MAX_PEERS));
        let [trusted, private, preferred] = ["p2p.trusted_peers", "p2p.private_peers", "p2p.preferred_peers"]
            .map(|key| reader.optional(key, records).unwrap_or_default());
        let discovery = discovery(reader, external_ip);
        let mesh = mesh(reader);
        let key = reader.optional("p2p.private_key", |text| text.parse().map_err(|_| key_rule()));
        let key_path = reader.optional("p2p.private_key_path", parse::path).or_else(|| Some(data_directory?.join(KEY_FILE)));
        if learns_ip == Some(true) && ip.is_none() && discovery.is_none() {
            let remedy = "the address is learned through discovery: unset P2P_DISCOVERY_DISABLED, or set P2P_IP";
            reader.refuse("p2p.query_for_ip", ExpectedValue::rule("false").remedy(remedy));
        }
        let network = NetworkConfig {
            listen: SocketAddrV4::new(listen_ip?, port?),
            external_ip,
            external_port: external_port?,
            learns_ip: learns_ip?,
            max_peers: max_peers?,
            listed: [trusted, private].concat(),
            preferred,
            discovery,
            mesh: mesh?,
        };
        notes.extend(advice(&network, reader));
        Some(Self { network, key, key_path: key_path? })
    }
}

/// Returns a warning that names the p2p settings that are set but have no effect, for a replica that runs without p2p.
fn unused_note(reader: &SettingsReader<'_>, is_enabled: bool) -> Option<String> {
    if is_enabled {
        let note = "P2P_ENABLED is set and ignored: only a replica with --sequencer that is not a witness uses p2p";
        return reader.is_set_by_operator("p2p.enabled").then(|| note.to_owned());
    }
    let settings =
        crate::setting::SETTINGS.iter().filter(|setting| setting.key.starts_with("p2p.") && setting.key != "p2p.enabled");
    let given: Vec<&str> = settings.filter(|setting| reader.is_changed(setting)).map(|setting| setting.env).collect();
    (!given.is_empty())
        .then(|| format!("{}: not in use, because p2p is off. Set P2P_ENABLED=true to turn it on", given.join(", ")))
}

fn refuse_validators_only(reader: &mut SettingsReader<'_>) {
    if reader.optional("p2p.allow_only_validators", parse::switch) == Some(true) {
        let remedy = "Ollin does not ask its peers to authenticate: unset it, and limit the peers with a firewall";
        reader.refuse("p2p.allow_only_validators", ExpectedValue::rule("false").remedy(remedy));
    }
}

fn discovery(reader: &mut SettingsReader<'_>, external_ip: Option<Ipv4Addr>) -> Option<DiscoveryConfig> {
    let is_disabled = reader.required("p2p.discovery_disabled", parse::switch);
    let bootnodes = reader.optional("p2p.bootstrap_nodes", bootnodes).unwrap_or_default();
    let dials_bootnodes = reader.required("p2p.bootstrap_nodes_as_full_peers", parse::switch);
    let checks_bootnodes = reader.required("p2p.bootstrap_node_version_check", parse::switch);
    let interval = reader.required("p2p.peer_check_interval_ms", parse::milliseconds(100, 3_600_000));
    // Do not limit peers per subnet on a private network, where all nodes may share one subnet or even one address.
    let addresses = bootnodes.iter().filter_map(|bootnode| Some(*bootnode.udp_address()?.ip()));
    let is_private = addresses.chain(external_ip).any(|ip| ip.is_loopback() || ip.is_private());
    let config = DiscoveryConfig {
        bootnodes,
        dials_bootnodes: dials_bootnodes?,
        checks_bootnodes: checks_bootnodes?,
        interval: interval?,
        limits_subnets: !is_private,
    };
    (!is_disabled?).then_some(config)
}

fn mesh(reader: &mut SettingsReader<'_>) -> Option<MeshConfig> {
    let [target, low, high, lazy] = ["p2p.gossipsub_d", "p2p.gossipsub_dlo", "p2p.gossipsub_dhi", "p2p.gossipsub_dlazy"]
        .map(|key| reader.required(key, small_number(1, MAX_PEERS)));
    let heartbeat = reader.required("p2p.gossipsub_interval_ms", parse::milliseconds(100, 10_000));
    let mesh = MeshConfig { target: target?, low: low?, high: high?, lazy: lazy?, heartbeat: heartbeat? };
    if !(mesh.low..=mesh.high).contains(&mesh.target) {
        let rule = format!("a number from P2P_GOSSIPSUB_DLO ({}) to P2P_GOSSIPSUB_DHI ({})", mesh.low, mesh.high);
        reader.refuse("p2p.gossipsub_d", ExpectedValue::rule(rule));
    }
    Some(mesh)
}

/// Returns warnings about p2p settings that are valid but probably not what the operator intended.
fn advice(network: &NetworkConfig, reader: &SettingsReader<'_>) -> Vec<String> {
    let has_bootnodes = network.discovery.as_ref().is_some_and(|discovery| !discovery.bootnodes.is_empty());
    let has_unused_bootnodes = network.discovery.is_none() && reader.is_set_by_operator("p2p.bootstrap_nodes");
    let knows_nobody = !has_bootnodes && network.listed.is_empty() && network.preferred.is_empty();
    let undialled = network.listed.iter().chain(&network.preferred).find(|record| record.tcp_address().is_none());
    let notes = [
        (!network.accepts_connections())
            .then(|| "neither P2P_IP nor P2P_QUERY_FOR_IP is set: this replica dials its peers, and no peer can dial it".to_owned()),
        has_unused_bootnodes.then(|| "BOOTSTRAP_NODES is not in use, because P2P_DISCOVERY_DISABLED is set".to_owned()),
        knows_nobody.then(|| {
            "this replica knows no other node, and waits to be dialled: set P2P_TRUSTED_PEERS, or BOOTSTRAP_NODES with discovery on".to_owned()
        }),
        undialled.map(|record| format!("the record of the listed peer {} names no TCP address, so it is not dialled", record.peer_id())),
        reader.is_set_by_operator("pool.setup_allow_list").then(|| {
            "TX_PUBLIC_SETUP_ALLOWLIST admits further functions: validators without the same list refuse blocks that call them".to_owned()
        }),
    ];
    notes.into_iter().flatten().collect()
}

fn ipv4(address: IpAddr) -> Result<Ipv4Addr, ExpectedValue> {
    let IpAddr::V4(address) = address else {
        return Err(ExpectedValue::rule("an IPv4 address").remedy("official nodes dial nothing else"));
    };
    Ok(address)
}

fn small_number(min: u64, max: u64) -> impl Fn(&str) -> Result<usize, ExpectedValue> {
    move |text| parse::number(min, max)(text).map(|number| usize::try_from(number).unwrap_or(usize::MAX))
}

fn key_rule() -> ExpectedValue {
    ExpectedValue::rule("08021220 followed by 64 hexadecimal digits")
        .remedy("keep a copy and unset it, and the replica makes a key of its own")
}

fn records(text: &str) -> Result<Vec<NodeRecord>, ExpectedValue> {
    let rule = || ExpectedValue::rule(format!("up to {MAX_PEERS} node records (enr:...), separated by commas"));
    let read = |(place, entry): (u64, &str)| match entry.parse() {
        Ok(_) if place > MAX_PEERS => Err(rule()),
        Ok(record) => Ok(record),
        Err(error) => Err(rule().remedy(format!("entry {place}: {error}. A node returns its record from node_getEncodedEnr"))),
    };
    (1..).zip(text.split(',').map(str::trim).filter(|entry| !entry.is_empty())).map(read).collect()
}

fn bootnodes(text: &str) -> Result<Vec<NodeRecord>, ExpectedValue> {
    let bootnodes = records(text)?;
    match bootnodes.iter().position(|bootnode| bootnode.udp_address().is_none()) {
        Some(index) => {
            Err(ExpectedValue::rule("records with an IPv4 address and a UDP port")
                .remedy(format!("entry {} names none", index + 1)))
        }
        None => Ok(bootnodes),
    }
}
